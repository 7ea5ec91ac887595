package replica

import (
	"cmp"
	"hash/fnv"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// historyKeys bounds the keys of a [History].
const historyKeys = 4096

// History is a sample of what a member knew to be committed. Members that lose their data and are
// started again get their old IDs and may reach the old terms, so only the contents tell them apart.
type History struct {
	Commit  uint64
	Entries []EntrySum // the last ones up to Commit

	Revision int64    // at Commit
	Keys     []KeySum // the oldest keys at Revision
	Horizon  int64    // Keys has every key that was created up to this revision
}

// EntrySum stands for a log entry.
type EntrySum struct {
	Term uint64
	Sum  uint32
}

// KeySum stands for a key.
type KeySum struct {
	Name              uint64 // its hash
	Created, Modified int64
}

// Kinship says whether two members have the same past.
type Kinship int

// The results of [History.Compare].
const (
	Unknown  Kinship = iota // they have neither an entry nor a key in common
	Shared                  // one history continues the other
	Diverged                // they have committed different things
)

// Compare relates the histories of two members of one generation.
func (h History) Compare(other History) Kinship {
	older, newer := h, other
	if older.Commit > newer.Commit {
		older, newer = newer, older
	}
	a, b := overlap(older, newer)
	agree, conflict := older.MatchKeys(newer)
	switch {
	case older.Revision > newer.Revision, !slices.Equal(a, b), conflict > 0:
		return Diverged
	case len(a) > 0, agree > 0, len(older.Keys) == 0: // without keys, the older one has nothing to lose
		return Shared
	}
	return Unknown
}

// CompareLogs looks at the entries that both histories have. common reports an equal one that a second
// bootstrap would not repeat: it comes after term 1 and is not empty. differ reports an unequal one.
func (h History) CompareLogs(other History) (common, differ bool) {
	if h.Commit > other.Commit {
		h, other = other, h
	}
	a, b := overlap(h, other)
	for i, e := range a {
		common = common || (e == b[i] && e.Term > 1 && e.Sum != 0)
	}
	return common, !slices.Equal(a, b)
}

// overlap returns the entries of each history at the indexes that both have.
func overlap(older, newer History) (a, b []EntrySum) {
	ahead := min(newer.Commit-older.Commit, uint64(len(newer.Entries)))
	a, b = older.Entries, newer.Entries[:uint64(len(newer.Entries))-ahead]
	n := min(len(a), len(b))
	return a[len(a)-n:], b[len(b)-n:]
}

// MatchKeys counts the keys of a newer history that agree with h, and those that contradict it. A key
// has existed at every revision since it was created, and has been the same since it was modified.
func (h History) MatchKeys(newer History) (agree, conflict int) {
	had := map[uint64]KeySum{}
	for _, k := range h.Keys {
		had[k.Name] = k
	}
	for _, k := range newer.Keys {
		if k.Created > h.Horizon {
			continue
		}
		if was := had[k.Name]; was.Created != k.Created || (k.Modified <= h.Revision && was != k) {
			conflict++
		} else {
			agree++
		}
	}
	return agree, conflict
}

// SampleHistory describes the committed entries, and a store that has applied them and is at a revision. keys calls
// its argument with each key of that store.
func SampleHistory(commit uint64, committed []EntrySum, revision int64, keys func(func(*mvccpb.KeyValue)) error) (History, error) {
	h := History{Commit: commit, Entries: committed, Revision: revision, Horizon: revision}
	err := keys(func(k *mvccpb.KeyValue) {
		name := fnv.New64a()
		name.Write(k.Key)
		h.Keys = append(h.Keys, KeySum{Name: name.Sum64(), Created: k.CreateRevision, Modified: k.ModRevision})
		if len(h.Keys) == 2*historyKeys {
			h.keepOldest()
		}
	})
	h.keepOldest()
	return h, err
}

func (h *History) keepOldest() {
	if len(h.Keys) > historyKeys {
		slices.SortFunc(h.Keys, func(a, b KeySum) int { return cmp.Compare(a.Created, b.Created) })
		h.Keys, h.Horizon = h.Keys[:historyKeys], min(h.Horizon, h.Keys[historyKeys].Created-1)
	}
}
