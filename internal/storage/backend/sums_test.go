package backend

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"

	"theseus/internal/storage/boltpage"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/short"
)

// written makes a file with several levels of pages, and large values.
func written(t testing.TB, path string) model {
	t.Helper()
	o := Options{Path: path, FlushInterval: time.Hour, FlushOps: 1 << 30}
	b, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 6 {
		b.Begin()
		for j := range 120 {
			size := 300
			if j == 50 {
				size = 10_000
			}
			b.Put("key", revision(1000*i+j), bytes.Repeat([]byte{byte(i), byte(j)}, size/2))
		}
		b.Put("meta", []byte("consistent_index"), revision(i)[:8])
		b.Put("lease", revision(i)[:8], []byte("lease"))
		b.End()
		if err := b.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	m := dump(t, b, names)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	return m
}

// inUse returns the bytes that the newest state consists of, its meta page included.
func inUse(t testing.TB, path string) (in []bool, data []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c := &checker{file: path, size: int64(len(data)), data: data}
	m, err := c.check()
	if err != nil {
		t.Fatal(err)
	}
	in = make([]bool, len(data))
	for id := range m.pages {
		if c.isSeen(id) {
			for i := range m.pageSize {
				in[int64(id)*m.pageSize+i] = true
			}
		}
	}
	return in, data
}

// TestFlipAtRest flips bits of every kind of page of a closed file: each is found when
// the file is opened. One in a free page, or in the meta page before the newest, changes
// nothing that can be read.
func TestFlipAtRest(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	want := written(t, path)
	in, data := inUse(t, path)
	rng := rand.New(rand.NewPCG(1, 1))
	for found, free := 0, 0; found < 150 || free < 20; {
		at, bit := rng.IntN(len(data)), byte(1)<<rng.IntN(8)
		if in[at] && found >= 150 || !in[at] && free >= 20 {
			continue
		}
		data[at] ^= bit
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		b, err := Open(Options{Path: path, ReadOnly: true, MapBytes: 1 << 20})
		var damage *DamageError
		switch {
		case in[at]:
			found++
			if !errors.As(err, &damage) {
				t.Fatalf("a flip at %d of %d is not found: %v", at, len(data), err)
			}
		case err != nil:
			t.Fatalf("a flip at %d, which is not in use: %v", at, err)
		default:
			free++
			if diff := cmp.Diff(want, dump(t, b, names)); at >= 2*os.Getpagesize() && diff != "" {
				t.Fatalf("a flip at %d: %s", at, diff)
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
		}
		data[at] ^= bit
	}
}

// TestFlipUnderRead flips bits while the file is open: a read of a value, a scan or the
// scrub meets the page and never answers from it.
func TestFlipUnderRead(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "db")
	want := written(t, path)
	in, data := inUse(t, path)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := Open(Options{Path: path, ReadOnly: true, Damaged: func(err error) { panic(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	// try reports whether what read does meets damage.
	try := func(read func()) (met bool) {
		defer func() {
			if p := recover(); p != nil {
				if damage := new(DamageError); !errors.As(p.(error), &damage) {
					panic(p)
				}
				met = true
			}
		}()
		read()
		return false
	}
	rng := rand.New(rand.NewPCG(2, 1))
	gets := 0
	for flips := 0; flips < 200; {
		at, bit := rng.IntN(len(data)), byte(1)<<rng.IntN(8)
		if at < 2*os.Getpagesize() || !in[at] {
			continue
		}
		flips++
		flip := func() {
			data[at] ^= bit
			if _, err := f.WriteAt(data[at:at+1], int64(at)); err != nil {
				t.Fatal(err)
			}
		}
		flip()
		for key, value := range want["key"] {
			var got []byte
			if try(func() { got = b.Get("key", []byte(key)) }) {
				gets++
			} else if string(got) != value {
				t.Fatalf("a flip at %d: key %x is answered wrong", at, key)
			}
		}
		scanned := try(func() {
			if diff := cmp.Diff(want, dump(t, b, names)); diff != "" {
				t.Fatalf("a flip at %d: %s", at, diff)
			}
		})
		scrubbed := try(func() {
			for end := false; !end; {
				_, end = b.scrub(10_000)
			}
		})
		// The list of free pages is read at the start alone, and the buckets with each commit.
		page := data[at/os.Getpagesize()*os.Getpagesize():]
		if kind := boltpage.Page(page).Kind(); kind != boltpage.KindFreelist && scanned != scrubbed {
			t.Fatalf("a flip at %d: met by a scan %v, by the scrub %v", at, scanned, scrubbed)
		}
		b.scrubbing = place{}
		flip()
	}
	if gets < 200 {
		t.Errorf("%d reads met a flip", gets)
	}
}

// TestFlipInSmallBucket flips each byte of the page in which small buckets are whole: none
// of their values is answered from it.
func TestFlipInSmallBucket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	written(t, path)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := Open(Options{Path: path, ReadOnly: true, Damaged: func(err error) { panic(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	read := func() (value []byte, why any) {
		defer func() { why = recover() }()
		return b.Get("meta", []byte("consistent_index")), nil
	}
	want, why := read()
	if len(want) != 8 || why != nil {
		t.Fatalf("before any damage: %x, %v", want, why)
	}
	want = bytes.Clone(want)
	_, _, root, _ := newest(data)
	from := int(root) * os.Getpagesize()
	for at := from; at < from+os.Getpagesize(); at += 5 {
		if _, err := f.WriteAt([]byte{^data[at]}, int64(at)); err != nil {
			t.Fatal(err)
		}
		value, why := read()
		if _, ok := why.(*DamageError); !ok {
			t.Fatalf("with byte %d of the page flipped, %x is answered instead of %x (%v)", at-from, value, want, why)
		}
		if _, err := f.WriteAt(data[at:at+1], int64(at)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFlipIsNotPassedOn flips a bit of a leaf that the next commit rewrites: the flush
// fails, and the next start finds it too.
func TestFlipIsNotPassedOn(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	written(t, path)
	fatal := make(chan error, 1)
	b, err := Open(Options{Path: path, Fatal: func(err error) { fatal <- err }})
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	last := b.Get("key", revision(5119))
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	in, _ := inUse(t, path)
	at := -1
	for i := 0; ; i++ {
		j := bytes.Index(data[i:], last)
		if j < 0 {
			break
		}
		if i += j; in[i] {
			at = i
		}
	}
	if at < 0 {
		t.Fatal("the value is nowhere")
	}
	if _, err := f.WriteAt([]byte{data[at] ^ 4}, int64(at)); err != nil {
		t.Fatal(err)
	}
	b.Begin()
	b.Put("key", revision(6000), []byte("behind it"))
	b.End()
	var damage *DamageError
	if err := b.Flush(); !errors.As(err, &damage) {
		t.Fatalf("the flush that copies a flipped bit: %v", err)
	}
	if err := <-fatal; !errors.As(err, &damage) {
		t.Error(err)
	}
	if err := b.Close(); err == nil {
		t.Error("closed as if all were well")
	}
	if _, err := Open(Options{Path: path}); !errors.As(err, &damage) {
		t.Errorf("the start after it: %v", err)
	}
}

// TestDamageIsRemembered: a file that was opened with damaged values in it is known for that
// after it was written, until another takes its place. Damage elsewhere is never let in.
func TestDamageIsRemembered(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	written(t, path)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	in, _ := inUse(t, path)
	value := bytes.Repeat([]byte{2, 7}, 150)
	flipped := bytes.Clone(whole)
	for at := 0; ; at++ {
		i := bytes.Index(flipped[at:], value)
		if i < 0 {
			break
		}
		if at += i; in[at] {
			flipped[at] ^= 1
		}
	}
	if err := os.WriteFile(path, flipped, 0o600); err != nil {
		t.Fatal(err)
	}
	var damage *DamageError
	for i := range 3 {
		b, err := Open(Options{Path: path, KeepDamaged: true})
		if err != nil || !errors.As(b.Damage(), &damage) {
			t.Fatalf("start %d: %v", i, err)
		}
		if err := b.Defrag(t.Context(), nil); !errors.As(err, &damage) {
			t.Errorf("a defragmentation vouches for what is damaged: %v", err)
		}
		if i == 1 { // looking alone leaves no mark, and need not
			b.Begin()
			b.Put("key", append(revision(2007), 't'), []byte("in the same page"))
			b.End()
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(Options{Path: path}); !errors.As(err, &damage) {
			t.Fatalf("start %d without KeepDamaged: %v", i, err)
		}
	}
	if err := errors.Join(os.WriteFile(path+".new", whole, 0o600), Replace(vfs.OS, path+".new", path)); err != nil {
		t.Fatal(err)
	}
	if err := open(t, Options{Path: path, KeepDamaged: true}).Damage(); err != nil {
		t.Error(err)
	}

	c := &checker{file: path, size: int64(len(whole)), data: bytes.Clone(whole)}
	m, err := c.check()
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "db")
	written(t, other)
	whole, err = os.ReadFile(other)
	if err != nil {
		t.Fatal(err)
	}
	whole[int64(m.root)*m.pageSize+m.pageSize-1] ^= 1 // a byte that nothing reads, but who knows
	if err := os.WriteFile(other, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Options{Path: other, KeepDamaged: true}); !errors.As(err, &damage) {
		t.Errorf("damage in the root page: %v", err)
	}
}

// TestWriteMeetsDamage damages a page below a running member, which is to be changed next:
// the flush fails with the file's name, and does not take the process with it.
func TestWriteMeetsDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	written(t, path)
	var fatal error
	b, err := Open(Options{Path: path, Manual: true, MapBytes: 1 << 24, Fatal: func(err error) { fatal = err }})
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, _, root, _ := newest(data)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xFF}, int64(root)*int64(os.Getpagesize())); err != nil { // it calls itself another page
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	b.Begin()
	b.Put("meta", []byte("consistent_index"), revision(9)[:8])
	b.End()
	b.FlushNow()
	var damage *DamageError
	if !errors.As(fatal, &damage) || damage.File != path {
		t.Errorf("the flush ends with %v", fatal)
	}
	if err := b.Close(); !errors.As(err, &damage) {
		t.Errorf("and the file is closed with %v", err)
	}
	if _, err := Open(Options{Path: path, MapBytes: 1 << 20, LockTimeout: time.Second}); !errors.As(err, &damage) {
		t.Errorf("it is opened again with %v", err)
	}
}

// TestForeignWriterIsNotDamage: what etcd, or anybody with bbolt, writes makes the
// checksums those of another state: they are made anew, however few transactions it was.
func TestForeignWriterIsNotDamage(t *testing.T) {
	for transactions := range 4 {
		path := filepath.Join(t.TempDir(), "db")
		written(t, path)
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
		if err != nil {
			t.Fatal(err)
		}
		for i := range transactions {
			err := db.Update(func(tx *bbolt.Tx) error {
				in := tx.Bucket([]byte("key"))
				for j := range 100 {
					if err := errors.Join(in.Delete(revision(1000*i+j)), in.Put(revision(7000+j), make([]byte, 300))); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		b := open(t, Options{Path: path})
		change(rand.New(rand.NewPCG(1, 1)), b, emptyModel())
		m := dump(t, b, names)
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		exactly(t, path)
		if diff := cmp.Diff(m, dump(t, open(t, Options{Path: path}), names)); diff != "" {
			t.Fatal(diff)
		}
	}
}

// exactly demands that the checksums are of the newest transaction.
func exactly(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c := &checker{file: path, size: int64(len(data)), data: data}
	m, err := c.check()
	if err != nil {
		t.Fatal(err)
	}
	saved, err := readSums(vfs.OS, sumsPath(path), m.pages)
	if err != nil || saved.of(m, c.other) != exact {
		t.Fatalf("checksums of transaction %d beside a database of transaction %d (%v)", saved.txid, m.txid, err)
	}
}

// TestOtherDatabaseIsNotDamage: another member's file under the same name, of the same
// transaction, is no damage.
func TestOtherDatabaseIsNotDamage(t *testing.T) {
	one, two := filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "db")
	written(t, one)
	b, err := Open(Options{Path: two, FlushInterval: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	b.Begin()
	b.Put("key", revision(1), []byte("another"))
	b.End()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(two, one); err != nil {
		t.Fatal(err)
	}
	if got := open(t, Options{Path: one}).Get("key", revision(1)); string(got) != "another" {
		t.Errorf("%q", got)
	}
	if err := Replace(vfs.OS, one, two); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(sumsPath(two)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the checksums of the file that was replaced: %v", err)
	}
	if err := os.Rename(two, one); err != nil {
		t.Fatal(err)
	}
}

// TestPowerCutBetweenTheFiles: the database is one transaction ahead of its checksums,
// or their last record is torn. What they speak of is compared, the rest taken over.
func TestPowerCutBetweenTheFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	b, err := Open(Options{Path: path, FlushInterval: time.Hour, FlushOps: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	var before []byte
	for i := range 4 {
		b.Begin()
		for j := range 200 {
			b.Put("key", revision(1000*i+j), bytes.Repeat([]byte{byte(i)}, 300))
		}
		b.End()
		if before, err = os.ReadFile(sumsPath(path)); i > 0 && err != nil {
			t.Fatal(err)
		}
		if err := b.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(path) // as a power cut leaves it
	if err != nil {
		t.Fatal(err)
	}
	after, err := os.ReadFile(sumsPath(path))
	if err != nil {
		t.Fatal(err)
	}
	want := dump(t, b, names)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	place := func(t *testing.T, data, sums []byte) string {
		path := filepath.Join(t.TempDir(), "db")
		if err := errors.Join(os.WriteFile(path, data, 0o600), os.WriteFile(sumsPath(path), sums, 0o600)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	torn := bytes.TrimRight(after, "\x00")
	for name, sums := range map[string][]byte{"one behind": before, "torn": torn[:len(torn)-5]} {
		path := place(t, data, sums)
		b := open(t, Options{Path: path})
		if diff := cmp.Diff(want, dump(t, b, names)); diff != "" {
			t.Fatalf("%s: %s", name, diff)
		}
		change(rand.New(rand.NewPCG(1, 1)), b, emptyModel())
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		exactly(t, path)
		old := bytes.Index(data, bytes.Repeat([]byte{1}, 300)) // a value of an earlier transaction
		flipped := bytes.Clone(data)
		flipped[old+7] ^= 1
		_, err := Open(Options{Path: place(t, flipped, sums)})
		var damage *DamageError
		if !errors.As(err, &damage) {
			t.Errorf("%s: a flip beside it: %v", name, err)
		}
	}
}

// TestDamagedChecksumsAreMadeAnew flips every byte of the side file: it is never the
// reason to refuse, and never hides what is right.
func TestDamagedChecksumsAreMadeAnew(t *testing.T) {
	short.SkipSlow(t)
	path := filepath.Join(t.TempDir(), "db")
	want := written(t, path)
	sums, err := os.ReadFile(sumsPath(path))
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < len(sums); at += 1 + len(sums)/300 {
		sums[at] ^= 0x20
		if err := os.WriteFile(sumsPath(path), sums, 0o600); err != nil {
			t.Fatal(err)
		}
		b, err := Open(Options{Path: path})
		if err != nil {
			t.Fatalf("a flip at %d of %d in the checksums: %v", at, len(sums), err)
		}
		if diff := cmp.Diff(want, dump(t, b, names)); diff != "" {
			t.Fatal(diff)
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		sums[at] ^= 0x20
	}
}

// TestChecksumsFollow runs the model and demands after each close that the checksums
// are exactly those of the file: through flushes, full side files, defragmentations.
func TestChecksumsFollow(t *testing.T) {
	for seed := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, 4))
		o := Options{Path: filepath.Join(t.TempDir(), "db"), FlushOps: 30, FlushInterval: time.Millisecond}
		m := emptyModel()
		for range 6 {
			b, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			for range 40 {
				change(rng, b, m)
				if rng.IntN(20) == 0 {
					b.fileMu.Lock()
					b.db.(*boltFile).pages.log.limit = 0 // it is full
					b.fileMu.Unlock()
				}
			}
			if rng.IntN(2) == 0 {
				if err := b.Defrag(context.Background(), func() { change(rng, b, m) }); err != nil {
					t.Fatal(err)
				}
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			exactly(t, o.Path)
			if left, _ := filepath.Glob(o.Path + ".*"); len(left) != 1 {
				t.Fatal(left)
			}
			check(t, o.Path)
		}
		checkReads(t, rng, open(t, o), m)
	}
}

// check demands that every node has the checksum that the side file says, and no other.
func check(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c := &checker{file: path, size: int64(len(data)), data: data}
	m, err := c.check()
	if err != nil {
		t.Fatal(err)
	}
	saved, err := readSums(vfs.OS, sumsPath(path), m.pages)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(c.found, saved.sums); diff != "" {
		t.Fatal(diff)
	}
}

func FuzzSums(f *testing.F) {
	l := &sumLog{}
	whole := bytes.Clone(l.record(sumsMagic, 7, 1, 2, []pageSum{{2, 5}, {3, 6}}))
	f.Add(append(whole, l.record("", 8, 3, 1, []pageSum{{2, 0}, {9, 1}})...))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := parseSums(b, 8)
		if s.txid != 0 && len(s.sums) != 8 || s.end > int64(len(b)) {
			t.Fatalf("%+v", s)
		}
	})
}

// BenchmarkFlush is one flush of 1,000 puts of 300 bytes, synced.
func BenchmarkFlush(b *testing.B) {
	be := filled(b, 100_000, Options{FlushInterval: time.Hour, FlushOps: 1 << 30})
	be.o.NoSync = false
	be.db.syncing(true)
	value := make([]byte, 300)
	i := 100_000
	for b.Loop() {
		be.Begin()
		for range 1000 {
			be.Put("key", revision(i), value)
			i++
		}
		be.End()
		if err := be.Flush(); err != nil {
			b.Fatal(err)
		}
	}
}
