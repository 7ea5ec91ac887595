package opsim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/commands/cluster/recovery"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/authstate"
	"theseus/internal/statemachine/member"
)

// RecoveryTools replaces the files and the archive that package recovery works with.
func (p *Process) RecoveryTools() recovery.Tools {
	return recovery.Tools{
		Password: p.Password, Rank: p.Rank, Salvage: p.Salvage, ReadSnapshot: p.ReadSnapshot,
		Accepts: p.Accepts, SetRootPassword: p.SetRootPassword,
		Locate: p.Locate, End: p.End, ChangesAfter: p.ChangesAfter, Catalog: p.Catalog,
		CanOpen: p.CanOpen, Export: p.Export,
	}
}

// termGap is how far the terms of a rebuilt cluster are ahead.
const termGap = 1_000_000

// local runs f, which works on the operator's machine.
func (p *Process) local(method, target string, f func() error) error {
	return p.do(context.Background(), call{method: method, target: target}, f)
}

// WithWork implements swap.Machine.
func (p *Process) WithWork(state string, use func(work string) error) error {
	var work string
	err := p.local("mkdir", state, func() error {
		work = fmt.Sprintf("%s/work-%x/", state, p.w.rand.Uint64())
		return nil
	})
	if err != nil {
		return err
	}
	defer p.w.locked(func() {
		maps.DeleteFunc(p.Operator.Copies, func(path string, _ *Data) bool { return strings.HasPrefix(path, work) })
	})
	return use(work)
}

// RemoveStaleWork implements swap.Machine.
func (p *Process) RemoveStaleWork(string) error { return nil }

// FreeBytes implements swap.Machine.
func (p *Process) FreeBytes(string) (free int64, err error) {
	err = p.local("df", "", func() error {
		if !p.Operator.DiskFull {
			free = freeBytes
		}
		return nil
	})
	return free, err
}

// Replay implements swap.Machine. The copy of a member that has a leader is often torn.
func (p *Process) Replay(
	ctx context.Context, dir string, _ rebuild.ReplayOptions,
) (log rebuild.Log, db *rebuild.Database, err error) {
	err = p.do(ctx, call{method: "replay", target: dir}, func() error {
		d := p.Operator.Copies[dir]
		delete(p.Operator.Copies, dir)
		busy := func(s *Server) bool { return s.Data.MemberID == d.MemberID && s.Leader != nil && !s.State().Stray }
		switch {
		case d.Wreck != nil:
			return errors.New("the log is damaged")
		case d.Last == nil:
			return errors.New("the log is empty")
		case slices.ContainsFunc(p.w.servers(), busy) && p.w.Chance(0.6):
			return errors.New("the log is torn")
		}
		e := d.Last
		log = rebuild.Log{
			ClusterID: d.ClusterID, MemberID: d.MemberID, Term: max(d.Term, e.Term),
			LastTerm: e.Term, LastIndex: e.Index, Commit: e.Index, Unused: e.Prev != nil && e.opensLineage(),
		}
		db = p.database(e)
		return nil
	})
	return log, db, err
}

// Compare implements swap.Machine. In the model, one log always leads to the same values.
func (p *Process) Compare(_ context.Context, all []rebuild.Replayed) error {
	p.w.locked(func() {
		for _, r := range all {
			r.DB.Values.Digest = uint64(p.databases[r.DB].Hash) + 1
		}
	})
	return nil
}

func (e *Entry) opensLineage() bool { return e.Prev == nil || e.Prev.State.Lineage != e.State.Lineage }

// database describes the state after e.
func (p *Process) database(e *Entry) *rebuild.Database {
	db := &rebuild.Database{Bytes: dbBytes, History: replica.History{Commit: e.Index, Revision: e.Revision}}
	db.State = rebuild.State{Revision: e.Revision, Version: e.State.Version, Removed: e.State.Removed}
	db.Keys = min(e.Revision-1, 1)
	db.AuthEnabled = e.State.Auth
	for _, m := range e.State.Members {
		db.Members = append(db.Members, member.Member{
			ID: m.ID, Name: m.Name, PeerURLs: []string{m.PeerURL}, ClientURLs: strings.Fields(m.ClientURL),
			IsLearner: m.Learner,
		})
	}
	at := e
	for ; !at.opensLineage(); at = at.Prev {
		db.History.Entries = append(db.History.Entries, replica.EntrySum{Term: at.Term, Sum: uint32(at.At.UnixNano())})
	}
	slices.Reverse(db.History.Entries)
	if at.Prev != nil { // the members of one rebuild begin with the same key
		db.History.Horizon = e.Revision
		db.History.Keys = []replica.KeySum{{Name: uint64(at.State.Lineage), Created: at.Revision, Modified: at.Revision}}
	}
	if p.databases == nil {
		p.databases = map[*rebuild.Database]*Entry{}
	}
	p.databases[db] = e
	return db
}

// Build implements swap.Machine.
func (p *Process) Build(db *rebuild.Database, t rebuild.Target, out string) (r rebuild.Result, err error) {
	err = p.local("build", out, func() error {
		if p.Operator.DiskFull {
			return syscall.ENOSPC
		}
		var members []Member
		for _, m := range t.Members {
			members = append(members, Member{ID: m.ID, Name: m.Name, PeerURL: m.PeerURLs[0], Learner: m.IsLearner})
		}
		e := p.w.Fork(p.databases[db], members)
		e.Term, e.Index, e.Revision = max(e.Term, t.Term)+termGap, max(e.Index, t.Index+1), max(e.Revision, t.BumpTo)
		e.State.Removed = slices.Concat(db.Removed, member.IDs(db.Members), t.Retired)
		e.State.Stray, e.State.Alarms = false, nil
		if !t.Etcd.IsZero() {
			e.State.Version, e.State.Downgrade = t.Etcd.Trunc(), version.Downgrade{}
		}
		for _, m := range members {
			d := &Data{ClusterID: t.ClusterID, MemberID: m.ID, Term: e.Term, Last: e}
			p.Operator.Copies[rebuild.Dir(out, m.ID)] = d
		}
		r = rebuild.Result{Revision: e.Revision, Compacted: -1, Hash: e.Hash, Keys: db.Keys}
		return nil
	})
	return r, err
}

// Accepts implements [recovery.Tools].
func (p *Process) Accepts(db *rebuild.Database, _, password string) (ok bool, _ error) {
	p.w.locked(func() { ok = slices.Contains([]string{"", password}, p.databases[db].State.Password) })
	return ok, nil
}

// NewMemberID implements swap.Machine.
func (p *Process) NewMemberID() (id uint64) {
	_ = p.local("random", "", func() error { // a killed process needs none
		id = p.w.rand.Uint64()
		return nil
	})
	return id
}

// archive runs f with the archived state at a point.
func (p *Process) archive(ctx context.Context, to backup.Point, f func(*Entry)) error {
	return p.do(ctx, call{method: "read", target: "archive"}, func() error {
		if p.w.Archive == nil {
			return backup.ErrNoBackup
		}
		e := p.w.Archive.Last
		if to.Revision > 0 {
			e = e.atRevision(to.Revision)
		}
		f(e)
		return nil
	})
}

// Locate implements [recovery.Tools].
func (p *Process) Locate(ctx context.Context, _, _ string, to backup.Point) (found backup.Located, err error) {
	err = p.archive(ctx, to, func(e *Entry) {
		found.Revision = e.Revision
		found.Auth = &backup.AuthState{Version: authstate.Version{Enabled: e.State.Auth}}
		found.Backup = manifest.Manifest{
			ID: "full", ClusterID: manifest.ID(p.w.Archive.ClusterID), Term: e.Term, Size: dbBytes,
		}
		found.Backup.Versions.Cluster = e.State.Version.String()
		for _, m := range e.State.Members {
			one := manifest.Member{ID: manifest.ID(m.ID), Name: m.Name, PeerURLs: []string{m.PeerURL}}
			found.Backup.Members = append(found.Backup.Members, one)
		}
	})
	return found, err
}

// End implements [recovery.Tools].
func (p *Process) End(ctx context.Context, url, cluster string) (backup.Located, error) {
	return p.Locate(ctx, url, cluster, backup.Point{})
}

// ChangesAfter implements [recovery.Tools]. The modelled archive has only full backups.
func (p *Process) ChangesAfter(context.Context, string, string, int64) (backup.Summary, error) {
	return backup.Summary{}, nil
}

// CanOpen implements [recovery.Tools].
func (p *Process) CanOpen(context.Context, string, manifest.Manifest) error { return nil }

// Export implements [recovery.Tools].
func (p *Process) Export(
	ctx context.Context, _, _ string, to backup.Point, _ string, _ bool,
) (db *rebuild.Database, err error) {
	err = p.archive(ctx, to, func(e *Entry) { db = p.database(e) })
	return db, err
}

// TakeBackup copies the data of the leader, if there is one, to the archive.
func (w *World) TakeBackup() {
	leader := w.Leader()
	if leader != nil && (w.Archive == nil || leader.Data.Last.Revision > w.Archive.Last.Revision) {
		w.Archive = new(*leader.Data)
		w.Logf("the archive ends at revision %d", w.Archive.Last.Revision)
	}
}

// WriteTrial implements viasnapshot.Machine.
func (p *Process) WriteTrial(dir string) error {
	return p.local("trial", dir, func() error {
		p.Operator.Copies[dir] = &Data{}
		return nil
	})
}

// AuthUse implements viasnapshot.Machine. The modelled users need nothing of a newer release.
func (p *Process) AuthUse(*rebuild.Database) (rebuild.AuthUse, error) { return rebuild.AuthUse{}, nil }
