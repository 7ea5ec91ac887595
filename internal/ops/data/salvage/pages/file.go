// Package pages reads what is left of a damaged database file (docs/format/db.md).
//
// Package backend maps a file and refuses it at the first fault. This reader trusts no byte, goes on after
// each fault, and survives blocks that the disk cannot return. It holds one node per tree level in memory,
// and never writes.
//
// Call [File.Roots] to find the buckets, [File.Walk] for each tree, and then [File.Sweep] for the pages
// that no walk has accepted. Check [File.Err] at the end.
package pages

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"syscall"

	"theseus/internal/storage/boltpage"
)

const (
	minPageBytes   = 1 << 10
	usualPageBytes = 4 << 10
	maxPageBytes   = 64 << 10
	// maxNodeBytes is far above a leaf of the largest requests. A larger node counts as damaged.
	maxNodeBytes = 256 << 20
	maxDepth     = 16
)

// ID is the number of a page.
type ID uint64

// File is a database file in any condition. It is not safe for concurrent use.
type File struct {
	// OnRead, if set, is called with the size of each read. An error ends all reading, and is returned by Err.
	OnRead func(bytes int64) error
	// Trust, if set, is that of the records in sound leaves. It is for a working copy, whose own checksums say
	// nothing about the original.
	Trust Trust
	// KeepZeros accepts a ZeroFilled node, for a caller that judges its values itself.
	KeepZeros bool

	r         io.ReaderAt
	size      int64
	pageBytes int
	metas     []meta   // the valid ones, newest first
	sums      []uint32 // by page, or nil; 0 means that the page has none
	uses      []use    // by page
	err       error
}

// use is what the walks have found out about a page.
type use uint8

const (
	unvisited use = iota
	// outdated pages were linked from a tree, and hold something else. The pages after one may belong to
	// the node that should be there, so they do not continue it.
	outdated
	accepted
)

type meta struct {
	pageBytes int
	root      ID
	txid, sum uint64
}

// Open reads the meta pages. sums is the content of db.sums, or nil.
func Open(r io.ReaderAt, size int64, sums []byte) *File {
	f := &File{r: r, size: size, pageBytes: usualPageBytes}
	if m, ok := f.readMeta(0); ok {
		f.metas = append(f.metas, m)
	}
	for n := minPageBytes; n <= maxPageBytes; n *= 2 {
		if m, ok := f.readMeta(int64(n)); ok && m.pageBytes == n {
			f.metas = append(f.metas, m)
			break
		}
	}
	slices.SortFunc(f.metas, func(a, b meta) int { return cmp.Compare(b.txid, a.txid) })
	f.pageBytes = f.findPageSize()
	f.uses = make([]use, (size+int64(f.pageBytes)-1)/int64(f.pageBytes))
	if len(f.metas) > 0 {
		f.sums = parseSums(sums, f.metas[0], len(f.uses))
	}
	return f
}

// Err returns the first error that is not damage. Everything that was read after it is incomplete.
func (f *File) Err() error { return f.err }

// Checksummed reports whether db.sums describes the newest commit.
func (f *File) Checksummed() bool { return f.sums != nil }

func (f *File) readMeta(offset int64) (meta, bool) {
	page := boltpage.Page(f.Read(offset, boltpage.MetaEnd))
	stored := page.Meta()
	m := meta{pageBytes: int(stored.PageBytes), root: ID(stored.Root), txid: stored.TxID, sum: stored.Sum}
	sized := m.pageBytes >= minPageBytes && m.pageBytes <= maxPageBytes && m.pageBytes&(m.pageBytes-1) == 0
	return m, sized && stored.Magic == boltpage.Magic && m.sum == page.MetaSum()
}

// findPageSize falls back on the size at which one of the first pages carries its own number.
func (f *File) findPageSize() int {
	const probes = 1024
	if len(f.metas) > 0 {
		return f.metas[0].pageBytes
	}
	for id := ID(boltpage.FirstNode); id < probes && int64(id)*minPageBytes < f.size; id++ {
		for n := minPageBytes; n <= maxPageBytes; n *= 2 {
			if isHead(f.Read(int64(id)*int64(n), boltpage.HeaderBytes), id) {
				return n
			}
		}
	}
	return usualPageBytes
}

func (f *File) offset(id ID) int64 { return int64(id) * int64(f.pageBytes) }

func (f *File) has(id ID) bool { return id >= boltpage.FirstNode && id < ID(len(f.uses)) }

// Read returns zeros for what lies beyond the file, and for blocks that the disk cannot return.
func (f *File) Read(offset int64, size int) []byte {
	b := make([]byte, size)
	if f.err == nil && f.OnRead != nil {
		f.err = f.OnRead(int64(size))
	}
	if f.err != nil {
		return b
	}
	_, err := f.r.ReadAt(b, offset)
	switch {
	case err == nil, errors.Is(err, io.EOF):
	case !errors.Is(err, syscall.EIO):
		f.err = err
	case size <= f.pageBytes:
		clear(b)
	default:
		for at := 0; at < size; at += f.pageBytes {
			copy(b[at:], f.Read(offset+int64(at), min(f.pageBytes, size-at)))
		}
	}
	return b
}

// isHead reports whether a page begins a node. The further pages of a node have no header.
func isHead(page boltpage.Page, id ID) bool {
	kind := page.Kind()
	return ID(page.ID()) == id && (kind == boltpage.KindBranch || kind == boltpage.KindLeaf || kind == boltpage.KindFreelist)
}

// pagesOf returns the number of pages that a header claims for its node.
func pagesOf(head boltpage.Page) int64 { return int64(head.Overflow()) + 1 }

func isZero(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 })
}
