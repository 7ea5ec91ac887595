package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"theseus/internal/advice"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
)

// Retire is `theseus cluster retire`.
var Retire = frame.Command{
	Name:  "retire",
	Args:  "NAME",
	Short: "take a removed member off its host and the inventory",
	Long: `Use it after 'theseus cluster remove', or for a member that a recovery has left out. It
deletes the member's entry from the inventory. If 'theseus cluster create' has set the member
up and its host can be reached, it also removes what was installed there. The data stays.`,
	Example: "theseus cluster retire m4 -f prod/cluster.yaml",
	New:     func(*pflag.FlagSet) frame.Job { return &retireJob{} },
}

type retireJob struct{ name string }

// Request implements frame.Job.
func (j *retireJob) Request(args []string) ([]string, error) {
	if len(args) != 1 || args[0] == "" {
		return nil, errors.New("give the name of one member")
	}
	j.name = args[0]
	return args, nil
}

// Plan implements frame.Job.
func (j *retireJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	entry, listed := env.Inventory.Member(j.name)
	if !listed {
		return frame.Plan{Summary: []string{j.name + " is not in the inventory: nothing to do."}}, nil
	}
	if err := j.checkRemoved(ctx, env); err != nil {
		return p, err
	}
	if _, err := inventory.Prepare(env.Inventory, env.File, inventory.SetMember(j.name, "")); err != nil {
		return p, err
	}
	p.Summary = []string{fmt.Sprintf("Retire %s, which is no longer a member of cluster %s.", j.name, env.Inventory.Cluster)}
	m, err := find(ctx, env, entry)
	if err != nil {
		p.LeaveOut(j.name, "its host is left as it is, so make sure that it does not start again: "+remote.OneLine(err))
	} else if m.Claim != "" {
		m.addUninstall(&p, provision.KeepData)
	}
	if s := env.Inventory.BackupService; s != nil && s.SSH != "" && s.SSH == entry.Host.SSH {
		p.After = []string{"the backup service is on that host; move it with " +
			env.Command("backup", "--host", "ADDRESS").String()}
	}
	p.Add(frame.Step{Kind: kindUnlist, Why: "delete its entry from " + env.File})
	return p, p.SetData(m)
}

func (j *retireJob) checkRemoved(ctx context.Context, env *frame.Env) error {
	judge, err := env.Look(ctx)
	if err := cmp.Or(err, judge.May(safety.Lead)); err != nil {
		return err
	}
	if !judge.Removed(j.name) {
		return runner.Refuse(advice.Run(judge.Command("remove", j.name)), "%s is still a member", j.name)
	}
	return nil
}

// Do implements frame.Job.
func (j *retireJob) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	var m installed
	if err := run.Plan.ReadData(&m); err != nil {
		return "", err
	}
	switch s.Kind {
	case kindUninstall:
		return m.uninstall(ctx, run, provision.KeepData)
	case kindUnlist:
		return "deleted", inventory.Apply(run.Inventory, run.File, inventory.SetMember(j.name, ""))
	}
	return "", frame.UnknownKind(s.Kind)
}

// Destructive implements frame.Guard.
func (*retireJob) Destructive(k frame.Kind) bool { return k == kindUninstall }

// Requires implements frame.Guard.
func (j *retireJob) Requires(run *frame.Run, _ frame.Step) []runner.Precondition {
	if _, listed := run.Inventory.Member(j.name); !listed {
		return nil
	}
	check := func(ctx context.Context) error { return j.checkRemoved(ctx, run.Env) }
	return []runner.Precondition{{What: j.name + " has left the cluster", Check: check}}
}

// Outdated implements frame.Guard.
func (j *retireJob) Outdated(_ context.Context, run *frame.Run) (string, error) {
	if _, listed := run.Inventory.Member(j.name); !listed && !run.Reached(kindUnlist) {
		return j.name + " is no longer in the inventory", nil
	}
	return "", nil
}

// Undo implements frame.Guard. The member has no cluster to return to.
func (*retireJob) Undo(context.Context, *frame.Run, frame.Ending) ([]frame.Step, error) {
	return nil, nil
}
