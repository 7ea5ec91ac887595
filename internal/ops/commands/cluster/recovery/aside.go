package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// `restore --undo` is an ordinary restore whose source is the data that an earlier run has set aside. Moving the
// old directories back would lower the revision and the term that clients have seen. They are only read, so an
// undo can itself be undone.

var _ frame.Concluder = (*restoreJob)(nil)

// Conclude implements [frame.Concluder].
func (j *restoreJob) Conclude(run *frame.Run) []advice.Next {
	var d restorePlan
	if run.Plan.ReadData(&d) != nil || !d.SetsAside {
		return nil
	}
	return []advice.Next{
		advice.Whenf("if this restore was a mistake, run `%s`", run.Command("restore", "--undo", run.Label())),
	}
}

// readAside copies the data that was set aside to work, and chooses the newest.
func (j *restoreJob) readAside(ctx context.Context, env *frame.Env, work string) (choice, error) {
	wanted := lists.Filter(inventory.Names(env.Inventory), func(name string) bool { return !slices.Contains(j.gone, name) })
	sites := lists.Map(hosts(env).Some(ctx, survey.Program, wanted), func(h survey.Host) site { return site{Host: h} })
	sites = reachable(sites) // the plan refuses the others later
	err := each(names(sites), func(i int, name string) error {
		s := &sites[i]
		s.Running = false
		s.Aside = j.undo
		return hosts(env).WithData(ctx, name, func(dir hostdata.Dir) (err error) {
			s.Usage, err = dir.Aside(j.undo).Usage(ctx)
			return err
		})
	})
	if err != nil {
		return choice{}, err
	}
	if !slices.ContainsFunc(sites, func(s site) bool { return s.Usage.Exists }) {
		return choice{}, verdict.Refuse(advice.Action("give --undo the name that the restore has printed"),
			"no reachable member has data in .theseus-aside-%s in its data directory", j.undo)
	}
	if err := readSources(ctx, env, sites, work); err != nil {
		return choice{}, err
	}
	c, err := choose(sites, j.from, nil, j.command(env))
	if r, refused := errors.AsType[*frame.Refusal](err); refused {
		return c, verdict.Refuse(advice.Or(nameTheSource, advice.Action("restore from a backup instead")),
			"in the data that was set aside, %s", r.Why)
	}
	return c, err
}

func (j *restoreJob) findAside(ctx context.Context, env *frame.Env) (o origin, err error) {
	err = withWork(env, func(work string) error {
		c, err := j.readAside(ctx, env, work)
		if err == nil {
			o = asideOrigin(j.undo, c)
		}
		return err
	})
	return o, err
}

func asideOrigin(label string, c choice) origin {
	d := c.Source.Data
	o := origin{
		archived: d.point(), payload: d.payload(), Aside: true,
		Term: d.Term, Auth: survey.AuthOf(d.AuthEnabled), Members: d.Members, MostBytes: d.DB.InUse, Doubtful: d.doubtful(),
		Title: fmt.Sprintf("the data that %s set aside on %s", label, c.Source.Name),
		Notes: []string{describeState(d.Keys, logModified, c.Source.Usage.Written)},
	}
	o.Warnings = c.Best.Warnings()
	if c.Best.Conflict != "" {
		o.warn("%s; only the data of %s is used", c.Best.Conflict, c.Source.Name)
	}
	if !c.Complete {
		o.warn("the data of %s may lack the last writes before that restore", c.Source.Name)
	}
	return o
}

func (r *restoreRun) fromAside(ctx context.Context, work string) (*rebuild.Database, error) {
	r.Waiting("copying and reading the data that was set aside")
	c, err := r.job.readAside(ctx, r.Env, work)
	if err != nil {
		return nil, err
	}
	if c.Source.Data.Revision != r.plan.Revision {
		return nil, r.changed("the data that was set aside has changed since the plan was made")
	}
	return c.Source.Data.DB, nil
}
