package mvcc

import (
	"theseus/api"
)

// sweep is the removal of superseded records, in pieces. It belongs to the writer.
type sweep struct {
	queue []int64 // revisions scheduled, oldest first; the first one is at work
	// aged has each key once that has a history or is deleted: no other has anything to
	// remove. The compaction at work has yet to look at the first left of them.
	aged queue[*entry]
	left int64
	gone []*entry
	keys []byte // room for the keys of removed records
}

// Compact forgets, logically, what is older than rev: from now on reads below
// rev fail. The space goes by CompactStep. It fails with api.ErrCompacted or
// api.ErrFutureRev. It belongs to the writer, inside a unit of the backend and
// outside of a transaction.
func (s *Store) Compact(rev int64) error {
	switch {
	case rev <= s.compacted.Load():
		return api.ErrCompacted
	case rev > s.rev.Load():
		return api.ErrFutureRev
	}
	s.compacted.Store(rev)
	s.b.Put(metaBucket, scheduledKey, mainKey(rev))
	s.schedule(rev)
	return nil
}

func (s *Store) schedule(rev int64) {
	s.sweep.queue = append(s.sweep.queue, rev)
	if len(s.sweep.queue) == 1 {
		s.sweep.left = s.sweep.aged.len
		s.under.Store(rev)
	}
}

// Compacting returns the revision of the compaction at work, and of the last
// finished one; -1 is none. Any goroutine may call it.
func (s *Store) Compacting() (under, finished int64) { return s.under.Load(), s.finished.Load() }

// looksPerRecord is how many keys a step may look at for each record that it may remove.
const looksPerRecord = 8

// CompactStep removes at most max superseded records, and a tombstone with the last of
// them, and reports whether there is more to do. It belongs to the writer, inside a unit of the backend and
// outside of a transaction.
func (s *Store) CompactStep(max int) (more bool) {
	w := &s.sweep
	if len(w.queue) == 0 {
		return false
	}
	s.torn.Store(w.queue[0])
	done := s.sweepKeys(w.queue[0], max, max*looksPerRecord)
	for _, e := range w.gone {
		s.tree.remove(e.key())
		s.table.count(e, -1)
	}
	clear(w.gone)
	w.gone = w.gone[:0]
	s.packSome(max)
	if done {
		s.finishSweep()
	}
	return len(w.queue) > 0
}

// sweepKeys goes on over the aged keys and reports whether it came to their end.
func (s *Store) sweepKeys(rev int64, records, looks int) (done bool) {
	w := &s.sweep
	for ; w.left > 0 && records > 0 && looks > 0; looks-- {
		e, gone := w.aged.first(), len(w.gone)
		if e.tag.Load() == standIn {
			key := []byte(e.key())
			e, looks = s.own(s.table.tag(key), key), looks-leafKeys/2
		}
		removed, whole := s.compactEntry(e, rev, records)
		if !whole {
			return false
		}
		records -= removed
		w.aged.pop()
		w.left--
		if len(w.gone) == gone && e.head.Load().aged() {
			w.aged.push(e)
		}
	}
	return w.left == 0
}

// supersede notes that the record of an entry, nil if it has none, becomes history.
func (w *sweep) supersede(e *entry, old *record) {
	if old != nil && !old.aged() {
		w.aged.push(e)
	}
}

// compactEntry removes what a compaction at rev does not keep of a key, oldest first, and
// returns how many records that were, and whether it was all: a key can have any number.
//
// Of the records up to rev the newest is kept, unless it is a tombstone below
// rev: a tombstone at rev itself stays until the next compaction. (That is etcd's
// rule from 3.4.34 and 3.5.16 on.)
func (s *Store) compactEntry(e *entry, rev int64, max int) (removed int, whole bool) {
	r := e.head.Load()
	older := r.older()
	n := len(older)
	if r.main > rev {
		if n = newerThan(older, rev); n == 0 {
			return 0, true
		}
		if last := older[n-1]; !last.tomb() || last.main == rev {
			n--
		}
	}
	switch {
	case n > max:
		n = max
	case r.tomb() && r.main < rev:
		s.sweep.gone = append(s.sweep.gone, e)
		return s.removeRecords(older) + s.removeRecords([]stamp{r.stamp()}), true
	default:
		whole = true
	}
	if n > 0 {
		s.removeRecords(older[:n])
		s.trim(e, older[n:])
	}
	return n, whole
}

// trim gives an entry a shorter history.
func (s *Store) trim(e *entry, older []stamp) {
	for {
		r := e.head.Load()
		short := r.state()
		short.since(older)
		if s.room.exchange(e, r, &short) {
			return // nobody has moved the value meanwhile
		}
	}
}

// removeRecords deletes records from the file and returns their number.
func (s *Store) removeRecords(stamps []stamp) int {
	w := &s.sweep
	for _, at := range stamps {
		if cap(w.keys)-len(w.keys) < tombBytes {
			w.keys = make([]byte, 0, 256*tombBytes) // the backend keeps the old one
		}
		from := len(w.keys)
		w.keys = at.appendKey(w.keys)
		s.b.Delete(keyBucket, w.keys[from:len(w.keys):len(w.keys)])
	}
	s.removed.Add(int64(len(stamps)))
	return len(stamps)
}

// Removed returns how many records compactions have removed since Open. Any goroutine may
// call it.
func (s *Store) Removed() int64 { return s.removed.Load() }

// finishSweep notes that a compaction is done and begins the next one.
func (s *Store) finishSweep() {
	w := &s.sweep
	rev := w.queue[0]
	s.b.Put(metaBucket, finishedKey, mainKey(rev))
	s.compactHashes.finish(rev)
	w.queue = w.queue[1:]
	w.left = w.aged.len
	s.under.Store(-1)
	if len(w.queue) > 0 {
		s.under.Store(w.queue[0])
	}
	s.finished.Store(rev)
}
