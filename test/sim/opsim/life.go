package opsim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/ops/inventory"
)

// life is a sequence on a cluster that `cluster create` has set up, and whose inventory only commands write. It
// begins with the backup service and ends with destroy. Between any two tasks, the archive must have every write.
type life struct {
	*sequence
	spare  []*Host
	tasks  []func(*life) []string
	backed bool // the service has been installed
	ended  bool // destroy is the last command
}

var lifeTasks = []func(*life) []string{
	(*life).issue, (*life).update, (*life).replaceHost, (*life).growAndRetire, (*life).rekey, (*life).rotateClients,
	(*life).recover, (*life).restoreOnNewHosts,
}

// newerTheseus is the program that an update copies to the hosts.
var newerTheseus = Program{Image: "theseus:newer", Version: Theseus.Version, Theseus: "0.5.0"}

func liveWholeLife(w *World) Script {
	l := newLife(w)
	for _, i := range w.rand.Perm(len(lifeTasks))[:3] {
		l.tasks = append(l.tasks, lifeTasks[i])
	}
	return l.script()
}

func newLife(w *World) *life {
	w.PeerTLS, w.Bare = true, &Bare{claims: map[*Host]string{}, founded: map[string]*Entry{}}
	w.migration = migration{w, Theseus, newerTheseus}
	l := &life{sequence: &sequence{w: w, disaster: &disaster{w: w}}}
	for i := range 9 {
		h := w.AddHost(fmt.Sprintf("m%d", i+1), Theseus)
		h.Enabled, h.Supervised, h.Unlisted = false, true, true
		l.spare = append(l.spare, h)
	}
	return l
}

func (l *life) script() Script {
	s := l.sequence.script()
	s.Commands = []string{"cluster create test --ssh=root@ --docker --hosts=" + l.take(3)}
	s.Next, s.Check = l.next, l.check
	s.Faults = without(createFaults, func(f Fault) bool { return f.Name == Rival.Name || f.Name == AddBadFlag.Name })
	s.MayRefuse = func(goal []string) bool { return goal[1] == "restore" && l.w.Leader() != nil } // a resumed run has done it
	s.MayStayDown = func(h *Host) bool { return h.stopped.process.Args[1] == "destroy" || l.mayStayDown(h) }
	return s
}

// take returns the addresses of n hosts that have not been used yet.
func (l *life) take(n int) string {
	var addresses []string
	for _, h := range l.spare[:n] {
		h.Unlisted, addresses = false, append(addresses, h.Name+domain)
	}
	l.spare = l.spare[n:]
	return strings.Join(addresses, ",")
}

func (l *life) next() string {
	w := l.w
	switch {
	case l.ended || w.Leader() == nil || w.damaged():
		return ""
	case !l.backed:
		l.backed, l.queue = true, []string{"cluster backup --host=" + l.take(1)}
	case l.serviceNeedsRepair():
		l.queue = slices.Insert(l.queue, 0, "cluster backup")
	default:
		w.Write()
		if w.settle(); w.Archive == nil || !w.Archive.Last.Contains(w.Leader().Data.Last) {
			w.Failf(WrongResult, "the archive has stopped after %s", w.operators[0].Last())
		}
	}
	if len(l.queue) == 0 && (len(l.tasks) == 0 || len(l.members()) != 3) {
		l.ended, l.queue = true, []string{"cluster destroy test"}
	} else if len(l.queue) == 0 {
		l.queue, l.tasks = l.tasks[0](l), l.tasks[1:]
	}
	line := l.queue[0]
	l.queue = l.queue[1:]
	w.faults.left, w.faults.rate = Pick(w, 0, 1, 2), 0.05
	return line
}

// serviceNeedsRepair reports whether a fault has kept a command from updating the service, and the command has said so.
func (l *life) serviceNeedsRepair() bool {
	for _, p := range slices.Backward(l.w.operators[0].History) {
		if p.Args[1] == "backup" {
			break
		}
		if p.hinderedOn(l.w.service.host) && strings.Contains(p.Output(), "the backup service was not updated") {
			return true
		}
	}
	return false
}

// loseHost takes a host away for good.
func loseHost(h *Host) {
	lose(h)
	h.PowerOff()
	h.Unlisted = true
}

func (*life) issue() []string { return []string{"cluster tls issue app"} }

func (l *life) update() []string {
	return []string{"upgrade apply --binary=newer --yes", Pick(l.w, "upgrade finish", "upgrade rollback --yes")}
}

// InstallProgram models `upgrade apply --binary`. Hosts that are set up later can run the program too.
func (p *Process) InstallProgram(ctx context.Context, inv *inventory.Inventory, _ string) (inventory.Program, error) {
	for _, m := range inv.Members {
		x := &Executor{p: p, h: p.w.hostOf(m.Host)}
		if err := x.read(ctx, "upload", func() error { return nil }); err != nil {
			return inventory.Program{}, err
		}
	}
	return inventory.Program{Image: newerTheseus.Image}, p.change(func() error {
		for _, h := range p.w.Hosts {
			h.Images[newerTheseus.Image], h.overwritten[newerTheseus.Image] = true, newerTheseus
		}
		return nil
	})
}

func (l *life) replaceHost() []string {
	old := Pick(l.w, l.members()...)
	if old.Unlisted = true; l.w.Chance(0.7) {
		loseHost(old)
	}
	return []string{"cluster replace " + old.Flag("name") + " --host=" + l.take(1)}
}

func (l *life) growAndRetire() []string {
	added, old := l.spare[0].Name, Pick(l.w, l.members()...).Flag("name")
	return []string{"cluster add " + added + " --host=" + l.take(1), "cluster remove " + old, "cluster retire " + old}
}

func (l *life) rekey() []string {
	return []string{Pick(l.w, "cluster tls renew --new-keys", "cluster tls rotate-ca peer --new-keys")}
}

func (*life) rotateClients() []string {
	const rotate = "cluster tls rotate-ca client"
	return []string{rotate + " --new-keys", "cluster tls issue app", rotate + " --clients-ready"}
}

func (l *life) restoreOnNewHosts() []string {
	for _, h := range l.members() {
		loseHost(h)
	}
	return []string{"cluster restore --hosts=" + l.take(3)}
}

// check compares the hosts with a destroy that has succeeded.
func (l *life) check(last *Process) {
	w := l.w
	if last.Args[1] != "destroy" || last.Code != 0 {
		return
	}
	for _, h := range w.Hosts {
		if !h.Unlisted && (h.Server != nil || w.Bare.claims[h] != "") && w.isMember(h) {
			w.Failf(FalseSuccess, "%s has succeeded, but %s has a member", last, h.Name)
		}
	}
	if w.service.host != nil {
		w.requireReport(w.processes(), "unless that host is lost")
	}
}
