package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/facts"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/peercheck"
	"theseus/internal/ops/runner"
)

// These rules decide whether a definition would come back as a working member. The planners apply
// them, and so do the preconditions of the steps that stop or remove one.

// walReserveBytes is what a new member needs besides its database: two preallocated WAL segments.
const walReserveBytes = 128_000_000

// startable refuses a definition that must not be started as this member.
func (d definition) startable() error {
	switch {
	case d.HostErr != nil:
		return refuse("define the member on its host, and describe it under host in the inventory",
			"cannot read the definition of %s: %v", d.Name, d.HostErr)
	case d.Settings.Name != d.Name:
		return refuse("correct its host entry in the inventory, or its --name",
			"the host entry of %s defines a member named %s", d.Name, d.Settings.Name)
	case d.Settings.ForceNewCluster:
		return refuse("remove the setting from its unit, container or manifest",
			"%s is defined with force-new-cluster, which would split it from the cluster at its next start", d.Name)
	}
	return nil
}

// dataHidden reports whether the data is out of this tool's reach by design, as in a StatefulSet.
func (d definition) dataHidden() bool {
	return errors.Is(d.DataErr, hostdata.ErrUnreachable) || errors.Is(d.DataErr, hostshell.ErrDenied)
}

// exclusive refuses a definition whose data or WAL directory is another member's.
func (r roster) exclusive(d definition) error {
	next := "give " + d.Name + " a data directory and a WAL directory of its own, or correct its host entry"
	if d.Locked {
		return refuse(next, "%s is not running, but another process uses its data in %s", d.Name, d.places())
	}
	for _, other := range d.Sharers {
		if !slices.Contains(r.Outside, other) {
			return refuse(next, "%s keeps its data in %s, which %s uses too", d.Name, d.places(), other)
		}
	}
	return nil
}

func (d definition) places() string {
	if d.Settings.WALDir == "" {
		return d.Settings.DataDir
	}
	return d.Settings.DataDir + " and " + d.Settings.WALDir
}

// installable refuses a definition that cannot be given the identity of a new member.
func (r roster) installable(d definition) error {
	if err := d.startable(); err != nil {
		return err
	}
	if d.DataErr != nil {
		return refuse("fix that, or change the member by hand (docs/operate/membership.md)",
			"cannot reach the data directory of %s: %v", d.Name, d.DataErr)
	}
	if err := r.exclusive(d); err != nil {
		return err
	}
	if err := d.Usage.CanReplace(); err != nil {
		return refuse("install what is missing", "cannot replace the data of %s: %v", d.Name, err)
	}
	if err := d.Usage.Room(r.Leader.View.DBSize + walReserveBytes); errors.Is(err, hostdata.ErrFreeUnknown) {
		return refuse("make df work on its host", "cannot tell whether %s has enough space: %v", d.Name, err)
	} else if err != nil {
		return refuse("free some space", "%s cannot take the cluster's data: %v", d.Name, err)
	}
	if d.StartErr != nil {
		return d.StartErr
	}
	var gone []uint64
	for _, m := range r.Members {
		outlasts := m.healthy() && !m.Listed && !m.Learner // a member that moves leaves after the join
		if (m.Name == d.Name && !outlasts) || sameURLs(m.Peers, d.Settings.PeerURLs) {
			gone = append(gone, m.ID)
		}
	}
	return r.mayRun(d, gone...)
}

// restartable refuses a definition that would not come back as the same member. The roster has no
// members if no quorum is visible.
func (r roster) restartable(d definition) error {
	if err := d.startable(); err != nil {
		return err
	}
	m, _ := r.definedBy(d)
	switch {
	case d.DataErr != nil && !d.dataHidden():
		return refuse("correct that, then run the command again",
			"cannot tell whether %s has its data: %v", d.Name, d.DataErr)
	case d.DataErr == nil && !d.Usage.HasWAL:
		return refuse("correct its data directory or mount its volume; if the data is lost, "+r.renew(m),
			"%s has no data in %s", d.Name, d.Settings.DataDir)
	}
	if err := r.exclusive(d); err != nil {
		return err
	}
	return cmp.Or(d.StartErr, r.mayRun(d), d.roomToRestart())
}

// roomToRestart refuses to stop a member whose disk is full. One that is down loses nothing by a start.
func (d definition) roomToRestart() error {
	if !d.Running {
		return nil
	}
	return hostdata.RoomToRestart(d.Name, d.State, d.Usage).Err(d.Name + " has the space to start")
}

// stuckIfStopped says why a running member could not be started again, or returns "".
func (r roster) stuckIfStopped(d definition) string {
	if err := r.restartable(d); d.Running && err != nil {
		return fmt.Sprintf("%s could not be started again: %v", d.Name, err)
	}
	return ""
}

// canStart checks that a member's program is there and accepts its definition, with any pending changes.
func (j *job) canStart(ctx context.Context, name string) error {
	if r := j.pending[name]; len(r.Changes) > 0 {
		return require(ctx, name+" can start", func(ctx context.Context) runner.Answer {
			return answer(j.checkEdit(ctx, r))
		})
	}
	x, err := j.host(name)
	if err != nil {
		return err
	}
	return require(ctx, name+" can start", func(ctx context.Context) runner.Answer {
		return executor.CanStart(ctx, x, executor.Program{})
	})
}

func (j *job) peers() peercheck.Checker {
	c := peercheck.Checker{Inventory: j.env.Inventory, Hosts: map[string]executor.Executor{}}
	for _, m := range j.env.Inventory.Members {
		if x, err := j.env.Host(m.Name); err == nil {
			c.Hosts[m.Name] = x
		}
	}
	return c
}

// acceptedAgain checks that the members would accept each other once the working ones among defs have
// been restarted.
func (j *job) acceptedAgain(ctx context.Context, r roster, defs ...definition) error {
	var starts []peercheck.Start
	for _, d := range defs {
		if m, ok := r.definedBy(d); ok && (m.healthy() || (m.Learner && d.Running)) {
			start := peercheck.Start{Name: d.Name, Release: d.Release, PeerURLs: j.pending[d.Name].PeerURLs}
			if changes := j.pending[d.Name].Changes; len(changes) > 0 {
				e, err := j.planEdit(ctx, d.Name, changes)
				if err != nil {
					return err
				}
				start.Definition = &e.Result
			}
			starts = append(starts, start)
		}
	}
	return j.accepted(ctx, r.views(), starts...)
}

// acceptedAsNew checks that a new member and those that stay would accept each other.
func (j *job) acceptedAsNew(ctx context.Context, r roster, d definition) error {
	r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(m member) bool { return m.View.Name == d.Name })
	return j.accepted(ctx, r.views(), peercheck.Start{Name: d.Name, PeerURLs: d.Settings.PeerURLs, Release: d.Release})
}

func (j *job) accepted(ctx context.Context, views []facts.Member, starts ...peercheck.Start) error {
	if len(starts) == 0 {
		return nil
	}
	return require(ctx, "the members will accept each other", func(ctx context.Context) runner.Answer {
		return j.peers().Accept(ctx, views, starts...)
	})
}

// remain checks that the other voters reach each other on new connections, if m is a healthy voter.
func (j *job) remain(
	ctx context.Context, r roster, m member, check func(context.Context, []facts.Member, string) runner.Answer,
) error {
	if m.Learner || !m.healthy() {
		return nil
	}
	return require(ctx, "the other members reach each other", func(ctx context.Context) runner.Answer {
		return check(ctx, r.views(), m.View.Name)
	})
}
