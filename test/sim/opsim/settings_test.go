package opsim

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// givingUp makes the operator abandon a run that has stopped.
func givingUp(*Process, string, [][]string) [][]string {
	return [][]string{complete([]string{"cluster", "abandon"})}
}

func TestAbandonAnnouncesItsOutage(t *testing.T) {
	for _, voters := range []int{1, 2} {
		t.Run(strconv.Itoa(voters), func(t *testing.T) {
			directed(t, func(w *World) Script {
				w.Bootstrap(voters, Theseus)
				w.At(BetweenSteps, "m1-start", func(at Point) {
					w.Inject(at, BlockClient, w.Host("m1"))
					unblock := w.Inject(at, BlockSSH, w.Host("m1")) // so that the run cannot undo itself
					w.At(BetweenRuns, "", func(Point) { unblock() })
				})
				return Script{
					Commands:  []string{"cluster restart m1 --set snapshot-count=5000"},
					Announced: warnedOfOutage, Follow: givingUp,
				}
			}, "abandoning it will revert m1: give the changed settings their earlier values; the cluster may be unavailable")
		})
	}
}

func TestUnsafeSettingsAreRefused(t *testing.T) {
	for _, c := range [][2]string{
		{"--unset max-learners", "the cluster has 2 learners"},
		{"--set max-learners=2", "no voter could be replaced"},
		{"m1 --set max-learners=5", "m2 would keep 4 while others get 5"},
		{"s1 --set on-data-loss=replace", "the standby s1 would rejoin as a voter"},
	} {
		t.Run(c[0], func(t *testing.T) {
			directed(t, func(w *World) Script {
				(&sites{w: w, limit: "4"}).build(2, Theseus)
				return refusedAtOnce(w, "cluster restart "+c[0])
			}, c[1])
		})
	}
}

func TestLearnerLimitChangesOnAllMembers(t *testing.T) {
	directed(t, func(w *World) Script {
		(&sites{w: w, limit: "4"}).build(2, Theseus)
		return Script{Commands: []string{"cluster restart --set max-learners=3"}}
	}, "does edit m1", "does edit s2", "alice exit 0")
}

func TestStandbyIsLeftOutOfReplacingItself(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		(&sites{w: w, limit: "4"}).build(1, Theseus)
		return Script{Commands: []string{"cluster restart --set on-data-loss=replace"}}
	}, "the learner s1 is left out", "does edit m1", "alice exit 0") {
		if strings.Contains(transcript, "does edit s1") {
			t.Fatal(transcript)
		}
	}
}

func TestAdviceForAStoppedClusterKeepsTheSettings(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		return Script{
			Commands:  []string{"cluster stop", "cluster restart --set snapshot-count=5000"},
			Announced: warnedOfOutage, MayStayDown: func(*Host) bool { return true },
			Follow: func(_ *Process, advice string, _ [][]string) [][]string {
				_, start, _ := strings.Cut(advice, " is stopped, ")
				_, again, _ := strings.Cut(advice, "; then ")
				return append(commandsIn(start), commandsIn(again)...)
			},
		}
	}, "alice$ theseus cluster start", "does edit m3")
}

func TestLearnerThatAVoterRejectsIsNotStarted(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		voters := w.Hosts
		w.AddHost("new", Theseus).Standby = true
		for _, h := range w.Hosts {
			if h.SetFlag("max-learners", "2"); h.Server != nil {
				h.Server.Args = h.Args
			}
		}
		w.At(BetweenSteps, "add-learner", func(Point) {
			leader := voters[0].Server.Leader
			follower := voters[slices.IndexFunc(voters, func(h *Host) bool { return h.Server != leader })]
			all := leader.State().Members
			follower.Server.rejected = all[slices.IndexFunc(all, func(m Member) bool { return m.Learner })].ID
		})
		return Script{Commands: []string{"cluster add new --standby"}, Follow: givingUp}
	}, "does not list the new member") {
		if before, _, _ := strings.Cut(transcript, "does not list"); strings.Contains(before, "does start new") {
			t.Fatal(transcript)
		}
	}
}
