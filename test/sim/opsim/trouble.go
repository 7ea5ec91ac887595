package opsim

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
)

// trouble is a fault that lasts until a person does the right thing on the right host. One without cures and
// symptoms is permanent.
type trouble struct {
	Fault
	cures []advice.Task
	// symptoms are the words by which a message names the cause, so that "fix the cause" is enough.
	symptoms []string
	// everywhere marks a trouble of the whole cluster, whose advice need not name a member.
	everywhere bool
}

func (t trouble) permanent() bool { return t.cures == nil && t.symptoms == nil }

// The troubles that a person can end. Whoever looks at a host finds that it or its member is down.
var (
	stoppedMember = trouble{
		Fault: Fault{Name: "stop", OnHost: stopMember},
		cures: []advice.Task{advice.StartMember, advice.FindOut},
	}
	poweredOff = trouble{
		Fault:    PowerOff,
		cures:    []advice.Task{advice.StartMember, advice.FindOut, advice.RestoreLogin},
		symptoms: []string{errNoSSH.Error()},
	}
	blockedSSH = trouble{
		Fault:    BlockSSH,
		cures:    []advice.Task{advice.RestoreLogin},
		symptoms: []string{errNoSSH.Error()},
	}
	fullDisk = trouble{
		Fault:    FillDisk,
		cures:    []advice.Task{advice.FreeDisk},
		symptoms: []string{"no space left"},
	}
	blockedClients = trouble{Fault: BlockClient, cures: []advice.Task{advice.OpenClientPort}}
	blockedPeers   = trouble{Fault: BlockPeer, cures: []advice.Task{advice.OpenPeerNetwork}}
	rejectedFlag   = trouble{Fault: AddBadFlag, symptoms: []string{UnknownFlag}}
	slowLogin      = trouble{
		Fault:      Fault{Name: "slow down the logins, also at", OnHost: slowDownLogins},
		symptoms:   []string{"login timed out"},
		everywhere: true,
	}
)

// The permanent troubles.
var (
	deadHost         = trouble{Fault: Fault{Name: "destroy the host", OnHost: destroyHost}}
	lostDisk         = trouble{Fault: Fault{Name: "lose the disk of", OnHost: loseDisk}}
	lostCertificates = trouble{Fault: Fault{Name: "lose the certificates of", OnHost: loseCertificates}}
	corruptData      = trouble{Fault: Fault{Name: "raise a CORRUPT alarm for", OnHost: corrupt}}
)

func stopMember(h *Host) func() {
	if h.Server == nil {
		return nil
	}
	h.Stop()
	return h.startOrOwe
}

func slowDownLogins(h *Host) func() {
	if !h.w.Login {
		return nil
	}
	return set(&h.w.slowLogin)
}

func destroyHost(h *Host) func() {
	lose(h)
	h.PowerOff()
	h.Unlisted = h.w.Bare != nil // its name may go to another host
	return func() {}
}

func loseDisk(h *Host) func() {
	if h.w.set != nil {
		h.w.set.loseVolume(h)
	} else {
		lose(h)
	}
	return func() {}
}

func corrupt(h *Host) func() {
	leader := h.w.Leader()
	if leader == nil || !h.soundVoter() {
		return nil
	}
	if !leader.Propose(func(s *State) { s.Alarms = []Alarm{{h.Data().MemberID, pb.AlarmType_CORRUPT}} }) {
		return nil
	}
	h.Data().Damage++
	return func() {}
}

func (h *Host) isCorrupt() bool { return h.Data() != nil && h.Data().Damage != 0 }

func loseCertificates(h *Host) func() {
	if h.TLSFiles == nil {
		return nil
	}
	h.Stop()
	h.TLSFiles = map[string]TLSFile{}
	return func() {}
}

// lacksCertificates reports whether the files that loseCertificates has deleted are still missing.
func (h *Host) lacksCertificates() bool { return h.TLSFiles != nil && len(h.TLSFiles) == 0 }

// incident is a trouble on one host.
type incident struct {
	trouble
	host   *Host
	repair func() // nil once it has been called
}

// curedBy reports whether an action ends the incident. output is what the person has read.
func (i *incident) curedBy(action advice.Next, output string) bool {
	named := i.everywhere || slices.ContainsFunc(action.Subjects(), i.host.answersTo)
	if action.Task() == advice.FixCause && action.Subjects() == nil && !named { // the reason may name the host
		output = reason("\n" + output)
		named = strings.Contains(output, i.host.Name)
	}
	if i.repair == nil || !named {
		return false
	}
	if action.Task() == advice.FixCause {
		return slices.ContainsFunc(i.symptoms, func(symptom string) bool { return strings.Contains(output, symptom) })
	}
	return slices.Contains(i.cures, action.Task())
}

// answersTo reports whether a subject of an advice means h. Without a member list, top knows only URLs.
func (h *Host) answersTo(subject string) bool {
	return subject == h.Flag("name") || (strings.Contains(subject, domain) && h.w.hostAt(subject) == h)
}

// hostCalled returns the host that a subject means, or nil. After a move, that is the later of two.
func (w *World) hostCalled(subject string) *Host {
	hosts := lists.Filter(w.Hosts, func(h *Host) bool { return h.answersTo(subject) })
	if len(hosts) == 0 {
		return nil
	}
	return hosts[len(hosts)-1]
}
