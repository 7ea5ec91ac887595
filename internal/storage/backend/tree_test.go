package backend

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"theseus/internal/storage/boltpage"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
)

// shape says what the records of a run look like.
type shape struct{ pageSize, keys, keyBytes, valueBits int }

// scribe draws transactions, and knows what they leave.
type scribe struct {
	shape
	rng  *rand.Rand
	want model
}

func newScribe(s shape, seed uint64) *scribe {
	return &scribe{s, rand.New(rand.NewPCG(seed, 9)), model{"key": {}, "lease": {}, "meta": {}}}
}

// draw makes a few runs of puts or deletes, from one key to nearly all, dense or with gaps. A nil value deletes.
func (s *scribe) draw(write func(name Bucket, key, value []byte)) {
	for range 1 + s.rng.IntN(4) {
		name, deletes := names[max(0, s.rng.IntN(6)-3)], s.rng.IntN(5) < 2
		n, gap := 1+s.rng.IntN(1+s.keys>>s.rng.IntN(10)), 1+s.rng.IntN(1<<s.rng.IntN(3))
		for i := max(0, s.rng.IntN(s.keys*5/4)-s.keys/4); n > 0 && i < s.keys; n, i = n-1, i+gap {
			key := fmt.Appendf(nil, "%06d%*s", i, i*7919%(s.keyBytes+1), "")
			if deletes {
				write(name, key, nil)
				delete(s.want[name], string(key))
				continue
			}
			value := bytes.Repeat([]byte{byte(s.rng.Uint32())}, s.rng.IntN(1<<s.rng.IntN(s.valueBits+1)))
			write(name, key, value)
			s.want[name][string(key)] = string(value)
		}
	}
}

func (s *scribe) write(b *Backend) {
	b.Begin()
	defer b.End()
	s.draw(func(name Bucket, key, value []byte) { b.write(name, key, value) })
}

// writeByBbolt has the library that etcd uses go on with a file.
func (s *scribe) writeByBbolt(t *testing.T, path string) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: s.pageSize, NoSync: true, NoFreelistSync: s.rng.IntN(2) == 0})
	noError(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		s.draw(func(name Bucket, key, value []byte) {
			in, err := tx.CreateBucketIfNotExists([]byte(name))
			if noError(t, err); value == nil {
				noError(t, in.Delete(key))
			} else {
				noError(t, in.Put(key, value))
			}
		})
		return nil
	})
	noError(t, errors.Join(err, db.Close()))
}

// readByBbolt has that library check a file, and returns what it finds in it.
func readByBbolt(t *testing.T, file []byte) model {
	t.Helper()
	path, got := filepath.Join(t.TempDir(), "db"), emptyModel()
	noError(t, os.WriteFile(path, file, 0o600))
	defer os.Remove(path)
	verify(t, path)
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	noError(t, err)
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, in *bbolt.Bucket) error {
			return in.ForEach(func(k, v []byte) error { got[Bucket(name)][string(k)] = string(v); return nil })
		})
	})
	noError(t, errors.Join(err, db.Close()))
	return got
}

func (m model) equal(o model) bool { return maps.EqualFunc(m, o, maps.Equal) }

func contents(t *testing.T, path string) []byte {
	t.Helper()
	file, err := os.ReadFile(path)
	noError(t, err)
	return file
}

// wellFormed demands what bbolt relies on when it writes, and does not check.
func wellFormed(t *testing.T, p *pages, n node) (height int) {
	if n.Leaf {
		return 0
	}
	for i := range n.Count {
		child := p.node(n.Child(i))
		below := 1 + wellFormed(t, p, child)
		if n.Count < 2 || child.Count == 0 || !bytes.Equal(child.Key(0), n.Key(i)) || i > 0 && below != height {
			t.Fatalf("child %d of %d, page %d, has %d elements and %d levels", i, n.Count, n.Child(i), child.Count, below)
		}
		height = below
	}
	return height
}

// inTurn has us and bbolt write one file, and returns the height of its highest tree.
func inTurn(t *testing.T, shape shape, seed uint64, lives int) (height int) {
	s, o := newScribe(shape, seed), Options{Path: filepath.Join(t.TempDir(), "db"), Manual: true, NoSync: true, MapBytes: 1}
	for range lives {
		s.writeByBbolt(t, o.Path)
		b, err := Open(o)
		noError(t, err)
		for range 1 + s.rng.IntN(12) {
			for range 1 + s.rng.IntN(3) { // several layers in one transaction
				s.write(b)
				b.sealLocked()
			}
			if b.FlushNow(); s.rng.IntN(3) == 0 {
				_, err := b.Shrink()
				noError(t, err)
			}
			for _, in := range b.view.buckets {
				height = max(height, wellFormed(t, in.(*pageBucket).pages, in.(*pageBucket).top()))
			}
		}
		running := contents(t, o.Path)
		noError(t, b.Close())
		check(t, o.Path)
		if !s.want.equal(readByBbolt(t, running)) || !s.want.equal(readByBbolt(t, contents(t, o.Path))) {
			t.Fatal("bbolt does not read what was written")
		}
	}
	return height
}

func TestInTurnWithBbolt(t *testing.T) {
	short.SkipSlow(t)
	for name, tt := range map[string]struct {
		shape
		height int
	}{
		"deep":         {shape{1024, 1500, 300, 6}, 4},
		"long keys":    {shape{1024, 120, 3000, 4}, 4},
		"as etcd's":    {shape{4096, 2500, 10, 10}, 1},
		"large values": {shape{4096, 100, 10, 17}, 1},
		"tiny":         {shape{4096, 30, 0, 7}, 0},
		"large pages":  {shape{65536, 3000, 10, 8}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if height := inTurn(t, tt.shape, 1, 8); height < tt.height {
				t.Errorf("the highest tree had %d levels of branches, want %d", height, tt.height)
			}
		})
	}
}

func FuzzInTurnWithBbolt(f *testing.F) {
	f.Add(uint64(1), uint16(200), uint16(500), uint8(9))
	f.Fuzz(func(t *testing.T, seed uint64, keys, keyBytes uint16, valueBits uint8) {
		inTurn(t, shape{1024, 1 + int(keys%600), int(keyBytes % 1500), int(valueBits % 15)}, seed, 3)
	})
}

// TestPowerCutInACommit lets each sync find the disk with any of the sectors that were written since
// the one before: bbolt and we read the state before the transaction, or the one after it.
func TestPowerCutInACommit(t *testing.T) {
	short.SkipSlow(t)
	const sector = 512
	s, path := newScribe(shape{4096, 300, 10, 13}, 2), filepath.Join(t.TempDir(), "db")
	var durable []byte
	before, outcomes := s.want.clone(), map[bool]int{}
	disk := vfstest.NewFault(vfs.OS, func(op vfstest.Op, name string) error {
		if op != vfstest.OpSync || name != path {
			return nil
		}
		now := contents(t, path)
		for i := 0; i < 3 && durable != nil; i++ {
			left := append(slices.Clone(durable), make([]byte, max(0, len(now)-len(durable)))...)
			for at := 0; at < len(now); at += sector {
				if s.rng.IntN(2) == 0 {
					copy(left[at:], now[at:at+sector])
				}
			}
			got := readByBbolt(t, left[:[]int{len(durable), len(now)}[i%2]])
			if outcomes[got.equal(before)]++; !got.equal(before) && !got.equal(s.want) {
				t.Fatal("what is left is no state that there was")
			}
		}
		durable = now
		return nil
	})
	b := open(t, Options{Path: path, FS: disk, Manual: true})
	for range 25 {
		s.write(b)
		b.FlushNow()
		if before = s.want.clone(); !before.equal(readByBbolt(t, durable)) {
			t.Fatal("a flush has returned, and is not durable")
		}
		_, err := b.Shrink()
		noError(t, err)
	}
	if outcomes[true] == 0 || outcomes[false] == 0 {
		t.Errorf("the state before: %v", outcomes)
	}
}

// TestOlderMetaPageStaysOfUse: the power goes while nodes are written, and the newest meta page is damaged.
func TestOlderMetaPageStaysOfUse(t *testing.T) {
	s, path := newScribe(shape{4096, 300, 10, 10}, 3), filepath.Join(t.TempDir(), "db")
	var left []byte
	b := open(t, Options{Path: path, Manual: true, FS: vfstest.NewFault(vfs.OS, func(op vfstest.Op, name string) error {
		if op == vfstest.OpSync && name == path && left == nil {
			left = contents(t, path)
		}
		return nil
	})})
	var states []model
	for i := range 10 {
		s.write(b)
		left = nil
		b.FlushNow()
		if states = append(states, s.want.clone()); i >= 2 {
			at, _, _, _ := newest(left)
			if left[at+boltpage.HeaderBytes] ^= 1; !states[i-2].equal(readByBbolt(t, left)) {
				t.Fatalf("flush %d has written over the state before the last", i)
			}
		}
	}
}

// TestWhatWasFoundIsSyncedFirst: the last life was killed before the sync of its meta page. The pages that this
// freed are those of the state on the disk, and a power cut must not find them written over.
func TestWhatWasFoundIsSyncedFirst(t *testing.T) {
	s, path := newScribe(shape{4096, 300, 10, 10}, 4), filepath.Join(t.TempDir(), "db")
	s.writeByBbolt(t, path)
	found, synced := contents(t, path), false
	b := open(t, Options{Path: path, Manual: true, FS: vfstest.NewFault(vfs.OS, func(op vfstest.Op, name string) error {
		if op == vfstest.OpSync && name == path && !synced {
			if synced = true; !bytes.Equal(found, contents(t, path)) {
				t.Error("the file was changed before its first sync")
			}
		}
		return nil
	})})
	s.write(b)
	if b.FlushNow(); !synced {
		t.Error("there was no sync")
	}
}

// TestPageThatCannotBeRead: the system answers an access to the map with a signal, as it does for a bad sector.
func TestPageThatCannotBeRead(t *testing.T) {
	var told error
	path := filepath.Join(t.TempDir(), "db")
	b, err := Open(Options{Path: path, Manual: true, Fatal: func(err error) { told = err }})
	noError(t, err)
	s := newScribe(shape{4096, 300, 10, 10}, 5)
	s.write(b)
	b.FlushNow()
	noError(t, os.Truncate(path, int64(2*os.Getpagesize())))
	before := contents(t, path)
	s.write(b)
	b.FlushNow()
	if _, damaged := errors.AsType[*DamageError](told); !damaged || b.Close() == nil || !bytes.Equal(before, contents(t, path)) {
		t.Errorf("the member is told %v, or the file was written to", told)
	}
}

// TestDeletesCountAsTheirPages: commits of deletes that are far apart are bounded as those of puts are.
func TestDeletesCountAsTheirPages(t *testing.T) {
	g := grower{t: t, b: open(t, Options{Manual: true, NoSync: true})}
	g.grow(16 << 20)
	weigh := func(from, apart int) int64 {
		g.b.Begin()
		for i := range manyDeletes {
			key, _ := grown(from + i*apart)
			g.b.Delete("key", key)
		}
		g.b.End()
		defer g.b.FlushNow()
		return g.b.Pending() / manyDeletes
	}
	weigh(0, 20)
	afterFar, afterNear := weigh(10_000, 1), weigh(11_000, 1)
	if afterFar < mostDeleteBytes || afterNear > mostDeleteBytes/2 {
		t.Errorf("a delete counts for %d bytes after some that were far apart, and for %d after neighbours", afterFar, afterNear)
	}
}

// TestLongFreelist: from 65,535 free pages on the list has another form.
func TestLongFreelist(t *testing.T) {
	short.SkipSlow(t)
	path := filepath.Join(t.TempDir(), "db")
	noError(t, os.WriteFile(path, emptyFile(1024), 0o600))
	b, err := Open(Options{Path: path, Manual: true, NoSync: true})
	noError(t, err)
	for _, size := range []int{66_000 << 10, 1} {
		b.Begin()
		b.Put("key", []byte("k"), make([]byte, size))
		b.End()
		b.FlushNow()
	}
	noError(t, b.Close())
	verify(t, path)
}

func TestScrubCountsLargeValues(t *testing.T) {
	b := open(t, Options{Manual: true, NoSync: true})
	b.Begin()
	b.Put("key", []byte("k"), make([]byte, 8*scrubBytes))
	b.End()
	b.FlushNow()
	if read, _ := b.scrub(scrubBytes); read < 8*scrubBytes {
		t.Errorf("it says that it has read %d bytes", read)
	}
}

// hollow returns a file of which three quarters are free, before what is in use.
func hollow(t *testing.T) (*Backend, grower) {
	b := open(t, Options{Manual: true, NoSync: true})
	g := grower{t: t, b: b}
	g.grow(24 << 20)
	b.Begin()
	for i := range g.n * 3 / 4 {
		key, _ := grown(i)
		b.Delete("key", key)
	}
	b.End()
	b.FlushNow()
	return b, g
}

func shrinkAll(t *testing.T, b *Backend, between func()) {
	t.Helper()
	for steps, more := 0, true; more; steps++ {
		var err error
		if more, err = b.Shrink(); err != nil || steps > 200 {
			t.Fatalf("step %d: %v", steps, err)
		}
		between()
	}
}

func TestShrinkUnderLoad(t *testing.T) {
	b, g := hollow(t)
	first := g.n * 3 / 4
	shrinkAll(t, b, func() { g.grow(10 << 10) })
	file := contents(t, b.o.Path)
	if int64(len(file)) > b.SizeInUse()*5/4 {
		t.Errorf("%d bytes of file for %d in use", len(file), b.SizeInUse())
	}
	got := readByBbolt(t, file)["key"]
	for i := first; i < g.n; i++ {
		if key, want := grown(i); got[string(key)] != string(want) || len(got) != g.n-first {
			t.Fatalf("record %d, one of %d, is not what was put", i, len(got))
		}
	}
}

// TestShrinkBesideAnImage: an image has the pages that its state had, however long it takes.
func TestShrinkBesideAnImage(t *testing.T) {
	b, _ := hollow(t)
	want := dump(t, b, names)
	_, err := b.Shrink()
	noError(t, err)
	image, err := b.Snapshot()
	noError(t, err)
	for more := true; more && err == nil; {
		more, err = b.Shrink()
	}
	if err != ErrViewed {
		t.Fatal(err)
	}
	var file bytes.Buffer
	_, err = image.WriteTo(&file)
	if noError(t, errors.Join(err, image.Close())); !want.equal(readByBbolt(t, file.Bytes())) {
		t.Error("the image has changed")
	}
	if shrinkAll(t, b, func() {}); int64(len(contents(t, b.o.Path))) > b.SizeInUse()*5/4 {
		t.Errorf("afterwards %d bytes of file stay for %d in use", b.Size(), b.SizeInUse())
	}
}

// TestImageOfAFileThatIsCut: the free pages at the end of a state are part of its image.
func TestImageOfAFileThatIsCut(t *testing.T) {
	b, _ := hollow(t)
	for before := b.Size(); b.Size() > before-trimBytes; {
		_, err := b.Shrink()
		noError(t, err)
	}
	image, err := b.Snapshot()
	noError(t, err)
	for range 4 {
		_, _ = b.Shrink()
	}
	var file bytes.Buffer
	_, err = image.WriteTo(&file)
	if err = errors.Join(err, image.Close()); err != nil || b.Size() >= image.Size() {
		t.Errorf("an image of %d bytes beside a file of %d: %v", image.Size(), b.Size(), err)
	}
}

// TestShrinkEndsAmongSmallHoles: large values at the end find no room between small ones.
func TestShrinkEndsAmongSmallHoles(t *testing.T) {
	b := open(t, Options{Manual: true, NoSync: true})
	each := func(from, to, step int, value []byte) {
		b.Begin()
		for i := from; i < to; i += step {
			b.write("key", revision(i), value)
		}
		b.End()
		b.FlushNow()
	}
	each(0, 1000, 1, make([]byte, 20_000))
	each(1000, 1100, 1, make([]byte, 100_000))
	for from := range 3 {
		each(from, 1000, 4, nil)
	}
	before := b.Size()
	if shrinkAll(t, b, func() {}); b.Size() > before+2*moveBytes {
		t.Errorf("the file went from %d to %d bytes", before, b.Size())
	}
}

// TestOldViewKeepsOnlyItsOwn: what is written and replaced beside a slow reader does not make the file grow.
func TestOldViewKeepsOnlyItsOwn(t *testing.T) {
	b := open(t, Options{Manual: true, NoSync: true})
	round := byte(0)
	rewrite := func() {
		b.Begin()
		for i := range 200 {
			b.Put("key", revision(i), bytes.Repeat([]byte{round}, 1000))
		}
		b.End()
		b.FlushNow()
		round++
	}
	rewrite()
	want := dump(t, b, names)
	image, err := b.Snapshot()
	noError(t, err)
	defer func() { noError(t, image.Close()) }() // also after a panic, or the cleanup would wait for the image
	for range 30 {
		rewrite()
	}
	var file bytes.Buffer
	_, err = image.WriteTo(&file)
	if !want.equal(readByBbolt(t, file.Bytes())) {
		t.Error("the image has changed")
	}
	noError(t, err)
	if b.Size() > 7*b.SizeInUse() {
		t.Errorf("%d bytes of file for %d in use", b.Size(), b.SizeInUse())
	}
}

// TestRecordsTakeWhatTheyTakeInEtcd: the quota is reached hardly sooner, whatever the size of the values.
func TestRecordsTakeWhatTheyTakeInEtcd(t *testing.T) {
	for _, size := range []int{10, 256, 1024, 1400, 2100, 3000, 4100, 6000, 8200, 12_300, 16_400, 24_600, 33_000, 100_000} {
		b := open(t, Options{Manual: true, NoSync: true})
		db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bbolt.Options{NoSync: true})
		noError(t, err)
		const commits = 20
		for commit, each := 0, 1+50_000/(size+50); commit < commits; commit++ {
			noError(t, db.Update(func(tx *bbolt.Tx) error {
				in, err := tx.CreateBucketIfNotExists([]byte("key"))
				b.Begin()
				for i := commit * each; i < (commit+1)*each && err == nil; i++ {
					b.Put("key", revision(i), make([]byte, size))
					in.FillPercent, err = 0.9, in.Put(revision(i), make([]byte, size))
				}
				b.End()
				b.FlushNow()
				return err
			}))
		}
		noError(t, db.View(func(tx *bbolt.Tx) error {
			if theirs := tx.Size() - int64(db.Stats().FreeAlloc); b.SizeInUse() > theirs+theirs/16 {
				t.Errorf("values of %d bytes take %d, and %d by bbolt", size, b.SizeInUse(), theirs)
			}
			return nil
		}))
		noError(t, db.Close())
	}
}
