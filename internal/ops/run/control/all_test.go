package control

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
)

// process is a member that shows a given state, and notes when it is asked to stop.
type process struct {
	executor.Executor // any other call panics

	state   func() (executor.State, error)
	stopErr error
	asked   []time.Time
}

func (p *process) Inspect(context.Context) (executor.State, error)  { return p.state() }
func (*process) CheckStart(context.Context, executor.Program) error { return nil }
func (*process) Logs(context.Context, int) ([]string, error)        { return []string{"no space left"}, nil }

func (p *process) Stop(ctx context.Context) error {
	p.asked = append(p.asked, time.Now())
	return errors.Join(ctx.Err(), p.stopErr)
}

func runs() (executor.State, error) { return executor.State{Running: true}, nil }

func membersOf(hosts map[string]executor.Executor) Members {
	return Members{Hosts: survey.Opened(nil, hosts), Limits: inventory.DefaultLimits}
}

func TestStopAllStopsTheLeaderJustAfterTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, follower, began := &process{state: runs}, &process{state: runs}, time.Now()
		ctx, interrupt := context.WithCancel(t.Context())
		interrupt()
		err := membersOf(map[string]executor.Executor{"m1": leader, "m2": follower}).StopAll(ctx, []string{"m1", "m2"}, "m1")
		if err != nil || len(leader.asked) != 1 || len(follower.asked) != 1 ||
			leader.asked[0].Sub(began) != followersLead || !follower.asked[0].Equal(began) {
			t.Errorf("the leader was asked at %v and the follower at %v: %v", leader.asked, follower.asked, err)
		}
	})
}

func TestStopFailsUnlessTheSupervisorHasAgreed(t *testing.T) {
	p := &process{stopErr: errors.New("denied")}
	p.state = func() (executor.State, error) { return executor.State{Running: len(p.asked) == 0}, nil } // a crash loop
	if _, err := membersOf(map[string]executor.Executor{"m1": p}).Stop(t.Context(), "m1"); !errors.Is(err, p.stopErr) {
		t.Errorf("got %v", err)
	}
}

func TestAwaitEndsWhenAMemberExits(t *testing.T) {
	for name, c := range map[string]struct {
		state func() (executor.State, error)
		exits bool
	}{
		"it runs":                  {state: runs},
		"its host is silent":       {state: func() (executor.State, error) { return executor.State{}, errors.New("no route") }},
		"it has exited":            {func() (executor.State, error) { return executor.State{}, nil }, true},
		"it is between two starts": {func() (executor.State, error) { return executor.State{Running: true, Restarting: true}, nil }, true},
		"it is another each time":  {func() (executor.State, error) { return executor.State{Running: true, ID: time.Now().String()}, nil }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := membersOf(map[string]executor.Executor{"m1": &process{state: runs}, "m2": &process{state: c.state}})
			err := m.Await(t.Context(), []string{"m1", "m2"}, time.Minute, func() error { return errors.New("no leader") })
			exited, ok := errors.AsType[*ExitError](err)
			if ok != c.exits || errors.Is(err, health.ErrTimedOut) == c.exits ||
				(ok && (exited.Member != "m2" || !strings.Contains(err.Error(), "no space left"))) {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
