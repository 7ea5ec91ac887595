package frame

import (
	"context"
	"fmt"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
)

// keyResult is the journal value that replaces the plan's result.
const keyResult = "result"

// Result returns the plan's result, with what its steps have added.
func (r *Run) Result() (safety.Result, error) {
	var result safety.Result
	found, err := r.Load(keyResult, &result)
	if !found {
		result = r.Plan.Result
		result.Members = slices.Clone(result.Members)
	}
	for i, e := range result.Members {
		result.Members[i].Amended = r.amended[e.Name]
	}
	return result, err
}

// Refine adds to the result what only a step can know, such as the ID of a new cluster. It is durable.
func (r *Run) Refine(change func(*safety.Result)) error {
	result, err := r.Result()
	if err != nil {
		return err
	}
	change(&result)
	return r.Save(keyResult, result)
}

// Keep records that the writes that c has now must outlast the run.
func (r *Run) Keep(c survey.Cluster) error {
	return r.Refine(func(result *safety.Result) { result.Revision = max(result.Revision, c.Revision()) })
}

// amend accepts the programs that members have been given since a run was interrupted, and returns a warning for each.
func (r *Run) amend(ctx context.Context) (warnings []string) {
	planned := r.Plan.Result.Members
	now := make([]facts.Release, len(planned))
	wait.Each(len(planned), func(i int) {
		if planned[i].Release != (facts.Release{}) {
			now[i], _ = r.Hosts().Release(ctx, planned[i].Name) // if it is unknown, the plan stands
		}
	})
	r.amended = map[string]facts.Release{}
	for i, e := range planned {
		if now[i] != (facts.Release{}) && !now[i].Is(e.Release) {
			r.amended[e.Name] = now[i]
			warnings = append(warnings, fmt.Sprintf("%s is now defined to run %s instead of %s", e.Name, now[i], e.Release))
		}
	}
	return warnings
}

// verifyPlan implements runner.Runner.Verify.
func (r *Run) verifyPlan(ctx context.Context, after *Step) error {
	want, err := r.Result()
	if err != nil {
		return err
	}
	if after == nil {
		v := r.verifier(ctx, r.Plan)
		r.Compared.ForgetRestarted(r.restarted)
		v.Screen, v.Compared = r.Screen, r.Compared
		r.shortfalls, err = v.Conclude(ctx, want)
		return err
	}
	member := want.Member(after.Member)
	later := r.Plan.Steps[slices.Index(r.Plan.Steps, *after)+1:]
	if slices.ContainsFunc(later, func(s Step) bool { return s.Settles && s.Member == after.Member }) {
		member.Settings = nil // a later restart completes them
	}
	return r.verify(ctx, want.For(member))
}

// Restarting makes the check that ends the run read a member's data, unless [Run.Compared] gets it again first.
func (r *Run) Restarting(name string) { r.restarted[name] = time.Now() }

// verifyUndo checks that the members that an undo was to bring back run, with the data that they had.
func (r *Run) verifyUndo(ctx context.Context, steps []Step) error {
	want, err := r.Result()
	if err != nil {
		return err
	}
	if want = want.For(); r.Plan.Accepts.Loss != nil {
		want = safety.Result{} // the plan's result describes other data
	}
	for _, s := range steps {
		if s.Settles {
			want.Expect(safety.Expected{Name: s.Member, State: safety.Running})
		}
	}
	return r.verify(context.WithoutCancel(ctx), want)
}

func (r *Run) verify(ctx context.Context, want safety.Result) error {
	v := r.verifier(ctx, r.Plan)
	v.Screen = r.Screen
	return v.Verify(ctx, want)
}

func (e *Env) verifier(ctx context.Context, p Plan) health.Verifier {
	v := health.Verifier{Hosts: e.Hosts(), Judge: e.Judge(ctx, survey.Cluster{}), Limits: e.Limits}
	if p.Accepts.Loss != nil {
		v.Judge.Lost = p.Accepts.LeftOut
	}
	return v
}

// AllServe returns the goal of a command for the whole cluster that has nothing to do.
func (e *Env) AllServe() safety.Result {
	return safety.Result{Others: lists.Map(e.Inventory.Voters(), func(m inventory.Member) string { return m.Name })}
}

// lastResult returns the result of the journal's run, if that has succeeded.
func (c *call) lastResult(job Job) safety.Result {
	if c.session.Progress.Ended != endDone {
		return safety.Result{}
	}
	p, err := c.session.Plan()
	if err != nil || p.Cluster != c.env.Inventory.Cluster {
		return safety.Result{} // a finished run must not block a new one
	}
	result, _ := c.newRun(job, p).Result()
	return result
}
