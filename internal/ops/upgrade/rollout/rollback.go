package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
)

// Rollback walks back the run in the state directory, or the one that the hosts show: all of it, or one member.
// It is journalled like Run, and goes on where it was killed. member may be empty.
func Rollback(ctx context.Context, o RunOptions, member string) (Summary, error) {
	o.Member = member
	o.Plan = plan.Plan{} // it is the stored one that is reversed
	r, err := openRun(o)
	if err != nil {
		return Summary{}, err
	}
	defer r.close()
	r.req.rollingBack = true
	if err := r.walker.acquire(ctx); err != nil {
		return Summary{}, err
	}
	if err := r.loader.adopt(ctx); err != nil {
		return Summary{}, err
	}
	if err := r.loader.loadPlan(); err != nil {
		return Summary{}, err
	}
	if err := r.ledger.j.Append(record{Kind: journal.Resume, Text: resumeRollback}); err != nil {
		return Summary{}, r.walker.stopped(err)
	}
	return r.perform(ctx, r.rollback.back)
}

// rolledBack is the text of the last record of a run that was rolled back.
const rolledBack = fromhosts.RolledBack

// Words returns the words of a subcommand for one member, or for all if member is empty.
func Words(verb, member string) []string {
	if member == "" {
		return []string{verb}
	}
	return []string{verb, "--member", member}
}

// rollback is a run that the operator has asked to go back.
type rollback struct {
	o         *RunOptions
	show      *display.Screen
	check     *health.Checker
	req       *request
	ledger    *ledger
	fleet     *fleet
	walker    *walker
	dialog    *dialog
	advisor   *advisor
	routes    *routeKeeper
	v2        *v2Keys
	promise   *promise
	resumer   *resumer
	changes   *changes
	outages   *outages
	launchers *launchers
	undoer    *undoer
	planner   *backPlanner
}

// back completes what an earlier command left halfway, and then rolls back what remains.
func (r *rollback) back(ctx context.Context) error {
	if r.over() {
		if err := cmp.Or(r.verifyBack(ctx), r.noTheseusLeft(ctx)); err != nil {
			return err
		}
		if err := r.launchers.sweep(ctx); err != nil {
			return err
		}
		r.adviseAfterRollback()
		if r.ledger.p.Ended == "" { // a fix of a launcher has opened the run again
			return r.walker.stopped(r.ledger.j.End(rolledBack))
		}
		return nil
	}
	moved := r.memberMoved()
	if err := r.rescue(ctx); err != nil {
		return err
	}
	if b := r.ledger.p.Back; b != nil {
		r.resumer.recheck(ctx, b.Steps)
		if err := r.dialog.review(b.Steps, "Resume the rollback of "+cmp.Or(b.Text, r.ledger.plan.Cluster)+" now?"); err != nil {
			return err
		}
		if err := r.walkBack(ctx); err != nil {
			return err
		}
		if r.satisfiedBy(b) {
			return r.endBack(ctx)
		}
	}
	if _, still := r.ledger.lastSwap(r.req.member); moved && !still {
		return r.endBack(ctx)
	}
	if err := r.beginBack(ctx); err != nil {
		return err
	}
	if err := r.walkBack(ctx); err != nil {
		return err
	}
	return r.endBack(ctx)
}

// over reports whether the whole run has been rolled back already.
func (r *rollback) over() bool {
	return r.ledger.p.Ended == rolledBack && r.req.member == "" && !r.ledger.moved(r.ledger.steps)
}

// memberMoved reports whether the run has upgraded the one member that is to go back.
func (r *rollback) memberMoved() bool {
	if took := r.ledger.p.Took; took != nil && r.req.member != "" && took.Member == r.req.member {
		return true // the same command was killed after its last record, or is repeated
	}
	_, moved := r.ledger.lastSwap(r.req.member)
	return moved
}

// satisfiedBy reports whether a rollback that has just been completed is the one that this command asks for.
// Earlier releases did not record which member was asked for, and this command then adopts it.
func (r *rollback) satisfiedBy(b *record) bool {
	unnamed := b.Text == "" && r.req.member == "" && !hasStep(b.Steps, plan.Finish)
	if unnamed && r.ledger.moved(r.ledger.steps) {
		r.req.member = stepOf(b.Steps, plan.Swap).Member
		return true
	}
	if r.req.member != "" {
		return b.Text == r.req.member
	}
	return hasStep(b.Steps, plan.Finish) && !r.ledger.moved(r.ledger.steps)
}

// rescue brings back a member that apply has left stopped, before anything can refuse the rollback.
// Its error is that of an undo that stays unfinished.
func (r *rollback) rescue(ctx context.Context) error {
	var err error
	if r.ledger.undoing() {
		err = r.undoer.resumeUndo(ctx)
	} else if stop, ok := r.resumer.stranded(ctx, r.ledger.steps); ok && r.ledger.p.Back == nil {
		err = r.undoer.undo(context.WithoutCancel(ctx), stop, failureAt(stop, errors.New("a rollback was requested")))
	}
	if r.ledger.undoing() || r.walker.lost {
		return err
	}
	return nil
}

// beginBack plans the rollback and records it.
func (r *rollback) beginBack(ctx context.Context) error {
	recorded := maps.Clone(r.ledger.p.Intent)
	back, err := r.planner.planBack(ctx)
	if err != nil {
		return err
	}
	for _, s := range r.ledger.steps {
		if r.ledger.p.Intent[s.ID] && !recorded[s.ID] { // see markReturned
			_ = r.ledger.j.Append(record{Kind: journal.Intent, Step: s.ID}) // the next record meets the error too
		}
	}
	return r.walker.stopped(r.ledger.j.Append(back))
}

// markReturned finds the members that have gone back and run the new release again, as after a replacement that
// has copied another member's program. They count as moved, in memory, so that they go back once more.
func (r *backPlanner) markReturned(views []view) {
	for _, v := range views {
		swap := r.ledger.firstSwap(v.Name)
		_, moved := r.ledger.lastSwap(v.Name)
		other := r.req.member != "" && r.req.member != v.Name
		outOfTurn := swap.ID != "" && r.fleet.byHand(v.Name) != nil // the operator may have restarted the wrong member
		if moved || other || v.Err != "" || !(outOfTurn || attempted(r.ledger.j.Records, swap)) {
			continue
		}
		if runs := facts.ReleaseOf(v); matches(runs, swap.Target) && !matches(runs, swap.Before) {
			r.ledger.p.Intent[swap.ID] = true
		}
	}
}

// planBack returns the record that begins the rollback. It refuses if a previous program would not start,
// unless the cluster has no leader: then every member that can go back may help.
func (r *backPlanner) planBack(ctx context.Context) (record, error) {
	views := r.check.Observe(ctx)
	if err := r.changes.mayBeRenamed(); err != nil {
		return record{}, err
	}
	if err := r.v2.fetchV2(ctx); err != nil {
		return record{}, r.walker.stopped(err)
	}
	r.markReturned(views)
	u := r.recorded()
	if why, next := u.barsRollback(r.req.file); why != "" {
		return record{}, runner.Stop{Block: true, What: why + ". Nothing was changed", State: r.check.State()}.WithAdvice(next)
	}
	if r.req.member != "" && !u.goesBack(r.req.member) {
		return r.awaitAgain(u)
	}
	w := r.findWay(ctx, views)
	refusal := &runner.Stop{Block: true, What: w.refuse}
	_, led := facts.Leader(views)
	switch {
	case ctx.Err() != nil: // members that were not asked look stopped
		return record{}, r.walker.stopped(context.Cause(ctx))
	case w.refuse != "":
		refusal.SetAdvice(r.otherPaths(ctx, views))
	case led:
		err := runner.Verify(ctx, r.foreseeable(w.steps))
		unmet, ok := errors.AsType[*verdict.Unmet](err)
		if !ok && err != nil {
			return record{}, r.walker.stopped(err)
		}
		if ok {
			refusal.What = unmet.Error() + ". Nothing was rolled back"
			refusal.SetAdvice(advice.Stepsf("%s; %s", cmp.Or(unmet.Next, verdict.FixCause), r.req.retries()))
		}
		if ok && hasStep(w.steps, plan.Lower) {
			refusal.SetAdvice(advice.Cases(refusal.Advice, r.advisor.withoutMembers(ctx)))
		}
		lowerings := lists.Filter(w.steps, func(s plan.Step) bool { return s.Kind == plan.Lower })
		if ok && r.req.via == "" && len(lowerings) > 1 {
			refusal.SetAdvice(advice.Orf("%s; %s needs only the first program", refusal.Advice, r.req.command(viaWords(plan.ViaTheseus)...)))
		}
	}
	if refusal.What != "" {
		refusal.State = r.check.State()
		return record{}, refusal
	}
	steps, err := r.agreeTo(ctx, views, w.steps)
	return record{Kind: journal.Back, Text: r.req.member, Steps: steps, Undoes: w.undoes}, err
}

// awaitAgain is planBack for one member that the upgrade has not moved, or not any more.
func (r *backPlanner) awaitAgain(u recorded) (record, error) {
	ready, ok := u.unverified()
	if !ok {
		return record{}, runner.Stop{Block: true, What: "this upgrade did not change a member named " + r.req.member,
			State: r.check.State()}.WithAdvice(advice.Stepsf("%s shows the current state", r.req.command("status")))
	}
	var w way
	w.move(fmt.Sprintf("r%d", len(r.ledger.j.Records)), ready, plan.Ready)
	return record{Kind: journal.Back, Text: r.req.member, Steps: w.steps}, nil
}

// agreeTo completes the steps of a rollback, and obtains the operator's agreement to them.
func (r *backPlanner) agreeTo(ctx context.Context, views []view, steps []plan.Step) ([]plan.Step, error) {
	if err := r.acceptLosses(ctx, steps); err != nil {
		return nil, err
	}
	if hasStep(steps, plan.StopAll) { // the launchers are left to the sweep, when nothing is undone any more
		return steps, r.outages.permitOutage(ctx, steps, views)
	}
	if !r.o.Scratch {
		steps, _ = protectSteps(ctx, r.fleet.inv, r.ledger.steps, steps)
	}
	return steps, r.dialog.review(steps, "Roll "+cmp.Or(r.req.member, r.ledger.plan.Cluster)+" back to "+r.ledger.plan.From+" now?")
}

// foreseeable returns the preconditions of a rollback's steps that can be checked before the first one.
func (r *backPlanner) foreseeable(steps []plan.Step) []runner.Precondition {
	if r.o.readOnly && r.o.InstallTheseus != nil && (fromhosts.Run{Plan: r.ledger.plan}).BetweenEtcds() {
		// A dry run has not copied Theseus to the hosts.
		steps = lists.Filter(steps, func(s plan.Step) bool { return s.Kind != plan.Swap || !s.Target.Theseus })
	}
	all := r.guard.allStartable(steps)
	for _, s := range steps {
		if s.Kind == plan.Swap {
			all = append(all, runner.Precondition{What: s.Member + " can open its v2 data",
				Check: func(ctx context.Context) error { return r.v2.fitsV2(ctx, s) }})
		}
	}
	return all
}

// walkBack walks the rollback in the journal to its end.
func (r *rollback) walkBack(ctx context.Context) error {
	b := r.ledger.p.Back
	r.promise.announce()
	err := r.outages.outageOf().log.resume()
	if err == nil {
		err = r.walker.walk(ctx, b.Steps)
	}
	if err == nil {
		r.promise.restartAPIServers(ctx, b.Steps)
		return r.walker.stopped(r.ledger.j.Append(record{Kind: journal.Backed}))
	}
	if r.walker.lost {
		return err
	}
	if inOutage(b.Steps, r.ledger.p) {
		return r.outages.failOutage(ctx, err)
	}
	if failed, ok := errors.AsType[*stepFailed](err); ok && stepOf(groupIn(b.Steps, failed.Step.ID), plan.Swap).Unfit {
		// The member was down before, and has no program to fall back on. Closing the rollback frees the other paths.
		_ = r.ledger.note(record{Kind: journal.Backed, Step: failed.Step.ID}) // without it, the next run tries the step again
		return r.advisor.report(failed, advice.Cases(r.req.retries(), r.advisor.withoutMembers(ctx)))
	} else if ok {
		err = r.undoer.abort(ctx, failed)
	} else if stop, down := r.resumer.stranded(ctx, b.Steps); down {
		err = r.undoer.abort(ctx, failureAt(stop, err))
	}
	r.resumer.cancelStops(ctx, r.ledger.steps)
	return err
}

// endBack ends a rollback whose steps are done.
func (r *rollback) endBack(ctx context.Context) error {
	if _, led := facts.Leader(r.check.Observe(context.WithoutCancel(ctx))); r.fleet.noQuorum && !led {
		return runner.Stop{What: "the previous version runs again, but the cluster has no quorum",
			State: r.check.State()}.WithAdvice(
			advice.Stepsf("%s; %s rolls back what remains",
				startOrRepair("the other members"), r.req.command("rollback")))
	}
	if err := r.verifyBack(ctx); err != nil {
		return err
	}
	if err := r.launchers.sweep(ctx); err != nil {
		return err
	}
	if err := r.noTheseusLeft(ctx); err != nil {
		return err
	}
	if r.req.member == "" && !r.ledger.moved(r.ledger.steps) {
		r.forgetRoutes(ctx)
		r.adviseAfterRollback()
		return r.walker.stopped(r.ledger.j.End(rolledBack))
	}
	return nil
}

func (r *rollback) verifyBack(ctx context.Context) error {
	if err := r.changes.mayBeRenamed(); err != nil {
		return err
	}
	return r.promise.complete(ctx)
}

// otherPaths is the advice for a rollback that cannot take the path that was asked for.
func (r *backPlanner) otherPaths(ctx context.Context, views []view) advice.Next {
	_, led := facts.Leader(views)
	at := positionOf(r.ledger.steps, cmp.Or(health.ClusterVersion(views), r.recorded().reached()), running(views))
	offers := lists.Filter(at.Offers(), func(via plan.Via) bool {
		return via != r.req.via && (led || via == plan.ViaSnapshot) // the others change the cluster version
	})
	if len(offers) == 0 {
		return r.restoreText(ctx, views, "the only rollback path")
	}
	next := r.restoreText(ctx, views, "the last resort")
	for _, via := range slices.Backward(offers) {
		next = advice.Orf("%s %s\n         %s", r.req.command(viaWords(via)...), via.Cost(), next)
	}
	return next
}

// restoreText has the commands that restore the backup, and what they cost. It calls that path by a name.
func (r *backPlanner) restoreText(ctx context.Context, views []view, name string) advice.Next {
	file, archiveID := "FILE", ""
	keys := r.fleet.inv.Encryption
	load := func(id string) (manifest.Manifest, error) { return backup.Load(ctx, r.fleet.inv.Backup.Archive, id) }
	if id, hasV2 := r.ledger.backupToRestore(load); id != "" {
		file = strings.TrimPrefix(r.fleet.inv.Backup.Archive, "dir:") + "/" + id + ".db"
		if keys.Enabled() || r.fleet.inv.HasBucket() || hasV2 {
			archiveID = id
		}
	}
	peers, initial, reached := map[string]string{}, []string(nil), int64(0)
	for _, v := range views {
		reached = max(reached, v.Revision)
		for _, p := range v.Sees {
			if _, ok := peers[p.Name]; !ok && p.Name != "" {
				peers[p.Name] = strings.Join(p.Peers, ",")
				for _, u := range p.Peers {
					initial = append(initial, p.Name+"="+u)
				}
			}
		}
	}
	slices.Sort(initial)
	bump := strconv.FormatInt(replica.NextRevision(reached, time.Now())-reached, 10) // or watchers would miss changes
	lines := []string{name + " is to restore the backup, which loses all later writes. To do that, stop all members and run on their hosts:"}
	for _, name := range r.fleet.names {
		dir := "DIR"
		if st, err := r.fleet.executors[name].Inspect(ctx); err == nil && st.DataDir != "" {
			dir = st.DataDir
		}
		if archiveID != "" { // the snapshot file is encrypted, is in a bucket, or lacks the v2 keys
			words := []string{"theseus", "backup", "restore",
				"--archive", r.fleet.inv.Backup.Archive, "--cluster", r.fleet.inv.Cluster, "--id", archiveID,
				"--name", name, "--initial-cluster", strings.Join(initial, ","), "--data-dir", dir + ".restored",
				"--bump-revision", bump, "--mark-compacted"}
			if keys.Enabled() {
				words = append(words, "--identity", cmp.Or(keys.Identity, "KEY-FILE"))
			}
			lines = append(lines, shellquote.Join(words...))
			continue
		}
		lines = append(lines, shellquote.Join("theseus", "offline", "snapshot", "restore", file,
			"--name", name, "--initial-cluster", strings.Join(initial, ","),
			"--initial-advertise-peer-urls", peers[name], "--data-dir", dir+".restored",
			"--bump-revision", bump, "--mark-compacted"))
	}
	lines = append(lines, "then move each data directory aside, rename the restored directory to take its place, "+
		"and start the old version")
	return advice.Action(strings.Join(lines, "\n         "))
}
