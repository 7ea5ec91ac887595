// Package logpeek reads what a member would replay at its next start: its newest Raft snapshot, and the log behind it.
//
// Those show its cluster, and its v2 data. etcd 3.6 exits on v2 keys and on the entries of v2 clients and health
// probes. Before 3.7.4, etcd 3.7 exits on any v2 entry, and etcd 3.5 writes one at every start.
package logpeek

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/observe/survey"
	v2store "theseus/internal/statemachine/v2/store"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// Log is what a member's files hold.
type Log struct {
	facts.V2Disk
	Snapshot uint64       // the index of the newest Raft snapshot; 0 without one
	Tree     *v2tree.Tree // the v2 store at the end of the log

	Cluster Cluster
	Raft    facts.RaftLog
}

// Hidden reports whether an error of [Read] says that the member's set-up does not show its data directory.
func Hidden(err error) bool {
	return errors.Is(err, executor.ErrUnreachable) || errors.Is(err, launch.ErrOpaque) ||
		errors.Is(err, errors.ErrUnsupported) || errors.Is(err, hostshell.ErrDenied)
}

// Read copies a member's log to a temporary directory and examines it. The member may be running.
func Read(ctx context.Context, hosts survey.Hosts, name string) (log Log, err error) {
	err = hosts.WithData(ctx, name, func(d hostdata.Dir) (err error) {
		if known, ok := d.(hostdata.Describer); ok {
			var o facts.Offline
			o, log.V2Disk, err = known.Describe(ctx)
			log.Raft = o.Log
			return err
		}
		log, err = ReadDir(ctx, d)
		return err
	})
	return log, err
}

// ReadDir is [Read] for a directory that is open.
func ReadDir(ctx context.Context, d hostdata.Dir) (log Log, err error) {
	// The newest snapshot may be one that the WAL does not record yet, and a write may tear a copy.
	for _, extent := range []hostdata.LogExtent{hostdata.SinceSnapshot, hostdata.SinceSnapshot, hostdata.WholeLog} {
		if log, err = read(ctx, d, extent); err == nil || Hidden(err) || ctx.Err() != nil {
			break
		}
	}
	return log, err
}

func read(ctx context.Context, d hostdata.Dir, extent hostdata.LogExtent) (_ Log, err error) {
	local, err := os.MkdirTemp("", "theseus-wal-")
	if err != nil {
		return Log{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(local)) }()
	if err := hostdata.FetchLog(ctx, d, local, extent); err != nil {
		return Log{}, err
	}
	return examine(local)
}

// examine reads the folders snap and wal in dir.
func examine(dir string) (Log, error) {
	from, snapshot, err := newestSnapshot(dir)
	store := v2store.New()
	if err == nil && snapshot.Data != nil {
		store, err = v2store.Parse(snapshot.Data)
	}
	if err != nil {
		return Log{}, err
	}
	log := Log{Snapshot: from.Index}
	log.Read = true
	log.InSnapshot = store.HasUserContent()
	outline, err := wal.ReadOutline(filepath.Join(dir, "wal"), from, wal.Options{})
	if err == nil {
		log.Cluster, err = newLoggedCluster(outline.Contents, snapshot)
	}
	if err == nil {
		err = outline.Each(func(e raftpb.Entry) error { return errors.Join(log.replay(store, e), log.Cluster.replay(e)) })
	}
	if err != nil {
		return Log{}, fmt.Errorf("read the copy of the log: %w", err)
	}
	log.Raft = log.Cluster.raftLog(from, outline.Entries)
	if log.Tree, err = v2tree.Decode(store.Snapshot(nil)); err != nil {
		return Log{}, err
	}
	log.Keys = len(log.Tree.Entries)
	log.Users = log.Tree.HasAuth()
	return log, nil
}

// newestSnapshot returns the snapshot from which the member would start, and its contents, which are zero without one.
func newestSnapshot(dir string) (wal.Snapshot, raftpb.Snapshot, error) {
	logged, err := wal.Snapshots(filepath.Join(dir, "wal"), wal.Options{})
	if err != nil {
		return wal.Snapshot{}, raftpb.Snapshot{}, err
	}
	files, err := snap.Open(vfs.OS, filepath.Join(dir, "snap"))
	if err != nil {
		return wal.Snapshot{}, raftpb.Snapshot{}, err
	}
	ids, err := files.List()
	if err != nil {
		return wal.Snapshot{}, raftpb.Snapshot{}, err
	}
	for _, id := range ids { // newest first
		i := slices.IndexFunc(logged, func(s wal.Snapshot) bool { return s.Index == id.Index && s.Term == id.Term })
		if i < 0 {
			continue
		}
		s, err := files.Load(id)
		if err != nil {
			return wal.Snapshot{}, raftpb.Snapshot{}, err
		}
		return logged[i], *s, nil
	}
	if len(ids) > 0 && !slices.ContainsFunc(logged, func(s wal.Snapshot) bool { return s.Index == 0 }) {
		return wal.Snapshot{}, raftpb.Snapshot{}, errors.New("the log records none of the Raft snapshots")
	}
	return wal.Snapshot{}, raftpb.Snapshot{}, nil
}

// replay applies an entry to the store. Changes of the membership count for the v2 index, on which
// conditional requests depend.
func (l *Log) replay(store *v2store.Store, e raftpb.Entry) error {
	if e.Type == raftpb.EntryConfChange {
		var change raftpb.ConfChange
		if err := change.Unmarshal(e.Data); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
		l.Promoted = l.Promoted || promotes(change)
		store.Touch(1)
		if change.Type == raftpb.ConfChangeRemoveNode { // it is also listed as removed
			store.Touch(1)
		}
		return nil
	}
	kind, err := api.Classify(e.Data)
	if e.Type != raftpb.EntryNormal || err == nil && kind != api.LegacyBare && kind != api.LegacyWrapped {
		return nil
	}
	var r api.LegacyRequest
	if err := r.UnmarshalEntry(e.Data); err != nil {
		return fmt.Errorf("entry %d: %w", e.Index, err)
	}
	l.Entries = true
	if r.Method == "PUT" && strings.HasPrefix(r.Path, v2store.ClusterDir+"/") {
		store.Touch(1)
		return nil
	}
	l.Requests = true
	if r.Method == "SYNC" {
		store.Expire(r.Time)
		return nil
	}
	_, _ = store.Apply(&r, v2store.Rules{}) // a read or a refused request changes nothing
	return nil
}

// promotes reports whether a change makes a learner a voter.
func promotes(change raftpb.ConfChange) bool {
	var details struct {
		IsPromote bool `json:"isPromote"`
	}
	return change.Type == raftpb.ConfChangeAddNode && json.Unmarshal(change.Context, &details) == nil && details.IsPromote
}
