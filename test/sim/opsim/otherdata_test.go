package opsim

import (
	"regexp"
	"testing"
)

// In these tests, a member comes up with other data than the command expects.

func TestUpgradeNoticesThatTheOnlyMemberStartedEmpty(t *testing.T) {
	directed(t, func(w *World) Script {
		w.injectAt(BeforeAct, "start m1", MoveDataDir, "m1")
		return newMigration(w, 1, Etcd34, Etcd35).script("upgrade apply --yes")
	}, "so it runs with other data")
}

func TestReplaceStartsOnlyTheDataThatItInstalled(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.At(BetweenSteps, "add-learner", func(at Point) {
			repair := w.Inject(at, MoveDataDir, w.Host("m1"))
			w.At(BetweenSteps, "m1-install", func(Point) { repair() })
		})
		return Script{Commands: []string{"cluster replace m1"}}
	}, "lacks the data that this run has installed for m1")
}

func TestRecoverNamesTheMemberThatKeepsTheOthersFromServing(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(2, Etcd36)
		w.Host("m2").Stop()
		w.Host("m2").Wipe()
		w.Host("m2").SetFlag("initial-cluster", "m2="+w.Host("m2").PeerURL())
		w.injectAt(BeforeAct, "start m2", MoveDataDir, "m2")
		return (&disaster{w: w}).script("cluster recover")
	}, "m2: it runs with other data")
}

// forkAt restarts a member with --force-new-cluster, and removes the flag again.
func (w *World) forkAt(kind PointKind, suffix, name string) {
	w.At(kind, suffix, func(at Point) {
		h := w.Host(name)
		h.Kill()
		repair := w.Inject(at, AddForce, h)
		h.Server = &Server{Host: h, Program: h.Program, Args: h.Args}
		h.Server.boot()
		repair()
		w.crown(h.Server)
	})
}

func TestRestartNamesAForkedMember(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.forkAt(AtRecord, "intent 3-m3-verify", "m3")
		return Script{Commands: []string{"cluster restart m3"}}
	}, "different leaders and members", "alice exit 3")
}

func TestRemoveDoesNotBelieveAForkedMembersList(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.Host("m1").Stop()
		w.forkAt(BetweenSteps, "check", "m3")
		return Script{Commands: []string{"cluster remove m1"}}
	}, "m3 lists only itself")
}

func TestRestorePlanDescribesTheClusterThatItReplaces(t *testing.T) {
	directed(t, func(w *World) Script {
		s := servingRestore(w)
		for w.Archive.Last.Revision < 1000 { // the backup is ahead of the cluster
			w.Archive.Last = w.Archive.Last.Next(w.Archive.Term, nil).revise()
		}
		w.EnableAuth()
		s.Commands[0] += " --allow-auth-off"
		s.Check = func(p *Process) {
			if !regexp.MustCompile(`is serving, at revision \d\d?\.`).MatchString(p.Output()) {
				w.Failf(WrongResult, "the plan does not give the cluster's revision")
			}
		}
		return s
	}, "authentication is turned OFF", "verified: m1, m2, m3 serving")
}
