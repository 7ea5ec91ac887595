package offline

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.uber.org/zap"

	"theseus/internal/base/compressed"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/lease"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/pace"
	"theseus/internal/storage/snap"
	"theseus/internal/storage/timeline"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/wal"
)

// restoring is one restore under way.
type restoring struct {
	*tool
	log   *zap.Logger
	from  string // the snapshot file
	flags restoreFlags
	plan  plan
	place *placement
	// etcd2 is true for the backup of a cluster at the version of etcd 2. Its member gets the log
	// of that release, and no database.
	etcd2 bool
	// hadPeers is true if the snapshot is of a cluster with several members.
	hadPeers bool
	// parent is the last entry that the snapshot has applied.
	parent timeline.Position
}

// build makes the member folder and the log. The order does not matter: nobody sees
// them before they are published.
func (r *restoring) build() error {
	snaps, err := snap.Open(r.fs, filepath.Join(r.place.memberWork(), "snap"))
	if err != nil {
		return err
	}
	db := filepath.Join(snaps.Path(), "db")
	if err := r.copyDB(db); err != nil {
		return err
	}
	if err := backend.CopyChecksums(r.fs, r.from, db); err != nil {
		return err
	}
	v2, err := r.writeDB(db)
	if err != nil {
		return err
	}
	if r.etcd2 && !r.noSync { // one that is only verified keeps its database
		if err := errors.Join(r.fs.RemoveAll(db+".sums"), r.fs.Remove(db)); err != nil {
			return err
		}
	}
	if err := r.sync(snaps.Path()); err != nil {
		return err
	}
	s := raftpb.Snapshot{Data: v2, Metadata: raftpb.SnapshotMetadata{
		ConfState: r.confState(), Index: uint64(len(r.plan.members)), Term: timeline.RestoreTerm,
	}}
	if err := snaps.Save(s); err != nil {
		return err
	}
	term := timeline.StartTerm(r.flags.term, time.Now())
	record := timeline.NewRecord(r.plan.clusterID, s.Metadata.ConfState.Voters, term)
	record.Parent.Last = r.parent
	if err := timeline.Write(r.fs, r.place.memberWork(), record); err != nil {
		return err
	}
	if r.hadPeers || len(r.plan.members) > 1 {
		// In a higher term, etcd would depose a leader of the old cluster, and the next one would replay
		// the old log on top of the snapshot. Theseus takes the term from the record.
		term = timeline.RestoreTerm
	}
	if err := r.writeWAL(s.Metadata, term); err != nil {
		return err
	}
	return r.fs.SyncDir(r.place.memberWork())
}

// copyDB copies the image without its checksum, or moves it.
func (r *restoring) copyDB(to string) error {
	if r.flags.move && r.fs.Rename(r.from, to) == nil {
		return nil
	}
	f, err := r.fs.OpenFile(to, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = r.copyImage(f)
	if wrong := new(hashError); r.flags.skipHash && (errors.Is(err, errNoHash) || errors.As(err, &wrong)) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

// copyImage is checkHash that also reads a compressed file, a pipe, or standard input for "-".
func (r *restoring) copyImage(to vfs.File) error {
	from := r.stdin
	if r.from != "-" || from == nil {
		if format := r.formatOf(r.from); format != compressed.None {
			size, err := r.expandFile(to, r.from, format)
			return r.checkCopy(to, size, err)
		}
		if info, err := r.fs.Stat(r.from); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
			return checkHash(r.fs, r.from, io.MultiWriter(pace.Writer(to), counter(r.flags.onRead)))
		}
		pipe, err := r.fs.OpenFile(r.from, os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		defer pipe.Close() //nolint:errcheck // only read
		from = pipe
	}
	stream := bufio.NewReader(from)
	head, err := stream.Peek(compressed.MagicBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return r.checkCopy(to, 0, err)
	}
	size, err := r.expand(to, stream, compressed.Detect(head))
	return r.checkCopy(to, size, err)
}

// counter is a writer that only reports how much it got, unless it is nil.
type counter func(bytes int64)

func (c counter) Write(p []byte) (int, error) {
	if c != nil {
		c(int64(len(p)))
	}
	return len(p), nil
}

// checkCopy checks and removes the checksum of a copied stream: only its size tells whether it has one.
func (r *restoring) checkCopy(to vfs.File, size int64, err error) error {
	if err != nil {
		return fmt.Errorf("copy %s: %w", r.from, err)
	}
	if !hashed(size) {
		return errNoHash
	}
	checked := checkHash(r.fs, to.Name(), io.Discard)
	if err := to.Truncate(size - sha256.Size); err != nil {
		return err
	}
	return checked
}

// sync makes the files of a folder durable, once and for all that was done to them.
func (r *restoring) sync(folder string) error {
	if r.noSync {
		return nil
	}
	files, err := r.fs.ReadDir(folder)
	for _, file := range files {
		f, err := r.fs.OpenFile(filepath.Join(folder, file.Name()), os.O_RDWR, 0)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return err
}

// writeDB puts the new members in the place of the old ones, as applied by the log's
// first entries, and returns the v2 store of the same state. That store names no
// cluster version, as etcdutl's does not, so that an older etcd may begin with it.
func (r *restoring) writeDB(path string) (v2 []byte, err error) {
	o, err := r.options(path, false)
	if err != nil {
		return nil, err
	}
	o.NoSync, o.OnRead = true, r.flags.onRead
	o.Fatal = backend.ReturnErrors
	if r.flags.change != nil {
		o.MapBytes = 0 // who knows how much it adds
	}
	b, err := backend.Open(o)
	if damaged := new(backend.DamageError); errors.As(err, &damaged) { // its name is that of a copy
		advice := "take another snapshot"
		if _, err := r.fs.Stat(r.from + ".sums"); err == nil {
			advice += ", or, to accept wrong values, remove " + r.from + ".sums"
		}
		return nil, fmt.Errorf("%s is damaged at offset %d: %s; %s", r.from, damaged.Offset, damaged.What, advice)
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	cluster, _ := version.Parse(string(b.Get(member.BucketCluster, []byte(member.VersionKey))))
	r.etcd2 = cluster.V2Only()
	r.parent = timeline.Position{Index: machine.StoredIndex(b), Term: machine.StoredTerm(b)}
	r.flags.term = max(r.flags.term, r.parent.Term)
	if r.flags.change != nil {
		if err := r.flags.change(b); err != nil {
			return nil, err
		}
	}
	r.warnOfLimits(b)
	r.hadPeers = severalMembers(b)
	r.log.Info("Trimming membership information from the backend...")
	b.Begin()
	err = errors.Join(clearBucket(b, member.BucketMembers), clearBucket(b, member.BucketRemoved), b.CreateBuckets(lease.Bucket))
	if err == nil { // the hold was of the old cluster's version
		dropped := uint64(version.HoldLease)
		if r.flags.keepPin {
			dropped = version.HoldEndLease // it would let any client revoke the pin
		}
		b.Delete(lease.Bucket, binary.BigEndian.AppendUint64(nil, dropped))
	}
	if err == nil && b.Get(member.BucketCluster, []byte(member.DowngradeKey)) != nil { // so was a downgrade, on which etcd 3.5 exits
		b.Delete(member.BucketCluster, []byte(member.DowngradeKey))
	}
	if err == nil && r.flags.bump > 0 {
		err = r.bumpRevision(b)
	}
	if err == nil {
		v2, err = r.addMembers(b)
	}
	if err == nil { // the entries that add the members are applied
		machine.StoreIndex(b, uint64(len(r.plan.members)))
		machine.StoreTerm(b, timeline.RestoreTerm)
		machine.StoreConfState(b, r.confState())
	}
	b.End()
	return v2, errors.Join(err, b.Flush())
}

// warnOfLimits logs what would keep the new cluster from taking writes. A snapshot does not record the quota.
func (r *restoring) warnOfLimits(b *backend.Backend) {
	if text := condition.QuotaSetting(0).Warning(b.Size(), "the default quota"); text != "" {
		r.log.Warn("check the members' quota", zap.String("reason", text))
	}
	if alarms, _ := rebuild.NoSpaceAlarms(b); len(alarms) > 0 { // the restore itself reports a failed read
		r.log.Warn("the snapshot has a NOSPACE alarm, which stops writes",
			zap.String("next", "start the members with a sufficient --quota-backend-bytes, and run etcdctl alarm disarm"))
	}
}

func severalMembers(b *backend.Backend) bool {
	n := 0
	err := b.Scan(member.BucketMembers, nil, nil, func(_, _ []byte) bool {
		n++
		return true
	})
	return err != nil || n > 1
}

// clearBucket deletes every key of a bucket.
func clearBucket(b *backend.Backend, bucket backend.Bucket) error {
	if err := b.CreateBuckets(bucket); err != nil {
		return err
	}
	var keys [][]byte
	err := b.Scan(bucket, nil, nil, func(k, _ []byte) bool {
		keys = append(keys, append([]byte(nil), k...))
		return true
	})
	for _, k := range keys {
		b.Delete(bucket, k)
	}
	return err
}

// bumpRevision makes the store begin far above the revisions that clients have seen,
// with all older ones compacted, so that watches from before find out. The mark at
// the new revision is a record without a byte.
func (r *restoring) bumpRevision(b *backend.Backend) error {
	found, err := count(b)
	if err != nil {
		return fmt.Errorf("read %s: %w", r.from, err)
	}
	to := found.revision + int64(r.flags.bump)
	if r.flags.toClock {
		to = replica.NextRevision(found.revision, time.Now())
	}
	if to <= found.revision {
		return fmt.Errorf("--bump-revision %d is beyond the largest revision", r.flags.bump)
	}
	r.log.Info("bumping latest revision", zap.Int64("latest-revision", found.revision),
		zap.Uint64("bump-amount", r.flags.bump), zap.Int64("new-latest-revision", to))
	r.log.Info("marking revision compacted", zap.Int64("revision", to))
	mvcc.RaiseRevision(b, to, to)
	return nil
}

// addMembers applies the plan's members and returns the v2 store.
func (r *restoring) addMembers(b *backend.Backend) ([]byte, error) {
	c, err := member.Open(b, member.Options{Rebuild: true, V2: r.flags.v2})
	if err != nil {
		return nil, err
	}
	if r.etcd2 { // without a database, Theseus recognizes the directory by this
		c.SetVersion(version.V2_3)
	}
	for _, m := range r.plan.members {
		if _, err := c.Apply(addNode(m)); err != nil {
			return nil, err
		}
		value, err := json.Marshal(m)
		if err != nil {
			return nil, err
		}
		b.Put(member.BucketMembers, strconv.AppendUint(nil, m.ID, 16), value)
		r.log.Info("added member", zap.String("cluster-id", hexid.Text(r.plan.clusterID)), zap.String("local-member-id", "0"),
			zap.String("added-peer-id", hexid.Text(m.ID)), zap.Strings("added-peer-peer-urls", m.PeerURLs),
			zap.Bool("added-peer-is-learner", false))
	}
	return c.SnapshotJSON(), nil
}

// addNode is the conf change that adds a member.
func addNode(m member.Member) raftpb.ConfChange {
	return raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: m.ID, Context: member.Context(m, false)}
}

func (r *restoring) confState() raftpb.ConfState {
	var cs raftpb.ConfState
	for _, m := range r.plan.members {
		cs.Voters = append(cs.Voters, m.ID)
	}
	return cs
}

// writeWAL makes the log: one entry a member, committed, and the snapshot.
func (r *restoring) writeWAL(at raftpb.SnapshotMetadata, term uint64) error {
	o := wal.Options{FS: r.fs, Etcd2: r.etcd2}
	if r.noSync { // nobody starts this member, so it needs no room for entries
		o.SegmentBytes = 64 << 10
	}
	var entries []raftpb.Entry
	for i, m := range r.plan.members {
		cc := addNode(m)
		data, err := cc.Marshal()
		if err != nil {
			return err
		}
		entries = append(entries, raftpb.Entry{Type: raftpb.EntryConfChange, Term: timeline.RestoreTerm, Index: uint64(i + 1), Data: data})
	}
	return wal.Write(r.place.walsWork(), wal.Seed{
		Owner:    wal.Metadata{NodeID: r.plan.self.ID, ClusterID: r.plan.clusterID},
		Snapshot: wal.SnapshotOf(at),
		Entries:  entries,
		State:    raftpb.HardState{Term: term, Vote: r.plan.members[0].ID, Commit: at.Index},
	}, o)
}
