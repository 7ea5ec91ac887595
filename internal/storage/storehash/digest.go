package storehash

import (
	"fmt"
	"io"
	"iter"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/etcd/facts"
	"theseus/internal/storage/crc32c"
)

// Digest is a snapshot reduced to 24 bytes per record. That is enough to compute what the member
// would answer to HashKV, at any revision that the snapshot has and after any later compaction.
type Digest struct {
	Revision  int64
	Compacted int64 // -1: never

	leaves [][]record // ascending by revision; none is empty
}

// record stands for one element of bucket "key".
type record struct {
	revision int64
	key      uint64 // a hash of the user's key
	sum      uint32 // the CRC-32C of the element's key and value
	size     int32  // their length; negated for a tombstone
}

func (r record) tombstone() bool { return r.size < 0 }

// Read reduces a snapshot or a database file to its digest. It reads r to its end.
func Read(r io.Reader) (*Digest, error) {
	p, err := readPages(r)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read the snapshot: %w", err)
	}
	d, err := p.digest()
	if err != nil {
		return nil, fmt.Errorf("decode the snapshot: %w", err)
	}
	return d, nil
}

func (p *pages) digest() (*Digest, error) {
	d := &Digest{Compacted: -1}
	leaves, err := p.bucketLeaves(metaBucket)
	if err != nil {
		return nil, err
	}
	for _, n := range leaves {
		if n.other != nil && n.other.compacted > 0 {
			d.Compacted = max(d.Compacted, n.other.compacted)
		}
	}
	if leaves, err = p.bucketLeaves(keyBucket); err != nil {
		return nil, err
	}
	// A compaction may have removed the newest record, if that was a tombstone.
	d.Revision = max(1, d.Compacted)
	d.leaves = make([][]record, 0, len(leaves))
	for _, n := range leaves {
		if n.other != nil {
			return nil, fmt.Errorf("page %d has a key that is not a revision", n.page)
		}
		if len(n.records) > 0 {
			d.leaves = append(d.leaves, n.records)
			d.Revision = max(d.Revision, n.records[len(n.records)-1].revision)
		}
	}
	return d, nil
}

// Hash returns the member's HashKV at rev, as it is once the member has compacted at least up to
// compacted. Like HashKV, it fails with rpctypes.ErrCompacted or rpctypes.ErrFutureRev.
func (d *Digest) Hash(rev, compacted int64) (facts.Hash, error) {
	h := facts.Hash{Revision: rev, Compacted: d.Compacted, Hash: crc32c.Checksum([]byte(keyBucket))}
	if compacted > 0 {
		h.Compacted = max(h.Compacted, compacted)
	}
	if err := d.has(rev, h.Compacted); err != nil {
		return facts.Hash{}, err
	}
	// Of the records up to the compaction, only those count that are still current at rev. If no
	// key exists at rev, those count that the compaction keeps.
	var current []bool
	if h.Compacted > 0 {
		if current = d.current(rev); !slices.Contains(current, true) {
			current = d.current(h.Compacted)
		}
	}
	for i, r := range d.upTo(rev) {
		if r.revision > h.Compacted || (i < len(current) && current[i]) {
			h.Hash = extend(h.Hash, r.sum, int(max(r.size, -r.size)))
		}
	}
	return h, nil
}

// Keys returns the number of keys that exist at rev. It fails as Hash does.
func (d *Digest) Keys(rev int64) (n int64, err error) {
	if err := d.has(rev, d.Compacted); err != nil {
		return 0, err
	}
	for _, is := range d.current(rev) {
		if is {
			n++
		}
	}
	return n, nil
}

func (d *Digest) has(rev, compacted int64) error {
	switch {
	case rev < compacted:
		return rpctypes.ErrCompacted
	case rev > d.Revision:
		return rpctypes.ErrFutureRev
	}
	return nil
}

// upTo yields the records up to rev, with their numbers.
func (d *Digest) upTo(rev int64) iter.Seq2[int, record] {
	return func(yield func(int, record) bool) {
		i := 0
		for _, leaf := range d.leaves {
			for _, r := range leaf {
				if r.revision > rev || !yield(i, r) {
					return
				}
				i++
			}
		}
	}
}

// current reports for each record up to rev whether it is the value of a key that exists at rev.
func (d *Digest) current(rev int64) (is []bool) {
	latest := map[uint64]int{}
	for i, r := range d.upTo(rev) {
		if older, found := latest[r.key]; found {
			is[older] = false
		}
		latest[r.key] = i
		is = append(is, !r.tombstone())
	}
	return is
}

var zeros [4096]byte

// extend returns the CRC of a message followed by another, from their CRCs and the second one's
// length. A CRC is linear: appending n bytes shifts the first CRC as n zeros do, and adds the second.
func extend(first, second uint32, n int) uint32 {
	shifted := ^first // Update inverts its argument and its result
	for ; n > 0; n -= len(zeros) {
		shifted = crc32c.Update(shifted, zeros[:min(n, len(zeros))])
	}
	return ^shifted ^ second
}
