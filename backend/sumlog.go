package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"theseus/internal/crc32c"
	"theseus/internal/vfs"
)

// The file of checksums (docs/format/sums.md). Its first record has all of them, each
// further one what one transaction changed. A record is durable after its transaction
// and before the next one begins, so that the database is at most one ahead.
const (
	sumsMagic       = "theseus db.sums\x02"
	sumsMagicV1     = "theseus db.sums\x01" // which says nothing of overflow pages
	sumsSuffix      = ".sums"
	sumsHeaderBytes = 8  // of a record: its length and CRC-32C
	sumsStampBytes  = 24 // transaction, checksums of its meta page and of the one before
	sumsRoomBytes   = 1 << 20
)

func sumsPath(db string) string { return db + sumsSuffix }

// pageSum is the checksum of the node that begins at a page, 0 when none does any more.
type pageSum struct{ page, sum uint32 }

// voucherPage is no page: its sum is the voucher of the checkpoint.
const voucherPage = math.MaxUint32

// savedSums is what the file says.
type savedSums struct {
	exists, old         bool // old: of version 1
	txid, state, before uint64
	sums                []uint32
	voucher             voucher
	end                 int64 // of the last record
}

// What saved checksums are to a database.
const (
	notOurs   = iota // another program has written to it, or it is another one
	exact            // of its newest transaction
	oneAhead         // of the one before: the power went between the two files
	fellBack         // of the one after, whose meta page is damaged
	condemned        // damaged pages of it were let in
)

// condemnedTx stands for the transaction in the mark of a file with damaged pages. It
// goes with the file of checksums, when the database is replaced.
const condemnedTx = ^uint64(0)

func (s *savedSums) of(m, other meta) int {
	switch {
	case s.txid == 0:
	case s.txid == condemnedTx:
		return condemned
	case s.txid == m.txid && s.state == m.sum:
		return exact
	case s.txid+1 == m.txid && s.txid == other.txid && s.state == other.sum:
		return oneAhead
	case s.txid == m.txid+1 && s.before == m.sum:
		return fellBack
	}
	return notOurs
}

// readSums reads the file, up to the first record that is not whole. Pages beyond those
// of the database are left out.
func readSums(fs vfs.FS, path string, pages uint64) (savedSums, error) {
	b, err := vfs.ReadFile(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return savedSums{}, nil
	}
	if err != nil {
		return savedSums{}, fmt.Errorf("read checksums of the database's pages: %w", err)
	}
	return parseSums(b, pages), nil
}

func parseSums(b []byte, pages uint64) (s savedSums) {
	s.exists, s.old = true, bytes.HasPrefix(b, []byte(sumsMagicV1))
	if !s.old && !bytes.HasPrefix(b, []byte(sumsMagic)) {
		return s
	}
	s.end = int64(len(sumsMagic))
	for b = b[s.end:]; len(b) >= sumsHeaderBytes; {
		n := uint64(binary.LittleEndian.Uint32(b))
		if n < sumsStampBytes || n > uint64(len(b)-sumsHeaderBytes) {
			break
		}
		body := b[sumsHeaderBytes:][:n]
		if crc32c.Checksum(body) != binary.LittleEndian.Uint32(b[4:]) {
			break
		}
		if s.sums == nil {
			s.sums = make([]uint32, pages)
		}
		s.txid, s.state, s.before = binary.LittleEndian.Uint64(body), binary.LittleEndian.Uint64(body[8:]), binary.LittleEndian.Uint64(body[16:])
		for e := body[sumsStampBytes:]; len(e) >= 8; e = e[8:] {
			if page := uint64(binary.LittleEndian.Uint32(e)); page < pages {
				s.sums[page] = binary.LittleEndian.Uint32(e[4:])
			} else if page == voucherPage && !s.old {
				s.voucher = voucher(binary.LittleEndian.Uint32(e[4:]))
			}
		}
		s.end += sumsHeaderBytes + int64(n)
		b = b[sumsHeaderBytes+n:]
	}
	return s
}

// sumLog writes the file.
type sumLog struct {
	fs        vfs.FS
	path      string
	noSync    bool
	f         vfs.File // nil: the file is not of this state, begin makes one that is
	end, room int64    // of the records, and of the file
	limit     int64    // beyond it the file is made anew
	buf       []byte
}

// record returns an encoded record, behind what comes before it.
func (l *sumLog) record(head string, txid, state, before uint64, changed []pageSum) []byte {
	b := append(l.buf[:0], head...)
	b = append(b, make([]byte, sumsHeaderBytes)...)
	b = binary.LittleEndian.AppendUint64(b, txid)
	b = binary.LittleEndian.AppendUint64(b, state)
	b = binary.LittleEndian.AppendUint64(b, before)
	for _, c := range changed {
		b = binary.LittleEndian.AppendUint32(b, c.page)
		b = binary.LittleEndian.AppendUint32(b, c.sum)
	}
	r := b[len(head):]
	binary.LittleEndian.PutUint32(r, uint32(len(r)-sumsHeaderBytes))
	binary.LittleEndian.PutUint32(r[4:], crc32c.Checksum(r[sumsHeaderBytes:]))
	if cap(b) <= sumsRoomBytes {
		l.buf = b
	}
	return b
}

// resume goes on with the file that was read, behind its last record.
func (l *sumLog) resume(end int64) (err error) {
	if l.noSync { // what it says may not be on the disk
		return nil
	}
	if l.f, err = l.fs.OpenFile(l.path, os.O_RDWR, 0o600); err == nil {
		l.end, l.room, l.limit = end, end, 2*end+sumsRoomBytes
	}
	return err
}

// begin makes the file anew, of one state.
func (l *sumLog) begin(txid, state, before uint64, all []pageSum) error {
	b := l.record(sumsMagic, txid, state, before, all)
	tmp := l.path + ".tmp"
	f, err := l.fs.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil && !l.noSync {
		err = f.Sync()
	}
	if err == nil {
		err = l.fs.Rename(tmp, l.path)
	}
	if err == nil && !l.noSync {
		err = l.fs.SyncDir(filepath.Dir(l.path))
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	l.f, l.end, l.room = f, int64(len(b)), int64(len(b))
	l.limit = 2*l.end + sumsRoomBytes
	return nil
}

// add appends what a transaction has changed, or tells that the file is full.
func (l *sumLog) add(txid, state, before uint64, changed []pageSum) (full bool, err error) {
	b := l.record("", txid, state, before, changed)
	need := l.end + int64(len(b))
	if need > l.limit {
		return true, nil
	}
	if need > l.room {
		l.room = need + sumsRoomBytes/4 // a sync is cheaper where the size stays
		if err := l.f.Preallocate(l.room); err != nil {
			return false, err
		}
	}
	if _, err = l.f.WriteAt(b, l.end); err == nil && !l.noSync {
		err = l.f.Datasync()
	}
	l.end = need
	return false, err
}

func (l *sumLog) close() {
	if l.f != nil {
		_ = l.f.Truncate(l.end) // the room it did not need
		_ = l.f.Close()
		l.f = nil
	}
}

// named lets a file that was a copy keep its checksums beside its final name.
func (p *pageFile) named(path string) { p.file, p.log.path = path, sumsPath(path) }

func removeSums(fs vfs.FS, db string) error {
	err := fs.Remove(sumsPath(db))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// Replace renames a file to a path where a database of ours may be, and makes that
// durable. The checksums of the old one go first.
func Replace(fs vfs.FS, from, path string) error {
	if err := removeSums(fs, path); err != nil {
		return err
	}
	if err := fs.Rename(from, path); err != nil {
		return err
	}
	return syncDir(fs, path)
}
