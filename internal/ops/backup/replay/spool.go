package replay

import (
	"encoding/binary"
	"errors"
	"math"
	"os"
	"slices"
)

// bufferBytes is how much of the spool is read or written at a time.
const bufferBytes = 256 << 10

// record is one entry of the bucket "key". Its value is in the snapshot or in the spool.
type record struct {
	rev       int64
	until     int64 // a compaction at this revision or later removes it
	lease     int64
	offset    int64 // in the spool
	sub, size int32
	deleted   bool
}

// forever is record.until of a key's current value.
const forever = math.MaxInt64

// key is that of docs/format/db.md.
func (r *record) key() []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 18), uint64(r.rev))
	k = binary.BigEndian.AppendUint64(append(k, '_'), uint64(r.sub))
	if r.deleted {
		k = append(k, 't')
	}
	return k
}

// spool is a file without a name that holds the values of records, in order and without gaps.
type spool struct {
	file    *os.File
	room    func(bytes int64) error
	records []*record
	buffer  []byte // follows the written part
	written int64
	length  int64 // of the file, whose end is reused after a drop
}

func newSpool(dir string, room func(bytes int64) error) (*spool, error) {
	file, err := os.CreateTemp(dir, "spool-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &spool{file: file, room: room}, nil
}

func (s *spool) size() int64 { return s.written + int64(len(s.buffer)) }

func (s *spool) add(r *record, value []byte) error {
	r.offset = s.size()
	s.records = append(s.records, r)
	s.buffer = append(s.buffer, value...)
	if len(s.buffer) < bufferBytes {
		return nil
	}
	return s.flush()
}

func (s *spool) flush() error {
	if s.size() > s.length {
		if err := s.room(s.size() - s.length); err != nil {
			return err
		}
		s.length = s.size()
	}
	_, err := s.file.WriteAt(s.buffer, s.written)
	s.written = s.size()
	s.buffer = s.buffer[:0]
	return err
}

// drop removes the records that a compaction removes, and moves the others down.
func (s *spool) drop(compacted int64) error {
	gone := func(r *record) bool { return r.until <= compacted }
	first := slices.IndexFunc(s.records, gone)
	if err := s.flush(); err != nil || first < 0 {
		return err
	}
	s.written = s.records[first].offset
	rest := slices.DeleteFunc(s.records[first:], gone)
	s.records = s.records[:first]
	if err := s.each(rest, s.add); err != nil { // the writes never pass the reads
		return err
	}
	return s.flush()
}

// truncate frees the unused end of the file.
func (s *spool) truncate() error {
	s.length = s.written
	return s.file.Truncate(s.length)
}

// each reads the values of flushed records. A value is valid until f returns.
func (s *spool) each(records []*record, f func(r *record, value []byte) error) error {
	var window []byte
	var start int64
	for _, r := range records {
		end := r.offset + int64(r.size)
		if end > start+int64(len(window)) {
			start = r.offset
			n := int(min(max(int64(r.size), bufferBytes), s.length-start))
			window = slices.Grow(window[:0], n)[:n]
			if _, err := s.file.ReadAt(window, start); err != nil {
				return err
			}
		}
		if err := f(r, window[r.offset-start:end-start]); err != nil {
			return err
		}
	}
	return nil
}
