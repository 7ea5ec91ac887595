package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/plan"
)

// restarter moves the leadership off a member, stops it, starts it and waits until it is ready.
type restarter struct {
	o       *RunOptions
	show    *display.Screen
	check   *health.Checker
	watch   *watcher
	ledger  *ledger
	fleet   *fleet
	v2      *v2Keys
	pin     *versionPin
	promise *promise
	sentry  *sentry

	comparisons *comparisons
	stopped     []string // the members that this command has stopped
}

// pauseClients keeps back what clients send to a real leader, if that is asked for, since it
// would drop what they write while it hands over. It waits for what the leader has in hand.
func (r *restarter) pauseClients(ctx context.Context, leader view) (resume func()) {
	if !r.o.PauseClients || leader.Theseus != "" {
		return func() {}
	}
	st, err := r.fleet.executors[leader.Name].Inspect(ctx)
	if err == nil {
		entry, _ := r.fleet.inv.Member(leader.Name)
		resume, err = host.Pause(ctx, entry.Host, st.PID, listens(st, leader.Endpoint), r.fleet.w.Port(ctx, leader.Name))
	}
	if err != nil {
		r.show.Note("could not pause the clients of %s for the leadership transfer: %s", leader.Name, remote.OneLine(err))
		return func() {}
	}
	_ = probe.Pause(ctx, inHand) // an interrupt ends the pause, too
	return resume
}

// transfer describes how the member of a step gives up its leadership.
func (r *restarter) transfer(s plan.Step) health.Transfer {
	return health.Transfer{From: s.Member, To: s.To, Prefer: r.ledger.settled, Pause: r.pauseClients}
}

func (r *restarter) transferLeader(ctx context.Context, s plan.Step) (string, error) {
	return r.check.MoveLeader(ctx, r.transfer(s))
}

// stopMember ends the member. Its preconditions take time and a leader hands over first, so the quorum is
// checked once more at the last moment.
func (r *restarter) stopMember(ctx context.Context, s plan.Step) (string, error) {
	var next *plan.Target
	group := groupIn(r.ledger.walking(), s.ID)
	edits := stepOf(group, plan.Swap).Settings != nil || r.ledger.puttingBack() // the member must stay down for that
	if hasStep(group, plan.Start) && !edits {
		next = stepOf(group, plan.Swap).Target
	}
	_, restarts := r.fleet.executors[s.Member].(executor.Preparer)
	restarts = restarts && !edits
	text, err := r.fleet.control().StopIf(ctx, s.Member, program(next), func() error {
		r.promise.dependents.Note(ctx, s.Member, r.fleet.executors[s.Member])
		r.promise.advance(ctx)
		err := r.fleet.checker().MayStop(ctx, r.transfer(s))
		if err != nil && r.ledger.p.Back != nil && r.fleet.outOfQuorum(ctx, s.Member) {
			return nil
		}
		if err == nil && r.ledger.p.Back == nil {
			err = r.watch.look(ctx)
		}
		if err == nil && restarts {
			_ = r.ledger.j.Append(record{Kind: recordStopping, Step: s.ID}) // only the summary reads it
		}
		return err
	})
	if text != control.WasNotRunning {
		r.stopped = append(r.stopped, s.Member)
	}
	if err != nil || !restarts {
		return text, err
	}
	if v := facts.Named(r.check.Observe(ctx), s.Member); facts.Fine(v) {
		ready := stepOf(groupIn(r.ledger.walking(), s.ID), plan.Ready)
		_ = r.ledger.j.Append(record{Kind: recordServing, Step: ready.ID}) // likewise
		text += ", and serves again as " + facts.Program(v)
	}
	return text, nil
}

func (r *restarter) start(ctx context.Context, s plan.Step) (string, error) {
	clear(r.fleet.idle) // this member may restore the quorum
	return r.startInTurn(ctx, s.Member)
}

// ready waits until the member is healthy, serves what it ought to, has caught up with
// the leader, and has the same data as the others. Without a quorum that never happens: on the
// way forward the step then fails, and on the way back the next member gets its turn.
func (r *restarter) ready(ctx context.Context, s plan.Step) (string, error) {
	serving, election := false, r.fleet.electionWatch(ctx, s.Member)
	r.comparisons.beforeReady(s)
	text, views, err := r.fleet.checker().ReadyViews(ctx, s.Member, func(views []view) error {
		v := facts.Named(views, s.Member)
		if !matches(facts.ReleaseOf(v), s.Target) && v.Err == "" && !v.Server.IsZero() {
			return fmt.Errorf("%s runs the wrong version: it is %s, expected %s", s.Member, facts.ReleaseOf(v), s.Target)
		}
		if !serving && facts.Trouble(v) == "" {
			serving = true
			_ = r.ledger.j.Append(record{Kind: recordServing, Step: s.ID}) // only the summary reads it
			r.promise.enforceAuth(ctx, views)                              // the end of the command tries again, and reports
			r.sentry.watchServing(ctx, s)
		}
		switch {
		case r.ledger.p.Back != nil && r.waitsInVain(ctx, s.Member, views, election):
			return errNoQuorum
		case r.ledger.p.Back == nil && election.lasted(safety.CannotElect(views)):
			return fmt.Errorf("the members have elected no leader for %s: they may reject each other's connections",
				election.limit)
		}
		return nil
	})
	if r.fleet.noQuorum = errors.Is(err, errNoQuorum); r.fleet.noQuorum {
		return "running, but the cluster has no quorum", nil
	}
	// An unknown hash, or another member's wrong data, is no reason to roll a healthy member back. The next gate, or
	// the end of the command, asks again.
	if err != nil && !errors.Is(err, health.ErrUncompared) && !errors.Is(err, health.ErrAnotherDiffers) {
		return "", err
	}
	r.pin.tellReplaced(ctx, s)
	if err := r.promise.awaitDependent(ctx, s.Member); err != nil {
		return "", err
	}
	v2, err := r.v2.checkV2(ctx, views)
	return text + v2, err
}

// inHand is what a leader has to answer the calls that it has in hand.
const inHand = 50 * time.Millisecond

// listens are the addresses of a member's client port, where it runs.
func listens(st executor.State, endpoint string) (at []netip.AddrPort) {
	for u := range strings.SplitSeq(cmp.Or(st.Settings().Value("listen-client-urls"), endpoint), ",") {
		parsed, err := url.Parse(u)
		if err != nil {
			continue
		}
		port, err := strconv.ParseUint(parsed.Port(), 10, 16)
		if err != nil {
			continue
		}
		ip, err := netip.ParseAddr(parsed.Hostname())
		if err != nil { // a name: any address of that port
			ip = netip.IPv4Unspecified()
		}
		at = append(at, netip.AddrPortFrom(ip, uint16(port)))
	}
	return at
}

// errNoQuorum ends the wait for a member that has gone back and cannot restore the quorum by itself.
var errNoQuorum = errors.New("the cluster has no quorum")
