package rebuild

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/lease"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/timeline"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// The new generation starts this far ahead of what is known of the old one, whose lost members may
// have been further.
const (
	// TermGap makes every log of the new generation newer than every log of the old one.
	TermGap = replica.TermGap
	// indexGap keeps old auth tokens in the past. A token names the index that created it, and a
	// member waits until it has applied that index before it rejects the token.
	indexGap = 1_000_000_000
)

// Target describes the new generation.
type Target struct {
	ClusterID uint64
	// Members are the voters, with IDs that the cluster has never used.
	Members []member.Member
	// Retired are old member IDs that the database may not know.
	Retired []uint64
	// Term and Index are the highest that the old generation is known to have reached.
	Term, Index uint64
	// BumpTo, unless 0, becomes the revision, and all earlier revisions are compacted. See [replica.NextRevision].
	BumpTo int64
	// PinTTL is the TTL of the version pin in seconds; 0 means no pin.
	PinTTL int64
	// Quota is the smallest of the members. A file near it is defragmented, because etcd counts free pages.
	Quota condition.QuotaSetting
	// Parent is the ID of the history that the database is from, or 0.
	Parent hexid.ID
	// Etcd, unless zero, is the release that will start on the data, which may be any 3.x. The cluster version is
	// lowered to it, and the directories get nothing that only Theseus reads.
	Etcd version.Version
}

// Result is what every new member holds at its first start.
type Result struct {
	Revision  int64  `json:"revision"`
	Compacted int64  `json:"compacted"`
	Hash      uint32 `json:"hash"` // HashKV at Revision
	Keys      int64  `json:"keys"`
}

// How often the database file is read, for an estimate of progress.
const (
	ReplayPasses = 2
	BuildPasses  = 4
)

// Separates reports whether [Build] has made a new generation between two positions in a cluster's log.
func Separates(earlier, later machine.Position) bool {
	return later.Index >= earlier.Index+indexGap && later.Term >= earlier.Term+TermGap
}

// Dir is the data directory that Build writes for a member.
func Dir(out string, id uint64) string { return filepath.Join(out, hexid.Text(id)) }

// Build writes the members' data directories below out, which must be on the file system of db: they
// share its file through hard links. It clears all alarms, which name old members; a member whose
// database is still above its quota raises NOSPACE again. db cannot be used afterwards.
func Build(db *Database, t Target, out string) (r Result, err error) {
	if err := t.validate(db); err != nil {
		return r, err
	}
	var shot raftpb.Snapshot
	parent := timeline.Parent{ID: t.Parent, Revision: db.Revision}
	err = db.file().with(func(b *backend.Backend) error {
		parent.Last = timeline.Position{Index: machine.StoredIndex(b), Term: machine.StoredTerm(b)}
		m, source, err := openAhead(b, db, t)
		if err != nil {
			return err
		}
		lower(m, t.Etcd)
		if shot, err = reconfigure(b, m, t); err != nil {
			return err
		}
		if r, err = seal(b, m, source); err != nil {
			return err
		}
		leaveToEtcd(b, m, t.Etcd)
		return shrink(b, db.path, t.Quota)
	})
	if err != nil {
		return r, fmt.Errorf("rebuild the database: %w", err)
	}
	history := timeline.Recovered(t.ClusterID, parent, shot.Metadata)
	for _, m := range t.Members {
		dir := Dir(out, m.ID)
		err := writeMember(dir, db.path, shot, wal.Metadata{NodeID: m.ID, ClusterID: t.ClusterID})
		if err == nil && t.Etcd.IsZero() {
			err = writeOwnFiles(dir, db.path, history)
		}
		if err != nil {
			return r, fmt.Errorf("write the data directory of %s: %w", m.Name, err)
		}
	}
	return r, nil
}

func (t Target) validate(db *Database) error {
	switch {
	case len(t.Members) == 0 || t.ClusterID == 0:
		return errors.New("the new cluster needs an ID and a member")
	case t.Etcd.IsZero() && !db.Version.IsZero() && db.Version.Less(Oldest):
		return fmt.Errorf("%w: it is at %s", ErrTooOld, db.Version.MinorString())
	case t.BumpTo != 0 && t.BumpTo <= db.Revision+1:
		return fmt.Errorf("cannot bump revision %d to %d", db.Revision, t.BumpTo)
	}
	used := slices.Concat([]uint64{0}, member.IDs(db.Members), db.Removed, t.Retired)
	for _, m := range t.Members {
		if slices.Contains(used, m.ID) {
			return fmt.Errorf("the ID %s of member %s is not new", hexid.Text(m.ID), m.Name)
		}
		used = append(used, m.ID)
	}
	return nil
}

// openAhead opens a machine at the new generation's first entries. It returns the digest of the keys as they
// were before.
func openAhead(b *backend.Backend, db *Database, t Target) (m *machine.Machine, source digest, err error) {
	var at machine.Position
	open := func() (err error) {
		if at, err = advance(b, t); err == nil {
			m, err = machine.Open(machineOptions(b, db.v2))
		}
		return err
	}
	err = b.View(func(before *backend.View) error {
		return together(func() (err error) {
			source, err = digestKeys(before)
			return err
		}, open)
	})
	switch {
	case err != nil:
		return nil, source, err
	case source.keys != db.Keys:
		return nil, source, fmt.Errorf("its file has %d keys, and its index %d", source.keys, db.Keys)
	}
	return m, source, clearAlarms(m, at)
}

// advance moves the applied index and the revision ahead, which no log entry can do. It returns the
// position of the new generation's first entry.
func advance(b *backend.Backend, t Target) (machine.Position, error) {
	members, err := member.Open(b, member.Options{})
	if err != nil {
		return machine.Position{}, err
	}
	stored := machine.StoredIndex(b)
	term := max(machine.StoredTerm(b), t.Term)
	index := max(stored, t.Index) + indexGap
	b.Begin()
	defer b.End()
	machine.StoreIndex(b, index)
	// The rules record and a downgrade are valid only at the applied index that is stored with them.
	if rest, current := bytes.CutPrefix(b.Get(machine.BucketMeta, []byte(machine.RulesKey)), bigEndian(stored)); current {
		b.Put(machine.BucketMeta, []byte(machine.RulesKey), append(bigEndian(index), rest...))
	}
	if d := members.Downgrade(); d.Enabled && d.Applied == stored {
		members.HoldDowngrade(index)
	}
	if t.BumpTo != 0 {
		RaiseRevision(b, t.BumpTo)
	}
	return machine.Position{Index: index + 1, Term: term + TermGap}, nil
}

// RaiseRevision moves a database to a higher revision, inside a unit, and schedules the compaction of the earlier
// ones, so that a client which resumes at one of them gets an error. It returns the compact revision. That is one
// lower, because some etcd releases refuse to hash the compacted revision itself.
func RaiseRevision(b *backend.Backend, to int64) (compacted int64) {
	mvcc.RaiseRevision(b, to, to-1)
	return to - 1
}

// clearAlarms applies an empty entry at first, and one more for each alarm.
func clearAlarms(m *machine.Machine, first machine.Position) error {
	entries := []raftpb.Entry{{Term: first.Term, Index: first.Index}}
	for _, a := range m.Alarms() {
		data, err := proto.Marshal(&pb.InternalRaftRequest{
			Header: &pb.RequestHeader{ID: 1},
			Alarm:  &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: a.Alarm},
		})
		if err != nil {
			return err
		}
		entries = append(entries, raftpb.Entry{Term: first.Term, Index: first.Index + uint64(len(entries)), Data: data})
	}
	return apply(m, entries)
}

// reconfigure replaces the members and sets the version pin. It returns the Raft snapshot of the result.
func reconfigure(b *backend.Backend, m *machine.Machine, t Target) (shot raftpb.Snapshot, err error) {
	m.Begin()
	defer m.End()
	members := m.Members()
	var changes []raftpb.ConfChange
	for _, id := range append(member.IDs(members.Members()), t.Retired...) {
		changes = append(changes, raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode, NodeID: id})
	}
	for _, one := range t.Members {
		changes = append(changes, raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: one.ID, Context: member.Context(one, false)})
	}
	for _, change := range changes {
		if _, err := members.Apply(change); err != nil {
			return shot, err
		}
	}
	at := m.Applied()
	shot = raftpb.Snapshot{Data: m.SnapshotData(), Metadata: raftpb.SnapshotMetadata{
		Index: at.Index, Term: at.Term, ConfState: member.ConfStateOf(members.Members()),
	}}
	// etcd 3.5 stores its term and configuration at cluster version 3.4 too.
	cluster, _ := members.Version()
	if version.LayoutOf(cluster).Term || b.Get(machine.BucketMeta, []byte(machine.TermKey)) != nil {
		machine.StoreTerm(b, at.Term)
		machine.StoreConfState(b, shot.Metadata.ConfState)
	}
	if cluster.AtLeast(version.V3_6) && members.V2().HasUserContent() && b.Get(machine.BucketMeta, []byte(machine.V2Key)) == nil {
		b.Put(machine.BucketMeta, []byte(machine.V2Key), bigEndian(0))
	}
	return shot, setPin(m.Leases(), t.PinTTL)
}

func setPin(leases *lease.Store, ttl int64) error {
	if pin, _ := leases.Get(version.HoldLease); pin.TTL == ttl {
		return nil
	}
	for _, id := range []int64{version.HoldLease, version.HoldEndLease} {
		if !leases.Exists(id) {
			continue
		}
		if _, err := leases.Revoke(id); err != nil {
			return fmt.Errorf("remove the version pin: %w", err)
		}
	}
	if ttl == 0 {
		return nil
	}
	_, err := leases.Grant(lease.Lease{ID: version.HoldLease, TTL: ttl})
	return err
}

// compactRecords are removed in one backend batch.
const compactRecords = 10_000

// seal finishes any compaction, checks that the keys are still the source's, and hashes them.
func seal(b *backend.Backend, m *machine.Machine, source digest) (Result, error) {
	for more := true; more; {
		more = m.CompactStep(compactRecords)
	}
	var got digest
	var h mvcc.Hash
	err := b.View(func(after *backend.View) error {
		return together(func() (err error) {
			got, err = digestKeys(after)
			return err
		}, func() (err error) {
			h, err = m.KV().HashKV(0)
			return err
		})
	})
	if err != nil {
		return Result{}, err
	}
	if got != source {
		return Result{}, fmt.Errorf("its %d keys differ from the %d keys of the source", got.keys, source.keys)
	}
	return Result{Revision: h.HashRevision, Compacted: h.CompactRevision, Hash: h.Hash, Keys: got.keys}, nil
}

// firstSegmentBytes keeps the log small for the upload. The member extends the file as it writes.
const firstSegmentBytes = 64 << 10

// writeMember writes a data directory whose log holds nothing but the snapshot.
func writeMember(dir, dbPath string, shot raftpb.Snapshot, owner wal.Metadata) error {
	snaps, err := snap.Open(vfs.OS, filepath.Join(dir, "member", "snap"))
	if err != nil {
		return err
	}
	if err := errors.Join(os.Link(dbPath, filepath.Join(snaps.Path(), "db")), snaps.Save(shot)); err != nil {
		return err
	}
	at := shot.Metadata
	seed := wal.Seed{Owner: owner, Snapshot: wal.SnapshotOf(at), State: raftpb.HardState{Term: at.Term, Commit: at.Index}}
	return wal.Write(filepath.Join(dir, "member", "wal"), seed, wal.Options{SegmentBytes: firstSegmentBytes, UnsafeNoSync: true})
}

// writeOwnFiles adds the files that etcd ignores.
func writeOwnFiles(dir, dbPath string, history timeline.Record) error {
	return errors.Join(backend.CopyChecksums(vfs.OS, dbPath, filepath.Join(dir, "member", "snap", "db")),
		timeline.Write(vfs.OS, filepath.Join(dir, "member"), history))
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
