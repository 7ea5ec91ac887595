package salvage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"theseus/internal/etcd/raftpb"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage/merge"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/machine"
	"theseus/internal/storage/wal"
)

// Ranked says how much is left of a member.
type Ranked struct {
	Member
	ID uint64 // 0 if it is unknown
	// Records and Entries count what can be read in its database and its log.
	Records, Entries int
	// Last is the position of its last readable entry, or of its database.
	Last machine.Position
	// Revision is that of the newest put that can be read in its database.
	Revision int64
}

// IsEmpty reports whether nothing is left that a client has written.
func (r Ranked) IsEmpty() bool {
	return r.Records == 0 && (r.Entries == 0 || r.Last.Term <= bootstrapTerm)
}

// Rank sorts members by how much is left of them, and groups those that have one history. The best member
// and its group come first. A member joins a group only if its contents prove that, or if it is empty.
func Rank(ctx context.Context, members []Member) (histories [][]Ranked, err error) {
	var rest []*surveyed
	for _, m := range members {
		s, err := survey(ctx, m)
		if err != nil {
			return nil, fmt.Errorf("read the data of %s: %w", m.Name, err)
		}
		rest = append(rest, s)
	}
	slices.SortStableFunc(rest, (*surveyed).before)
	for len(rest) > 0 {
		var group []*surveyed
		if group, rest, err = takeHistory(rest); err != nil {
			return nil, err
		}
		slices.SortStableFunc(group, (*surveyed).before)
		var ranked []Ranked
		for _, s := range group {
			ranked = append(ranked, s.Ranked)
		}
		histories = append(histories, ranked)
	}
	return histories, nil
}

// surveyed is a member with what its history is judged by.
type surveyed struct {
	Ranked
	files
	outline merge.Outline
}

func survey(ctx context.Context, m Member) (s *surveyed, err error) {
	s = &surveyed{}
	if s.files, err = readFiles(m); err != nil {
		return nil, err
	}
	stored, err := storedPosition(m)
	if err := errors.Join(err, sweepFile(ctx, filepath.Join(m.DataDir, ownName), s.outline.Add)); err != nil {
		return nil, err
	}
	s.Ranked = Ranked{Member: m, ID: s.owner.NodeID, Records: s.outline.Records(), Entries: len(s.log.Entries), Last: lastEntry(s.log)}
	s.Revision = s.outline.Newest()
	if s.Entries == 0 {
		s.Last = stored
	}
	return s, nil
}

func (s *surveyed) before(other *surveyed) int {
	return cmp.Or(
		cmp.Compare(other.Records, s.Records), cmp.Compare(other.Last.Term, s.Last.Term),
		cmp.Compare(other.Last.Index, s.Last.Index), cmp.Compare(other.Entries, s.Entries))
}

// storedPosition returns the last entry that a member's database has applied, or zero if that or its term is unknown.
func storedPosition(m Member) (at machine.Position, err error) {
	file, err := openPages(filepath.Join(m.DataDir, ownName))
	if err != nil {
		return at, err
	}
	defer file.close()
	if roots, _ := file.Roots(); len(roots) > 0 {
		if c := readCommit(file, roots[0]); c.term > bootstrapTerm {
			at = machine.Position{Index: c.index, Term: c.term}
		}
	}
	return at, file.Err()
}

// takeHistory returns the first member with those that share its history, and the others. A member that has nothing
// in common with the first may have with one that joins it.
func takeHistory(members []*surveyed) (group, rest []*surveyed, err error) {
	group, rest = []*surveyed{members[0]}, slices.Clone(members[1:])
	for i := 0; i < len(rest); i++ {
		kinship := replica.Unknown
		for _, in := range group {
			k, err := relate(in, rest[i])
			if err != nil {
				return nil, nil, err
			}
			kinship = max(kinship, k) // one contradiction is enough
		}
		if kinship == replica.Shared || (kinship == replica.Unknown && rest[i].IsEmpty()) {
			group = append(group, rest[i])
			rest = slices.Delete(rest, i, i+1)
			i = -1
		}
	}
	return group, rest, nil
}

// relate compares two members by their logs, by their records, and by the records of one with the log of the other.
func relate(a, b *surveyed) (replica.Kinship, error) {
	otherCluster := a.owner.ClusterID != b.owner.ClusterID && a.owner.ClusterID != 0 && b.owner.ClusterID != 0
	rebuilt := a.Last.Term > 0 && b.Last.Term > 0 && (rebuild.Separates(a.Last, b.Last) || rebuild.Separates(b.Last, a.Last))
	if otherCluster || rebuilt {
		return replica.Diverged, nil
	}
	if kinship, err := relateLogs(a.log, b.log); err != nil || kinship != replica.Unknown {
		return kinship, err
	}
	switch records := a.outline.Compare(&b.outline); {
	case records.Forked:
		return replica.Diverged, nil
	case records.Shared > 0:
		return replica.Shared, nil
	}
	for _, pair := range [][2]*surveyed{{a, b}, {b, a}} {
		if logged, err := sharePuts(pair[0].log, &pair[1].outline); err != nil || logged {
			return replica.Shared, err
		}
	}
	return replica.Unknown, nil
}

// sampledEntries is how many entries with a request two logs are compared by.
const sampledEntries = 16

// relateLogs looks at the indexes that two logs have. Members that were started empty repeat the terms and the
// indexes of the old cluster, but not its requests, which carry the time.
func relateLogs(a, b *wal.Remains) (replica.Kinship, error) {
	equal := 0
	for _, ours := range slices.Backward(a.Entries) {
		at, found := b.Find(ours.Index)
		if !found {
			continue
		}
		theirs := b.Entries[at]
		if ours.Term != theirs.Term && ours.Committed && theirs.Committed {
			return replica.Diverged, nil
		}
		if ours.Term != theirs.Term || ours.Term == bootstrapTerm || equal == sampledEntries {
			continue
		}
		x, ourErr := loadOne(a, ours)
		y, theirErr := loadOne(b, theirs)
		if err := errors.Join(ourErr, theirErr); err != nil || !bytes.Equal(x.Data, y.Data) {
			return replica.Diverged, err
		}
		if len(x.Data) > 0 {
			equal++
		}
	}
	if equal > 0 {
		return replica.Shared, nil
	}
	return replica.Unknown, nil
}

func loadOne(log *wal.Remains, e wal.Remnant) (entry raftpb.Entry, err error) {
	for entry, err = range log.Load([]wal.Remnant{e}) {
	}
	return entry, err
}

// sharePuts reports whether a log has most of the last puts of a database, or the reverse: either may be behind.
func sharePuts(log *wal.Remains, stored *merge.Outline) (bool, error) {
	missing := stored.LastPuts(samplePuts)
	total := len(missing)
	var last []merge.Put
	for e, err := range log.Load(log.Entries) {
		if err != nil {
			return false, err
		}
		for _, w := range writesOf(e) {
			if put := merge.PutOf(w.key, w.value); !w.deletes {
				missing = slices.DeleteFunc(missing, func(p merge.Put) bool { return p == put })
				last = append(last[max(len(last)-samplePuts+1, 0):], put)
			}
		}
	}
	return 2*len(missing) < total || stored.HasMost(last), nil
}

// readMembers reads the files of the member, and adds those of the others.
func (r *run) readMembers() (err error) {
	own := Member{DataDir: r.DataDir, WALDir: r.WALDir, Name: r.Name}
	if r.files, err = readFiles(own); err != nil {
		return err
	}
	if len(r.Others) > 0 {
		err = r.addOthers(own)
	}
	r.readMembership()
	return err
}

func (r *run) addOthers(own Member) error {
	logs := []*wal.Remains{r.log}
	for _, m := range r.Others {
		f, err := readFiles(m)
		if err != nil {
			return fmt.Errorf("read the data of %s: %w", m.Name, err)
		}
		for _, text := range f.damage {
			r.notef("%s: %s", m.Name, text)
		}
		logs = append(logs, f.log)
		r.snapshots = append(r.snapshots, f.snapshots...)
		r.owner.ClusterID = cmp.Or(r.owner.ClusterID, f.owner.ClusterID)
	}
	slices.SortStableFunc(r.snapshots, func(a, b raftpb.Snapshot) int { return cmp.Compare(b.Metadata.Index, a.Metadata.Index) })
	var committed []machine.Position
	for _, s := range r.snapshots {
		committed = append(committed, machine.Position{Index: s.Metadata.Index, Term: s.Metadata.Term})
	}
	for _, m := range append([]Member{own}, r.Others...) {
		at, err := storedPosition(m)
		if err != nil {
			return err
		}
		if at.Index > 0 {
			committed = append(committed, at)
		}
	}
	r.log = combineLogs(logs, committed)
	return nil
}
