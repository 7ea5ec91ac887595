package upgrade

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// signalUpgraded waits until the run has upgraded n members, and sends each of them a signal.
func (l *live) signalUpgraded(ctx context.Context, n int, signal syscall.Signal) {
	for range wait.Every(ctx, 20*time.Millisecond, nil) {
		run, _ := rollout.Load(vfs.OS, l.inv.State) // there is no journal at first
		var names []string
		for _, s := range run.Plan.Steps {
			if s.Kind == plan.Ready && run.Progress.Done[s.ID] {
				names = append(names, s.Member)
			}
		}
		if len(names) < n {
			continue
		}
		for _, name := range names[:n] {
			text, _ := os.ReadFile(filepath.Join(l.dir, name, "pid")) // Atoi fails then
			if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err != nil || syscall.Kill(pid, signal) != nil {
				l.t.Errorf("cannot signal %s, whose pid is %q", name, text)
			}
		}
		return
	}
}

// crashing applies the plan while n upgraded members are killed. It checks that all are back with their data, and
// returns the output.
func (l *live) crashing(n int, observe string) string {
	l.inv.State = filepath.Join(l.dir, "state")
	l.write()
	if _, err := l.client().Put(l.t.Context(), "before", "kept"); err != nil {
		l.t.Fatal(err)
	}
	go l.signalUpgraded(l.t.Context(), n, syscall.SIGKILL)
	code, out := l.run("apply", "-f", l.file, "--yes", "--observe", observe)
	if code != 1 || !strings.Contains(out, "has crashed") || !strings.Contains(out, " is back on ") || !strings.Contains(out, "\nlog: ") {
		l.t.Fatalf("exit code %d\n%s", code, out)
	}
	l.versions("3.6")
	if got, err := l.client().Get(l.t.Context(), "before"); err != nil || got.Count != 1 {
		l.t.Errorf("the key is %v: %v", got, err)
	}
	return out
}

func TestLateCrashIsPutBack(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.6"), cluster.Etcd(t, "3.7"), nil)
	if out := l.crashing(1, "3m"); !strings.Contains(out, "is watched for 3m0s") {
		t.Errorf("the watch is not shown:\n%s", out)
	}
}

func TestCrashesTakeTheQuorum(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.6"), cluster.Theseus(t), nil)
	out := l.crashing(2, "0")
	if copies, _ := filepath.Glob(filepath.Join(l.dir, "*/data/.theseus-aside-crash-*")); len(copies) == 0 {
		t.Errorf("no data was copied aside:\n%s", out)
	}
	l.must("apply", "--yes")
	l.versions("Theseus")
}
