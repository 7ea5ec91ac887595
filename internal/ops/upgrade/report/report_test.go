package report

import (
	"os"
	"strings"
	"testing"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

// halfway is a run in which the first member has passed two releases, and the second none.
func halfway(operation Operation) Run {
	etcd := func(minor int) *plan.Target { return &plan.Target{Version: version.V(3, minor, 9)} }
	const first = "m|<b>1"
	return Run{
		Operation: operation, Outcome: outcome.Of(), Operator: "ann@laptop", Rollback: "theseus upgrade rollback",
		Programs: []Program{{Name: "etcd 3.7.9", SHA256: "abc"}},
		Summary: rollout.Summary{
			Cluster: "prod", Result: "stopped", Began: time.Unix(1e9, 0), Backup: "backup 7",
			Members: []rollout.MemberSummary{{Name: first, Version: "now"}, {Name: "m2", Version: "3.5.9"}},
		},
		Plan: plan.Plan{Steps: []plan.Step{
			{ID: "1", Kind: plan.Swap, Member: first, Before: etcd(5), Target: etcd(6)},
			{ID: "2", Kind: plan.Swap, Member: first, Before: etcd(6), Target: etcd(7)},
			{ID: "3", Kind: plan.Swap, Member: "m2", Before: etcd(5), Target: etcd(7)},
		}},
		Records: []journal.Record[plan.Step]{{Kind: journal.Done, Step: "1"}, {Kind: journal.Done, Step: "2"}, {Kind: journal.Intent, Step: "3"}},
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func TestStateBeforeAndAfter(t *testing.T) {
	contains(t, New(halfway(Upgrade)).Markdown(), `| m\|\<b>1 | 3.5.9 | now |`, "| m2 | 3.5.9 | 3.5.9 |", "backup 7", "theseus upgrade rollback")
	contains(t, New(halfway(Rollback)).Markdown(), `| m\|\<b>1 | 3.7.9 | now |`, "| m2 | 3.5.9 | 3.5.9 |")
}

func TestReportHasTheNewCommandLine(t *testing.T) {
	run := halfway(Rollback)
	run.Summary.Traps = []oldinstaller.Trap{{Member: "m2", Kind: oldinstaller.CommandLine, Why: "why", Fix: "how", Command: "etcd --cors '*'"}}
	contains(t, New(run).Markdown(), "## Left to do on the hosts\n\n    m2: why\n      fix: how\n        etcd --cors '*'\n")
}

func TestResumedRunHasOneReport(t *testing.T) {
	state := t.TempDir()
	resumed := halfway(Upgrade)
	resumed.Operator, resumed.Programs, resumed.Summary.Result = "bob@bastion", nil, "done"
	var file string
	for _, run := range []Run{halfway(Upgrade), resumed} {
		var err error
		if file, err = Write(vfs.OS, state, New(run)); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if all, _ := os.ReadDir(state + "/reports"); err != nil || len(all) != 2 {
		t.Fatalf("got the files %v and %v, want one report in two forms", all, err)
	}
	contains(t, string(text), "Result: done", "ann@laptop, bob@bastion", "abc  etcd 3.7.9")
}
