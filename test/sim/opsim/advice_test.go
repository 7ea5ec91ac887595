package opsim

import (
	"strings"
	"testing"
)

// In these tests, a command stops, and its advice must lead to the goal.

func TestRecoveryNamesTheLostMembersThatServeAgain(t *testing.T) {
	for _, line := range []string{"cluster recover", "cluster restore"} {
		directed(t, func(w *World) Script {
			servingRestore(w)
			lost := w.Hosts[1:]
			for _, h := range lost {
				h.PowerOff()
			}
			w.At(BetweenSteps, "-verify", func(Point) {
				for _, h := range lost {
					h.PowerOn()
					h.Server.boot()
				}
				w.settle()
				w.crown(lost[0].Server)
			})
			return (&disaster{w: w}).script(line + " --gone m2 --gone m3")
		}, "stop m2, m3; the old cluster is back", "verified: m1 serving")
	}
}

func TestMemberThatIsCutOffIsNotRemovedFirst(t *testing.T) {
	directed(t, func(w *World) Script {
		w.URLsVary = true
		w.Bootstrap(3, Theseus)
		w.AddLearner("learner", Theseus)
		w.injectAt(BetweenSteps, "learner-certificates", BlockPeer, "m3")
		return Script{Commands: []string{"cluster tls enable"}}
	}, "check the peer port and the certificates of m3", "verified: ")
}

func TestOperatorCopiesTheCAOfWhoeverEnabledTLS(t *testing.T) {
	directed(t, func(w *World) Script {
		w.URLsVary = true
		w.Bootstrap(1, Theseus)
		w.injectAt(AtCall, "", Rival, "")
		const line = "cluster tls enable"
		// The first command is refused, so the first operator waits until the second has left.
		return Script{
			Commands: []string{closePlainLine}, Rival: line, Announced: warnedOfOutage,
			Follow: func(*Process, string, [][]string) [][]string { return [][]string{complete(strings.Fields(line))} },
		}
	}, "copy the directory of that CA", "alice exit 0")
}

func TestOperatorPointsADefinitionAtTheInstalledData(t *testing.T) {
	moveBetween := func(w *World, from, until string) {
		w.At(BetweenSteps, from, func(at Point) {
			repair := w.Inject(at, MoveDataDir, w.Host("m3"))
			w.At(BetweenSteps, until, func(Point) { repair() })
		})
	}
	const corrected = "the operator sets --data-dir of m3"
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		lose(w.Hosts[1:]...)
		moveBetween(w, "-stop", "m3-activate")
		return (&disaster{w: w}).script("cluster recover")
	}, corrected, "verified: ")
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		moveBetween(w, "add-learner", "m3-install")
		return Script{Commands: []string{"cluster replace m3"}}
	}, corrected, "verified: ")
}

func TestOperatorWaitsForTheMembersThatTheyHaveStarted(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		(&disaster{w: w}).stopAll()
		return (&disaster{w: w}).script("cluster recover")
	}, "needs no recovery", "the cluster has a quorum")
}

func TestNewUpgradePlanKeepsTheOperatorsFlags(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd36)
		s, h := w.planMigration(Etcd36, Theseus).script("upgrade apply --no-hold"), w.Host("m1")
		h.Stop()
		w.At(BetweenSteps, "m1-gate", func(Point) { h.startOrOwe() })
		return s
	}, "so that apply creates a new plan", "the cluster version is 3.7")
}

func TestAdviceToTakeOverAnUpgradeKeepsItsFlags(t *testing.T) {
	directed(t, func(w *World) Script {
		newMigration(w, 3, Etcd36, Theseus)
		w.injectAt(AtRecord, "resume ", Rival, "")
		return Script{Commands: []string{"cluster restart"}, Rival: "upgrade apply --hold 1h"}
	}, "--hold=1h0m0s --take-over")
}
