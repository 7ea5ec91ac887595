// Package verify observes a cluster until it is in the state that a plan has promised.
package verify

import (
	"context"
	"slices"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/display"
	"theseus/internal/ops/health"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

// patience outlasts an election, and a member that is applying the end of its log.
const patience = 20 * time.Second

// Verifier compares a cluster with a result.
type Verifier struct {
	Hosts  survey.Hosts
	Judge  safety.Judge // without its Cluster
	Limits facts.Limits
	Screen *display.Screen
	// Look, if set, observes the members. By default they are asked on new connections.
	Look func(context.Context) survey.Cluster
}

// Verify returns nil once the cluster is in the state want, and otherwise says how it differs.
func (v Verifier) Verify(ctx context.Context, want safety.Result) error {
	if v.Look == nil && !want.AllStopped() {
		probe, err := survey.NewProbe(v.Hosts.Inventory)
		if err != nil {
			return err
		}
		defer probe.Close()
		v.Look = probe.Cluster
	}
	var names []string
	for _, e := range want.Members {
		if e.NeedsHost() {
			names = append(names, e.Name)
		}
	}
	down := func(h survey.Host) bool {
		return h.StateErr == nil && !h.Running && want.Member(h.Name).State != safety.Stopped
	}
	return health.Poll(ctx, min(patience, v.Limits.Catchup), v.Screen, func() error {
		found := safety.Outcome{Hosts: v.Hosts.Some(ctx, survey.Definition, names)}
		wasBehind := v.Judge.Behind(want)
		if !want.AllStopped() {
			v.Judge.Cluster = v.Look(ctx)
		}
		if want.Auth != "" {
			found.Auth, found.AuthErr = survey.ReadAuth(ctx, v.Hosts.Inventory, v.Judge.Cluster)
		}
		err := v.Judge.Reached(want, found)
		// A later look might catch a crash loop while it runs, or count new writes for the missing ones.
		if slices.ContainsFunc(found.Hosts, down) || (wasBehind && v.Judge.Behind(want)) {
			return health.Final(err)
		}
		return err
	})
}
