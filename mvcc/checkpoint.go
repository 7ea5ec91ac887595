package mvcc

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"theseus/backend"
)

// The index in a checkpoint (docs/format/checkpoint.md): a block with its revision, then blocks of
// whole keys in ascending order. It may have records that a compaction has removed since: nobody
// can ask for those, and the next compaction forgets them.
const checkpointBlockBytes = 256 << 10

// recordBytes is what it costs a start to read a record beside its bytes, counted in such.
const recordBytes = 256

var (
	errCheckpoint = errors.New("a block of the checkpoint is no part of an index")
	// Such a compaction may have removed the tombstone of a key that the checkpoint has.
	errOutdated = errors.New("a later revision than its own has been compacted")
)

// checkpoints is the store as a backend.Checkpointer.
type checkpoints struct {
	s      *Store
	rev    int64        // of the last one
	behind atomic.Int64 // bytes of the records after it
}

func (c *checkpoints) Behind() int64 {
	if c.s.compacted.Load() > c.rev {
		return math.MaxInt64
	}
	return c.behind.Load()
}

// Blocks walks the tree as any reader does.
func (c *checkpoints) Blocks(put func([]byte) error) error {
	c.behind.Store(0)
	c.rev = c.s.rev.Load()
	err := put(appendNumbers(nil, c.rev))
	var b []byte
	before := ""
	for at := c.s.tree.seek(""); at.leaf != nil && err == nil; at.next() {
		for _, e := range at.leaf.entries[:at.leaf.n] {
			if r := e.head.Load().upTo(c.rev); r != nil {
				b, before = appendEntry(b, e.key(), r, before), e.key()
			}
		}
		if len(b) >= checkpointBlockBytes {
			b, err = b[:0], put(b)
		}
	}
	if len(b) == 0 || err != nil {
		return err
	}
	return put(b)
}

// upTo returns the history up to a revision, nil if there is none. Of a record that is superseded
// by now only the stamp is known, and no more is needed: a start meets the later one in the file.
func (r *record) upTo(rev int64) *record {
	if r.main <= rev {
		return r
	}
	older := r.older()
	n := newerThan(older, rev)
	if n == 0 {
		return nil
	}
	s := state{stamp: older[n-1]}
	s.since(older[:n-1])
	return s.record()
}

// appendEntry appends a key, without what it shares with the one before, and its records.
func appendEntry(b []byte, key string, r *record, before string) []byte {
	kv, shared := r.kv(nil), commonLen(before, key)
	b = appendNumbers(b, int64(shared), int64(len(key)-shared))
	b = append(b, key[shared:]...)
	b = appendNumbers(b, r.main, int64(r.stamp().sub), r.main-kv.Create, kv.Version, kv.Lease, int64(len(r.older())))
	for _, at := range r.older() {
		b = appendNumbers(b, r.main-at.main, int64(at.sub))
	}
	return b
}

func appendNumbers(b []byte, all ...int64) []byte {
	for _, n := range all {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// fromCheckpoint gathers the keys of the backend's checkpoint, with what the file has after it.
func (r *restorer) fromCheckpoint(v *backend.View) error {
	c, begun := &r.s.checkpoints, false
	err := r.s.b.ReadCheckpoint(func(block []byte) error {
		if begun {
			return r.addBlock(block)
		}
		begun, c.rev = true, (&numbers{b: block}).next()
		if r.rev = c.rev; r.s.compacted.Load() > c.rev {
			return errOutdated
		}
		err := r.scan(v, mainKey(c.rev+1))
		r.later, r.entries = r.entries, nil
		return err
	})
	r.entries = append(r.entries, r.later...)
	return err
}

// addBlock takes the keys of a block of a checkpoint, and those of later that are up to them.
func (r *restorer) addBlock(b []byte) error {
	var key []byte
	for in := (numbers{b: b}); len(in.b) > 0; {
		before := ""
		if n := len(r.entries); n > 0 {
			before = r.entries[n-1].key()
		}
		key = append(key[:0], before[:in.upTo(len(before))]...)
		key = append(key, in.bytes()...)
		next := in.state()
		if in.bad || len(r.entries) > 0 && stringOf(key) <= before {
			return errCheckpoint
		}
		var e *entry
		for len(r.later) > 0 && r.later[0].key() <= stringOf(key) {
			e, r.later = r.later[0], r.later[1:]
			r.entries = append(r.entries, e)
		}
		if e == nil || e.key() != stringOf(key) {
			r.put(r.newEntry(key), &next)
			continue
		}
		head := e.head.Load()
		whole := head.state()
		whole.since(slices.Concat(next.record().older(), []stamp{next.stamp}, head.older()))
		e.head.Store(whole.record())
	}
	return nil
}

// numbers reads what appendEntry wrote. What cannot be read is zero, and bad says so.
type numbers struct {
	b   []byte
	bad bool
}

func (in *numbers) next() int64 {
	v, n := binary.Uvarint(in.b)
	in.b, in.bad = in.b[max(n, 0):], in.bad || n <= 0
	return int64(v)
}

func (in *numbers) upTo(most int) int {
	if v := in.next(); v >= 0 && v <= int64(most) {
		return int(v)
	}
	in.bad = true
	return 0
}

func (in *numbers) bytes() (b []byte) {
	if n := in.upTo(len(in.b)); n <= len(in.b) {
		b, in.b = in.b[:n], in.b[n:]
	} else {
		in.bad = true
	}
	return b
}

func (in *numbers) state() (s state) {
	s.stamp = stamp{main: in.next(), sub: uint32(in.next())}
	s.create, s.version, s.lease = s.main-in.next(), in.next(), in.next()
	if n := in.upTo(len(in.b)); n > 0 {
		older := make([]stamp, n)
		for i := range older {
			older[i] = stamp{main: s.main - in.next(), sub: uint32(in.next())}
		}
		s.since(older)
	}
	return s
}
