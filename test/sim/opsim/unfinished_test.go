package opsim

import (
	"strings"
	"testing"
	"time"
)

// In these tests, a command must not forget what an unfinished run has left to do.

func TestRetriedRollbackOfOneMemberWaitsForItAgain(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.At(BetweenRuns, "", func(Point) {
			w.At(AfterAct, "start m2", func(at Point) { w.Inject(at, BlockClient, w.Leader().Host) })
		})
		return newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade rollback --member m2")
	}, "FAIL  [5/5] ready m2", "ok    [1/1] ready m2") {
		if strings.Contains(transcript, "did not change a member") {
			t.Fatal(transcript)
		}
	}
}

func TestAbandonWaitsForASlotThatARivalHolds(t *testing.T) {
	directed(t, func(w *World) Script {
		s := servingRestore(w)
		w.At(AfterAct, "stop m2", func(at Point) {
			w.Inject(at, KillCommand, nil)
			h := w.Host("m1")
			h.lock = "another operator"
			w.After(time.Minute, func() { h.lock = "" })
		})
		s.Follow = func(p *Process, _ string, lines [][]string) [][]string {
			if p.Args[1] == "restore" {
				return [][]string{complete([]string{"cluster", "abandon"})}
			}
			return lines
		}
		return s
	}, "theseus cluster abandon: stopped", "ok    [1/1] restart")
}

func TestInterruptedReplaceStartsTheNewMember(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.injectAt(BetweenSteps, "m2-stop", CtrlC, "")
		return Script{Commands: []string{"cluster replace m2"}}
	}, "interrupted") {
		if first, _, _ := strings.Cut(transcript, "alice exit 1"); !strings.Contains(first, "does start m2") {
			t.Fatal(transcript)
		}
	}
}

func TestAbandonNamesTheRunOfAnotherOperator(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.Host("m1").lock = "another operator"
		return Script{Commands: []string{"cluster abandon"}}
	}, "warning: the cluster is locked by")
}

func TestHalfReplacedClusterRegainsItsQuorum(t *testing.T) {
	for first, want := range map[string]string{statusLine: "m2: never started", "cluster start": "is unfinished"} {
		directed(t, func(w *World) Script {
			w.Bootstrap(3, Theseus)
			w.injectAt(BetweenSteps, "add-learner", KillCommand, "")
			stop := func() {
				w.Host("m3").Stop()
				w.settle()
			}
			return (&literal{w: w, allowance: 1 + commandsPerSetback}).script(func(*literal) errand {
				return errand{before: "cluster replace m2", strike: stop, first: first, goal: statusLine}
			})
		}, want, " theseus cluster add m2")
	}
}

func TestTopAdvisesNoStartDuringARecovery(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		lose(w.Hosts[1:]...)
		w.injectAt(BetweenSteps, "m3-activate", KillCommand, "")
		return (&literal{w: w, allowance: commandsPerSetback, beyondRepair: true}).script(func(*literal) errand {
			return errand{before: "cluster recover", first: statusLine, goal: statusLine}
		})
	}, "first finish theseus cluster recover") {
		if strings.Contains(transcript, "theseus cluster start") {
			t.Fatal(transcript)
		}
	}
}

func TestOnlyARunThatIsHalfDoneKeepsTheLock(t *testing.T) {
	for line, keeps := range map[string]bool{"cluster start": false, "cluster restart m2": false, "cluster replace m2": true} {
		directed(t, func(w *World) Script {
			w.Bootstrap(3, Theseus)
			w.Host("m2").Supervised = false
			w.Host("m2").Stop()
			w.At(AfterAct, "start m2", func(Point) {
				w.Host("m2").Stop()
				w.At(BetweenRuns, "", func(Point) {
					if held := w.Host("m1").lock != ""; held != keeps {
						w.Failf(WrongResult, "after a failed %s, the lock is held: %t", line, held)
					}
				})
			})
			return Script{Commands: []string{line}}
		}, "alice exit 1")
	}
}
