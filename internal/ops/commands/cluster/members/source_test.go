package members

import (
	"slices"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/commands/cluster/recovery"
	"theseus/internal/ops/data/rebuild"
	copies "theseus/internal/ops/judge/replica"
)

// sampled has one key and three members, and a log that ends at commit.
func sampled(commit, key uint64, sums ...uint32) (s recovery.Sample) {
	s.MemberID, s.Commit, s.Members = 1, commit, slices.Grow(s.Members, 3)[:3]
	s.History = copies.History{Commit: commit, Revision: 5, Horizon: 5}
	s.History.Keys = []copies.KeySum{{Name: key, Created: 2, Modified: 2}}
	for _, sum := range sums {
		s.History.Entries = append(s.History.Entries, copies.EntrySum{Term: 2, Sum: sum})
	}
	return s
}

func TestEstranged(t *testing.T) {
	own := sampled(10, 1, 0, 9, 10)
	alone, rebuilt, emptied := own, sampled(99, 7), sampled(99, 7)
	alone.Members, rebuilt.Removed, emptied.History.Keys = own.Members[:1], []uint64{1}, nil
	damaged, sound := sampled(10, 1), sampled(99, 1, 99)
	damaged.History.Keys = []copies.KeySum{{Name: 1, Created: 2}, {Name: 2, Created: 3}}
	sound.History.Keys = append(slices.Clone(damaged.History.Keys), copies.KeySum{Name: 3, Created: 4})
	for name, c := range map[string]struct {
		own, live recovery.Sample
		refused   bool
	}{
		"it lags":                     {own, sampled(11, 1, 9, 10, 11), false},
		"it lags beyond the log":      {own, sampled(99, 1, 99), false},
		"its database has diverged":   {own, sampled(11, 7, 9, 10, 11), false},
		"it lacks a key, and a log":   {damaged, sound, false},
		"it was forced to be alone":   {alone, sampled(11, 1, 9, 77, 11), false},
		"the cluster was rebuilt":     {own, rebuilt, false},
		"the same keys, written anew": {own, sampled(11, 1, 0, 66, 77, 88), true},
		"alone, with no common past":  {alone, sampled(11, 1, 0, 66, 77, 88), true},
		"the live log is shorter":     {own, sampled(5, 1, 5), true},
		"other keys beyond the log":   {own, sampled(99, 7, 99), true},
		"nothing in common":           {own, emptied, true},
	} {
		if why := estranged(c.own, c.live, c.live.Commit); (why != "") != c.refused {
			t.Errorf("%s: got %q, want a refusal: %v", name, why, c.refused)
		}
	}
}

func TestDamagedLogBeyondTheLeader(t *testing.T) {
	leader := facts.Member{Term: 3, Index: 50}
	for log, want := range map[rebuild.Log]bool{
		{}: false, {LastTerm: 3, LastIndex: 50}: false, {LastTerm: 2, LastIndex: 900}: true, {LastTerm: 4, LastIndex: 9}: true,
	} {
		if got := endsBeyond(recovery.Sample{Log: log}, leader); got != want {
			t.Errorf("%+v: got %v", log, got)
		}
	}
}

func TestDataOfAnotherCluster(t *testing.T) {
	withKeys := func(s recovery.Sample, n int64) recovery.Sample { s.Keys = n; return s }
	own := withKeys(sampled(10, 1), 100)
	for name, c := range map[string]struct {
		live recovery.Sample
		want bool
	}{
		"the others were started empty": {withKeys(sampled(5, 7), 3), true},
		"it was started empty":          {withKeys(sampled(99, 7), 900), false},
		"the others were restored":      {withKeys(sampled(5, 1), 90), false},
	} {
		if got := outweighs(own, c.live); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
