package rebuild

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/auth"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/mvcc"
	v2store "theseus/internal/statemachine/v2/store"
	"theseus/internal/storage/backend"
)

// Oldest is the oldest cluster version, and the oldest etcd, that can be rebuilt without [Target.Etcd].
var Oldest = version.V3_4

// ErrTooOld is returned by [Build] for a cluster version below [Oldest], and by [Replay] for data of
// etcd 2. Replay reads the rest, because a cluster is at version 3.0 until all its founders have run.
var ErrTooOld = errors.New("the data is older than cluster version 3.4")

// State describes the contents of a [Database].
type State struct {
	Revision int64
	Keys     int64
	// AuthRevision counts the changes to users and roles.
	AuthRevision uint64
	AuthEnabled  bool
	Version      version.Version // the cluster version; zero if none was decided
	Members      []member.Member
	Removed      []uint64
	Corrupt      []uint64 // the members that a CORRUPT alarm names
	PinTTL       int64    // the granted TTL of the version pin in seconds; 0 without a pin
	HasV2        bool     // v2 clients have stored something
	V2Auth       bool     // the v2 API needs a login
}

// Database is a closed database file with no log left to apply.
type Database struct {
	State
	Bytes   int64  // of the file
	InUse   int64  // about Bytes without the free pages
	Warning string // for the operator, from whoever made the file

	History replica.History // only from Replay
	Values  replica.Values  // only from Compare

	// ShortenedLeases counts the leases whose TTL an archive lacked. LeasesKnownAt is the last revision without any.
	ShortenedLeases int
	LeasesKnownAt   int64
	// NoChecksums and Suspects describe the file that it was made from. Package salvage sets them.
	NoChecksums bool
	Suspects    []Suspect

	path      string
	compacted int64
	v2        []byte // the v2 store as JSON, or nil
	// OnRead, if set, hears of the bytes that [Build] reads: about BuildPasses times the file.
	OnRead func(bytes int64)
}

// FromSnapshot takes over a snapshot file, whose checksum the caller has verified. v2 is the v2 store
// that belongs to it, or nil.
func FromSnapshot(file string, v2 []byte) (*Database, error) {
	if err := DropChecksum(file); err != nil {
		return nil, err
	}
	return workFile{path: file}.takeOver(v2)
}

// DropChecksum cuts the checksum off a snapshot file, if it has one. A database consists of whole pages.
func DropChecksum(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Size()%512 != sha256.Size {
		return err
	}
	return os.Truncate(path, info.Size()-sha256.Size)
}

// FromExport is [FromSnapshot] for a new database file that this process has just checked and closed.
func FromExport(file string, v2 []byte) (*Database, error) {
	return workFile{path: file, checked: true}.takeOver(v2)
}

func (f workFile) takeOver(v2 []byte) (db *Database, err error) {
	err = f.with(func(b *backend.Backend) error {
		m, err := machine.Open(machineOptions(b, v2))
		if err != nil {
			return err
		}
		if m.Members().Downgrade().Enabled { // it was asked of the cluster at that time
			m.Begin()
			m.Members().SetDowngrade(member.Downgrade{})
			m.End()
		}
		b.Begin() // only a commit saves the checksums, which spare the next Open its walk
		machine.StoreIndex(b, machine.StoredIndex(b))
		b.End()
		db = describe(f.path, m)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return db, db.measure()
}

// Amend lets change write to the file, and describes the database again.
func (db *Database) Amend(change func(*backend.Backend) error) error {
	err := db.file().with(func(b *backend.Backend) error {
		if err := change(b); err != nil {
			return err
		}
		if err := b.Flush(); err != nil {
			return err
		}
		m, err := machine.Open(machineOptions(b, db.v2))
		if err != nil {
			return err
		}
		changed := describe(db.path, m)
		db.State = changed.State
		db.InUse, db.compacted = changed.InUse, changed.compacted
		db.History, err = sampleHistory(m.KV(), db.History.Commit, nil)
		return err
	})
	if err != nil {
		return err
	}
	return db.measure()
}

func (db *Database) file() workFile { return workFile{path: db.path, checked: true, onRead: db.OnRead} }

// measure sets Bytes, once the file is closed.
func (db *Database) measure() error {
	info, err := os.Stat(db.path)
	if err == nil {
		db.Bytes = info.Size()
	}
	return err
}

// Accepts reports whether authentication is off, or the user has this password and the root role.
func (db *Database) Accepts(user, password string) (ok bool, err error) {
	err = db.file().with(func(b *backend.Backend) error {
		users, err := auth.Open(b)
		if err != nil {
			return err
		}
		_, wrong := users.CheckPassword(user, password)
		ok = !users.Enabled() || wrong == nil && users.CheckAdmin(user) == nil
		return nil
	})
	return ok, err
}

// machineOptions open a machine that takes its membership from the database.
func machineOptions(b *backend.Backend, v2 []byte) machine.Options {
	return machine.Options{Backend: b, V2: v2, NoReplay: true, QuotaBytes: -1, ValueBudgetBytes: -1}
}

func describe(path string, m *machine.Machine) *Database {
	members := m.Members()
	db := &Database{path: path, v2: m.SnapshotData(), State: State{
		Members: members.Members(), Removed: members.RemovedIDs(), HasV2: members.V2().HasUserContent(),
	}}
	db.InUse = m.Space().InUse
	db.Revision, db.compacted = m.KV().Revision()
	db.AuthRevision, db.AuthEnabled = m.Auth().Revision(), m.Auth().Enabled()
	v2Auth, _ := members.V2().Get(v2store.AuthEnabledPath)
	db.V2Auth = v2Auth == "true"
	db.Version, _ = members.Version()
	for _, alarm := range m.Alarms() {
		if alarm.Alarm == pb.AlarmType_CORRUPT {
			db.Corrupt = append(db.Corrupt, alarm.MemberID)
		}
	}
	if pin, ok := m.Leases().Get(version.HoldLease); ok {
		db.PinTTL = pin.TTL
	}
	db.Keys = m.KV().Len()
	if _, marked := m.KV().Get(nil); marked { // a revision bump leaves a record without a key
		db.Keys--
	}
	return db
}

// sampleHistory describes the committed entries, and the store that has applied them.
func sampleHistory(kv *mvcc.Store, commit uint64, committed []replica.EntrySum) (replica.History, error) {
	revision, _ := kv.Revision()
	return replica.SampleHistory(commit, committed, revision, func(f func(*mvccpb.KeyValue)) error { return eachKey(kv, f) })
}

// pageKeys is how many keys are read at a time.
const pageKeys = 256

// eachKey calls f with every current key, without its value.
func eachKey(kv *mvcc.Store, f func(*mvccpb.KeyValue)) error {
	for from := []byte{0}; ; {
		page, err := kv.Range(mvcc.RangeOptions{Key: from, End: []byte{0}, Limit: pageKeys, KeysOnly: true})
		if err != nil {
			return fmt.Errorf("read the keys: %w", err)
		}
		for _, record := range page.KVs {
			var k mvccpb.KeyValue
			if err := api.DecodeKV(record, &k); err != nil {
				return fmt.Errorf("read the keys: %w", err)
			}
			f(&k)
			from = k.Key
		}
		if !page.More {
			return nil
		}
		from = append(slices.Clone(from), 0)
	}
}
