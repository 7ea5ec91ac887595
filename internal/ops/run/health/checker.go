package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/display"
	"theseus/internal/storage/storehash"
)

// Bounds of the waits. The bounds of single requests are in package probe.
const (
	StageTimeout = 10 * time.Minute // an image may have to be fetched
	SettleLimit  = time.Minute      // for a member that ought to be healthy, and is not, before Settle gives up
	crashLimit   = 3                // starts of a member by its supervisor before it is called a crash loop
)

// View is what one member said of itself at one moment.
type View = facts.Member

// Probe is the part of a [probe.Client] that a [Checker] uses. Tests substitute a simulated cluster.
type Probe interface {
	// Look asks one member for everything a health check judges; Err says why it did not answer.
	Look(ctx context.Context, name string) View
	// Asker gets the hash of one member's keys without stalling the member.
	storehash.Asker
	// Count asks one member how many keys it has at a revision.
	Count(ctx context.Context, name string, rev int64) (int64, error)
	// MoveLeader asks the leader to hand over.
	MoveLeader(ctx context.Context, leader string, to uint64) error
	// AnnounceMove tells a Theseus that does not lead that the leader is about to hand
	// over: it keeps writes back meanwhile, which a real leader would drop.
	AnnounceMove(ctx context.Context, follower string, to uint64)
}

// Checker checks the named members. It keeps no state but Compared.
type Checker struct {
	Probe   Probe
	Names   []string
	Hosts   map[string]executor.Executor // by name; required for a member that is awaited after its start
	Limits  facts.Limits
	Display *display.Screen // nil shows nothing
	// Compared is shared by the checkers of one run. If it is nil, every comparison reads all members.
	Compared probe.Compared
	// ComparesLater leaves out a large member after its restart too, because the caller decides when to compare it.
	ComparesLater bool
	// DespiteAlarms lets a member be stopped, and count as healthy, while an alarm is active. It is
	// false for an upgrade, which cannot test a new version while the cluster refuses writes.
	DespiteAlarms bool
	// Interrupt sees each round of answers while Settle or ReadyViews waits. Its error ends the wait. It may be nil.
	Interrupt func(context.Context, []View) error
}

func (c *Checker) screen() *display.Screen {
	if c.Display == nil {
		return display.New(nil, "")
	}
	return c.Display
}

func (c *Checker) interrupt(ctx context.Context, views []View) error {
	if c.Interrupt == nil {
		return nil
	}
	return Final(c.Interrupt(ctx, views))
}

// Observe asks all members at the same time, and shows their answers.
func (c *Checker) Observe(ctx context.Context) []View {
	views := make([]View, len(c.Names))
	wait.Each(len(c.Names), func(i int) {
		if views[i] = c.Probe.Look(ctx, c.Names[i]); c.DespiteAlarms {
			views[i] = facts.ExcuseAlarm(views[i])
		}
	})
	if !errors.Is(ctx.Err(), context.Canceled) { // members that were not asked would look dead
		c.screen().Table(views)
	}
	return views
}

// State is one line on how the members stand.
func (c *Checker) State() string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*probe.LookTimeout)
	defer cancel()
	state := func(v View) string { return cmp.Or(facts.Trouble(v), v.Name+" "+facts.Program(v)) }
	return strings.Join(lists.Map(c.Observe(ctx), state), ", ")
}

// Settle waits until judge has nothing more to wait for.
func (c *Checker) Settle(ctx context.Context, excuse func(string) bool) (views []View, err error) {
	var target uint64
	begin, moved := time.Now(), time.Now()
	last := ""
	err = Wait(ctx, c.Limits.Catchup, c.Display, func() error {
		views = c.Observe(ctx)
		if err := c.interrupt(ctx, views); err != nil {
			return err
		}
		if l, ok := facts.Leader(views); ok && target == 0 {
			target = l.Index
		}
		g := judge(views, excuse, target)
		if len(g.never) > 0 {
			return Final(errors.New(strings.Join(g.never, "; ")))
		}
		if len(g.wait) == 0 && target > 0 {
			return nil
		}
		if target == 0 {
			g.wait = append(g.wait, "there is no leader")
		}
		said := strings.Join(g.wait, "; ")
		if said != last {
			last, moved = said, time.Now()
		}
		if !g.lag && time.Since(moved) > SettleLimit {
			return Final(fmt.Errorf("%w after %s: %s", ErrTimedOut, display.Short(time.Since(begin)), said))
		}
		return errors.New(said)
	})
	return views, err
}
