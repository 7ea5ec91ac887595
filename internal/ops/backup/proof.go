package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"theseus/backend"
	"theseus/internal/ops/progress"
	"theseus/internal/pace"
	"theseus/internal/vfs"
	"theseus/mvcc"
	"theseus/offline"
)

// spareBytes is how much the scratch store's memory map is larger than twice the file.
const spareBytes = 64 << 20

// scratchPasses is how often an image is read: to copy it, to open it twice, to index it and to hash it.
const scratchPasses = 5

// scratch is a store that was restored from an image, as a member would be.
type scratch struct {
	dir, db             string
	b                   *backend.Backend
	kv                  *mvcc.Store
	revision, compacted int64
	hashed              *mvcc.Hash // at compacted; nil: not computed yet
}

// openScratch restores an image within dir and opens the result. close removes it. An image
// without a checksum, as rebuild makes them, is moved there. v2 is the backup's v2 store, or nil.
func openScratch(ctx context.Context, dir, image string, size int64, v2 []byte, move bool) (_ *scratch, err error) {
	work, err := os.MkdirTemp(dir, scratchPrefix)
	if err != nil {
		return nil, fmt.Errorf("create a temporary directory: %w", err)
	}
	s := &scratch{dir: work}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	const peer = "http://127.0.0.1:2380" // nobody listens: the member is never started
	data := filepath.Join(work, "data")
	read := progress.Begin(ctx, "verifying the snapshot", scratchPasses*size).Add
	member := RestoreOptions{DataDir: data, Name: "proof", Cluster: "proof=" + peer, PeerURLs: peer,
		Move: move, NoSync: true, V2: v2, OnRead: read}
	if err := offline.Restore(image, member); err != nil {
		return nil, fmt.Errorf("restore the snapshot: %w", err)
	}
	if v2 != nil {
		if err := provesV2(data, v2); err != nil {
			return nil, fmt.Errorf("restore the v2 keys: %w", err)
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.db = filepath.Join(data, "member", "snap", "db")
	options := backend.Options{Path: s.db, MapBytes: 2*size + spareBytes, NoSync: true, Streaming: true, OnRead: read}
	if s.b, err = backend.Open(options); err != nil {
		return nil, fmt.Errorf("open the restored store: %w", err)
	}
	if s.kv, err = mvcc.Open(s.b, mvcc.Options{ValueBudgetBytes: -1}); err != nil {
		return nil, fmt.Errorf("open the restored store: %w", err)
	}
	s.revision, s.compacted = s.kv.Revision()
	return s, nil
}

// hash is that of all keys at the image's revision, as a member has it that is
// compacted up to the given revision. It only goes forward.
func (s *scratch) hash(compacted int64) (uint32, error) {
	if compacted > s.compacted && compacted > 0 {
		s.b.Begin()
		err := s.kv.Compact(compacted)
		s.b.End()
		if err != nil {
			return 0, fmt.Errorf("compact the restored store to the members' compact revision %d: %w", compacted, err)
		}
		s.compacted, s.hashed = compacted, nil // the records need not go: the hash leaves them out
	}
	if s.hashed == nil {
		h, err := s.kv.HashKV(s.revision)
		if err != nil {
			return 0, fmt.Errorf("hash the restored store: %w", err)
		}
		s.hashed = &h
	}
	return s.hashed.Hash, nil
}

// close removes the scratch directory.
func (s *scratch) close() error {
	var err error
	if s.b != nil {
		err = errors.Join(s.b.Close(), pace.Remove(vfs.OS, s.db))
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
