package backend

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"theseus/internal/vfs"
)

// Bolt is the engine of the product: the file of etcd.
var Bolt Engine = bolt{}

type bolt struct{}

// Where there is no room for the maps of a file, smaller ones are tried, down to leastMap: a
// kernel of a small arm64 machine has 512 GiB for all, and a limit (ulimit -v) or an emulator
// may leave less. A defragmentation makes a copy with as many maps beside them.
const (
	leastMap   = 1 << 20
	mapsAtOnce = 4
)

func (bolt) open(o Options, path string) (file, error) {
	_, err := o.FS.Stat(path)
	fresh := errors.Is(err, os.ErrNotExist)
	var space unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_AS, &space) == nil { // most of it is for the heap, and for a file that grows
		o.MapBytes = int64(min(uint64(o.MapBytes), uint64(space.Cur)/(8*mapsAtOnce)))
	}
	b, err := openMapped(o, path)
	for errors.Is(err, syscall.ENOMEM) && o.MapBytes > leastMap {
		o.MapBytes /= mapsAtOnce
		b, err = openMapped(o, path)
	}
	if err != nil {
		return nil, err
	}
	if fresh && !o.NoSync {
		if err := syncDir(o.FS, path); err != nil {
			return nil, errors.Join(err, b.close())
		}
	}
	b.pages.damaged = o.Damaged
	return b, nil
}

func openMapped(o Options, path string) (*boltFile, error) {
	f, err := openLocked(o.FS, path, o.ReadOnly, o.LockTimeout)
	if err != nil {
		return nil, err
	}
	b := &boltFile{f: f, mapBytes: o.MapBytes, onCommit: o.OnCommit}
	if info, err := f.Stat(); err != nil || info.Size() > 0 {
		if err == nil {
			b.pages, err = openPages(o, f, path)
		}
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	if b.db, err = openBolt(path, f, &bbolt.Options{
		NoFreelistSync:  true, // as etcd since 3.3: a commit writes what changed, open finds the free pages
		FreelistType:    bbolt.FreelistType(o.FreelistType),
		ReadOnly:        o.ReadOnly,
		PreLoadFreelist: true, // for SizeInUse
		InitialMmapSize: int(o.MapBytes),
		NoSync:          o.NoSync,
		Mlock:           o.Mlock,
		OpenFile:        func(string, int, os.FileMode) (*os.File, error) { return f, nil },
	}); err != nil {
		if b.pages != nil {
			b.pages.close()
		}
		return nil, err
	}
	if b.pages == nil { // it is new
		b.pages, err = openPages(o, f, path)
	}
	if err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// openBolt turns bbolt's panics about pages that checkFile does not know to be
// bad into an error.
func openBolt(path string, f *os.File, o *bbolt.Options) (db *bbolt.DB, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errors.Join(&DamageError{File: path, What: fmt.Sprint(p)}, f.Close())
		}
	}()
	db, err = bbolt.Open(path, 0o600, o) // closes f if it fails
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return db, nil
}

// mappable returns the file of the operating system that bbolt needs.
func mappable(f vfs.File) (*os.File, error) {
	if of, ok := vfs.OSFile(f); ok {
		return of, nil
	}
	return nil, fmt.Errorf("open %s: bbolt needs a file of the operating system", f.Name())
}

// boltFile is one open file. bbolt writes it; it is read by way of pages, which
// compare each node that they meet with its checksum.
//
// bbolt's Close must not run while read transactions are open: it holds the lock that
// ending one of them takes, and so would wait for ever for a second one that the same
// goroutine is to end.
type boltFile struct {
	db    *bbolt.DB
	f     *os.File // what db has open
	pages *pageFile
	views sync.WaitGroup
	stuck bool // a write has met damage, and holds bbolt's lock for ever

	mapBytes int64          // bbolt's map is at least so long
	loose    sync.WaitGroup // the view of beginLoose

	onCommit func(rebalance, spill, write time.Duration) // may be nil
}

func (b *boltFile) update(f func(writeTx) error) error { return b.commit(f, false) }

func (b *boltFile) commit(f func(writeTx) error, withFreelist bool) error {
	b.db.NoFreelistSync = !withFreelist
	if err := b.pages.ready(); err != nil {
		return err
	}
	if err := b.write(f); err != nil {
		return err
	}
	return b.pages.advance()
}

// write runs f in a transaction. bbolt panics at a damaged page that it is to change. Such
// a transaction is left as it is: to roll it back bbolt would walk all pages, and meet the
// same one on a goroutine of its own, which ends the process without a word about the file.
func (b *boltFile) write(f func(writeTx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a damaged length leads beyond the file
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *DamageError: // of the file that is copied to this one
			b.stuck, err = true, p
		default:
			b.stuck, err = true, &DamageError{File: b.pages.file, What: fmt.Sprint(p)}
		}
	}()
	tx, err := b.db.Begin(true)
	if err != nil {
		return err
	}
	err = f(boltWrite{tx})
	if keys := tx.Bucket([]byte("key")); err == nil && keys != nil && b.pages.voucher != 0 {
		err = keys.SetSequence(uint64(tx.ID())) // see pageFile.signed
	}
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	if took := tx.Stats(); b.onCommit != nil {
		b.onCommit(took.GetRebalanceTime(), took.GetSpillTime(), took.GetWriteTime())
	}
	return nil
}

func (b *boltFile) begin() (readTx, error) {
	tx, err := b.db.Begin(false)
	if err != nil {
		return nil, err
	}
	return b.view(tx), nil
}

// beginLoose is for a file that may outgrow its map: bbolt maps it anew only while it has no
// read transaction. None is needed to read the newest state, through our own map, up to the end
// of the next commit: that writes no page of the state before.
func (b *boltFile) beginLoose(bytes int64) readTx {
	b.loose.Wait()
	// A commit may rewrite every page, and leave the new ones a quarter full.
	if 3*b.pages.now.size()+4*bytes+leastMap < b.mapBytes {
		return nil
	}
	b.loose.Add(1)
	return b.view(nil)
}

func (b *boltFile) view(tx *bbolt.Tx) readTx {
	b.views.Add(1)
	state := b.pages.pages
	state.users.Add(1)
	return &boltRead{tx: tx, file: b, pages: &state, meta: b.pages.now}
}

func (b *boltFile) syncing(on bool) {
	b.db.NoSync, b.db.NoGrowSync = !on, !on
	b.pages.log.noSync = !on
}

func (b *boltFile) sync() error                { return b.db.Sync() }
func (b *boltFile) stat() (os.FileInfo, error) { return b.f.Stat() }
func (b *boltFile) damage() error              { return b.pages.bad }
func (b *boltFile) vouched() voucher           { return b.pages.voucher }
func (b *boltFile) named(path string)          { b.pages.named(path) }

func (b *boltFile) vouch(v voucher) error {
	b.pages.voucher = v
	return b.pages.noteVoucher()
}

// leave writes the list of free pages, so that the next open need not walk all pages
// to find them.
func (b *boltFile) leave() error {
	b.loose.Wait()
	return b.commit(func(writeTx) error { return nil }, true)
}

func (b *boltFile) close() error {
	b.views.Wait()
	if b.pages != nil {
		defer b.pages.close()
	}
	if b.stuck { // bbolt's map of the file stays, and would keep the lock
		return errors.Join(syscall.Flock(int(b.f.Fd()), syscall.LOCK_UN), b.f.Close())
	}
	return b.db.Close()
}

type boltWrite struct{ tx *bbolt.Tx }

func (w boltWrite) create(name Bucket) (writeBucket, error) {
	in, err := w.tx.CreateBucketIfNotExists([]byte(name))
	if err == nil && name == "key" {
		in.FillPercent = fillPercent
	}
	return in, err
}

type boltRead struct {
	tx    *bbolt.Tx // keeps the pages; nil in a view of beginLoose
	file  *boltFile
	pages *pages
	meta  meta
}

func (r *boltRead) buckets() (map[Bucket]readBucket, error) { return r.pages.bucketsBelow(r.meta.root) }

func (r *boltRead) sizes() (all, inUse int64) {
	stats, all := r.file.db.Stats(), r.meta.size()
	// Pages that the last commit freed are pending until the next one may use them.
	return all, all - int64(stats.FreePageN+stats.PendingPageN)*r.meta.pageSize
}

func (r *boltRead) WriteTo(w io.Writer) (int64, error) { return r.tx.WriteTo(w) }

func (r *boltRead) end() {
	if r.tx != nil {
		_ = r.tx.Rollback() // of a read transaction: cannot fail
	} else {
		r.file.loose.Done()
	}
	r.pages.release()
	r.file.views.Done()
}
