package upgrade

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/client/ask"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// streamWait is how long a stopping etcd 3.5 waits for open streams. Without them it stops in 1 s.
const streamWait = 7 * time.Second

// Every member's turn comes, so the streams of the canary and of the backup are each at a stopping
// etcd at least once.
func TestApply_ownStreamsDoNotDelayStop(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.5"), cluster.Theseus(t), nil)
	ctx, cancel := context.WithCancel(t.Context())
	run := exec.CommandContext(ctx, l.bin, "backup", "run", "--archive", "dir:"+t.TempDir(), "--cluster", "live",
		"--endpoints", strings.Join(l.inv.Endpoints(), ","))
	noError(t, run.Start())
	defer func() { cancel(); _ = run.Wait() }()
	noError(t, cluster.Eventually(t, func(context.Context) error {
		if !l.hasWatcher() {
			return errors.New("the backup does not watch yet")
		}
		return nil
	}))
	out := l.must("apply")
	for _, m := range l.summary().Members {
		if m.Moves != 1 || m.Ending >= streamWait.Seconds() {
			t.Errorf("%s was stopped %d times, in %.1f s:\n%s", m.Name, m.Moves, m.Ending, out)
		}
	}
}

// hasWatcher reports whether some member serves one watcher.
func (l *live) hasWatcher() bool {
	web, err := l.inv.HTTP()
	noError(l.t, err)
	return slices.ContainsFunc(l.inv.Endpoints(), func(endpoint string) bool {
		metrics, _, err := ask.Get(l.t.Context(), web, endpoint+"/metrics")
		return err == nil && strings.Contains(string(metrics), "\netcd_debugging_mvcc_watcher_total 1\n")
	})
}
