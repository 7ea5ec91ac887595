package rollout

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/inventory"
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

func TestAResumedRunGoesOnOnlyWithABackup(t *testing.T) {
	full := errors.New("disk full")
	for name, c := range map[string]struct {
		ownBackup     bool
		failure       error
		age           time.Duration // of the earlier backup
		snapshot      string        // what the archive has of it
		wantRecords   int
		wantOnDisplay string
		stops         bool
	}{
		"a new run":             {ownBackup: true},
		"a resumed run":         {wantRecords: 1, wantOnDisplay: "took a fresh backup: second"},
		"the earlier is intact": {failure: full, snapshot: "intact", wantOnDisplay: "warning: no fresh backup was taken"},
		"the earlier is gone":   {failure: full, stops: true},
		"the earlier is broken": {failure: full, snapshot: "broken", stops: true},
		"the earlier is old":    {failure: full, snapshot: "intact", age: 2 * maxAge, stops: true},
	} {
		inv, first := archiveWith(t, c.snapshot, time.Now().Add(-c.age))
		j, err := runner.Open[plan.Plan, plan.Step](vfs.OS, t.TempDir(), "", false)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(j.Close)
		if err := errors.Join(j.Begin(plan.Plan{}, nil), j.Append(record{Kind: journal.Done, Step: "1", Text: first + ": revision 5"})); err != nil {
			t.Fatal(err)
		}
		taken := 0
		o := &RunOptions{Inventory: inv, Backup: func(context.Context) (string, error) {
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
		if err = run.backUpResumed(t.Context()); err == nil {
			err = run.backUpResumed(t.Context()) // at the next gate
		}
		added := len(j.Records) - 2
		if errors.Is(err, full) != c.stops || taken != 1 || added != c.wantRecords || !strings.Contains(shown.String(), c.wantOnDisplay) {
			t.Errorf("%s: %v, %d backups and %d records, with the output %q", name, err, taken, added, shown.String())
		}
	}
}

// archiveWith returns an inventory whose archive has the manifest of a snapshot "intact", and the given file if any.
func archiveWith(t *testing.T, snapshot string, taken time.Time) (inv *inventory.Inventory, id string) {
	dir := t.TempDir()
	inv = &inventory.Inventory{Cluster: "c"}
	inv.Backup.Archive = "dir:" + dir
	id = manifest.NewName(inv.Cluster)
	m := manifest.Manifest{ID: id, Cluster: inv.Cluster, File: id + manifest.SnapshotSuffix, Taken: taken, Revision: 5,
		Size: int64(len("intact")), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("intact")))}
	data, err := m.Encode()
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, id+manifest.Suffix), data, 0o600))
	if snapshot != "" {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, m.File), []byte(snapshot), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return inv, id
}
