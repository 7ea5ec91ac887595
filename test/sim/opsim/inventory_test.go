package opsim

import (
	"strings"
	"testing"
	"time"

	"theseus/test/harness/short"
)

// editInventory replaces pairs of texts in the inventory of the following commands.
func editInventory(name string, pairs ...string) Fault {
	return Fault{Name: name + ", for", OnHost: func(h *Host) func() {
		h.w.InventoryEdits = pairs
		return func() { h.w.InventoryEdits = nil }
	}}
}

// TestBadInventories edits the inventory before a command. The command must reach its whole result, which the
// simulator compares with the model, or stop without having touched a member and succeed after the repair.
func TestBadInventories(t *testing.T) {
	short.SkipSlow(t)
	commands := map[string]commandCase{
		"apply":    {line: "upgrade apply"},
		"resume":   {line: "upgrade apply", after: "upgrade apply --member m1"},
		"rollback": {line: "upgrade rollback", after: "upgrade apply"},
		"finish":   {line: "upgrade finish", after: "upgrade apply"},
		"stop":     {line: "cluster stop"},
	}
	const all = "apply resume rollback finish stop"
	for _, c := range []struct {
		fault    Fault
		succeeds string
	}{
		{editInventory("another name", "name: m3", "name: host3"), all},
		{editInventory("all names differ", "name: m", "name: host"), all},
		{editInventory("names swapped", "name: m2", "name: m3", "name: m3", "name: m2"), all},
		{editInventory("endpoints swapped", "//m2", "//m3", "//m3", "//m2"), "stop"},
		{editInventory("an endpoint twice", "//m3", "//m2"), ""},
		{editInventory("a host twice", "container: m3", "container: m2"), ""},
		{OldInventory, ""},
	} {
		for name, command := range commands {
			t.Run(c.fault.Name+"/"+name, func(t *testing.T) {
				var first *Process
				r := run(t, command.scenario(t.Name(), func(w *World) {
					w.Inject(Point{Kind: BetweenRuns}, c.fault, w.Host("m3"))
					w.Host("m3").DisturbedAt = time.Time{} // the edit excuses nothing
					w.At(BetweenRuns, "", func(at Point) { first = at.Process })
				}), 1)
				if r.Violation != nil {
					t.Fatal(r.Report())
				}
				if want := strings.Contains(c.succeeds, name); want != (first.Code == 0) || (!want && first.Acted) {
					t.Errorf("exit code %d, acted: %t\n%s", first.Code, first.Acted, first.Output())
				}
			})
		}
	}
}

func TestStopNoticesAMemberOnAnotherHost(t *testing.T) {
	for _, pairs := range [][]string{
		{"container: m3", "container: old"},
		{"container: m3", "container: old", "//m3", "//old"},
	} {
		refusedBy(t, "the inventory has every member's host", func(w *World) Script {
			w.Bootstrap(3, Theseus)
			old := w.AddHost("old", Theseus)
			old.Unlisted = true
			old.SetFlag("name", "m3")
			w.Inject(Point{}, editInventory("the earlier host", pairs...), old)
			return Script{Commands: []string{"cluster stop"}, Announced: warnedOfOutage, MayStayDown: downAfterStop}
		})
	}
}

func TestFinishNamesALearnerThatNeverStarted(t *testing.T) {
	directed(t, func(w *World) Script {
		s := newMigration(w, 3, Etcd35, Theseus).script("upgrade apply", "upgrade finish")
		w.Leader().Propose(func(s *State) { s.setMember(Member{ID: 7, PeerURL: "http://gone:2380", Learner: true}) })
		s.Follow = func(p *Process, _ string, _ [][]string) [][]string {
			if !w.Leader().State().Pinned() {
				w.Failf(WrongResult, "the pin is gone")
			}
			return [][]string{complete([]string{"cluster", "remove", "7"}), p.Args}
		}
		return s
	}, "the learner 7 at http://gone:2380 was added but never started", "all members are at cluster version 3.7")
}

func TestUpgradeDryRuns(t *testing.T) {
	directed(t, func(w *World) Script {
		s := newMigration(w, 3, Etcd35, Theseus).script(
			"upgrade apply --dry-run", "upgrade apply --member m1", "upgrade apply --dry-run", "upgrade apply",
			"upgrade finish --dry-run", "upgrade finish", "upgrade rollback --dry-run", "upgrade rollback")
		s.Check = func(*Process) {
			for _, p := range w.processes() {
				if p.Code != 0 || p.hasFlag("--dry-run") == (p.Acted || p.journaled) {
					w.Failf(WrongResult, "%s: exit code %d, acted: %t", p, p.Code, p.Acted)
				}
			}
		}
		return s
	}, "1. stage", "1. gate", "1. release", "1. lower 3.5")
}

func TestTargetIsEtcdAgainUnderThePin(t *testing.T) {
	for _, undone := range []bool{false, true} {
		directed(t, func(w *World) Script {
			w.Bootstrap(3, Etcd35)
			s := w.planMigration(Etcd35, Theseus).script("upgrade apply", "upgrade apply")
			if undone {
				s.Commands = append(s.Commands, "upgrade rollback")
			}
			w.At(BetweenRuns, "", func(Point) { w.planMigration(Theseus, Etcd35) })
			s.Check = func(last *Process) {
				state := w.Leader().State()
				if last.Code != 0 || state.Pinned() != undone || state.Version != Etcd35.Version.Trunc() {
					w.Failf(WrongResult, "after %s, the version is %s, pinned: %t", last, state.Version, state.Pinned())
				}
			}
			return s
		})
	}
}
