package backup

import (
	"bytes"
	"context"
	"slices"
	"time"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/segment"
)

// Located is the state that a restore to a point would give.
type Located struct {
	Reached
	Backup Manifest  // the full backup that the restore starts from
	Until  time.Time // the archive has every change after Backup up to this time
	Term   uint64    // the highest Raft term of any backup under this name
	Growth int64     // the most bytes that the changes add to Backup, without history; only from Locate
}

// Locate resolves a point without writing anything. It reads the changes that lead there, so it
// fails where a restore would fail on a missing or damaged segment.
func Locate(ctx context.Context, url, cluster string, to Point) (Located, error) {
	p, err := openPast(ctx, url, cluster)
	if err != nil {
		return Located{}, err
	}
	m, l, err := p.base(to)
	if err != nil {
		return Located{}, err
	}
	found := Located{Backup: *m, Until: m.Taken, Term: highestTerm(p.all)}
	if l != nil {
		found.Until = latest(m.Taken, l.End().Tail.Until)
	}
	growth := replay.Growth{}
	found.Reached, err = p.changes(ctx, l, m.Revision, to, growth.Add)
	found.Growth = growth.Bytes()
	if err == nil {
		_, err = p.authAt(ctx, m, to, &found.Reached)
	}
	found.V2, found.V2Err, found.Stale = m.V2, m.V2Err, m.Stale
	return found, err
}

// End is [Locate] for the newest state, from the last segment alone. It takes no longer for many changes than
// for few, but does not count them or notice a damaged one.
func End(ctx context.Context, url, cluster string) (Located, error) {
	p, err := openPast(ctx, url, cluster)
	if err != nil {
		return Located{}, err
	}
	m, l := p.newest()
	found := Located{Backup: *m, Until: m.Taken, Term: highestTerm(p.all)}
	found.Revision, found.V2, found.V2Err, found.Stale = m.Revision, m.V2, m.V2Err, m.Stale
	if m.Auth != nil {
		found.Auth = &AuthState{AuthVersion: *m.Auth}
	}
	if l == nil {
		return found, nil
	}
	tail := l.End().Tail
	found.Revision, found.Until = tail.Last, latest(m.Taken, tail.Until)
	if mark := tail.Auth; mark != nil && manifest.Precedes(m, mark) {
		found.Auth = &AuthState{AuthVersion{Revision: mark.Revision, Enabled: mark.Enabled}, mark.Time}
	}
	return found, nil
}

// Export writes the state at a point to a new database file, unsynced, which the caller removes after
// an error too. It returns the v2 store of the full backup that it started from, or nil if there is none.
func Export(ctx context.Context, url, cluster string, to Point, file string) (at Reached, v2 []byte, err error) {
	return ExportHistory(ctx, url, cluster, to, file, replay.HistoryCluster)
}

// ExportHistory is [Export] with a choice of the old revisions.
func ExportHistory(
	ctx context.Context, url, cluster string, to Point, file string, history replay.History,
) (at Reached, v2 []byte, err error) {
	p, err := openPast(ctx, url, cluster)
	if err != nil {
		return at, nil, err
	}
	m, _, err := p.base(to)
	if err != nil {
		return at, nil, err
	}
	if v2, err = ReadV2(ctx, url, m); err != nil {
		return at, nil, err
	}
	_, from, done, err := image(ctx, url, m.ID)
	if err != nil {
		return at, nil, err
	}
	defer done()
	at, err = p.rebuild(ctx, m, from, RewindOptions{To: to, History: history}, file)
	return at, v2, err
}

// summaryKeys is how many keys a Summary names.
const summaryKeys = 10

// Summary counts the changes in a range of revisions.
type Summary struct {
	From, Last    int64 // the revisions counted; Last is below From if there are none
	Puts, Deletes int64
	Keys          [][]byte  // the first distinct keys, at most 10
	First, Latest time.Time // when the first and the last change were seen
}

// ChangesAfter summarizes the changes between a revision and the newest state of the archive.
// If the archive has the earlier ones only as part of a full backup, From is above revision+1.
func ChangesAfter(ctx context.Context, url, cluster string, revision int64) (Summary, error) {
	p, err := openPast(ctx, url, cluster)
	if err != nil {
		return Summary{}, err
	}
	m, l := p.newest()
	if l == nil {
		last := max(revision, m.Revision)
		return Summary{From: last + 1, Last: last}, nil
	}
	for l.Head.First > revision+1 {
		i := slices.IndexFunc(p.logs, func(older *Log) bool { return older.Next == l })
		if i < 0 {
			break
		}
		l = p.logs[i]
	}
	sum := Summary{From: max(revision+1, l.Head.First)}
	at, err := p.changes(ctx, l, sum.From-1, Point{}, func(c *segment.Change) error {
		sum.add(c)
		return nil
	})
	sum.Last = at.Revision
	return sum, err
}

func (s *Summary) add(c *segment.Change) {
	if c.Delete {
		s.Deletes++
	} else {
		s.Puts++
	}
	if s.Latest = c.Time; s.First.IsZero() {
		s.First = c.Time
	}
	if len(s.Keys) < summaryKeys && !slices.ContainsFunc(s.Keys, func(k []byte) bool { return bytes.Equal(k, c.Key) }) {
		s.Keys = append(s.Keys, bytes.Clone(c.Key))
	}
}
