package backup

// This file finds the breaks in a cluster's history, before which retention keeps the last state. Unlike the endings
// that raise alarms, they do not depend on how much the new data resembles the old.

import (
	"context"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/records"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/storage/timeline"
)

// transition leads from the last archived state before a confirmed full backup to that backup.
type transition struct {
	from     index.Base
	previous *manifest.Manifest // the last confirmed backup, or a stale one if there is none
	to       *manifest.Manifest
	logged   bool // the archive has every change in between
}

func lineOf(m *manifest.Manifest) records.Line {
	if m.Separate {
		return records.Line(m.ClusterID)
	}
	return 0
}

// transitions uses the manifests and logs that have been read so far.
func (p *past) transitions() (all []transition) {
	logs := p.cluster.Logs()
	open := map[records.Line]transition{}
	for _, m := range p.cluster.Backups() {
		if time.Until(m.Taken) > clockSkew {
			continue
		}
		t, begun := open[lineOf(&m)]
		own := index.Base{Backup: &m}
		if m.Log != "" {
			own.Log = index.LogOf(logs, &m)
		}
		next := transition{from: own, previous: &m}
		switch {
		case !begun:
		case m.Stale && m.Revision <= t.from.End().Revision:
			continue
		case m.Stale:
			next.previous = t.previous
		default:
			t.to = &m
			if t.from.Log != nil && !t.from.EndsBefore(&m) {
				t.logged = t.from.End().Revision >= m.Revision
				if m.Log == "" && t.from.End().Revision > m.Revision { // it was taken beside the log
					next.from = t.from
				}
				t.from = index.Base{Backup: t.previous}
			}
			all = append(all, t)
		}
		open[lineOf(&m)] = next
	}
	return all
}

// ending describes the state before the transition.
func (t transition) ending() lineage.Ending {
	e := endingOf(t.from, t.to)
	e.Revision = t.from.End().Revision
	e.Keys = t.from.Backup.Keys
	return e
}

func (t transition) mark() records.Break {
	return records.Began(lineOf(t.to), t.from.Backup.Taken, t.to.Taken)
}

func (t transition) markedIn(marks records.Breaks) bool {
	return marks.Breaks(lineOf(t.to), t.previous.Taken, t.to.Taken)
}

// settled reports whether the state before the transition needs no protection, even if the history breaks there.
func (t transition) settled(marks records.Breaks, ended lineage.Endings) bool {
	last := t.from.Backup
	name, dated := manifest.ParseName(t.to.ID)
	covers := func(e lineage.Ending) bool { // it may reach the same state from another backup
		between := last.Taken.Add(time.Second).Before(e.Replaced) && !e.Replaced.After(t.to.Taken)
		return e.Backup == last.ID || (between && !last.Separate && e.Changes && e.Revision == t.from.End().Revision)
	}
	switch {
	case slices.ContainsFunc(ended, covers), marks.Releases(lineOf(last), last.Taken, t.to.Taken):
		return true
	case t.from.End().Revision <= 1 && last.V2 == nil: // nothing was ever written
		return true
	case t.markedIn(marks):
		return false
	}
	concurrent := dated && name.Time.Before(t.previous.Taken) && t.to.Term == t.previous.Term
	return concurrent || restoredByTheseus(t.previous, t.to)
}

// showsBreak looks at the marks, the manifests and the ends of the logs.
func (t transition) showsBreak(marks records.Breaks) bool {
	if t.markedIn(marks) || (t.to.Lineage != nil && t.to.Lineage.Break) {
		return true
	}
	previous := stateOf(t.previous)
	if t.previous.Stale { // a member without a quorum raises its term alone
		previous.Term = 0
	}
	return t.to.Revision < t.from.End().Revision || previous.Diverges(stateOf(t.to))
}

// restoredByTheseus reports whether a backup is of a cluster that a Theseus command has restored or recovered since an
// earlier one. A raised term alone is no proof: failed elections raise it too, and a Theseus member takes its term
// from the clock after a restore by any tool.
func restoredByTheseus(earlier, m *manifest.Manifest) bool {
	if !stateOf(earlier).RestoredAs(stateOf(m)) {
		return false
	}
	jumped := m.Revision >= earlier.Revision+KubernetesBump-1 || replica.ReachedClock(earlier.Revision, earlier.Taken, m.Revision)
	return jumped || (onlyEtcd(m) && m.Term >= timeline.ClockTerm(earlier.Taken))
}

func onlyEtcd(m *manifest.Manifest) bool {
	server, err := version.Parse(m.Versions.Server)
	return err == nil && server.Less(version.V3_7)
}

// raisedByTheseus reports whether a raised term is that of a restore by Theseus. It decides about alarms and removes
// nothing, so unlike [restoredByTheseus] it accepts a jump from an earlier point, and restores without a jump.
func raisedByTheseus(earlier, m *manifest.Manifest) bool {
	switch {
	case restoredByTheseus(earlier, m), m.Revision >= earlier.Revision+KubernetesBump/2:
		return true
	case m.Term < timeline.ClockTerm(earlier.Taken):
		return m.Term >= earlier.Term+rebuild.TermGap // beyond what failed elections add
	}
	return m.Term >= timeline.ClockTerm(m.Taken)+timeline.TermMargin // ahead of what a member takes from the clock
}

// breaks returns the last states before the breaks among some transitions, except those that are endings already.
func (p *past) breaks(ctx context.Context, among []transition) (all lineage.Endings, _ error) {
	if len(among) == 0 {
		return nil, nil
	}
	marks, err := records.ListBreaks(ctx, p.store, p.cluster.Name)
	for _, t := range among {
		if !t.settled(marks, p.endings(ctx)) && t.showsBreak(marks) {
			all = append(all, t.ending())
		}
	}
	return all, err
}

// keptStates returns the states that retention keeps until an operator names them. It reads all manifests, and the
// ends of all logs.
func (p *past) keptStates(ctx context.Context) (lineage.Endings, error) {
	p.cluster.ReadAll(ctx)
	p.cluster.AllLogs(ctx)
	all, err := p.breaks(ctx, p.transitions())
	return slices.Concat(p.endings(ctx), all), err
}

// breakAt returns the state before a break that a time names, or nil.
func (p *past) breakAt(ctx context.Context, at Point) *lineage.Ending {
	_, _ = p.cluster.Find(ctx, index.Point(at)) // only to read the manifests and logs of that time
	named := func(t transition) bool { return !t.to.Separate && !t.logged && t.ending().Until.Equal(at.Time) }
	all, _ := p.breaks(ctx, lists.Filter(p.transitions(), named)) // without the marks, the time has its usual meaning
	if len(all) == 0 {
		return nil
	}
	return &all[0]
}

// missingLog is [index.Cluster.MissingLog]. It looks for breaks only if they may explain why older logs remain.
func (p *past) missingLog(ctx context.Context, m *manifest.Manifest) error {
	if p.cluster.MissingLog(ctx, m, p.endings(ctx)) == nil {
		return nil
	}
	kept, err := p.keptStates(ctx)
	if err != nil {
		return err
	}
	return p.cluster.MissingLog(ctx, m, kept)
}
