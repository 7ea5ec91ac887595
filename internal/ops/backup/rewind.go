package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"theseus/backend"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/progress"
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
	dataDir := ""
	if len(o.Members) > 0 {
		dataDir = o.Members[0].DataDir
	}
	work, err := scratch.Beside(o.File, dataDir)
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	move, copies := len(o.Members) == 1 && o.File == "", 1
	if !move {
		copies += len(o.Members)
	}
	if err := scratch.Room(work, int64(copies)*m.Size); err != nil {
		return at, err
	}
	_, from, done, err := image(ctx, p.url, m.ID)
	if err != nil {
		return at, err
	}
	defer done()
	file := filepath.Join(work, "snapshot.db")
	if move {
		err = scratch.Unpack(ctx, from, file, m.Size)
	} else if at, err = p.rebuild(ctx, m, from, o, file); err == nil {
		err = scratch.Seal(file, progress.Begin(ctx, "computing the checksum", m.Size))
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

// rebuild makes a database of the image of a backup and the changes after it.
func (p *past) rebuild(ctx context.Context, m *Manifest, image string, o RewindOptions, to string) (at Reached, err error) {
	if err := scratch.Unpack(ctx, image, to, m.Size); err != nil {
		return at, err
	}
	b, err := backend.Open(backend.Options{Path: to, NoSync: true, Streaming: true})
	if err != nil {
		return at, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	return p.replay(ctx, m, o, b)
}

// replay puts the changes into the database as the members had them there.
func (p *past) replay(ctx context.Context, m *Manifest, o RewindOptions, b *backend.Backend) (at Reached, err error) {
	l := logOf(p.logs, m)
	last := o.To.Revision
	if last == 0 && l != nil {
		last = l.End().Tail.Last
	}
	w := replay.NewWriter(b)
	stage := progress.Begin(ctx, "replaying the later changes", last-m.Revision)
	revision := m.Revision
	b.Begin()
	defer b.End()
	at, err = p.changes(ctx, l, m.Revision, o.To, func(c *segment.Change) error {
		w.Apply(c)
		stage.Add(c.Rev - revision)
		revision = c.Rev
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
	return at, w.Grant(at.leases)
}
