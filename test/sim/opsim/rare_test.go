package opsim

import (
	"testing"
	"time"
)

// The tests in this file repeat schedules that only a long search has found.

func TestUndoFindsAMemberBehindABlockedPort(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(1, Theseus)
		w.At(AfterAct, "stop m1", func(at Point) {
			repair := w.Inject(at, AddForce, w.Host("m1"))
			w.Inject(at, BlockClient, w.Host("m1"))
			w.At(BetweenRuns, "", func(Point) { repair() })
		})
		return Script{Commands: []string{"cluster restart"}, Announced: warnedOfOutage, Follow: givingUp}
	}, "running, but not healthy yet")
}

func TestReplaceNoticesThatAVoterHasForked(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.Host("m1").Stop()
		w.forkAt(BetweenSteps, "m1-stop", "m2")
		return Script{Commands: []string{"cluster replace m1"}}
	}, "is no longer listed")
}

func TestUndoDoesNotBelieveAForkedMembersList(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd36)
		w.forkAt(AtRecord, "-remove", "m3")
		return Script{Commands: []string{"cluster replace m2"}}
	}, "start-again m2")
}

func TestInterruptedRemovalOfSavedDefinitionsResumes(t *testing.T) {
	directed(t, func(w *World) Script {
		w.injectAt(AtRecord, "-finish", CtrlC, "")
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade rollback")
	}, "FAULT press Ctrl-C", "removed the saved definitions")
}

func TestStopSaysThatItsLockStaysInTheCluster(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.Host("m1").SSHBlocked = true // without its slot, the lock is a key
		return Script{Commands: []string{"cluster stop --force"}, Announced: warnedOfOutage, MayStayDown: downAfterStop}
	}, "could not unlock the cluster")
}

func TestUpgradeChecksTheDirectoryOfALearner(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		directed(t, func(w *World) Script {
			w.Bootstrap(3, Etcd35)
			h := w.AddLearner("learner", Etcd35)
			w.At(BetweenSteps, "learner-stage", func(at Point) {
				if h.Supervised = false; stopped {
					w.Inject(at, KillMember, h)
				}
				w.Inject(at, MoveDataDir, h)
			})
			return w.planMigration(Etcd35, Theseus).script("upgrade apply")
		}, "learner-typo")
	}
}

func TestHostLosesPowerDuringARollback(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(Point) { w.injectAt(AtRecord, "m1-swap", PowerOff, "m1") })
		return newMigration(w, 3, Etcd36, Theseus).script("upgrade apply --yes", "upgrade rollback")
	}, "resumes the undo")
}

func TestUndoOfAnEditStartsAMemberThatItsSupervisorWasRestarting(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		h := w.Host("m1")
		h.Supervised = true
		w.injectAt(AtRecord, "m1-stop", KillMember, "m1")
		w.At(AfterAct, "edit m1", func(at Point) {
			w.Inject(at, KillCommand, nil)
			w.After(time.Minute, w.Inject(at, PowerOff, w.Host("m3")))
		})
		return Script{Commands: []string{"cluster restart m1 --set snapshot-count=5000"}, AfterKill: "cluster abandon"}
	}, "abandoning it will start-again m1")
}

func TestUndoOfAnEditDoesNotTakeAClusterOfOneForAMemberThatIsBack(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd34)
		w.injectAt(BeforeAct, "start m2", AddForce, "m2")
		return Script{Commands: []string{"cluster restart m2 --set cipher-suites=none"}}
	}, "revert m2")
}

func TestUndoOfAnEditDoesNotRestartAForkedMemberOfTwo(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(1, Theseus)
		w.AddLearner("learner", Theseus)
		w.forkAt(BetweenSteps, "learner-start", "learner")
		return Script{Commands: []string{"cluster restart learner --set snapshot-count=5000"}}
	}, "could not revert learner: m1 and learner have the same cluster ID")
}

func TestMemberThatStartsOnAStaleCopyKeepsIt(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(at Point) {
			w.Host("m1").Supervised = false
			w.Inject(at, StaleCopy, w.Host("m1"))
			w.injectAt(BetweenRuns, "", KillMember, "m1")
		})
		return newMigration(w, 3, Etcd36, Theseus).script("upgrade apply --yes", "upgrade rollback")
	}, "which the running member does not use", ": rolled back")
}

func TestUndoSparesAnUnhealthyMemberWhoseDefinitionHasMoved(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd36)
		w.crown(w.Host("m2").Server)
		w.Inject(Point{Kind: BetweenRuns}, BlockClient, w.Host("m1"))
		w.injectAt(BetweenSteps, "m1-start", MoveDataDir, "m1")
		return w.planMigration(Etcd36, Theseus).script("upgrade apply")
	}, "m1 has no data in")
}

func TestRollbackDoesNotExpectTheProgramOfAnEarlierUndo(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.AddLearner("learner", Etcd35)
		w.At(AfterAct, "swap learner", func(at Point) {
			repair := w.Inject(at, MoveDataDir, w.Host("learner"))
			w.At(BetweenRuns, "", func(Point) { repair() })
		})
		s := w.planMigration(Etcd35, Theseus).script("upgrade apply")
		s.Follow = func(*Process, string, [][]string) [][]string {
			return [][]string{complete([]string{"upgrade", "rollback"})}
		}
		return s
	}, "learner listens: theseus", ": rolled back")
}

func TestLearnerOfTheOnlyVoterIsNotRestartedWithAnotherScheme(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(1, Etcd35)
		w.AddLearner("learner", Etcd35)
		return withPeerTLS(w, "cluster restart learner")
	}, "restart learner -f", "but its definition listens at https")
}

func TestUndoRevertsAMemberInACrashLoopBehindABlockedPort(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		h := w.Host("m1")
		h.Supervised = true
		var restartAtOnce func(Point)
		restartAtOnce = func(Point) {
			h.supervise()
			w.At(AtCall, "", restartAtOnce)
		}
		w.At(AfterAct, "start m1", func(at Point) {
			w.Inject(at, BlockClient, h)
			restartAtOnce(at)
		})
		return Script{Commands: []string{"cluster restart m1 --set listen-metrics-urls=taken"}, Follow: givingUp}
	}, "ok    [1/1] revert m1")
}
