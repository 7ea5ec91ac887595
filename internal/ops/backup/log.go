package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"sync"

	"theseus/archive"
	"theseus/segment"
)

// logSuffix ends the names of the folders that hold segments.
const logSuffix = ".log"

// Log is a folder of segments that go on from each other.
type Log struct {
	Name string
	Head segment.Header // the first segment, or what begins with it
	Tail segment.Header // the last one
	Size int64          // bytes
	sum  string         // checksum of the last
	next *Log           // goes on where this one ends
	cut  bool           // there are segments behind the last, which cannot be read
}

// errDamaged is of a segment whose bytes are not those that were written. Others remain
// good for what they hold.
var errDamaged = archive.ErrDamaged

// end is the last log of those that go on from each other.
func (l *Log) end() *Log {
	for l.next != nil {
		l = l.next
	}
	return l
}

// logs surveys an archive: the first and the last good segment of each log, by name. What is
// damaged is told in an errDamaged, beside all that can be used.
func logs(ctx context.Context, s archive.Store) (all []*Log, err error) {
	top, err := s.List(ctx, "")
	if err != nil {
		return nil, err
	}
	found, errs := make([]*Log, len(top)), make([]error, len(top))
	turn := make(chan struct{}, readers)
	var own sync.WaitGroup
	for i, o := range top {
		if name, ok := strings.CutSuffix(o.Name, logSuffix+"/"); ok {
			own.Go(func() {
				turn <- struct{}{}
				found[i], errs[i] = survey(ctx, s, name)
				<-turn
			})
		}
	}
	own.Wait()
	var bad []error
	for i, err := range errs {
		switch {
		case errors.Is(err, fs.ErrNotExist): // somebody has removed the log meanwhile
			continue
		case err != nil && !errors.Is(err, errDamaged):
			return nil, err
		case err != nil:
			bad = append(bad, err)
		}
		if found[i] != nil {
			all = append(all, found[i])
		}
	}
	for _, l := range all {
		for _, n := range all {
			if n != l && n.Head.Before == l.sum {
				l.next = n
			}
		}
	}
	return all, errors.Join(bad...)
}

// survey is nil for a log without a good segment.
func survey(ctx context.Context, s archive.Store, name string) (l *Log, err error) {
	for range relists {
		if l, err = look(ctx, s, name); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return l, err
}

func look(ctx context.Context, s archive.Store, name string) (*Log, error) {
	all, err := pieces(ctx, s, name)
	if err != nil {
		return nil, err
	}
	l := &Log{Name: name}
	for _, p := range all {
		l.Size += p.size
	}
	back := slices.Clone(all)
	slices.SortFunc(back, func(a, b piece) int { return cmp.Or(cmp.Compare(b.to, a.to), cmp.Compare(b.from, a.from)) })
	var bad error
	for _, p := range back { // the last segment lies there as itself, too
		got, err := p.load(ctx, s)
		if errors.Is(err, errDamaged) {
			bad = errors.Join(bad, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		last := got[len(got)-1]
		l.Tail, l.sum, l.cut = last.Header, last.Sum, last.Number < back[0].to
		l.Head, err = firstHeader(ctx, s, all)
		return l, errors.Join(bad, err)
	}
	return nil, bad
}

// walk ranges over the segments from the one that revision from is in, over all logs that
// go on from each other. What does not go on from the segment before it, and what cannot be
// read, ends it with an error.
func walk(ctx context.Context, s archive.Store, l *Log, from int64) iter.Seq2[*segment.Segment, error] {
	return func(yield func(*segment.Segment, error) bool) {
		var before *segment.Segment
		over := func(h *segment.Header) bool { return h.Last < from }
		for ; l != nil; l = l.next {
			for got, err := range l.read(ctx, s, over) {
				if err == nil && before != nil && !got.Follows(&before.Header, before.Sum) {
					err = fmt.Errorf("segment %d of log %s does not continue the previous one: segments are missing or were modified", got.Number, l.Name)
				}
				if !yield(got, err) || err != nil {
					return
				}
				before, over = &segment.Segment{Header: got.Header, Sum: got.Sum}, nil // without its changes
			}
		}
	}
}

// create writes one object, and takes one that is there for its own if it is the same: an
// answer may have been lost on the way.
func create(ctx context.Context, s archive.Store, name string, file []byte) error {
	err := s.Create(ctx, name, bytes.NewReader(file))
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	var there []byte
	r, unread := s.Read(ctx, name)
	if unread == nil {
		there, unread = io.ReadAll(io.LimitReader(r, int64(len(file))+1))
		_ = r.Close()
	}
	switch {
	case unread == nil && bytes.Equal(there, file):
		return nil
	case unread == nil, errors.Is(unread, archive.ErrSealed), errors.Is(unread, errDamaged):
		return err
	}
	return unread // a busy store is no sign of a second writer
}
