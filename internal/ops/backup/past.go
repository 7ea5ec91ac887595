package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/api"
	"theseus/archive"
	"theseus/backend"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/rebuild"
	"theseus/segment"
)

// Entry is what a key held after a change of it.
type Entry struct {
	Key      []byte    `json:"key"`
	Value    []byte    `json:"value"`
	Revision int64     `json:"revision"` // of the change
	Version  int64     `json:"version"`
	Create   int64     `json:"create_revision"`
	Lease    int64     `json:"lease,omitempty"`
	Deleted  bool      `json:"deleted,omitempty"`
	Seen     time.Time `json:"seen,omitzero"`  // zero: before the full backup
	Late     bool      `json:"late,omitempty"` // it happened at some time before, when nobody looked
}

// entry reads an encoded KeyValue; c is nil if it is from a full backup.
func entry(raw []byte, revision int64, deleted bool, c *segment.Change) (*Entry, error) {
	kv := new(mvccpb.KeyValue)
	if err := api.DecodeKV(raw, kv); err != nil {
		return nil, err
	}
	e := &Entry{Key: bytes.Clone(kv.Key), Value: bytes.Clone(kv.Value), Revision: revision, Version: kv.Version,
		Create: kv.CreateRevision, Lease: kv.Lease, Deleted: deleted}
	if c != nil {
		e.Seen, e.Late = c.Time, c.Late
	}
	return e, nil
}

// scan passes on each record of an image that is wanted, in order.
func scan(path string, want func(key []byte) bool, f func(rev int64, deleted bool, kv []byte) error) error {
	b, err := backend.Open(backend.Options{Path: path, ReadOnly: true, Streaming: true})
	if err != nil {
		return err
	}
	defer func() { _ = b.Close() }()
	return rebuild.EachRecord(b.Scan, func(rev int64, deleted bool, kv []byte) error {
		if key := keyOf(kv); len(key) == 0 || !want(key) { // a revision bump leaves a record without a key
			return nil
		}
		return f(rev, deleted, kv)
	})
}

// through passes on the changes of wanted keys that lead to a point, those in the full
// backup first; c is nil for them.
func (p *past) through(ctx context.Context, to Point, want func(key []byte) bool, f func(rev int64, deleted bool, kv []byte, c *segment.Change) error) (Reached, error) {
	m, l, err := p.base(to)
	if err != nil {
		return Reached{}, err
	}
	_, path, done, err := image(ctx, p.url, m.ID)
	if err != nil {
		return Reached{}, err
	}
	defer done()
	err = scan(path, want, func(rev int64, deleted bool, kv []byte) error { return f(rev, deleted, kv, nil) })
	if err != nil {
		return Reached{}, err
	}
	at, err := p.changes(ctx, l, m.Revision, to, func(c *segment.Change) error {
		if !want(c.Key) {
			return nil
		}
		return f(c.Rev, c.Delete, c.KV, c)
	})
	at.Stale = m.Stale
	return at, err
}

// state is what wanted keys held at a point; of a key that was deleted the deletion is told.
func (p *past) state(ctx context.Context, to Point, want func(key []byte) bool) (map[string]*Entry, Reached, error) {
	all := map[string]*Entry{}
	at, err := p.through(ctx, to, want, func(rev int64, deleted bool, raw []byte, c *segment.Change) error {
		e, err := entry(raw, rev, deleted, c)
		if err == nil {
			all[string(e.Key)] = e
		}
		return err
	})
	return all, at, err
}

// Get returns what a key held at a point; nil if it had never been there.
func Get(ctx context.Context, archive, cluster string, key []byte, to Point) (*Entry, Reached, error) {
	p, err := openPast(ctx, archive, cluster)
	if err != nil {
		return nil, Reached{}, err
	}
	all, at, err := p.state(ctx, to, func(k []byte) bool { return bytes.Equal(k, key) })
	return all[string(key)], at, err
}

// Difference is a key that held something else at two points. Old or New is nil, or
// Deleted, where it was not there.
type Difference struct {
	Key []byte `json:"key"`
	Old *Entry `json:"old,omitempty"`
	New *Entry `json:"new,omitempty"`
}

// Diff compares all keys with a prefix at two points, and returns those that differ, sorted.
// In memory are the values of those alone.
func Diff(ctx context.Context, archive, cluster string, prefix []byte, from, to Point) ([]Difference, [2]Reached, error) {
	var at [2]Reached
	p, err := openPast(ctx, archive, cluster)
	if err != nil {
		return nil, at, err
	}
	seed, points := maphash.MakeSeed(), [2]Point{from, to}
	var sums [2]map[string]uint64
	for i, point := range points {
		sums[i] = map[string]uint64{}
		at[i], err = p.through(ctx, point, func(k []byte) bool { return bytes.HasPrefix(k, prefix) }, func(_ int64, deleted bool, kv []byte, _ *segment.Change) error {
			key := string(keyOf(kv))
			if sums[i][key] = maphash.Bytes(seed, kv); deleted {
				delete(sums[i], key)
			}
			return nil
		})
		if err != nil {
			return nil, at, err
		}
	}
	differ := sums[0]
	for key, sum := range sums[1] {
		if old, ok := differ[key]; ok && old == sum {
			delete(differ, key)
		} else {
			differ[key] = sum
		}
	}
	if len(differ) == 0 {
		return nil, at, nil
	}
	var states [2]map[string]*Entry
	for i, point := range points {
		states[i], _, err = p.state(ctx, point, func(k []byte) bool { _, ok := differ[string(k)]; return ok })
		if err != nil {
			return nil, at, err
		}
	}
	var all []Difference
	for _, key := range slices.Sorted(maps.Keys(differ)) {
		all = append(all, Difference{Key: []byte(key), Old: states[0][key], New: states[1][key]})
	}
	return all, at, nil
}

// History passes on every change of keys with a prefix between two points, in the order in
// which they were seen, and the reason of each gap: then e is nil.
func History(ctx context.Context, url, cluster string, prefix []byte, since, until Point, f func(e *Entry, gap string) error) error {
	return Events(ctx, url, cluster, prefix, since, until, func(e Event) error {
		if e.Auth != nil {
			return nil
		}
		return f(e.Entry, e.Gap)
	})
}

// Event is one line of the history. Exactly one field is set.
type Event struct {
	Entry *Entry      `json:"-"` // is encoded by itself
	Auth  *AuthChange `json:"auth,omitempty"`
	Gap   string      `json:"gap,omitempty"` // the reason
}

// Events is History with the changes of users and roles, which it reports if prefix is empty.
func Events(ctx context.Context, url, cluster string, prefix []byte, since, until Point, f func(Event) error) error {
	s, err := openArchive(url)
	if err != nil {
		return err
	}
	all, err := logs(ctx, s)
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	names := lists.Map(all, func(l *Log) string { return l.Head.Cluster })
	if cluster, err = oneCluster(names, cluster); err != nil {
		return err
	}
	if !slices.Contains(names, cluster) {
		return fmt.Errorf("no changes found for %s in %s: set --archive to the location used by theseus backup run", cmp.Or(cluster, "any cluster"), archive.Place(url))
	}
	slices.SortStableFunc(all, func(a, b *Log) int { return a.Head.From.Compare(b.Head.From) })
	for _, l := range all {
		if l.Head.Cluster != cluster || ends(&l.Tail, since) || until.endsBefore(&l.Head) {
			continue
		}
		if l.Head.Gap != "" && !begins(&l.Head, until) {
			if err := f(Event{Gap: l.Head.Gap}); err != nil {
				return err
			}
		}
		if err := historyOf(ctx, s, l, prefix, since, until, f); err != nil {
			return err
		}
	}
	return nil
}

// ends tells whether a segment is over before a point; begins, whether it begins after it.
func ends(h *segment.Header, p Point) bool {
	return p.Revision > 0 && h.Last < p.Revision || h.Until.Before(p.Time)
}

func begins(h *segment.Header, p Point) bool {
	return p.Revision > 0 && h.First > p.Revision || !p.Time.IsZero() && h.From.After(p.Time)
}

func historyOf(ctx context.Context, s archive.Store, l *Log, prefix []byte, since, until Point, f func(Event) error) error {
	for got, err := range l.read(ctx, s, func(h *segment.Header) bool { return ends(h, since) }) {
		switch {
		case errors.Is(err, errDamaged):
			err = f(Event{Gap: err.Error()})
		case err != nil || until.endsBefore(&got.Header):
			return err
		default:
			err = segmentEvents(got, prefix, since, until, f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// segmentEvents merges a segment's changes of keys with those of users and roles, by revision.
func segmentEvents(s *segment.Segment, prefix []byte, since, until Point, f func(Event) error) (err error) {
	var auth []*AuthChange
	if len(prefix) == 0 {
		if auth, err = authChanges(s, since, until); err != nil {
			return err
		}
	}
	authBefore := func(revision int64) error {
		for ; len(auth) > 0 && auth[0].KeyRevision < revision; auth = auth[1:] {
			if err := f(Event{Auth: auth[0]}); err != nil {
				return err
			}
		}
		return nil
	}
	err = s.Each(func(c *segment.Change) error {
		if c.Rev < since.Revision || c.Time.Before(since.Time) || until.beyond(c) || !bytes.HasPrefix(c.Key, prefix) {
			return nil
		}
		e, err := entry(c.KV, c.Rev, c.Delete, c)
		if err == nil {
			err = authBefore(c.Rev)
		}
		if err != nil {
			return err
		}
		return f(Event{Entry: e})
	})
	if err != nil {
		return err
	}
	return authBefore(s.Last + 1)
}
