package members

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/runner"
	"theseus/internal/setting"
)

// The kinds of steps that change a member's settings, and change them back.
const (
	kindEdit   frame.Kind = "edit"
	kindRevert frame.Kind = "revert"
)

// MemberRestart is one restart of one member.
type MemberRestart struct {
	Name    string           `json:"name"`
	Changes []setting.Change `json:"changes,omitempty"` // none for a plain restart
	// PeerURLs are those at which the others will dial it afterwards. Empty means the stored ones.
	PeerURLs []string `json:"peerURLs,omitempty"`

	shown     string // the edits, as Check found them
	reversing bool   // the changes put back what the member has run with
	ahead     bool   // other steps of the plan come first
}

// Restarter restarts members, possibly with other settings, as steps in the plan of any command. The
// steps have the preconditions of `cluster restart`, applied to the edited definitions.
//
// A job calls Check and Add while it plans, and passes on the calls for each kind of step that the
// Restarter owns. The zero value is ready for use.
type Restarter struct {
	// WithoutQuorum plans restarts that do not depend on a visible quorum.
	WithoutQuorum bool

	job   job
	flags []string // the --set and --unset of a restart, for advice that repeats the command
}

// restartPlan is what a Restarter stores in [frame.Plan.Restarts].
type restartPlan struct {
	change
	Restarts []plannedRestart `json:"members"`
}

// plannedRestart is a restart with the IDs of its steps.
type plannedRestart struct {
	MemberRestart
	Stop  string `json:"stop"`
	Edit  string `json:"edit,omitempty"`
	Start string `json:"start"`
	End   string `json:"end"` // once it is done, the member is back
}

func readRestarts(p *frame.Plan) (all restartPlan, err error) {
	if p.Restarts == nil {
		return all, nil
	}
	if err := json.Unmarshal(p.Restarts, &all); err != nil {
		return all, fmt.Errorf("read the plan's restarts: %w", err)
	}
	return all, nil
}

// Check refuses restarts that would not be safe if they began now, and returns them in a safe order:
// unhealthy voters, followers, the leader, learners. Without restarts, it returns one for each member.
// It adds the cluster's ID and warnings to p, and no steps.
func (x *Restarter) Check(
	ctx context.Context, env *frame.Env, p *frame.Plan, restarts ...MemberRestart,
) ([]MemberRestart, error) {
	var names []string
	for _, r := range restarts {
		names = append(names, r.Name)
	}
	return x.check(ctx, env, p, names, restarts)
}

// check is Check for the named members, or for all that a restart includes.
func (x *Restarter) check(
	ctx context.Context, env *frame.Env, p *frame.Plan, names []string, restarts []MemberRestart,
) (ordered []MemberRestart, err error) {
	if err := x.job.connect(env); err != nil {
		return nil, err
	}
	plain := restartJob{job: x.job, names: names, withoutQuorum: x.WithoutQuorum, flags: x.flags}
	plain.pending = map[string]MemberRestart{}
	for _, r := range restarts {
		plain.pending[r.Name] = r
	}
	checked, err := plain.Plan(ctx, env)
	if err != nil {
		return nil, err
	}
	for _, s := range checked.Steps {
		if s.Kind != kindStop {
			continue
		}
		r := plain.pending[s.Member]
		r.Name = s.Member
		if r.shown, err = x.job.showEdits(ctx, r); err != nil {
			return nil, err
		}
		ordered = append(ordered, r)
	}
	earlier := p.Result.Members
	p.Result = checked.Result
	for _, e := range earlier {
		p.Result.Expect(e)
	}
	p.Accepts.Outage = p.Accepts.Outage || checked.Accepts.Outage
	p.Accepts.LeftOut = append(p.Accepts.LeftOut, checked.Accepts.LeftOut...)
	for _, warning := range checked.Warnings {
		if !slices.Contains(p.Warnings, warning) {
			p.Warnings = append(p.Warnings, warning)
		}
	}
	all, err := readRestarts(p)
	if err := errors.Join(err, checked.ReadData(&all.change)); err != nil {
		return nil, err
	}
	p.Restarts, err = json.Marshal(all)
	return ordered, err
}

// Add appends the steps of the restarts to a plan that Check has seen. A member may be restarted
// several times in one plan.
func (x *Restarter) Add(p *frame.Plan, restarts ...MemberRestart) error {
	if p.Restarts == nil {
		return errors.New("restarts were planned without a check; this is a bug in Theseus")
	}
	all, err := readRestarts(p)
	if err != nil {
		return err
	}
	add := func(s frame.Step) string {
		p.Add(s)
		return p.Steps[len(p.Steps)-1].ID
	}
	for _, r := range restarts {
		stop := frame.Step{Kind: kindStop, Member: r.Name}
		stop.Why = "check the quorum, hand over leadership if it leads, and stop it"
		end := verifyStep(r.Name)
		if x.WithoutQuorum {
			stop.Why = "stop it without checking the quorum"
			end.Settles = false
			end.Kind, end.Why = kindPause, "give it time to rejoin, and check that it keeps running"
		}
		planned := plannedRestart{MemberRestart: r, Stop: add(stop)}
		if len(r.Changes) > 0 {
			// It is repeated on resume, because an undo that did not finish may have reversed it.
			edit := frame.Step{Kind: kindEdit, Member: r.Name, Why: r.describe(), Critical: true, Recheck: true}
			planned.Edit = add(edit)
		}
		planned.Start = add(restartStep(r.Name))
		planned.End = add(end)
		expected := p.Result.Member(r.Name)
		for _, c := range r.Changes {
			replaced := func(earlier setting.Change) bool { return earlier.Flag == c.Flag }
			expected.Settings = append(slices.DeleteFunc(expected.Settings, replaced), c)
		}
		p.Result.Expect(expected)
		all.Restarts = append(all.Restarts, planned)
	}
	for _, r := range restarts {
		if x.WithoutQuorum {
			p.Add(verifyStep(r.Name))
		}
	}
	p.Restarts, err = json.Marshal(all)
	return err
}

// Owns reports whether steps of a kind are the Restarter's.
func (x *Restarter) Owns(k frame.Kind) bool {
	return slices.Contains([]frame.Kind{
		kindStop, kindEdit, kindStart, kindVerify, kindPause, kindRevert, kindStartAgain,
	}, k)
}

// Destructive implements [frame.Guard].
func (x *Restarter) Destructive(k frame.Kind) bool { return k == kindStop || k == kindRevert }

// Requires implements [frame.Guard].
func (x *Restarter) Requires(run *frame.Run, at frame.Step) (all []runner.Precondition) {
	add := func(what string, check func(*editStep, context.Context) error) {
		all = append(all, runner.Precondition{What: what, Check: func(ctx context.Context) error {
			s, err := x.step(run, at)
			if err == nil {
				err = check(s, ctx)
			}
			return err
		}})
	}
	switch at.Kind {
	case kindStop:
		for _, c := range preconditions[kindStop] {
			add(c.what, func(s *editStep, ctx context.Context) error { return c.check(guard{s.step}, ctx) })
		}
	case kindEdit:
		add("the member is stopped", (*editStep).mayEdit)
	case kindRevert:
		add("the cluster can do without the member", (*editStep).mayRevert)
	}
	return all
}

// Do implements [frame.Job].
func (x *Restarter) Do(ctx context.Context, run *frame.Run, at frame.Step) (string, error) {
	s, err := x.step(run, at)
	switch {
	case err != nil:
		return "", err
	case at.Kind == kindEdit:
		return s.edit(ctx)
	case at.Kind == kindRevert:
		return s.revert(ctx)
	case !x.Owns(at.Kind):
		return "", fmt.Errorf("unknown step kind %q: the plan was created by a newer version of theseus", at.Kind)
	}
	return actions[at.Kind](s.step, ctx)
}

// step prepares a step. One that undoes belongs to the member's latest restart.
func (x *Restarter) step(run *frame.Run, at frame.Step) (*editStep, error) {
	all, err := readRestarts(&run.Plan)
	if err := errors.Join(err, x.job.connect(run.Env)); err != nil {
		return nil, err
	}
	s := &editStep{step: &step{job: &x.job, record: record{run, all.change}, kind: at.Kind, name: at.Member}}
	for _, r := range all.Restarts {
		if r.Name == at.Member && (r.Stop == at.ID || run.Begun(frame.Step{ID: r.Stop})) {
			s.repeated, s.restart = s.restart.Stop != "", r
		}
	}
	x.job.pending = map[string]MemberRestart{at.Member: s.restart.MemberRestart}
	return s, nil
}

// inFlight returns the restart that has begun and not ended, if there is one.
func (all restartPlan) inFlight(run *frame.Run) (plannedRestart, bool) {
	for _, r := range all.Restarts {
		if run.Begun(frame.Step{ID: r.Stop}) && !run.Done(frame.Step{ID: r.End}) {
			return r, true
		}
	}
	return plannedRestart{}, false
}

// Undo implements [frame.Guard] for the restart that is under way. A member that does not serve gets
// its edit reversed. The restarts that have ended stay as they are.
func (x *Restarter) Undo(ctx context.Context, run *frame.Run, after frame.Ending) ([]frame.Step, error) {
	all, err := readRestarts(&run.Plan)
	r, ok := all.inFlight(run)
	if !ok {
		return nil, err
	}
	s, err := x.step(run, frame.Step{Member: r.Name})
	if err != nil {
		return nil, err
	}
	return s.undo(ctx, after)
}

// Revert returns the undo steps that reverse the latest edit of a member, even one that serves. They
// stop it only if the cluster can do without it, or the plan announces an outage.
func (x *Restarter) Revert(run *frame.Run, name string) ([]frame.Step, error) {
	all, err := readRestarts(&run.Plan)
	return revertSteps(record{run, all.change}, name), err
}

// Outdated implements [frame.Guard].
func (x *Restarter) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	s, err := x.step(run, frame.Step{})
	if err != nil || s.blind() || s.announcesOutage() {
		return "", err
	}
	all, err := readRestarts(&run.Plan)
	if _, ok := all.inFlight(run); ok || err != nil {
		return "", err
	}
	if r, err := s.settledRoster(ctx); err == nil && r.ID == uint64(s.Cluster) && len(r.Voters()) <= 2 {
		return "the cluster now has " + countVoters(len(r.Voters())), nil
	}
	return "", nil
}

// Close ends the connections to the members. A later call connects again, with the inventory as it is then.
func (x *Restarter) Close() error {
	err := x.job.Close()
	x.job = job{}
	return err
}
