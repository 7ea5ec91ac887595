package gather

// This file reads a member that does not serve from its host alone. It changes nothing, and copies only the log
// since the newest Raft snapshot and a few pages of the database.

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/dbpeek"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/logpeek"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/wal"
)

// offline adds what the hosts show of the members that do not serve.
func (g *gatherer) offline(ctx context.Context, hosts map[string]executor.Executor) {
	g.each(func(_ int, m *facts.Member) {
		if hosts[m.Name] != nil && m.HostErr == "" && !survey.Serves(facts.ExcuseAlarm(*m)) {
			AddOffline(ctx, survey.Opened(g.inv, hosts), m)
		}
	})
}

// AddOffline sets m.Offline and m.V2Disk from the host of the member m.Name, which may be running. If the host does
// not respond, it sets m.HostErr instead. [Gather] does this for every member that does not serve.
func AddOffline(ctx context.Context, hosts survey.Hosts, m *facts.Member) {
	h := hosts.One(ctx, survey.Data, m.Name)
	x, err := hosts.Open(m.Name)
	if err = cmp.Or(err, h.StateErr); err != nil {
		m.HostErr = remote.OneLine(err)
		return
	}
	var o facts.Offline
	err = cmp.Or(h.DataErr, errNoWAL)
	if h.DataErr == nil && h.Usage.HasWAL {
		err = hosts.WithData(ctx, m.Name, func(d hostdata.Dir) (err error) {
			o, m.V2Disk, err = describe(ctx, d)
			return err
		})
	}
	switch {
	case isDamage(err):
		o = facts.Offline{Damage: remote.OneLine(err), Log: o.Log}
	case err != nil:
		o = facts.Offline{DataErr: remote.OneLine(err)}
	case h.Usage.Fenced:
		o.Damage = "the member has found that its data is corrupt"
	}
	o.Bytes = h.Usage.Bytes
	if o.Program, err = nextRelease(ctx, hosts, x, h); err != nil {
		o.Program, o.ProgramErr = facts.Release{}, remote.OneLine(err)
	}
	addExit(ctx, &o, hosts.Inventory, x, h)
	m.Offline = &o
}

// nextRelease returns the release of a member's next start.
func nextRelease(ctx context.Context, hosts survey.Hosts, x executor.Executor, h survey.Host) (facts.Release, error) {
	release, err := hosts.Release(ctx, h.Name)
	if !errors.Is(err, launch.ErrOpaque) {
		return release, err
	}
	printed, err := x.Stage(ctx, h.State.Program) // it is there already
	if release = facts.ParseRelease(printed); err == nil && release.Version.IsZero() {
		err = errors.New("its program prints no version")
	}
	return release, err
}

// addExit notes why the member has ended. The log also shows damage in the pages that were not read.
func addExit(ctx context.Context, o *facts.Offline, inv *inventory.Inventory, x executor.Executor, h survey.Host) {
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	p := hostfacts.Process{Running: h.Running, Active: h.Definition.Active}
	// A member that logs only errors may have served for months since the last one, out of this machine's reach.
	if entry, _ := inv.Member(h.Name); h.Running && inv.HasShell(entry.Host) {
		p.Uptime = hostfacts.Uptime(ctx, executor.Spec(entry.Host), h.State.PID)
	}
	seen, _ := hostfacts.LastExit(ctx, x, p) // not every member has a log
	o.Exit = seen.LastExit
	if !seen.Running {
		o.Damage = cmp.Or(o.Damage, loggedDamage(*o))
	}
}

// loggedDamage returns the damage on which a member has exited, or "". A cluster that comes from etcd 2 has no database,
// or an empty one on 3.0. Later releases take that for a lost one, until the first v3 write.
func loggedDamage(o facts.Offline) string {
	noV3Yet := o.Cluster.V2Only() || (o.Cluster.SameMinor(version.Min) && o.Revision == 0)
	if o.Exit == nil || o.Exit.Cause != facts.LogDatabaseDamaged || noV3Yet {
		return ""
	}
	return "its database is damaged: " + o.Exit.Line
}

// The kinds of damage that are found here, and not by a reader of the files.
var (
	errNoWAL          = errors.New("its data directory has no WAL")
	errDatabaseBehind = errors.New("its database is missing, or older than its Raft snapshot")
)

func isDamage(err error) bool {
	_, inWAL := errors.AsType[*wal.DamageError](err)
	_, inSnapshot := errors.AsType[*snap.DamageError](err)
	return inWAL || inSnapshot || errors.Is(err, errNoWAL) || errors.Is(err, errDatabaseBehind) ||
		errors.Is(err, dbpeek.ErrDamaged)
}

// describe reads a member's data. A member that runs, or is being restarted, may tear a read, so it tries again.
func describe(ctx context.Context, d hostdata.Dir) (o facts.Offline, v2 facts.V2Disk, err error) {
	if known, ok := d.(hostdata.Describer); ok {
		return known.Describe(ctx)
	}
	log, err := logpeek.ReadDir(ctx, d)
	if err != nil {
		return o, v2, err
	}
	var db dbpeek.Stored
	for range 3 {
		if db, err = peek(ctx, d, log); !isDamage(err) {
			break
		}
	}
	o = log.Cluster.With(db)
	o.Log = log.Raft
	return o, log.V2Disk, err
}

// peek reads the database, which must reach the snapshot from which the log was read.
func peek(ctx context.Context, d hostdata.Dir, log logpeek.Log) (stored dbpeek.Stored, err error) {
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	db, err := hostdata.FindDatabase(ctx, d)
	if err != nil {
		return stored, err
	}
	if db.File != "" {
		if stored, err = dbpeek.Read(db.File, db.Run); errors.Is(err, dbpeek.ErrEmpty) { // a failed start has left it
			db.File = ""
		} else if err != nil {
			return stored, fmt.Errorf("read %s: %w", db.File, err)
		}
	}
	// Before 3.5, only requests of the v3 API move the database's index.
	behind := stored.Index < log.Snapshot && (db.File == "" || stored.Index > 0)
	if behind && !db.Received && log.Cluster.IndexesAllEntries() {
		return stored, errDatabaseBehind
	}
	return stored, nil
}
