package opsim

import (
	"slices"
	"strings"

	"theseus/internal/storage/vfs"
)

// The faults that matter while TLS is turned on.
var (
	BlockNewPort = Fault{Name: "block the new port of", OnHost: func(h *Host) func() { return set(&h.NewPortBlocked) }}
	AddNAT       = Fault{Name: "hide the address of", OnHost: func(h *Host) func() { return set(&h.BehindNAT) }}
	AddClient    = Fault{Name: "connect a plain client to", OnHost: func(h *Host) func() { return set(&h.PlainClient) }}
)

const closePlainLine = "cluster tls close-plain --watch=0s"

// enableTLS turns TLS on in a plain cluster, and sometimes closes the plain client port afterwards.
func enableTLS(w *World) Script {
	w.URLsVary = true
	if w.Chance(0.2) {
		w.RandomCluster()
	} else { // small ones, because each member restarts up to three times
		w.Bootstrap(Pick(w, 3, 3, 3, 2, 2, 1), Pick(w, Theseus, Theseus, Etcd35))
	}
	if w.Chance(0.15) {
		w.AddLearner("learner", w.Hosts[0].Program)
	}
	commands := []string{"cluster tls enable"}
	if w.Chance(0.3) {
		commands = append(commands, closePlainLine)
	}
	if w.Chance(0.25) {
		w.Inject(Point{Kind: BetweenRuns}, Pick(w, BlockNewPort, AddNAT, AddNAT, AddClient), Pick(w, w.Hosts...))
	} else {
		w.SometimesBroken()
	}
	for _, h := range w.Hosts {
		w.watchStops(h)
	}
	return Script{
		Commands: commands, Rival: Pick(w, "cluster tls enable", "cluster restart "+Pick(w, w.Hosts...).Name),
		Faults:    slices.Concat(CommonFaults, []Fault{BlockNewPort, AddNAT, AddClient}),
		Announced: warnedOfOutage, Instead: []string{"cluster abandon"}, MayStayDown: undoFailed,
		MayRefuse: func([]string) bool { // etcd would make a voter of a learner whose URL changes
			return w.Host("learner") != nil && slices.ContainsFunc(w.Hosts, func(h *Host) bool { return h.Program != Theseus })
		},
		Check: func(last *Process) {
			w.checkAllDial()
			if last.Code == 0 && last.Args[1] == "tls" {
				w.checkSecure(last)
			}
		},
	}
}

// watchStops checks each stop of h that is to close its plain port.
func (w *World) watchStops(h *Host) {
	w.At(BeforeAct, "stop "+h.Name, func(at Point) {
		open := h.Server != nil && h.Server.listens("listen-client-urls", ":2379")
		if open && at.Process.Args[2] == "close-plain" && h.PlainClient &&
			h.Server.listeningAt.Before(at.Process.stepBegan) && h.DisturbedAt.Before(at.Process.stepBegan) {
			w.Failf(WrongResult, "%s is stopped although its plain port has a client", h.Name)
		}
		w.watchStops(h)
	})
}

// checkAllDial fails unless, with everything repaired, each member of the cluster can dial every other.
// One working direction keeps the quorum, so the general invariants would let the other pass.
func (w *World) checkAllDial() {
	leader := w.Leader()
	if leader == nil {
		return
	}
	members := without(w.servers(), func(s *Server) bool { return s.State().Lineage != leader.State().Lineage })
	for _, from := range members {
		for _, to := range members {
			if from != to && from.follows(leader) && !from.dials(to) {
				w.Failf(WrongResult, "%s cannot dial %s", from.Host.Name, to.Host.Name)
			}
		}
	}
}

// checkSecure checks what a command that has succeeded promises.
func (w *World) checkSecure(last *Process) {
	flags := []string{"listen-peer-urls", "initial-advertise-peer-urls"}
	if last.Args[2] == "close-plain" {
		flags = append(flags, "listen-client-urls", "advertise-client-urls")
	}
	for _, h := range w.Hosts {
		for _, flag := range flags {
			runsPlain := h.Server != nil && strings.Contains(flagIn(h.Server.Args, flag), "http:")
			if runsPlain || strings.Contains(h.Flag(flag), "http:") {
				w.Failf(WrongResult, "%s has succeeded, but %s has a plain --%s", last, h.Name, flag)
			}
		}
	}
	plain := func(m Member) bool { return strings.Contains(m.PeerURL, "http:") }
	if leader := w.Leader(); leader != nil && slices.ContainsFunc(leader.State().Members, plain) {
		w.Failf(WrongResult, "%s has succeeded, but the member list has a plain peer URL", last)
	}
	text, err := vfs.ReadFile(last.Operator.disk, inventoryFile)
	if err != nil || strings.Contains(string(text), "http:") {
		w.Failf(WrongResult, "%s has succeeded, but the inventory has a plain endpoint: %v", last, err)
	}
}
