package storehash

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/etcd/api"
	"theseus/internal/storage/boltpage"
	"theseus/internal/storage/crc32c"
)

const (
	minPageBytes, maxPageBytes = 1 << 10, 1 << 16
	revisionBytes              = 17 // a key of bucket "key"; a tombstone has one byte more
)

// The buckets and keys that a hash depends on.
const (
	keyBucket, metaBucket     = "key", "meta"
	scheduledKey, finishedKey = "scheduledCompactRev", "finishedCompactRev"
)

const (
	// maxNodeBytes bounds the memory for one node, which holds at most a few large values.
	maxNodeBytes = 256 << 20
	// maxOverlap bounds how often the same bytes are parsed. Only stale nodes overlap with others.
	maxOverlap = 8
	readBytes  = 256 << 10
)

// node is what is kept of a branch or a leaf.
type node struct {
	page    uint64
	records []record
	other   *other // nil for a leaf that holds nothing but records
}

// other is the content of a node that is not a leaf of bucket "key".
type other struct {
	children  []uint64          // of a branch
	buckets   map[string]bucket // "key" and "meta", in a leaf of the root bucket
	compacted int64             // the highest compaction mark, in a leaf of bucket "meta"
}

// bucket has either a root page or one inline leaf.
type bucket struct {
	root   uint64
	inline *node
}

// pages is the summary of a file that was read once, from start to end. Which pages are in use is
// known only at the end, so every page that looks like a node is summarized, including free pages
// and parts of large values. The walk from the root then picks the real ones.
type pages struct {
	root  uint64
	nodes []node // ascending by page
	seed  maphash.Seed
	kv    mvccpb.KeyValue // reused for decoding
}

// readPages summarizes a database file. It stops after the last page.
func readPages(r io.Reader) (*pages, error) {
	in := &window{r: r}
	head, err := in.peek(boltpage.MetaEnd)
	if err != nil {
		return nil, err
	}
	meta := boltpage.Page(head).Meta()
	size, count := uint64(meta.PageBytes), meta.Pages
	if meta.Magic != boltpage.Magic || size < minPageBytes || size > maxPageBytes {
		return nil, errors.New("it does not begin with a bbolt meta page")
	}
	p := &pages{root: meta.Root, seed: maphash.MakeSeed()}
	parsed := uint64(0)
	for id := range count {
		page, err := in.peek(int(size))
		if err != nil {
			return nil, err
		}
		span := uint64(page.Overflow()) + 1
		isNode := page.ID() == id && (page.Kind() == boltpage.KindBranch || page.Kind() == boltpage.KindLeaf)
		if isNode && span <= count-id && span*size <= maxNodeBytes {
			if parsed += span * size; parsed > maxOverlap*(id*size+maxNodeBytes) {
				return nil, fmt.Errorf("too many overlapping pages before page %d", id)
			}
			if page, err = in.peek(int(span * size)); err != nil {
				return nil, err
			}
			if n, ok := p.parse(page, true); ok {
				n.page = id
				p.nodes = append(p.nodes, n)
			}
		}
		in.skip(int(size)) // not the whole node: if it is stale, live pages may lie within it
	}
	return p, nil
}

// parse summarizes a node, and reports false if it is malformed. Inline buckets do not nest.
func (p *pages) parse(b boltpage.Page, withBuckets bool) (n node, ok bool) {
	stored := b.Node()
	if !stored.Fits() {
		return n, false
	}
	if b.Kind() == boltpage.KindBranch {
		n.other = &other{children: make([]uint64, stored.Count)}
		for i := range stored.Count {
			n.other.children[i] = stored.Child(i)
		}
		return n, stored.Count > 0
	}
	stored.Leaf = true // an inline page is read whatever kind it claims
	used := uint64(0)  // elements must not overlap, which bounds the work
	for i := range stored.Count {
		e := stored.Extent(i)
		if used += e.End - e.Key; e.End > uint64(len(stored.Body)) || used > uint64(len(b)) {
			return n, false
		}
		key, value, isBucket := stored.Key(i), stored.Value(i), stored.IsBucket(i)
		if !isBucket && isRevision(key) {
			if n.records == nil {
				n.records = make([]record, 0, stored.Count-i)
			}
			n.records = append(n.records, p.record(key, value, stored.Body[e.Key:e.End]))
			continue
		}
		if n.other == nil {
			n.other = &other{}
		}
		switch name := string(key); {
		case isBucket && withBuckets && (name == keyBucket || name == metaBucket):
			p.addBucket(n.other, name, value)
		case (name == scheduledKey || name == finishedKey) && isRevision(value):
			n.other.compacted = max(n.other.compacted, mainRevision(value))
		}
	}
	return n, true
}

// addBucket notes where a bucket is, unless its record is malformed.
func (p *pages) addBucket(o *other, name string, value []byte) {
	stored, ok := boltpage.ReadBucket(value)
	if !ok {
		return
	}
	b := bucket{root: stored.Root}
	if b.root == 0 {
		if len(stored.Inline) < boltpage.HeaderBytes {
			return
		}
		leaf, ok := p.parse(stored.Inline, false)
		if !ok {
			return
		}
		b.inline = &leaf
	}
	if o.buckets == nil {
		o.buckets = map[string]bucket{}
	}
	o.buckets[name] = b
}

func isRevision(b []byte) bool {
	return (len(b) == revisionBytes || len(b) == revisionBytes+1) && b[8] == '_'
}

func mainRevision(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// record summarizes an element of bucket "key"; both is its key followed by its value. A value
// that cannot be decoded is hashed all the same, so that the damage shows as a difference.
func (p *pages) record(key, value, both []byte) record {
	name := both
	if api.DecodeKV(value, &p.kv) == nil {
		name = p.kv.Key
	}
	r := record{revision: mainRevision(key), key: maphash.Bytes(p.seed, name), sum: crc32c.Checksum(both)}
	if r.size = int32(len(both)); len(key) > revisionBytes {
		r.size = -r.size
	}
	return r
}

// leaves returns the leaves of a bucket in key order.
func (p *pages) leaves(b bucket) ([]*node, error) {
	if b.inline != nil {
		return []*node{b.inline}, nil
	}
	var all []*node
	seen := make([]bool, len(p.nodes))
	for todo := []uint64{b.root}; len(todo) > 0; {
		id := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		i, found := slices.BinarySearchFunc(p.nodes, id, func(n node, id uint64) int { return cmp.Compare(n.page, id) })
		if !found || seen[i] {
			return nil, fmt.Errorf("page %d is damaged or used twice", id)
		}
		seen[i] = true
		n := &p.nodes[i]
		if n.other == nil || n.other.children == nil {
			all = append(all, n)
			continue
		}
		for _, child := range slices.Backward(n.other.children) {
			todo = append(todo, child)
		}
	}
	return all, nil
}

// bucketLeaves returns the leaves of a top-level bucket.
func (p *pages) bucketLeaves(name string) ([]*node, error) {
	top, err := p.leaves(bucket{root: p.root})
	if err != nil {
		return nil, err
	}
	for _, n := range top {
		if n.other == nil {
			continue
		}
		if b, ok := n.other.buckets[name]; ok {
			return p.leaves(b)
		}
	}
	return nil, fmt.Errorf("it has no bucket %q", name)
}

// window reads ahead in a stream as far as its caller needs.
type window struct {
	r        io.Reader
	buf      []byte
	from, to int // the bytes of buf that were read and not skipped
}

// peek returns the next n bytes, which are valid until the next call.
func (w *window) peek(n int) (boltpage.Page, error) {
	if w.from+n > len(w.buf) {
		rest := w.buf[w.from:w.to]
		if n > len(w.buf)/2 {
			w.buf = make([]byte, max(2*n, readBytes))
		}
		w.from, w.to = 0, copy(w.buf, rest)
	}
	if missing := w.from + n - w.to; missing > 0 {
		got, err := io.ReadAtLeast(w.r, w.buf[w.to:], missing)
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		w.to += got
	}
	return w.buf[w.from : w.from+n], nil
}

// skip drops n bytes that were peeked.
func (w *window) skip(n int) { w.from += n }
