package retention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/records"
	"theseus/internal/ops/objectstore"
)

// Fate says whether a full backup or a log is kept. The name of a log ends with .log.
type Fate struct {
	Name    string    `json:"name"`
	Until   time.Time `json:"until"`             // the newest state in it
	Size    int64     `json:"size"`              // bytes
	Kept    []string  `json:"kept,omitempty"`    // why; empty: it is removed
	Locked  string    `json:"locked,omitempty"`  // why it had to stay nevertheless
	Stale   bool      `json:"stale,omitempty"`   // a backup that was taken without a quorum
	Damaged bool      `json:"damaged,omitempty"` // a backup that failed verification
	Ending  bool      `json:"ending,omitempty"`  // a backup that stays until an operator names it
}

// Gone reports whether it is to be removed, or has been.
func (f *Fate) Gone() bool { return len(f.Kept) == 0 && f.Locked == "" }

// The values of Fate.Kept, besides the names of the periods.
const (
	keptNewest   = "newest"
	keptVerified = "last verified"
	keptChanges  = "changes"
)

// History is the backups and logs of one cluster.
type History struct {
	Backups []manifest.Manifest // the oldest first
	Logs    []*changelog.Log
	Failed  records.Damaged
	// Unknown has the times of the backups that Backups lacks, because their manifests are damaged.
	Unknown []time.Time
	// LogOf returns the log in which the changes after a backup begin, or nil.
	LogOf func([]*changelog.Log, *manifest.Manifest) *changelog.Log
	// Writing is a log that a run may continue, however old it is. It may be nil.
	Writing *changelog.Log
}

// reasons say why backups and logs are kept, by Fate.Name.
type reasons map[string][]string

func (r reasons) add(name, why string) { r[name] = lists.AppendNew(r[name], why) }

// Judge returns the fates of the backups, and then of the logs. A damaged backup never takes the place of a good
// one. It stays as long as it would have otherwise, since an operator may repair it.
func Judge(k Keep, now time.Time, h History) []Fate {
	good := h
	good.Backups = lists.Filter(h.Backups, func(m manifest.Manifest) bool { return !h.Failed.Unusable(m.ID) })
	kept := k.choose(now, good)
	ifIntact := k.choose(now, h)
	k.keepAfterUnknown(kept, now, h)
	var fates []Fate
	for _, m := range h.Backups {
		f := Fate{Name: m.ID, Until: m.Taken, Size: m.Size, Stale: m.Stale, Kept: kept[m.ID]}
		if h.Failed.Unusable(m.ID) {
			f.Damaged = true
			f.Kept = lists.Filter(ifIntact[m.ID], func(why string) bool { return why != keptVerified })
		}
		if m.V2 != nil {
			f.Size += m.V2.Size
		}
		fates = append(fates, f)
	}
	for _, l := range h.Logs {
		name := l.Name + changelog.Suffix
		why := lists.AppendNew(kept[name], ifIntact[name]...)
		fates = append(fates, Fate{Name: name, Until: l.Tail.Until, Size: l.Size, Kept: why})
	}
	return fates
}

func (k Keep) choose(now time.Time, h History) reasons {
	kept := reasons{}
	confirmed := lists.Filter(h.Backups, func(m manifest.Manifest) bool { return !m.Stale })
	for _, p := range k.periods() {
		for _, id := range newestOfEach(confirmed, p.count, p.of) {
			kept.add(id, p.name)
		}
	}
	if n := len(h.Backups); n > 0 {
		kept.add(h.Backups[n-1].ID, keptNewest)
	}
	for _, m := range slices.Backward(confirmed) {
		if m.Proven() > 0 && !m.Disputed() {
			kept.add(m.ID, keptVerified)
			break
		}
	}
	chains := h.chains()
	since := newestState(now, confirmed, slices.Collect(maps.Keys(chains))).Add(-k.Changes)
	for _, l := range h.Logs {
		if l == h.Writing || !l.Tail.Until.Before(since) {
			kept.add(l.Name+changelog.Suffix, keptChanges)
			k.chooseBases(kept, h, chains[l], since)
		}
	}
	return kept
}

// chains groups the backups by the last log that their changes lead to.
func (h History) chains() map[*changelog.Log][]manifest.Manifest {
	chains := map[*changelog.Log][]manifest.Manifest{}
	for _, m := range h.Backups {
		if l := h.LogOf(h.Logs, &m); l != nil {
			end := l.End()
			chains[end] = append(chains[end], m)
		}
	}
	return chains
}

// newestState is the time of the newest state that can be restored. Ages count from there, so that an archive
// loses nothing while its backups fail. A time after now was written by a clock that was wrong.
func newestState(now time.Time, backups []manifest.Manifest, ends []*changelog.Log) time.Time {
	times := []time.Time{{}}
	for _, m := range backups {
		times = append(times, m.Taken)
	}
	for _, l := range ends {
		times = append(times, l.Tail.Until)
	}
	if newest := slices.MaxFunc(times, time.Time.Compare); newest.Before(now) {
		return newest
	}
	return now
}

// chooseBases keeps what a restore needs of one chain, for every point since a time.
func (k Keep) chooseBases(kept reasons, h History, chain []manifest.Manifest, since time.Time) {
	if len(chain) == 0 {
		return
	}
	for len(chain) > 1 && !chain[1].Taken.Add(manifest.TakenSlack).After(since) {
		chain = chain[1:]
	}
	kept.add(chain[0].ID, keptChanges)
	for l := h.LogOf(h.Logs, &chain[0]); l != nil; l = l.Next {
		kept.add(l.Name+changelog.Suffix, keptChanges)
	}
	// Later backups take over as time passes. Without them, the first backup and all logs would stay for good.
	step := func(t time.Time) string { return t.Truncate(k.baseEvery()).String() }
	for _, id := range newestOfEach(chain, len(chain), step) {
		kept.add(id, keptChanges)
	}
	for i, m := range chain {
		if h.Failed[m.ID].Part == records.Changes { // only the next backup leads past the damage
			kept.add(m.ID, keptChanges)
			kept.add(chain[min(i+1, len(chain)-1)].ID, keptChanges)
		}
	}
}

// baseEvery is the time between the backups that Changes keeps. It bounds both the changes that a restore
// replays, and how much longer than asked they are kept.
func (k Keep) baseEvery() time.Duration {
	if k.Changes > 2*week {
		return week
	}
	return min(max(k.Changes, minChanges), day)
}

// period is one of the counts of a policy.
type period struct {
	name  string
	count int
	of    func(time.Time) string // names the period that a time is in
}

func (k Keep) periods() []period {
	return []period{
		{"hourly", k.Hourly, func(t time.Time) string { return t.Format("2006-01-02 15") }},
		{"daily", k.Daily, func(t time.Time) string { return t.Format(time.DateOnly) }},
		{"weekly", k.Weekly, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{"monthly", k.Monthly, func(t time.Time) string { return t.Format("2006-01") }},
	}
}

// newestOfEach returns the newest backup of each of the last n periods that have one.
func newestOfEach(backups []manifest.Manifest, n int, periodOf func(time.Time) string) (ids []string) {
	last := ""
	for _, m := range slices.Backward(backups) {
		if p := periodOf(m.Taken.UTC()); p != last && len(ids) < n {
			ids = append(ids, m.ID)
			last = p
		}
	}
	return ids
}

// orphanAge is far longer than a backup takes between its snapshot and its manifest.
const orphanAge = week

// Orphans returns the snapshots and v2 stores in a listing whose backup never got its manifest, if they are a
// week older than a good backup of their cluster.
func Orphans(objects []objectstore.Object, good []manifest.Manifest) []Fate {
	found := map[string]Fate{}
	complete := map[string]bool{}
	for _, o := range objects {
		name, _ := manifest.ParseName(o.Name)
		replaces := func(m manifest.Manifest) bool {
			return m.Cluster == name.Cluster && m.Taken.Sub(name.Time) > orphanAge
		}
		switch name.Suffix {
		case manifest.Suffix:
			complete[name.ID] = true
		case manifest.SnapshotSuffix, manifest.V2Suffix:
			if slices.ContainsFunc(good, replaces) {
				found[name.ID] = Fate{Name: name.ID, Until: name.Time, Size: found[name.ID].Size + o.Size}
			}
		}
	}
	return lists.Filter(slices.Collect(maps.Values(found)), func(f Fate) bool { return !complete[f.Name] })
}

// Damaged returns the fates of the backups in a listing whose own files failed verification. One is removed if
// its cluster has a newer good backup.
func Damaged(objects []objectstore.Object, good []manifest.Manifest, failed records.Damaged) []Fate {
	found := map[string]Fate{}
	for _, o := range objects {
		name, _ := manifest.ParseName(o.Name)
		if !failed.Unusable(name.ID) {
			continue
		}
		f := Fate{Name: name.ID, Until: name.Time, Size: found[name.ID].Size + o.Size, Damaged: true}
		replaces := func(m manifest.Manifest) bool { return m.Cluster == name.Cluster && !m.Taken.Before(name.Time) }
		if !slices.ContainsFunc(good, replaces) {
			f.Kept = []string{keptNewest}
		}
		found[name.ID] = f
	}
	return slices.Collect(maps.Values(found))
}
