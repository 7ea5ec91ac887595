package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/archive"
	"theseus/internal/cli/plural"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/lists"
	"theseus/segment"
)

// Point is a state of the past: that after a revision, or at a time. The zero value is the
// newest that the archive has.
type Point struct {
	Revision int64
	Time     time.Time
}

func (p Point) String() string {
	switch {
	case p.Revision > 0:
		return fmt.Sprintf("revision %d", p.Revision)
	case p.Time.IsZero():
		return "the latest state"
	}
	return p.Time.Local().Format("2006-01-02 15:04:05.999 MST")
}

// beyond tells whether a change is after the point.
func (p Point) beyond(c *segment.Change) bool {
	return p.Revision > 0 && c.Rev > p.Revision || !p.Time.IsZero() && c.Time.After(p.Time)
}

// past is what an archive knows of one cluster.
type past struct {
	url     string
	store   archive.Store
	backups []Manifest // the oldest first
	all     []Manifest // backups, and those of separate histories
	logs    []*Log

	backupOnly bool // restore a full backup as it is, without later changes of users and roles
}

// openPast reads the manifests and the ends of the logs of one cluster; which, must be said
// only if there are several.
func openPast(ctx context.Context, url, cluster string) (*past, error) {
	s, err := openArchive(url)
	if err != nil {
		return nil, err
	}
	p := &past{url: url, store: s}
	all, damaged := List(ctx, url)
	names := lists.Map(all, func(m Manifest) string { return m.Cluster })
	if cluster, err = oneCluster(names, cluster); err != nil {
		return nil, err
	}
	p.all = slices.DeleteFunc(slices.Clone(all), func(m Manifest) bool { return m.Cluster != cluster })
	if p.backups = owned(p.all); len(p.backups) == 0 {
		return nil, errors.Join(noneOf(cluster, url, all), damaged)
	}
	if p.logs, err = changelog.All(ctx, s); err != nil && !errors.Is(err, errDamaged) {
		return nil, err
	}
	return p, nil
}

// ErrNoBackup means that an archive has no full backup of the cluster.
var ErrNoBackup = errors.New("no full backup found")

// NoBackupError is ErrNoBackup for an empty archive, with the next step for the user.
func NoBackupError(url string) error { return noneOf("", url, nil) }

// noneOf says what to look at where an archive has no full backup of a cluster.
func noneOf(cluster, url string, all []Manifest) error {
	if len(all) > 0 {
		return fmt.Errorf("%w for cluster %s in %s: set --cluster to a name that theseus backup list shows", ErrNoBackup, cluster, archive.Place(url))
	}
	return fmt.Errorf("%w in %s: set --archive to the location used by theseus backup run or take", ErrNoBackup, archive.Place(url))
}

// oneCluster is the cluster that is meant: nobody gets the keys of another one by chance.
func oneCluster(names []string, meant string) (string, error) {
	slices.Sort(names)
	names = slices.Compact(names)
	if meant != "" || len(names) == 0 {
		return meant, nil
	}
	if len(names) > 1 {
		return "", fmt.Errorf("the archive contains several clusters: select one with --cluster: %s", strings.Join(names, ", "))
	}
	return names[0], nil
}

// logOf is the log in which the changes after a backup begin; nil if nobody kept them.
func logOf(all []*Log, m *Manifest) *Log {
	i := slices.IndexFunc(all, func(l *Log) bool { return l.Name == m.Log })
	if i < 0 || all[i].Head.First > m.Revision+1 || all[i].End().Tail.Last < m.Revision {
		return nil
	}
	return all[i]
}

// newest is the backup from which the archive leads furthest.
func (p *past) newest() (best *Manifest, log *Log) {
	var until time.Time
	var last int64
	for i := range p.backups {
		m := &p.backups[i]
		l, end := logOf(p.logs, m), m.Taken
		if l != nil {
			end = l.End().Tail.Until
		}
		if m.Stale && best != nil && (best.ClusterID != m.ClusterID || m.Revision <= last) {
			continue // taken later, but not known to be of a newer state
		}
		if !end.Before(until) && !p.superseded(i, time.Time{}) {
			if best, log, until, last = m, l, end, m.Revision; l != nil {
				last = l.End().Tail.Last
			}
		}
	}
	return best, log
}

// base finds the newest backup from which the archive leads to a point.
func (p *past) base(at Point) (*Manifest, *Log, error) {
	if at == (Point{}) {
		m, l := p.newest()
		return m, l, nil
	}
	for i := len(p.backups) - 1; i >= 0; i-- {
		m := &p.backups[i]
		l := logOf(p.logs, m)
		switch {
		case at.Revision > 0 && m.Revision > at.Revision, !at.Time.IsZero() && m.Taken.Add(manifest.TakenSlack).After(at.Time):
			continue
		case at.Revision == 0 && p.superseded(i, at.Time):
			continue
		case m.Revision == at.Revision:
			return m, l, nil
		case l != nil && at.Revision > 0 && l.End().Tail.Last >= at.Revision, l != nil && at.Revision == 0 && !l.End().Tail.Until.Before(at.Time):
			return m, l, nil
		}
	}
	return nil, nil, fmt.Errorf("the archive does not cover %s: it has %s", at, p.reach())
}

// start is base for a restore, which can also name its full backup. The point is then that
// backup's own state, unless the options give one.
func (p *past) start(o *RewindOptions) (*Manifest, error) {
	if o.Backup != "" {
		i := slices.IndexFunc(p.all, func(m Manifest) bool { return m.ID == o.Backup })
		if i < 0 {
			return nil, fmt.Errorf("the archive has no backup %q of this cluster: list the backups with theseus backup list", o.Backup)
		}
		if p.backups = p.all[i : i+1]; o.To == (Point{}) {
			o.To.Revision, p.backupOnly = p.backups[0].Revision, true
		}
	}
	m, _, err := p.base(o.To)
	return m, err
}

// reach says, for people, what can be asked for.
func (p *past) reach() string {
	text := ""
	var before *Log
	for i := range p.backups {
		m := &p.backups[i]
		l := logOf(p.logs, m)
		switch {
		case l == nil:
			text += fmt.Sprintf(", revision %d", m.Revision)
		case l.End() != before:
			before = l.End()
			text += fmt.Sprintf(", revisions %d to %d (%s to %s)", m.Revision, before.Tail.Last,
				Point{Time: m.Taken.Add(manifest.TakenSlack)}, Point{Time: before.Tail.Until.Truncate(time.Millisecond)})
		}
	}
	return text[2:]
}

// Reached is where a way through the changes ended.
type Reached struct {
	Revision int64
	Seen     time.Time  // when its last change was; zero: it is the backup's own revision
	Changes  int64      // on the way
	Missed   *Missed    // the point is in a time in which nobody looked
	V2       *V2Store   `json:",omitempty"` // of Rewind: the v2 data, which is that of the full backup
	V2Err    string     `json:",omitempty"` // of Rewind: why the full backup has none
	Auth     *AuthState `json:",omitempty"` // of Rewind: the users and roles; nil: the archive does not say
	Stale    bool       `json:",omitempty"` // the full backup was taken without a quorum
	// NewerSeparate is set by a Rewind to the latest state: the ID of a later backup of another cluster.
	NewerSeparate string        `json:",omitempty"`
	Database      replay.Result `json:",omitzero"` // of Rewind
}

// String says which state it is.
func (r Reached) String() string {
	seen := "at the time of the full backup"
	if !r.Seen.IsZero() {
		seen = "seen " + Point{Time: r.Seen}.String()
	}
	return fmt.Sprintf("revision %d, %s, %s after the full backup", r.Revision, seen, plural.Count(r.Changes, "change"))
}

// Missed is a time in which nobody looked, and changes that happened in it, or perhaps
// after it: they were seen at its end.
type Missed struct{ From, Until time.Time }

var errThere = errors.New("restore point reached")

// changes passes on all changes after a revision up to a point, in their order. The log is
// the one that they begin in.
func (p *past) changes(ctx context.Context, l *Log, after int64, to Point, f func(*segment.Change) error) (Reached, error) {
	return p.segments(ctx, l, after, to, func(*segment.Header) {}, f)
}

// segments is changes that also calls begin for each segment.
func (p *past) segments(
	ctx context.Context, l *Log, after int64, to Point, begin func(*segment.Header), f func(*segment.Change) error,
) (Reached, error) {
	at := Reached{Revision: after}
	if l == nil || to.Revision == after {
		return at, nil
	}
	began := false
	for s, err := range changelog.Walk(ctx, p.store, l, after+1) {
		if errors.Is(err, errDamaged) {
			return at, fmt.Errorf("%w; the archive is complete up to revision %d, and again from the next full backup", err, at.Revision)
		}
		if err != nil {
			return at, err
		}
		if !began && s.First > after+1 {
			return at, fmt.Errorf("%w: log %s starts at revision %d, but the preceding data ends at %d", segment.ErrHole, l.Name, s.First, after)
		}
		began = true
		if ctx.Err() != nil {
			return at, context.Cause(ctx)
		}
		begin(&s.Header)
		err := s.Each(func(c *segment.Change) error {
			switch {
			case c.Rev <= after:
				return nil
			case to.beyond(c):
				if c.Late && to.Time.After(s.From) && to.Revision == 0 {
					at.Missed = &Missed{latest(at.Seen, s.From), c.Time}
				}
				return errThere
			}
			at.Revision, at.Seen = c.Rev, c.Time
			at.Changes++
			return f(c)
		})
		if errors.Is(err, errThere) {
			return at, nil
		}
		if err != nil {
			return at, err
		}
		if to.Revision > 0 && s.Last >= to.Revision {
			return at, nil
		}
	}
	return at, ctx.Err()
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
