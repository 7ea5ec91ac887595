package rollout

import (
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
)

// fleet reaches the members and their hosts, and tells what state they are in.
type fleet struct {
	show  *display.Screen
	check *health.Checker

	inv       *inventory.Inventory
	names     []string
	executors map[string]executor.Executor
	w         wire
	file      string      // the inventory's path
	undoing   func() bool // a failed step is being undone

	idle     map[string]*stopwatch // how long a member has been out of the quorum, since the last start
	noQuorum bool                  // the last member that went back found no quorum

	ending    <-chan struct{} // is closed once the command is asked to end
	allGoBack bool            // the command is a rollback of every member
}

// byHand returns the executor of a member that only the operator can restart, and nil for any other.
func (f *fleet) byHand(name string) executor.Instructor {
	x, _ := f.executors[name].(executor.Instructor)
	return x
}

// rules returns a judge that has not observed the members.
func (f *fleet) rules(ctx context.Context) safety.Judge {
	return safety.Judge{File: f.file, Observer: verdict.ObserverOf(ctx)}
}

// judge observes the members.
func (f *fleet) judge(ctx context.Context) safety.Judge {
	j := f.rules(ctx)
	j.Cluster = f.w.survey(ctx, f.checker().Observe(ctx))
	j.Version = health.ClusterVersion(j.Views) // also without a leader
	return j
}

func (f *fleet) hosts() survey.Hosts { return survey.Opened(f.inv, f.executors) }

func (f *fleet) control() control.Members {
	return control.Members{Hosts: f.hosts(), File: f.file, Limits: f.check.Limits, Screen: f.show}
}

// only returns m with an inventory that has only the named members.
func only(m control.Members, names ...string) control.Members {
	inv := *m.Hosts.Inventory
	inv.Members = lists.Filter(inv.Members, func(entry inventory.Member) bool { return slices.Contains(names, entry.Name) })
	m.Hosts.Inventory = &inv
	return m
}

// checker returns the checker for stopping a member and awaiting it. During an undo, an alarm must
// not keep the member on the version that failed.
func (f *fleet) checker() *health.Checker {
	c := *f.check
	c.DespiteAlarms = f.undoing()
	return &c
}
