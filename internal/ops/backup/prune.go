package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/archive"
	"theseus/internal/cli/bytesize"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/lists"
	"theseus/internal/parse"
)

// Keep says what stays in an archive: the newest full backup of each of so many hours, days,
// weeks and months that have one, in UTC.
type Keep struct {
	Hourly, Daily, Weekly, Monthly int

	// Changes is how far back from the newest state any other can be brought back. For that,
	// every change since then is kept, and the full backup before them.
	Changes time.Duration
}

const (
	day            = 24 * time.Hour
	defaultChanges = 7 * day
	minChanges     = time.Hour // a full backup that is under way needs what has changed since it began
)

// ParseKeep reads hourly=48,daily=30,weekly=8,monthly=12,changes=7d.
func ParseKeep(text string) (Keep, error) {
	k := Keep{Changes: defaultChanges}
	counts := map[string]*int{"hourly": &k.Hourly, "daily": &k.Daily, "weekly": &k.Weekly, "monthly": &k.Monthly}
	for part := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		var err error
		switch n := counts[name]; {
		case n != nil:
			if *n, err = strconv.Atoi(value); err == nil && *n < 1 {
				err = errors.New("must be at least 1")
			}
		case name == "changes":
			if k.Changes, err = parse.Duration(value); err == nil && k.Changes < minChanges {
				err = fmt.Errorf("must be at least %s", minChanges)
			}
		default:
			err = errors.New("expected hourly, daily, weekly, monthly or changes")
		}
		if err != nil {
			return Keep{}, fmt.Errorf("%q: %w (example: hourly=48,daily=30,changes=7d)", part, err)
		}
	}
	return k, nil
}

// Fate is what becomes of a full backup, or of a log of changes, whose name ends with .log.
type Fate struct {
	Name   string    `json:"name"`
	Until  time.Time `json:"until"`            // the newest state in it
	Size   int64     `json:"size"`             // bytes
	Kept   []string  `json:"kept,omitempty"`   // why; empty: it goes
	Locked string    `json:"locked,omitempty"` // why it had to stay nevertheless
	Stale  bool      `json:"stale,omitempty"`  // a backup that was taken without a quorum
}

// Gone tells whether it goes, or has gone.
func (f *Fate) Gone() bool { return len(f.Kept) == 0 && f.Locked == "" }

// judge decides about the backups, the oldest first, and the logs of one cluster. It counts
// from the newest state, so that an archive that gets nothing new loses nothing; but not from
// one after now, which a clock has written that was wrong for a while.
func (k Keep) judge(now time.Time, backups []Manifest, logs []*Log) []Fate {
	fates := make([]Fate, len(backups), len(backups)+len(logs))
	var newest time.Time
	for i := range backups {
		m := &backups[i]
		fates[i] = Fate{Name: m.ID, Until: m.Taken, Size: m.Size, Stale: m.Stale}
		if m.V2 != nil {
			fates[i].Size += m.V2.Size
		}
		if !m.Stale {
			newest = m.Taken
		}
	}
	for _, l := range logs {
		newest = latest(l.Tail.Until, newest)
	}
	if newest.After(now) {
		newest = now
	}
	k.periods(fates)
	why := func(i int, reason string) { fates[i].Kept = append(fates[i].Kept, reason) }
	if len(fates) > 0 {
		why(len(fates)-1, "newest")
	}
	for i := len(backups) - 1; i >= 0; i-- {
		if backups[i].Proven() > 0 && !backups[i].Stale {
			why(i, "last proven")
			break
		}
	}
	since := newest.Add(-k.Changes)
	needed := map[*Log]bool{}
	for _, end := range logs {
		if end.Next != nil || end.Tail.Until.Before(since) {
			continue
		}
		if i := baseOf(backups, logs, end, since); i >= 0 {
			why(i, "changes")
			for l := logOf(logs, &backups[i]); l != nil; l = l.Next {
				needed[l] = true
			}
		}
	}
	for _, l := range logs {
		f := Fate{Name: l.Name + changelog.Suffix, Until: l.Tail.Until, Size: l.Size}
		if needed[l] || !l.Tail.Until.Before(since) {
			f.Kept = []string{"changes"}
		}
		fates = append(fates, f)
	}
	return fates
}

// periods keeps the newest of each hour, day, week and month, as many as are wanted.
func (k Keep) periods(fates []Fate) {
	for _, p := range []struct {
		name string
		n    int
		of   func(time.Time) string
	}{
		{"hourly", k.Hourly, func(t time.Time) string { return t.Format("2006-01-02 15") }},
		{"daily", k.Daily, func(t time.Time) string { return t.Format(time.DateOnly) }},
		{"weekly", k.Weekly, func(t time.Time) string { y, w := t.ISOWeek(); return fmt.Sprint(y, w) }},
		{"monthly", k.Monthly, func(t time.Time) string { return t.Format("2006-01") }},
	} {
		last := ""
		for i := len(fates) - 1; i >= 0 && p.n > 0; i-- {
			if now := p.of(fates[i].Until.UTC()); now != last && !fates[i].Stale {
				fates[i].Kept = append(fates[i].Kept, p.name)
				last = now
				p.n--
			}
		}
	}
}

// baseOf is the newest backup from before a time whose changes lead to the end of some logs,
// or, if there is none, the first of all; -1: none leads there.
func baseOf(backups []Manifest, logs []*Log, end *Log, since time.Time) int {
	base := -1
	for i := range backups {
		l := logOf(logs, &backups[i])
		if l != nil && l.End() == end && (base < 0 || !backups[i].Taken.Add(manifest.TakenSlack).After(since)) {
			base = i
		}
	}
	return base
}

// Prune removes what Keep does not keep of one cluster, or of all if none is named, and
// returns what has become of everything. If dry is set it removes nothing. What is locked
// stays. When it is ended early, the next call does the rest.
func Prune(ctx context.Context, archive, cluster string, k Keep, dry bool) ([]Fate, error) {
	s, err := openArchive(archive)
	if err != nil {
		return nil, err
	}
	backups, err := List(ctx, archive)
	if err != nil { // what it needs is not known
		return nil, fmt.Errorf("nothing was removed because a backup is unreadable: %w; if it cannot be recovered, move its file out of the archive", err)
	}
	logs, err := changelog.All(ctx, s)
	if err != nil && !errors.Is(err, errDamaged) {
		return nil, err
	}
	named := map[string][]Manifest{}
	superseded := map[string][]Manifest{} // they must not take the place of the owner's backups
	for _, m := range backups {
		switch {
		case cluster != "" && cluster != m.Cluster:
		case m.Superseded:
			superseded[m.Cluster] = append(superseded[m.Cluster], m)
		default:
			named[m.Cluster] = append(named[m.Cluster], m)
		}
	}
	var all []Fate
	for _, backups := range superseded {
		all = append(all, k.judge(time.Now(), backups, nil)...)
	}
	for name, backups := range named { // of logs without any full backup nothing is known
		lines := ownership.Lines(lists.Map(backups, identity))
		for _, line := range slices.Compact(slices.Sorted(maps.Values(lines))) {
			other := func(l *Log) bool { return l.Head.Cluster != name || lines[l.Head.ClusterID] != line }
			all = append(all, k.judge(time.Now(),
				slices.DeleteFunc(slices.Clone(backups), func(m Manifest) bool { return lines[m.ClusterID] != line }),
				slices.DeleteFunc(slices.Clone(logs), other))...)
		}
	}
	slices.SortStableFunc(all, func(a, b Fate) int { return a.Until.Compare(b.Until) })
	for i := range all {
		if !dry && all[i].Gone() {
			if err := all[i].remove(ctx, s); err != nil {
				return all[:i], err
			}
		}
	}
	return all, nil
}

// remove takes the manifest last, so that a backup of which something is left is found again.
func (f *Fate) remove(ctx context.Context, s archive.Store) error {
	names := []string{f.Name + manifest.SnapshotSuffix, f.Name + manifest.Suffix}
	if log, ok := strings.CutSuffix(f.Name, changelog.Suffix); ok {
		all, err := changelog.Objects(ctx, s, log)
		if err != nil || len(all) == 0 {
			return err
		}
		names = all
	}
	err := s.Remove(ctx, names[0])
	if err == nil && !strings.HasSuffix(f.Name, changelog.Suffix) {
		err = s.Remove(ctx, f.Name+manifest.V2Suffix)
	}
	if err == nil {
		err = changelog.RemoveAll(ctx, s, names[1:])
	}
	if locked := new(archive.LockedError); errors.As(err, &locked) {
		f.Locked = locked.Error()
		return nil
	}
	return err
}

// PruneSummary counts what goes, for people.
func PruneSummary(all []Fate) string {
	var gone, locked int
	var size int64
	for i := range all {
		if all[i].Gone() {
			gone++
			size += all[i].Size
		}
		if all[i].Locked != "" {
			locked++
		}
	}
	text := fmt.Sprintf("%d of %d, %s", gone, len(all), bytesize.Text(size))
	if locked > 0 {
		text += fmt.Sprintf("; %d are locked and were kept", locked)
	}
	return text
}
