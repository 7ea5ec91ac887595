package opsim

import (
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/short"
)

// These stand for lateFault.step.
const (
	beforePlan = ""
	afterPlan  = "resume "
)

// TestRulesRefuse gives the rules and preconditions that no other directed test reaches a reason to refuse.
func TestRulesRefuse(t *testing.T) {
	short.SkipSlow(t)
	var (
		add     = commandCase{line: "cluster add m4", prepare: addHost}
		remove  = commandCase{line: "cluster remove m2"}
		restart = commandCase{line: "cluster restart m2"}
		restore = commandCase{line: "cluster restore"}
		reset   = commandCase{line: resetLine, prepare: forgetPassword}
		renew   = commandCase{line: "cluster tls renew m1"}
		finish  = commandCase{line: "upgrade finish", after: "upgrade apply"}
		rebuild = commandCase{line: "cluster recover --gone m2 --gone m3", prepare: func(s *sequence) {
			s.w.Host("m2").PowerOff()
			s.w.Host("m3").PowerOff()
		}}
		m1 = []string{"m1"}
		m3 = []string{"m3"}
		m4 = []string{"m4"}
	)
	for what, c := range map[string]lateFault{
		"a quorum remains after the removal":   {remove, beforePlan, PowerOff, m3},
		"the endpoints reach one cluster":      {restart, beforePlan, changeClusterID, m3},
		"the other members reach each other":   {remove, afterPlan, blockNewPeers, []string{"m1", "m3"}},
		"the disk can take the cluster's data": {add, beforePlan, FillDisk, m4},
		"the new member can join":              {add, "m4-stop", AddBadFlag, m4},
		"the members can be rebuilt":           {reset, afterPlan, AddBadFlag, m3},
		"the cluster has no quorum":            {rebuild, afterPlan, comeBack, m3},
		"the old cluster is down":              {rebuild, "m1-activate", comeBack, m3},
		"the files of m1 can be replaced":      {renew, "1-issue", BlockSSH, m1},
		"all members have the same data":       {finish, beforePlan, damageData, m3},

		"the old cluster is down, and its data is what this run has examined": {restore, "-stop", comeBack, []string{"m1", "m3"}},
	} {
		t.Run(what, func(t *testing.T) {
			refusedBy(t, what, func(w *World) Script {
				s := c.command.scenario(what, func(w *World) { c.arm(w, func(Point) {}) }).Setup(w)
				s.MayRefuse = always
				return s
			})
		})
	}
}

var (
	blockNewPeers = Fault{Name: "block new peers of", OnHost: func(h *Host) func() { return set(&h.NewPeersBlocked) }}

	changeClusterID = Fault{Name: "run another cluster on", OnHost: func(h *Host) func() {
		h.Data().ClusterID++
		return func() { h.Data().ClusterID-- }
	}}
	damageData = Fault{Name: "damage the data of", OnHost: func(h *Host) func() {
		h.Data().Damage++
		return func() { h.Data().Damage-- }
	}}
	comeBack = Fault{Name: "bring back", OnHost: func(h *Host) func() {
		(&disaster{w: h.w, idle: []*Host{h}}).bringBack()
		return func() {}
	}}
)

func TestRemoveNoticesThatItsPinHasEnded(t *testing.T) {
	refusedBy(t, "the cluster version cannot rise", func(w *World) Script {
		w.Bootstrap(3, Etcd35, Theseus, Theseus)
		w.At(BetweenSteps, "-pin", func(Point) {
			w.Leader().Propose(func(s *State) {
				s.Leases = without(s.Leases, func(l Lease) bool { return l.ID == version.HoldLease })
			})
		})
		return Script{Commands: []string{"cluster remove m1"}, MayRefuse: always}
	})
}

func TestCreateChecksItsHostsAgain(t *testing.T) {
	for what, c := range map[string]lateFault{
		"the hosts are free":    {step: "-prepare", fault: FillDisk},
		"the members can start": {step: "-install", fault: AddBadFlag},
	} {
		refusedBy(t, what, func(w *World) Script {
			w.injectAt(BetweenSteps, c.step, c.fault, "m1")
			return Script{Commands: []string{bareHosts(w, "m1")}}
		})
	}
}

func TestPlainPeerURLStaysIfTheDefinitionHasItAgain(t *testing.T) {
	revert := changeFlag("listen-peer-urls", "http://m1"+domain+":2380")
	refusedBy(t, "the others reach it over TLS", commandCase{line: "cluster tls enable"}.scenario("", func(w *World) {
		w.At(BetweenSteps, "m1-add-url", func(Point) { w.injectAt(BetweenSteps, "m1-verify", revert, "m1") })
	}).Setup)
}

func TestUpgradeChecksThePeersBeforeAStop(t *testing.T) {
	refusedBy(t, "the cluster can do without learner", func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.AddLearner("learner", Etcd35) // which comes first, whoever leads
		s := w.planMigration(Etcd35, Theseus).script("upgrade apply")
		for _, h := range w.Hosts {
			w.injectAt(BetweenSteps, h.Name+"-stage", blockNewPeers, h.Name)
		}
		return s
	})
}
