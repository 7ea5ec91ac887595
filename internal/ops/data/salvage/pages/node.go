package pages

import (
	"bytes"

	"theseus/internal/storage/boltpage"
)

// Flaw says why a node cannot be used. It completes the sentence "page 7 ...".
type Flaw string

// The flaws of a node.
const (
	CutOff      Flaw = "is beyond the end of the file"
	Blank       Flaw = "is zeroed or unreadable"
	Malformed   Flaw = "is malformed"
	Misplaced   Flaw = "holds other records than its parent expects, as after a dropped write"
	Overwritten Flaw = "continues on a page that belongs to another node"
	Mismatched  Flaw = "does not match its checksum"
	// ZeroFilled is the only flaw that an intact file can have.
	ZeroFilled Flaw = "has a value with a whole page of zeros in it"
)

// Item is a key with its value in a leaf, or with a child in a branch.
type Item struct {
	Key, Value []byte
	offset     int64 // of Value in the file
	child      ID
	isBucket   bool
}

type node struct {
	id       ID
	pages    int
	bytes    int64 // without the padding
	branch   bool
	items    []Item
	verified bool // by a checksum
}

// readNode returns the node that begins at a page. A Mismatched node has its items.
func (f *File) readNode(id ID) (node, Flaw) {
	if !f.has(id) {
		return node{}, CutOff
	}
	b, flaw := f.readPages(id)
	if flaw != "" {
		return node{}, flaw
	}
	n, ok := parseNode(b, f.offset(id))
	if !ok {
		return node{}, Malformed
	}
	n.id = id
	n.pages = len(b) / f.pageBytes
	saved, matches := f.compareSum(id, b)
	n.verified = matches
	switch {
	case matches:
	case n.pages > 1 && !isZero(b[n.bytes:]): // writers fill a node up with zeros
		return node{}, Overwritten
	case !f.KeepZeros && f.hasZeroFill(n, b):
		return node{}, ZeroFilled
	case saved:
		return n, Mismatched
	}
	return n, ""
}

// readPages reads all pages of a node.
//
// A freed node may have lost its later pages to newer nodes. The first page that it has lost always has a
// header: a node that covered that page without beginning there would also have taken the page before it.
// Stopping at a header therefore never joins the halves of two values.
func (f *File) readPages(id ID) ([]byte, Flaw) {
	b := f.Read(f.offset(id), f.pageBytes)
	size := pagesOf(b) * int64(f.pageBytes)
	switch {
	case isZero(b):
		return nil, Blank
	case !isHead(b, id) || size > maxNodeBytes:
		return nil, Malformed
	case f.offset(id)+size > f.size:
		return nil, CutOff
	}
	for len(b) < int(size) { // doubling bounds what a wrong size costs
		from := len(b)
		b = append(b, f.Read(f.offset(id)+int64(from), min(from, int(size)-from))...)
		for at := from; at < len(b); at += f.pageBytes {
			if isHead(b[at:], id+ID(at/f.pageBytes)) {
				return nil, Overwritten
			}
		}
	}
	return b, ""
}

// parseNode decodes a branch or a leaf that lies at an offset of the file. Writers leave no space between
// the items, and requiring that keeps items from overlapping.
func parseNode(b boltpage.Page, offset int64) (n node, ok bool) {
	if len(b) < boltpage.HeaderBytes {
		return n, false
	}
	stored := b.Node()
	n.branch = b.Kind() == boltpage.KindBranch && stored.Count > 0
	if !stored.Fits() || (!stored.Leaf && !n.branch) {
		return n, false
	}
	n.items = make([]Item, stored.Count)
	var previous []byte
	end := uint64(stored.Count * boltpage.ElementBytes)
	for i := range stored.Count {
		e := stored.Extent(i)
		if e.Key != end || e.End > uint64(len(stored.Body)) {
			return n, false
		}
		end = e.End
		item := &n.items[i]
		item.Key = stored.Body[e.Key:e.Value]
		item.Value = stored.Body[e.Value:e.End]
		item.offset = offset + boltpage.HeaderBytes + int64(e.Value)
		item.isBucket = stored.IsBucket(i)
		if n.branch {
			item.child = ID(stored.Child(i))
		}
		if bytes.Compare(item.Key, previous) <= 0 {
			return n, false
		}
		previous = item.Key
	}
	n.bytes = boltpage.HeaderBytes + int64(end)
	return n, true
}

// shortTail is how many zeros a value may put on its last page without making its node ZeroFilled.
// Kubernetes objects end in a zero, so one in a few thousand does that.
const shortTail = 4

// hasZeroFill reports whether a value reaches into a page of zeros, unless it consists of nothing else.
func (f *File) hasZeroFill(n node, b []byte) bool {
	for _, item := range n.items {
		from := int(item.offset - f.offset(n.id))
		end := from + len(item.Value)
		for at := (from/f.pageBytes + 1) * f.pageBytes; at+shortTail < end; at += f.pageBytes {
			if !isZero(b[at:][:f.pageBytes]) {
				continue
			}
			r, ok := f.parseRecord(item)
			if !ok || !isZero(r.Value) || !isZero(b[at-shortTail:at]) {
				return true
			}
			break
		}
	}
	return false
}
