// Package power has the commands that stop and start a whole cluster.
package power

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/quorum"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// The kinds of steps. They are stored in plan.json.
const (
	kindStop   frame.Kind = "stop"
	kindStart  frame.Kind = "start"
	kindVerify frame.Kind = "verify"
)

// member is what a host shows of its member.
type member struct {
	state    executor.State
	settings hostdata.Settings // of its next start

	Name    string
	Err     error // why the host could not be read
	Running bool
	// Restarting means that it does not run, and that its supervisor is about to start it.
	Restarting bool
	Start      runner.Answer // whether it would come back as the member that it is
}

// job is what both commands share.
type job struct{}

// Request implements frame.Job.
func (job) Request(args []string) ([]string, error) {
	if len(args) > 0 {
		return nil, errors.New("this command takes no member names; for one member, use 'theseus cluster restart NAME'")
	}
	return nil, nil
}

// Do implements frame.Job.
func (job) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	if s.Kind == kindVerify {
		return verify(ctx, run)
	}
	x, err := run.Host(s.Member)
	if err != nil {
		return "", err
	}
	c := health.Checker{Hosts: map[string]executor.Executor{s.Member: x}, Limits: run.Limits, Display: run.Screen}
	switch s.Kind {
	case kindStart:
		return c.Start(ctx, s.Member)
	case kindStop:
		text, err := c.Stop(ctx, s.Member)
		if err != nil {
			return "", err
		}
		// A member in a crash loop may have been between two starts.
		return text, remote.Bounded(context.WithoutCancel(ctx), run.Limits.Stop, x.Stop)
	}
	return "", fmt.Errorf("unknown step kind %q: the plan was created by a newer version of theseus", s.Kind)
}

// examineAll examines the members of the inventory at the same time.
func examineAll(ctx context.Context, env *frame.Env) []member {
	all := make([]member, len(env.Inventory.Members))
	health.Each(len(all), func(i int) { all[i] = examine(ctx, env, env.Inventory.Members[i].Name) })
	return all
}

// survey examines the members of the inventory, and asks those that run for their state.
func survey(ctx context.Context, env *frame.Env) ([]member, []facts.Member, error) {
	all := examineAll(ctx, env)
	views, err := look(ctx, env, running(all))
	return all, views, err
}

// inspect is examine without Start.
func inspect(ctx context.Context, env *frame.Env, name string) member {
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	x, err := env.Host(name)
	if err != nil {
		return member{Name: name, Err: err}
	}
	state, err := x.Inspect(ctx)
	m := member{Name: name, Err: err, Running: state.Running, state: state}
	if definer, ok := x.(executor.Definer); ok && err == nil && !m.Running {
		d, _ := definer.Definition(ctx) // examine reports the error
		m.Restarting = d.Active
	}
	return m
}

func examine(ctx context.Context, env *frame.Env, name string) member {
	m := inspect(ctx, env, name)
	x, err := env.Host(name)
	if err := cmp.Or(m.Err, err); err != nil {
		m.Start = unknown(err)
		return m
	}
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	if m.settings, err = hostdata.ReadSettings(ctx, x); err != nil {
		m.Start = unknown(err)
	} else if m.Start = checkData(ctx, env, m, x); m.Start.Err("") == nil {
		m.Start = executor.CanStart(ctx, x, executor.Program{})
	}
	return m
}

// checkData answers whether a member's next start would find its data, and not begin a cluster of its own.
// A running member must also have the space to start again.
func checkData(ctx context.Context, env *frame.Env, m member, x executor.Executor) runner.Answer {
	name, settings := m.Name, m.settings
	if settings.ForceNewCluster {
		return runner.No(name+" is defined with force-new-cluster, which would split it from the cluster",
			"remove the setting from its definition")
	}
	entry, _ := env.Inventory.Member(name)
	var usage hostdata.Usage
	dir, err := hostdata.Open(ctx, entry.Host, x)
	if err == nil {
		defer func() { _ = dir.Close() }() // only a connection
		usage, err = dir.Usage(ctx)
	}
	switch {
	case errors.Is(err, hostshell.ErrDenied):
		return runner.Unknown(remote.OneLine(err), "log in as root, or set sudo in its host entry")
	case err != nil:
		return unknown(err)
	case !usage.HasWAL:
		return runner.No(fmt.Sprintf("%s has no data in %s", name, settings.DataDir),
			"correct its data directory or mount its volume; if the data is lost, run "+env.Command("replace", name))
	case m.Running:
		return hostdata.RoomToRestart(name, m.state, usage)
	}
	return runner.Yes()
}

func unknown(err error) runner.Answer {
	return runner.Unknown(remote.OneLine(err), "correct that, then run the command again")
}

// canStart is the precondition that a member would come back, if when is true of it.
func canStart(env *frame.Env, name string, when func(member) bool) runner.Precondition {
	return runner.Precondition{What: name + " can start", Check: func(ctx context.Context) runner.Answer {
		m := examine(ctx, env, name)
		if m.Err == nil && !when(m) {
			return runner.Yes()
		}
		return m.Start
	}}
}

// startErr returns why a member would not start, or nil.
func (m member) startErr() *runner.Unmet {
	unmet, _ := errors.AsType[*runner.Unmet](m.Start.Err(m.Name + " can start"))
	return unmet
}

// look asks the named members for their state. An alarm does not make a member unhealthy here.
func look(ctx context.Context, env *frame.Env, names []string) ([]facts.Member, error) {
	client, err := health.Dial(env.Inventory)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	views := make([]facts.Member, len(names))
	health.Each(len(names), func(i int) { views[i] = quorum.ExcuseAlarm(client.Look(ctx, names[i])) })
	return views, context.Cause(ctx)
}

// serving returns the view of a member that has a leader.
func serving(views []facts.Member) (facts.Member, bool) {
	for _, v := range views {
		if facts.Fine(v) {
			return v, true
		}
	}
	return facts.Member{}, false
}

func running(all []member) (names []string) {
	for _, m := range all {
		if m.Running {
			names = append(names, m.Name)
		}
	}
	return names
}

// refuseStatefulSet refuses members that Kubernetes would start again.
func refuseStatefulSet(env *frame.Env) error {
	for _, m := range env.Inventory.Members {
		if executor.Kind(m.Host.Kind) == executor.KindStatefulSet {
			return &frame.Refusal{Why: m.Name + " is a pod of a StatefulSet", Next: "use kubectl scale"}
		}
	}
	return nil
}
