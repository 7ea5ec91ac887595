package tlsenable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/members"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/runner"
)

// watchEvery is the pause between two readings of the connection tables.
const watchEvery = time.Second

// closeJob is `tls close-plain`.
type closeJob struct {
	members.Restarter
	watch         time.Duration
	ignoreClients bool
}

// Request implements frame.Job.
func (j *closeJob) Request(args []string) ([]string, error) {
	switch {
	case len(args) > 0:
		return nil, errors.New("the command takes no member names: it applies to all members")
	case j.watch < 0:
		return nil, errors.New("--watch must not be negative")
	case j.ignoreClients:
		return []string{"--ignore-clients"}, nil
	}
	return nil, nil
}

// Plan implements frame.Job.
func (j *closeJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	for _, m := range env.Inventory.Members {
		if !isSecure(m.Endpoint) {
			return p, verdict.Refuse(advice.Run(env.Command("tls", "enable")),
				"the inventory reaches %s at a plain port", m.Name)
		}
	}
	_, r, err := examine(ctx, env)
	if err != nil {
		return p, err
	}
	var open []member
	var restarts []members.MemberRestart
	values := map[string]expected{}
	for _, m := range r {
		changes, err := m.closePlain()
		if err != nil {
			return p, err
		}
		if len(changes) > 0 {
			open, restarts = append(open, m), append(restarts, members.MemberRestart{Name: m.Name, Changes: changes})
			values[m.Name] = expect(m, changes)
		}
		p.Warnings = append(p.Warnings, m.staysPlain()...)
	}
	if len(open) == 0 {
		p.Summary, p.Result = []string{"No member has a plain client port."}, env.AllServe()
		return p, nil
	}
	p.Summary = []string{"Close the plain client port of " + env.Inventory.Cluster + "."}
	if uses, err := plainUses(ctx, env, open, j.watch); err != nil {
		return p, err
	} else if uses == "" {
		p.Summary = append(p.Summary, fmt.Sprintf("No client was seen there in %s.", j.watch))
	} else if j.ignoreClients {
		p.Warnings = append(p.Warnings, uses)
	} else {
		return p, verdict.Refuse(advice.Actionf("%s; to close the port anyway, add --ignore-clients", moveClients),
			"%s", uses)
	}
	order, err := j.Restarter.Check(ctx, env, &p, restarts...)
	if err != nil {
		return p, err
	}
	j.Restarter.Add(&p, order...)
	return p, p.SetData(values)
}

const moveClients = "move all clients and health probes to the TLS port, and try again after a minute"

// closePlain returns the changes that leave m without a plain client port.
func (m member) closePlain() ([]setting.Change, error) {
	if err := m.explicit(listenClients, advertiseClients); err != nil {
		return nil, err
	}
	listen, advertise := m.urls(listenClients), m.urls(advertiseClients).withoutPlain()
	if len(listen.plain()) > 0 && len(listen.secure()) == 0 {
		return nil, verdict.Refuse(advice.Action("give it one, or leave the plain port open for the proxy before it"),
			"%s has no TLS client port of its own", m.Name)
	}
	if len(listen.plain()) == 0 {
		return nil, nil
	}
	if len(advertise) == 0 {
		advertise = urls{m.Endpoint}
	}
	return slices.Concat(m.setURLs(listenClients, listen.withoutPlain()), m.setURLs(advertiseClients, advertise)), nil
}

// staysPlain returns a warning for each other plain listener of m.
func (m member) staysPlain() (warnings []string) {
	for _, flag := range []string{listenPeers, listenHTTP, "listen-metrics-urls"} {
		if plain := m.urls(flag).plain(); len(plain) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s keeps the plain --%s %s", m.Name, flag, plain))
		}
	}
	return warnings
}

// plainUses watches the plain ports of members. It says who uses them and what could not be learned,
// or returns "".
func plainUses(ctx context.Context, env *frame.Env, open []member, watch time.Duration) (string, error) {
	checker, found := env.Peers(), clients{}
	unknown := make([]string, len(open))
	for began := time.Now(); ; {
		for i, m := range open {
			table, err := checker.Connections(ctx, m.Name, m.urls(listenClients).plain().ports())
			if err == nil || len(table) > 0 { // a part of the table names clients too
				err = cmp.Or(err, found.add(m, table))
			}
			if err != nil {
				unknown[i] = fmt.Sprintf("the clients of %s are unknown: %s", m.Name, remote.OneLine(err))
			}
		}
		if time.Since(began) >= watch {
			break
		}
		if err := probe.Pause(ctx, watchEvery); err != nil {
			return "", err
		}
	}
	parts := slices.DeleteFunc(unknown, func(text string) bool { return text == "" })
	if len(found) > 0 {
		parts = slices.Insert(parts, 0, "the plain port is used by "+found.String())
	}
	return strings.Join(parts, "; "), context.Cause(ctx)
}

// mayClose checks that a member is defined as it was, and has no plain client now.
func (j *closeJob) mayClose(ctx context.Context, run *frame.Run, name string) error {
	var values map[string]expected
	m, err := defined(ctx, run.Env, name)
	if err := errors.Join(err, run.Plan.ReadData(&values)); err != nil {
		return err
	}
	if flag := values[name].edited(m); flag != "" {
		return run.Replan("--%s of %s has been edited since the plan was made", flag, name)
	}
	if j.ignoreClients || !m.Running || len(m.urls(listenClients).plain()) == 0 {
		return nil
	}
	uses, err := plainUses(ctx, run.Env, []member{m}, 0)
	if err == nil && uses != "" {
		err = verdict.Refuse(
			advice.Actionf("%s; to close the port anyway, abandon this run and add --ignore-clients", moveClients),
			"%s", uses)
	}
	return err
}

// Requires implements frame.Guard. The clients are looked for last, because they change fastest.
func (j *closeJob) Requires(run *frame.Run, at frame.Step) []runner.Precondition {
	all := j.Restarter.Requires(run, at)
	if at.Kind == kindStop {
		check := func(ctx context.Context) error { return j.mayClose(ctx, run, at.Member) }
		all = append(all, runner.Precondition{What: "its plain port has no clients", Check: check})
	}
	return all
}
