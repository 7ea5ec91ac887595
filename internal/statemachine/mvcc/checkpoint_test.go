package mvcc

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/short"
)

// goldenBlock is of the keys of withCheckpoint, in version 2 of the format.
const goldenBlock = "00026161" + "030001020701" + "0100" + "010162" + "050105000001" + "0100" + "000163" + "060000010000"

// withCheckpoint has a key with a history and a lease, a deleted one, and a plain one.
func withCheckpoint(t testing.TB) *fixture {
	f := newFixture(t, Options{})
	f.checkpointAbove = 1
	f.reopen()
	f.put("aa", "1")
	f.unit(func(t *Txn) { t.Put([]byte("aa"), []byte("2"), 7) })
	f.put("ab", "3")
	f.del("ab")
	f.put("c", "4")
	return f
}

func (f *fixture) index() (all string) {
	f.t.Helper()
	if err := (&checkpoints{s: f.s}).Blocks(func(b []byte) error { all += hex.EncodeToString(b); return nil }); err != nil {
		f.t.Fatal(err)
	}
	return all
}

// TestCheckpoint: whatever has become of it, the index is that of the bucket.
func TestCheckpoint(t *testing.T) {
	f := withCheckpoint(t)
	var attached []string
	f.o.AttachLease = func(_ int64, key []byte) { attached = append(attached, string(key)) }
	path := f.path + ".index"
	closed := f.b.Close()
	whole, err := os.ReadFile(path)
	if err := errors.Join(closed, err); err != nil {
		t.Fatal(err)
	}
	all := [][]byte{whole}
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		all = append(all, flipped, whole[:i])
	}
	for _, content := range all {
		if err := errors.Join(f.b.Close(), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
		attached = nil
		f.open()
		kv, _ := f.s.Get([]byte("aa"))
		rev, _ := f.s.Revision()
		if diff := cmp.Diff("06"+goldenBlock, f.index()); diff != "" || rev != 6 || string(kv.Value()) != "2" || !slices.Equal(attached, []string{"aa"}) {
			t.Fatalf("with %x: revision %d, value %q, leased %q, index: %s", content, rev, kv.Value(), attached, diff)
		}
	}
}

func TestCheckpointOutlivesAStartThatWroteNothing(t *testing.T) {
	f := withCheckpoint(t)
	f.reopen()
	closed := f.b.Close()
	if _, err := os.Stat(f.path + ".index"); closed != nil || err != nil {
		t.Error(closed, err)
	}
}

// meddled is a store's checkpoints with a writer that goes on while they are made.
type meddled struct {
	*checkpoints
	write func()
}

func (m meddled) Blocks(put func([]byte) error) error {
	return m.checkpoints.Blocks(func(block []byte) error { m.write(); return put(block) })
}

// TestStartFromAnOlderCheckpoint: whatever was written and compacted during it and since, the store is the model.
func TestStartFromAnOlderCheckpoint(t *testing.T) {
	short.SkipSlow(t)
	for seed := range uint64(6) {
		d := &duel{t: t, f: newFixture(t, Options{IndexBudgetBytes: []int64{0, 4000, -1}[seed%3]}), m: newModel(), rng: rand.New(rand.NewPCG(seed, 4)), keys: []int{8, 60}[seed%2]}
		d.f.checkpointAbove = 1
		d.f.reopen()
		some := func() {
			for range d.rng.IntN(12) {
				d.write(d.ops())
			}
			d.compact()
			d.f.compactStep(d.rng.IntN(300))
		}
		for range 25 {
			some()
			if err := d.f.b.Flush(); err != nil {
				t.Fatal(err)
			}
			d.f.b.CheckpointWith(meddled{&d.f.s.checkpoints, some})
			_ = d.f.b.Checkpoint()
			d.f.b.CheckpointWith(nil) // as in a crash
			some()
			d.f.reopen()
			if err := d.f.s.tree.check(); err != nil {
				t.Fatal(err)
			}
			d.hash()
			for range 20 {
				d.read()
			}
		}
		d.finish()
	}
}

func FuzzCheckpoint(f *testing.F) {
	seed, _ := hex.DecodeString(goldenBlock)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, block []byte) {
		r := loader{s: &Store{tree: newTree()}}
		r.s.table = newTable(r.s.tree)
		if r.addBlock(block) != nil {
			return
		}
		r.finish(nil)
		if err := r.s.tree.check(); err != nil {
			t.Error(err)
		}
	})
}
