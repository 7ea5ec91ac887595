package rollout

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/storage/vfs/vfstest"
)

// loopingHost has a supervisor that keeps starting a member until a stop. From the swap step on, the member runs at the
// worst moments: at each look that follows a pause, and during each swap.
type loopingHost struct {
	*fakeHost
	swapping func() bool
	stopped  bool
	began    time.Time // of the latest process
}

func (x *loopingHost) Inspect(ctx context.Context) (executor.State, error) {
	const lifetime, round = 100 * time.Millisecond, 400 * time.Millisecond
	st, err := x.fakeHost.Inspect(ctx)
	if !x.stopped && x.swapping() {
		if time.Since(x.began) > round {
			x.began = time.Now()
		}
		st.Running = time.Since(x.began) < lifetime
	}
	return st, err
}

func (x *loopingHost) Stop(context.Context) error {
	x.stopped = true
	return nil
}

func (x *loopingHost) Swap(ctx context.Context, p executor.Program) error {
	if !x.stopped {
		return executor.ErrStillRunning
	}
	return x.fakeHost.Swap(ctx, p)
}

// brokenRun returns a run on a cluster whose member m4 does not serve. If its process runs, the plan has a stop for it.
func brokenRun(t *testing.T, running bool) (*fakeRun, *fakeMember) {
	t.Helper()
	f := newFake(5, "/etcd-3.4")
	m := f.member("m4")
	m.running, m.hidden, f.broken[m.name] = running, running, true
	f.settle()
	x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
	m.hidden = false
	return x, m
}

func TestUpgradeEndsACrashLoop(t *testing.T) {
	for name, running := range map[string]bool{"the plan saw a process": true, "the plan saw none": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x, m := brokenRun(t, running)
				m.running = false
				o := x.options()
				o.Hosts[m.name] = &loopingHost{fakeHost: &fakeHost{x.f, m}, swapping: func() bool {
					return !running || strings.Contains(x.out.String(), "was not running")
				}}
				if _, err := Run(t.Context(), o); err != nil || !m.running || m.program != "/theseus" {
					t.Fatalf("%+v: %v\n%s", m, err, &x.out)
				}
				x.f.check(t)
			})
		})
	}
}

func TestUpgradeLeavesAMemberThatHasComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, m := brokenRun(t, false)
		m.running = true
		x.f.settle()
		_, err := Run(t.Context(), x.options())
		if err == nil || !strings.Contains(err.Error(), "m4 was down") || !m.running || m.program != "/etcd-3.4" {
			t.Fatalf("%+v: %v\n%s", m, err, &x.out)
		}
	})
}
