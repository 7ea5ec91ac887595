package rollout

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs"
)

// stepsTo37 takes the members a, b and c to etcd 3.6, and then to 3.7.
func stepsTo37() (steps []plan.Step) {
	for minor := 6; minor <= 7; minor++ {
		before, target := plan.Target{Version: version.V(3, minor-1, 0)}, plan.Target{Version: version.V(3, minor, 0)}
		for _, name := range []string{"a", "b", "c"} {
			for _, kind := range []plan.Kind{plan.Gate, plan.Stop, plan.Swap, plan.Start, plan.Ready} {
				id := fmt.Sprintf("%s %s %d", kind, name, minor)
				steps = append(steps, plan.Step{ID: id, Kind: kind, Member: name, Before: &before, Target: &target})
			}
		}
	}
	return steps
}

// dueComparisons walks steps after a backup, and lists which members each step has to read.
func dueComparisons(steps []plan.Step, req *request) string {
	l := &ledger{steps: steps, p: &progress{Done: map[string]bool{}}}
	names := []string{"a", "b", "c"}
	compared := probe.Compared{"a": time.Now(), "b": time.Now(), "c": time.Now()}
	c := newComparisons(&RunOptions{}, nil, compared, req, l)
	var due []string
	for _, s := range steps {
		time.Sleep(time.Second)
		if s.Kind == plan.Gate {
			c.beforeGate(s)
		}
		if s.Kind == plan.Ready {
			c.beforeReady(s)
		}
		time.Sleep(time.Second)
		read := ""
		for _, name := range names {
			if !compared.Recent(name, time.Now()) {
				read += name
				compared[name] = time.Now()
			}
		}
		if read != "" {
			due = append(due, s.ID+": "+read)
		}
		l.p.Done[s.ID] = true
	}
	return strings.Join(due, "; ")
}

func TestWhenLargeMembersAreCompared(t *testing.T) {
	irreversible := stepsTo37()
	irreversible[13].Point = true // the last start on 3.6
	pinned := append(stepsTo37()[:15], plan.Step{ID: "release", Kind: plan.Release})
	pinned = append(pinned, stepsTo37()[15:20]...)
	for name, c := range map[string]struct {
		steps  []plan.Step
		member string
		want   string
	}{
		"two releases": {steps: stepsTo37(), want: "ready a 6: a; ready a 7: a; ready c 7: bc"},
		"a point of no return": {steps: irreversible,
			want: "ready a 6: a; gate c 6: b; ready a 7: a; ready c 7: bc"},
		"a version pin": {steps: pinned, want: "ready a 6: a; ready c 6: bc; ready a 7: a"},
		"one member":    {steps: stepsTo37()[:15], member: "b", want: "ready a 6: a; ready b 6: b; ready c 6: c"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := dueComparisons(c.steps, &request{member: c.member}); got != c.want {
				t.Errorf("%s: reads %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestNewestBackupThatTheOldReleaseOpensIsRestored(t *testing.T) {
	old, raised := manifest.Versions{Server: "3.5.9", Cluster: "3.5.0"}, manifest.Versions{Server: "3.6.1", Cluster: "3.6.0"}
	archive := map[string]manifest.Manifest{"first": {Versions: old}, "second": {Versions: old}, "raised": {Versions: raised}}
	load := func(id string) (manifest.Manifest, error) {
		m, found := archive[id]
		if !found {
			return m, errors.New("not found")
		}
		return m, nil
	}
	l := &ledger{steps: []plan.Step{{ID: "1", Kind: plan.Backup}}, j: &session{Journal: &journal.Journal[plan.Plan, plan.Step]{}}}
	l.j.Records = []record{{Kind: journal.Done, Step: "1", Text: "first: revision 5"}}
	for _, c := range [][2]string{{"pruned", "first"}, {"second", "second"}, {"raised", "second"}} {
		l.j.Records = append(l.j.Records, record{Kind: recordBackup, Text: c[0] + ": revision 9"})
		if id, _ := l.backupToRestore(load); id != c[1] {
			t.Errorf("after the backup %s, %s is restored; want %s", c[0], id, c[1])
		}
	}
}

func TestOnlyAResumedRunTakesAFreshBackup(t *testing.T) {
	for name, c := range map[string]struct {
		ownBackup     bool
		failure       error
		wantRecords   int
		wantOnDisplay string
	}{
		"a new run":       {ownBackup: true},
		"a resumed run":   {wantRecords: 1, wantOnDisplay: "took a fresh backup: second"},
		"a failed backup": {failure: errors.New("disk full"), wantOnDisplay: "warning: no fresh backup was taken"},
	} {
		j, err := runner.Open[plan.Plan, plan.Step](vfs.OS, t.TempDir(), "", false)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(j.Close)
		if err := j.Begin(plan.Plan{}, nil); err != nil {
			t.Fatal(err)
		}
		taken := 0
		o := &RunOptions{Backup: func(context.Context) (string, error) {
			taken++
			return "second: revision 9", c.failure
		}}
		var shown strings.Builder
		l := &ledger{j: j, p: &progress{}, steps: []plan.Step{{ID: "1", Kind: plan.Backup}}}
		run := newComparisons(o, display.New(&shown, "text"), nil, &request{}, l)
		if c.ownBackup {
			if _, err := run.backUp(t.Context(), l.steps[0]); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // at two gates
			run.backUpResumed(t.Context())
		}
		added := len(j.Records) - 1
		if taken != 1 || added != c.wantRecords || !strings.Contains(shown.String(), c.wantOnDisplay) {
			t.Errorf("%s: %d backups and %d records, with the output %q", name, taken, added, shown.String())
		}
	}
}
