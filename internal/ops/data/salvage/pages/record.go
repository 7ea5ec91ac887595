package pages

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	revisionBytes = 17 // main, '_' and sub; a deletion adds 't'
	maxSub        = 1 << 28
	maxRevision   = 1 << 62 // leaves room to raise it
)

// Revision is the place of a record in the history.
type Revision struct{ Main, Sub int64 }

// Compare orders revisions.
func (r Revision) Compare(other Revision) int {
	return cmp.Or(cmp.Compare(r.Main, other.Main), cmp.Compare(r.Sub, other.Sub))
}

// Key returns the key of a put at this revision.
func (r Revision) Key() []byte {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, revisionBytes), uint64(r.Main))
	return binary.BigEndian.AppendUint64(append(key, '_'), uint64(r.Sub))
}

// ParseRevision reads the revision at the beginning of b.
func ParseRevision(b []byte) (Revision, bool) {
	if len(b) < revisionBytes || b[8] != '_' {
		return Revision{}, false
	}
	main := binary.BigEndian.Uint64(b)
	sub := binary.BigEndian.Uint64(b[9:])
	if main == 0 || main >= maxRevision || sub >= maxSub {
		return Revision{}, false
	}
	return Revision{int64(main), int64(sub)}, true
}

// Trust says how likely a value is to be the one that was written.
type Trust uint8

// The levels of trust, in ascending order.
const (
	Broken   Trust = iota // only the key and the revision are left
	Zeroed                // it has a sector of zeros, which is how a disk rescue fills what it cannot read
	Suspect               // some of its pages may belong to another node
	Spanning              // it has several pages, and an outdated one among them cannot always be noticed
	OnePage
	Copied   // another file has it too, or it is in a backup with a checksum; damage may have been copied
	Verified // by a checksum
)

// Record is a put or a deletion in the bucket "key". That of a revision bump has no key.
type Record struct {
	Revision
	Key, Value             []byte
	Create, Version, Lease int64
	Deleted                bool
	Trust                  Trust
	ZeroSector             bool  // in a sound leaf: it has zeros that begin or end with a sector, as lost ones do
	ValueOffset            int64 // in the file
}

// Records decodes a leaf of the bucket "key". It fails for a leaf of another bucket.
func (f *File) Records(l Leaf) ([]Record, bool) {
	records := make([]Record, len(l.Items))
	for i, item := range l.Items {
		r, ok := f.parseRecord(item)
		if !ok {
			return nil, false
		}
		if l.verified {
			r.Trust = Verified
		}
		r.Trust = cmp.Or(f.Trust, r.Trust)
		if r.Trust != Verified && r.hasZeroSector(i == len(l.Items)-1 && r.Lease == 0) {
			r.Trust, r.ZeroSector = min(r.Trust, Zeroed), r.hasAlignedZeros()
		}
		records[i] = r
	}
	return records, true
}

func (f *File) parseRecord(item Item) (r Record, ok bool) {
	r.Revision, ok = ParseRevision(item.Key)
	r.Deleted = ok && string(item.Key[revisionBytes:]) == "t"
	if !ok || item.isBucket || (len(item.Key) != revisionBytes && !r.Deleted) {
		return r, false
	}
	r.Trust = f.trustOf(item.Value, item.offset)
	if len(item.Value) == 0 {
		return r, true
	}
	size, ok := r.decode(item.Value, item.offset)
	return r, ok && size == len(item.Value)
}

func (f *File) trustOf(encoded []byte, offset int64) Trust {
	onLastPage := int((offset+int64(len(encoded))-1)%int64(f.pageBytes)) + 1
	switch {
	case onLastPage >= len(encoded):
		return OnePage
	case endsInPadding(encoded, onLastPage), holdsRecord(encoded[f.pageBytes-int(offset%int64(f.pageBytes)):]):
		return Broken
	case isZero(encoded[len(encoded)-min(onLastPage, 2*shortTail):]):
		return Suspect
	}
	return Spanning
}

// sectorBytes is the smallest unit that a disk loses.
const sectorBytes = 512

// hasZeroSector reports whether a sector of zeros begins within the value. padded says that only zeros follow
// the value in its last sector. A value that was written as zeros does not count, and neither does the single
// zero at the end of a binary value, which every Kubernetes object has.
func (r *Record) hasZeroSector(padded bool) bool {
	first := int(-r.ValueOffset & (sectorBytes - 1))
	for at := first; at < len(r.Value); at += sectorBytes {
		part := r.Value[at:min(at+sectorBytes, len(r.Value))]
		if !isZero(part) || (len(part) < sectorBytes && !padded) {
			continue
		}
		endsBinary := len(part) == 1 && bytes.IndexByte(r.Value, 0) < at
		return !endsBinary && (first == 0 || !isZero(r.Value))
	}
	return false
}

// nearBytes is how many zeros of a binary value's own may adjoin a lost sector.
const nearBytes = 4

// hasAlignedZeros reports whether a run of zeros fits the sectors that it covers. Lost sectors leave such a run. The
// zeros that a client has written, as in a tar file, begin and end wherever the value happens to lie in the file.
func (r *Record) hasAlignedZeros() bool {
	for at := int(-r.ValueOffset & (sectorBytes - 1)); at < len(r.Value); at += sectorBytes {
		end := len(r.Value) - len(bytes.TrimLeft(r.Value[at:], "\x00"))
		if end-at < sectorBytes && end < len(r.Value) {
			continue
		}
		before, after := at-len(bytes.TrimRight(r.Value[:at], "\x00")), (end-at)%sectorBytes
		if end == len(r.Value) { // the value's end says nothing
			return before <= nearBytes
		}
		if before == 0 || after == 0 || max(before, after) <= nearBytes {
			return true
		}
		at = end - after
	}
	return false
}

// endsInPadding reports whether the only long run of zeros in a record is at the end of its last page. That
// is how a record looks whose last page still holds the end of a shorter node.
func endsInPadding(encoded []byte, onLastPage int) bool {
	var run [16]byte
	if !bytes.HasSuffix(encoded, run[:]) {
		return false
	}
	at := bytes.Index(encoded, run[:])
	return at >= len(encoded)-onLastPage && isZero(encoded[at:])
}

// holdsRecord reports whether the later pages of a value have the beginning of another record in them.
func holdsRecord(b []byte) bool {
	for at := nextRevision(b, 0); at >= 0; at = nextRevision(b, at+1) {
		var r Record
		r.Revision, _ = ParseRevision(b[at:]) // no record decodes without one
		if r.decode(b[at+revisionBytes:], 0); r.Key != nil {
			return true
		}
	}
	return false
}

// nextRevision returns the next offset at which b may have a revision with something after it, or -1.
func nextRevision(b []byte, from int) int {
	const markAt = 8 // of the '_'
	skip := bytes.Index(b[min(from+markAt, len(b)):], []byte("_\x00\x00\x00\x00"))
	if skip < 0 || from+skip+revisionBytes >= len(b) {
		return -1
	}
	return from + skip
}

// decode reads the KeyValue at the beginning of b, which lies at an offset of the file, and returns its size.
// etcd writes the fields in order and leaves out zeros, so the end can be found without the leaf's header.
// After a failure, Key is set only if everything before the value was valid.
func (r *Record) decode(b []byte, offset int64) (size int, ok bool) {
	d := fields{rest: b}
	key := d.bytes(1)
	r.Create = d.number(2)
	modified := d.number(3)
	r.Version = d.number(4)
	validPut := modified == r.Main && r.Create >= 1 && r.Create <= modified && r.Version >= 1
	if d.bad || len(key) == 0 || (!r.Deleted && !validPut) || (r.Deleted && r.Create != 0) {
		return 0, false
	}
	r.Key = key
	r.Value = d.bytes(5)
	r.ValueOffset = offset + int64(len(b)-len(d.rest)-len(r.Value))
	r.Lease = d.number(6)
	return len(b) - len(d.rest), !d.bad
}

// fields reads optional protobuf fields in order.
type fields struct {
	rest []byte
	bad  bool
}

func (d *fields) at(field protowire.Number, kind protowire.Type) bool {
	return !d.bad && len(d.rest) > 0 && uint64(d.rest[0]) == protowire.EncodeTag(field, kind)
}

// skip passes a tag and a value of n bytes. A negative n is a parse error.
func (d *fields) skip(n int) {
	d.bad = n < 0
	if !d.bad {
		d.rest = d.rest[1+n:]
	}
}

func (d *fields) bytes(field protowire.Number) []byte {
	if !d.at(field, protowire.BytesType) {
		return nil
	}
	v, n := protowire.ConsumeBytes(d.rest[1:])
	d.skip(n)
	return v
}

func (d *fields) number(field protowire.Number) int64 {
	if !d.at(field, protowire.VarintType) {
		return 0
	}
	v, n := protowire.ConsumeVarint(d.rest[1:])
	d.skip(n)
	return int64(v)
}
