package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
)

// putBackTries is how often one member is tried. A try can fail because another member has just crashed, or because
// a supervisor has just restarted this one.
const putBackTries = 2

// putBack gives the members of a hop their earlier programs after a crash. It undoes one member at a time, and chooses
// the next one afresh, because more may crash meanwhile.
type putBack struct {
	show    *display.Screen
	check   *health.Checker
	watch   *watcher
	req     *request
	ledger  *ledger
	fleet   *fleet
	walker  *walker
	advisor *advisor
	resumer *resumer
	undoer  *undoer

	cause *crash
	hop   hop
	hosts survey.Hosts
}

func (u *undoer) putBackAfter(cause *crash) putBack {
	undoer := *u
	undoer.fellBack = false
	return putBack{show: u.show, check: u.check, watch: u.watch, req: u.req, ledger: u.ledger, fleet: u.fleet,
		walker: u.walker, advisor: u.advisor, resumer: u.resumer, undoer: &undoer,
		cause: cause, hop: hopOf(u.ledger.steps, cause.ready.ID), hosts: u.fleet.hosts()}
}

// recordedPutBack returns the put-back that the journal shows as unfinished.
func (u *undoer) recordedPutBack() (putBack, bool) {
	rec, ok := unfinishedPutBack(u.ledger.j.Records)
	if !ok {
		return putBack{}, false
	}
	what, log, _ := strings.Cut(rec.Text, "\n")
	cause := &crash{ready: u.ledger.step(rec.Step), what: what, log: strings.FieldsFunc(log, func(c rune) bool { return c == '\n' })}
	return u.putBackAfter(cause), true
}

// begin puts the hop back if it can. The result is always a [*runner.Stop].
func (b putBack) begin(ctx context.Context) error {
	b.resumer.cancelStops(ctx, b.ledger.steps)
	if !goesUp(b.ledger.steps) || b.hop == nil {
		return b.leave(ctx, errors.New("this run leaves the earlier release on purpose"))
	}
	if next, ok := b.next(ctx, nil); ok {
		if err := b.opens(ctx, next.swap); err != nil {
			return b.leave(ctx, err)
		}
	}
	if b.req.finish || b.ledger.p.Done[stepOf(b.ledger.steps, plan.Finish).ID] {
		return b.leave(ctx, errors.New("the upgrade was already being finished"))
	}
	text := strings.Join(append([]string{b.cause.what}, b.cause.log...), "\n")
	_ = b.ledger.note(record{Kind: recordCrashed, Step: b.cause.ready.ID, Text: text}) // each undo meets the error too
	return b.resume(ctx)
}

// resume takes back the members that remain.
func (b putBack) resume(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx) // a member may be down
	b.show.Note("%s; putting %s back", b.cause.what, b.earlier())
	var last error
	if b.ledger.undoing() {
		last = b.undoer.resumeUndo(ctx)
	}
	for tries := map[string]int{}; b.ledger.p.Back == nil && !b.walker.lost; {
		next, ok := b.next(ctx, tries)
		if !ok {
			break
		}
		tries[next.swap.Member]++
		b.undoer.fellBack = false
		b.ledger.redo(b.ledger.later(slices.Index(ids(b.ledger.steps), next.swap.ID)))
		err := b.undoer.undo(ctx, next.swap, &stepFailed{Step: next.swap, Err: b.cause})
		if !b.remains(next.swap) && b.ledger.p.Back == nil {
			continue
		}
		if last = err; b.ledger.p.Back != nil {
			break
		}
		if risen := b.opens(ctx, next.swap); risen != nil {
			last = risen
			break
		}
	}
	if b.walker.lost {
		return last
	}
	if b.ledger.p.Back == nil {
		_ = b.ledger.note(record{Kind: recordPutBackEnd, Step: b.cause.ready.ID}) // without it, the next run finds nothing to put back
	}
	return b.report(ctx, last)
}

// remains reports whether the member of a swap has yet to go back. One that was not healthy on its earlier program
// keeps the new one while that works.
func (b putBack) remains(swap plan.Step) bool {
	return b.ledger.moved(groupIn(b.ledger.steps, swap.ID)) && (!b.ledger.p.Broken[swap.Member] || b.hasCrashed(swap.Member))
}

func (b putBack) hasCrashed(name string) bool {
	return name == b.cause.ready.Member || b.watch.hasCrashed(name)
}

// next chooses among the members that remain and have tries left.
func (b putBack) next(ctx context.Context, tries map[string]int) (returnee, bool) {
	views := b.check.Observe(ctx)
	var all []returnee
	for _, swap := range b.hop {
		if name := swap.Member; b.remains(swap) && tries[name] < putBackTries {
			silent := facts.Named(views, name).Err != ""
			all = append(all, returnee{swap: swap, untouched: silent && b.untouched(ctx, swap), silent: silent, crashed: b.hasCrashed(name)})
		}
	}
	if len(all) == 0 {
		return returnee{}, false
	}
	silent := lists.Filter(all, func(m returnee) bool { return m.silent })
	outvoting := b.outvoting(ctx, views, lists.Map(silent, func(m returnee) string { return m.swap.Member }))
	if harmless := lists.Filter(all, func(m returnee) bool { return !slices.Contains(outvoting, m.swap.Member) }); len(harmless) > 0 {
		all = harmless
	}
	return nextBack(all), true
}

// untouched reports whether a swap's member is stopped, and was never started with the new program.
func (b putBack) untouched(ctx context.Context, swap plan.Step) bool {
	start := stepOf(groupIn(b.ledger.steps, swap.ID), plan.Start)
	return !attempted(b.ledger.j.Records, start) && !startsOnStop(b.fleet.executors[swap.Member]) && b.fleet.isDown(ctx, swap.Member)
}

// opens returns nil if the cluster version lets the program that a swap has replaced start. Once every member was given
// the new one, the version may have risen in a log before any member reports that.
func (b putBack) opens(ctx context.Context, swap plan.Step) error {
	highest := highestBefore(swap)
	views := b.check.Observe(ctx)
	if cluster := health.ClusterVersion(views).Trunc(); highest.Less(cluster) {
		return b.risen(cluster)
	}
	held := slices.ContainsFunc(b.hop, func(s plan.Step) bool { // by a member that the run has never stopped
		group := groupIn(b.ledger.steps, s.ID)
		begun := attempted(b.ledger.j.Records, s) || attempted(b.ledger.j.Records, stepOf(group, plan.Stop))
		return !begun && facts.Named(views, s.Member).Server.SameMinor(highest)
	})
	if held || !highest.Less(swap.Target.Version.Trunc()) || b.untouched(ctx, swap) {
		return nil
	}
	logged, unread := loggedVersion(ctx, b.hosts, b.ledger.current(b.fleet.names))
	if highest.Less(logged) {
		return b.risen(logged)
	}
	if unread != nil && !hasQuorum(views) { // a quorum would have applied the entry
		return fmt.Errorf("the cluster version may have risen: %w", unread)
	}
	return nil
}

func (b putBack) risen(to version.Version) error {
	return fmt.Errorf("the cluster version has risen to %s, at which %s does not start", to.MinorString(), b.earlier())
}

// hasQuorum reports whether most voters respond and follow a leader. A leader that has just lost them does not know yet.
func hasQuorum(views []view) bool {
	leader, led := facts.Leader(views)
	voters := lists.Filter(leader.Sees, func(p facts.Peer) bool { return !p.Learner })
	following := lists.Filter(views, func(v view) bool { return v.Err == "" && !v.Learner && v.Leader == leader.ID })
	return led && len(following) >= facts.Quorum(len(voters))
}

// beforePutBack precedes each step of a way back. In a put-back, it reads the cluster version again before and after
// each stop, and copies the member's data if the cluster has no quorum.
func (u *undoer) beforePutBack(ctx context.Context, s plan.Step) error {
	b, ok := u.recordedPutBack()
	swap := lists.First(b.hop, func(swap plan.Step) bool { return swap.Member == s.Member })
	forward := len(u.ledger.p.Back.Undoes) == 0 // the member gets its new program again
	if !ok || forward || swap.ID == "" || (s.Kind != plan.Stop && s.Kind != plan.Swap) {
		return nil
	}
	var err error
	if s.Kind == plan.Swap && u.fleet.downOrLooping(ctx, s.Member) { // between two starts of a crash loop, the stop has done nothing
		err = remote.Bounded(ctx, u.check.Limits.Stop, u.fleet.executors[s.Member].Stop)
	}
	if err == nil {
		err = b.opens(ctx, swap)
	}
	if err == nil && s.Kind == plan.Swap && !b.untouched(ctx, swap) && b.othersLackQuorum(ctx, s.Member) {
		err = b.copyAside(ctx, s.Member)
	}
	if err != nil {
		return &stepFailed{Step: s, Err: err}
	}
	return nil
}

// othersLackQuorum reports whether the cluster has no quorum while a member is stopped.
func (b putBack) othersLackQuorum(ctx context.Context, name string) bool {
	return !hasQuorum(lists.Filter(b.check.Observe(ctx), func(v view) bool { return v.Name != name }))
}

// earlier names the release that the hop has left.
func (b putBack) earlier() string {
	known := lists.First(b.hop, func(s plan.Step) bool { return !s.Before.Version.IsZero() })
	if known.Before == nil {
		return "the earlier release"
	}
	return known.Before.String()
}

// stop begins the report, and lets status show the crash.
func (b putBack) stop() runner.Stop {
	_ = b.ledger.note(record{Kind: journal.Failed, Step: b.cause.ready.ID, Text: b.cause.what}) // only status reads it
	return runner.Stop{What: b.cause.what, Seen: b.cause.log, State: b.check.State()}
}

// leave ends a run whose hop cannot go back by itself. A member that the run has stopped does not stay down.
func (b putBack) leave(ctx context.Context, why error) error {
	undid := "nothing: " + why.Error()
	if stop, ok := b.resumer.stranded(ctx, b.ledger.steps); ok {
		err := b.undoer.undo(ctx, stop, &stepFailed{Step: stop, Err: b.cause})
		ended, ok := errors.AsType[*runner.Stop](err)
		if !ok || b.ledger.p.Back != nil {
			return err
		}
		undid = cmp.Or(ended.Undid, undid)
	}
	out := b.stop()
	if out.Undid = undid; !goesUp(b.ledger.steps) {
		return out.WithAdvice(advice.Stepsf("%s; %s", verdict.FixCause, b.req.retries()))
	}
	return out.WithAdvice(b.goesBack())
}

// goesBack names the commands that take the whole run back.
func (b putBack) goesBack() advice.Next {
	return advice.Orf("%s goes back to %s; if the new release does not stay up for that, %s does, with an outage",
		b.req.command("rollback"), b.ledger.plan.From, b.req.command(viaWords(plan.ViaSnapshot)...))
}

// report ends a put-back. last is the result of the latest undo that has failed.
func (b putBack) report(ctx context.Context, last error) error {
	out := b.stop()
	var back, left []string
	for _, swap := range b.hop {
		if b.remains(swap) {
			left = append(left, swap.Member)
		} else if !b.ledger.moved(groupIn(b.ledger.steps, swap.ID)) && attempted(b.ledger.j.Records, swap) {
			back = append(back, swap.Member)
		}
	}
	if out.Undid = "nothing"; len(back) > 0 {
		out.Undid = fmt.Sprintf("%s is back on %s", b.earlier(), strings.Join(back, ", "))
	}
	switch {
	case b.ledger.p.Back != nil:
		out.Undid += fmt.Sprintf("; %s is halfway back: %s", b.ledger.p.Back.Steps[0].Member, whyNotBack(last))
		return out.WithAdvice(advice.Stepsf("%s; %s", verdict.FixCause, b.advisor.resumesBack()))
	case len(left) > 0:
		out.Undid += fmt.Sprintf("; %s could not go back: %s", strings.Join(left, ", "), whyNotBack(last))
		return out.WithAdvice(b.goesBack())
	case !hasQuorum(b.check.Observe(ctx)):
		out.Undid += ", but the cluster has no quorum"
		return out.WithAdvice(advice.Stepsf("%s; %s", startOrRepair("the other members"), b.req.retries()))
	}
	return out.WithAdvice(advice.Stepsf("%s; %s", advice.Action("find the cause of the crash").As(advice.FixCause), b.req.retries()))
}

// whyNotBack words the error of an undo. One that was refused says so in place of what it has undone.
func whyNotBack(err error) string {
	if stop, ok := errors.AsType[*runner.Stop](err); ok {
		if refusal, refused := strings.CutPrefix(stop.Undid, "nothing: "); refused {
			return refusal
		}
	}
	return fmt.Sprint(err)
}
