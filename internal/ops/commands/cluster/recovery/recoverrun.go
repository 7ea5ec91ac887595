package recovery

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/output/human"
)

// recoverRun carries out a recoverPlan.
type recoverRun struct {
	swap
	job  *recoverJob
	plan recoverPlan
}

func (j *recoverJob) newRun(run *frame.Run) (swap, error) {
	r := &recoverRun{job: j}
	r.swap = swap{rules: r, examined: &j.examined, mayStop: require(noQuorum, r.checkStop)}
	err := cmp.Or(r.load(run), run.Plan.ReadData(&r.plan))
	return r.swap, err
}

// checkStop is the precondition of stopping the members.
func (r *recoverRun) checkStop(ctx context.Context) error {
	sites, err := r.recheck(ctx, true)
	if err != nil {
		return err
	}
	if err := examine(ctx, r.Env, sites, site.doubtful); err != nil {
		return err
	}
	if err := cmp.Or(checkWhole(sites), checkTooFew(sites), r.checkNoCommit(sites)); err != nil {
		return err
	}
	if err := cmp.Or(checkFit(sites, r.plan.Payload), r.checkSource(ctx)); err != nil {
		return err
	}
	return checkPeers(ctx, r.Env, sites)
}

// checkNoCommit refuses if the data that was read shows that there has been a quorum since the plan.
func (r *recoverRun) checkNoCommit(sites []site) error {
	end := r.plan.End
	if end == 0 && r.job.from == "" {
		end = r.plan.Log.LastIndex
	}
	for _, s := range sites {
		if end > 0 && s.Data != nil && s.Data.Commit > end && !s.blank() {
			return r.changed("the log of " + s.Name + " has grown since the plan was made")
		}
	}
	return nil
}

func (r *recoverRun) rebuild(ctx context.Context) (result string, err error) {
	err = r.withFinalLogs(ctx, func(sites []site, work string) error {
		newest := func() (backup.Located, error) { return r.job.locate(ctx, r.Env) }
		if err := r.job.mendFromArchive(ctx, r.Env, sites, work, newest); err != nil {
			return err
		}
		if r.plan.Salvaged {
			if err := r.job.salvage(ctx, r.Env, sites, work, newest); err != nil {
				return err
			}
		}
		from, err := r.chooseAgain(sites)
		if err != nil {
			return err
		}
		source := from.Data
		if err := checkFormers(ctx, r.Env, formers(sites, source.Members, r.Inventory.Endpoints())); err != nil {
			return err
		}
		if err := saveDoubts(r.Run, from); err != nil {
			return err
		}
		target := r.job.target(sites, source, r.plan, time.Now())
		target.Parent = from.Usage.History
		got, err := r.upload(ctx, sites, source.DB, target, work, copiedFrom(sites))
		result = fmt.Sprintf("%s from %s at revision %d; the new cluster starts at revision %d",
			human.Count(got.Keys, "key"), from.Name, source.Revision, got.Revision)
		return err
	})
	return result, err
}

// chooseAgain returns the source, unless the final logs contradict the plan.
func (r *recoverRun) chooseAgain(sites []site) (*site, error) {
	if err := cmp.Or(checkWhole(sites), r.checkNoCommit(sites)); err != nil {
		return nil, err
	}
	d, command := r.plan, r.job.command(r.Env)
	if !d.Salvaged && len(toSalvage(sites, r.job.from)) > 0 {
		return nil, r.changed("the data of " + d.Source + " has become unusable since the plan was made")
	}
	c, err := choose(sites, r.job.from, d.Archive, command)
	if err != nil {
		return nil, err
	}
	if needless := c.needsNoRecovery(command); needless != nil && r.job.from == "" {
		return nil, needless
	}
	source := c.Source.Data
	if source.ClusterID != d.Log.ClusterID || source.Compare(d.Log) < 0 || (d.Complete && !c.Complete) {
		return nil, r.changed(lessThanPlanned(sites))
	}
	return c.Source, cmp.Or(r.checkAccepted(sites, c), checkOldMembers(sites, source.Members, r.job.gone), checkFit(sites, source.payload()))
}

func (r *recoverRun) checkDown(sites []site) error {
	return checkNoneServes(sites, r.job.command(r.Env))
}

// checkSource refuses if the archive has got changes that the plan did not show and the source lacks.
func (r *recoverRun) checkSource(ctx context.Context) error {
	d := r.plan
	if d.Complete { // the lost members are no quorum
		return nil
	}
	now, err := endOf(r.job.locate(ctx, r.Env))
	needed := d.Archive != nil || (mayHaveMore(err) && !d.Unread)
	if err != nil && needed {
		return unknown("the archive has nothing that "+d.Source+" lacks", remote.OneLine(err),
			advice.Stepsf("run %s for a new plan", r.Again()))
	}
	reached := d.Reached
	reached.ClusterID = d.Log.ClusterID
	shown := d.Archive != nil && now != nil && now.ClusterID == d.Archive.ClusterID && !now.newerThan(*d.Archive)
	if shown || !now.newerThan(reached) || r.isOwn(now) {
		return nil
	}
	return r.changed(fmt.Sprintf("the archive is newer than the plan found: it ends at revision %d", now.Revision))
}

// isOwn reports whether the archive ends in the history of the new cluster.
func (r *recoverRun) isOwn(a *archived) bool {
	return r.Saved(builtKey) && !r.job.keepRevisions && a.Revision >= r.built.Revision
}
