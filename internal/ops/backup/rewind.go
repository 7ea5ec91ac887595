package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/api"
	"theseus/backend"
	"theseus/internal/hexid"
	"theseus/internal/ops/progress"
	"theseus/lease"
	"theseus/offline"
	"theseus/segment"
)

// RewindOptions say which state is brought back, and as what.
type RewindOptions struct {
	Archive string
	Cluster string // needed if the archive has backups of several
	To      Point
	Backup  string // ID of the full backup to start from; empty: the newest that leads to To
	NoV2    bool   // leave out the v2 data, which etcd 3.6 and later do not accept

	// File is where the state is written to as a snapshot, which etcdutl takes as well; it
	// must not exist. Empty: it is for Members alone.
	File    string
	Members []RestoreOptions // whose data directories are made of it

	Progress func(string) // hears now and then how far it has come, in a line for people; may be nil
}

// Bounds of one unit of the backend, and of leases.
const (
	unitChanges, unitBytes = 10_000, 4 << 20
	// lostTTL is what a lease gets of which nobody knows how long it lived. Its owner renews
	// it, or its keys go: one that stayed for ever would lock out the next owner.
	lostTTL = 60
)

// KubernetesBump is more revisions than a cluster writes between a backup and its loss.
const KubernetesBump = 1_000_000_000

// Rewind brings a state of the past back, exactly: values, leases, users, roles, and all revisions down
// to the order within a transaction. What fails leaves nothing behind.
func Rewind(ctx context.Context, o RewindOptions) (at Reached, err error) {
	p, err := openPast(ctx, o.Archive, o.Cluster)
	if err != nil {
		return at, err
	}
	m, err := p.start(&o)
	if err != nil {
		return at, err
	}
	ctx = progress.With(ctx, o.Progress)
	var v2 []byte
	if !o.NoV2 && len(o.Members) > 0 {
		if v2, err = ReadV2(ctx, p.url, m); err != nil {
			return at, err
		}
	}
	work, err := scratchDir(o)
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	move, copies := len(o.Members) == 1 && o.File == "", 1
	if !move {
		copies += len(o.Members)
	}
	if err := room(work, int64(copies)*m.Size); err != nil {
		return at, err
	}
	_, from, done, err := image(ctx, p.url, m.ID)
	if err != nil {
		return at, err
	}
	defer done()
	file := filepath.Join(work, "snapshot.db")
	if move {
		err = unpack(ctx, from, file, m.Size)
	} else if at, err = p.rebuild(ctx, m, from, o, file); err == nil {
		err = seal(file, progress.Begin(ctx, "computing the checksum", m.Size))
	}
	if err != nil {
		return at, err
	}
	for _, one := range o.Members {
		if ctx.Err() != nil {
			return at, context.Cause(ctx)
		}
		one.Term = max(one.Term, highestTerm(p.all))
		if one.Move, one.V2 = move, v2; move { // and changed when it is opened there: it is looked at for damage once
			one.Change = func(b *backend.Backend) (err error) {
				at, err = p.replay(ctx, m, o, b)
				return err
			}
		}
		if !move && one.OnRead == nil { // it is copied, then checked
			one.OnRead = progress.Begin(ctx, "restoring "+one.Name, 2*m.Size).Add
		}
		if err := offline.Restore(file, one); err != nil {
			return at, fmt.Errorf("restore member %s: %w", one.Name, err)
		}
	}
	if o.File == "" {
		return at, nil
	}
	return at, os.Rename(file, o.File)
}

// scratchDir is beside what is made, where there is room for it; where nobody may write
// there, as beside a volume of a container, it is with other temporary files.
func scratchDir(o RewindOptions) (string, error) {
	beside := o.File
	if beside == "" {
		beside = o.Members[0].DataDir
	} else if _, err := os.Lstat(beside); !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%s already exists: choose another file name", beside)
	}
	beside = filepath.Dir(filepath.Clean(beside))
	work, err := os.MkdirTemp(beside, ".restore-")
	if err != nil && o.File == "" {
		work, err = os.MkdirTemp("", "theseus-restore-")
	}
	if err != nil {
		return "", fmt.Errorf("create a temporary directory: %w", err)
	}
	return work, nil
}

// unpack makes a database of the image of a backup.
func unpack(ctx context.Context, image, to string, size int64) error {
	f, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 256<<10) // an eighth of the system calls of io.Copy
	err = offline.CopySnapshot(image, io.MultiWriter(w, progress.Begin(ctx, "copying the full backup", size)))
	return errors.Join(cmp.Or(err, w.Flush()), f.Close())
}

// rebuild makes a database of the image of a backup and the changes after it.
func (p *past) rebuild(ctx context.Context, m *Manifest, image string, o RewindOptions, to string) (at Reached, err error) {
	if err := unpack(ctx, image, to, m.Size); err != nil {
		return at, err
	}
	b, err := backend.Open(backend.Options{Path: to, NoSync: true, Streaming: true})
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	return p.replay(ctx, m, o, b)
}

// seal puts the checksum of a database at its end, as a snapshot has it.
func seal(file string, stage *progress.Stage) (err error) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(sum, stage), f); err != nil {
		return err
	}
	if _, err := f.Write(sum.Sum(nil)); err != nil {
		return err
	}
	return f.Sync()
}

// replay puts the changes into the database as the members had them there.
func (p *past) replay(ctx context.Context, m *Manifest, o RewindOptions, b *backend.Backend) (at Reached, err error) {
	l := logOf(p.logs, m)
	last := o.To.Revision
	if last == 0 && l != nil {
		last = l.end().Tail.Last
	}
	leases := map[int64]bool{}
	stage := progress.Begin(ctx, "replaying the later changes", last-m.Revision)
	changes, bytes, revision := 0, 0, m.Revision
	b.Begin()
	defer b.End()
	at, err = p.changes(ctx, l, m.Revision, o.To, func(c *segment.Change) error {
		b.Put("key", recordKey(c), recordValue(c))
		if c.Lease != 0 {
			leases[c.Lease] = true
		}
		stage.Add(c.Rev - revision)
		changes, bytes, revision = changes+1, bytes+len(c.KV), c.Rev
		if changes < unitChanges && bytes < unitBytes {
			return nil
		}
		changes, bytes = 0, 0
		b.End()
		b.Begin()
		return ctx.Err()
	})
	if err != nil {
		return at, err
	}
	auth, err := p.authAt(ctx, m, o.To, &at)
	if err == nil && auth != nil {
		err = auth.Write(b)
	}
	if err != nil {
		return at, err
	}
	if last := p.all[len(p.all)-1]; last.Separate && last.ID != m.ID && o.To == (Point{}) {
		at.NewerSeparate = last.ID
	}
	if at.Stale = m.Stale; !o.NoV2 {
		at.V2, at.V2Err = m.V2, m.V2Err
	}
	return at, grant(b, leases, at.leases)
}

// recordKey and recordValue are those of docs/format/db.md.
func recordKey(c *segment.Change) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 18), uint64(c.Rev))
	k = binary.BigEndian.AppendUint64(append(k, '_'), uint64(c.Sub))
	if c.Delete {
		k = append(k, 't')
	}
	return k
}

func recordValue(c *segment.Change) []byte {
	if !c.Delete {
		return c.KV
	}
	return api.AppendKV(nil, &mvccpb.KeyValue{Key: c.Key})
}

// grant makes the leases that the backup does not know.
func grant(b *backend.Backend, used map[int64]bool, ttl map[hexid.ID]int64) error {
	s, err := lease.Open(b, lease.Options{})
	if err != nil {
		return err
	}
	for id := range used {
		if s.Exists(id) {
			continue
		}
		if _, err := s.Grant(lease.Lease{ID: id, TTL: cmp.Or(ttl[hexid.ID(id)], lostTTL)}); err != nil {
			return fmt.Errorf("lease %x: %w", uint64(id), err)
		}
	}
	return nil
}
