package replica

import "testing"

func TestCompareHistories(t *testing.T) {
	log := func(sums ...uint32) (entries []EntrySum) {
		for _, sum := range sums {
			entries = append(entries, EntrySum{Term: 2, Sum: sum})
		}
		return entries
	}
	older := History{Commit: 10, Entries: log(8, 9, 10), Revision: 5, Horizon: 5, Keys: []KeySum{{1, 2, 4}}}
	for name, c := range map[string]struct {
		newer History
		want  Kinship
	}{
		"the log goes on":      {History{Commit: 11, Entries: log(9, 10, 11), Revision: 6}, Shared},
		"another entry":        {History{Commit: 11, Entries: log(9, 77, 11), Revision: 6}, Diverged},
		"a lower revision":     {History{Commit: 99, Revision: 4}, Diverged},
		"a key is unchanged":   {History{Commit: 99, Revision: 50, Keys: []KeySum{{1, 2, 4}}}, Shared},
		"a key was written":    {History{Commit: 99, Revision: 50, Keys: []KeySum{{1, 2, 40}}}, Shared},
		"another past of it":   {History{Commit: 99, Revision: 50, Keys: []KeySum{{1, 2, 3}}}, Diverged},
		"another key":          {History{Commit: 99, Revision: 50, Keys: []KeySum{{7, 2, 40}}}, Diverged},
		"nothing is in common": {History{Commit: 99, Revision: 50, Keys: []KeySum{{1, 9, 9}}}, Unknown},
	} {
		if got, back := older.Compare(c.newer), c.newer.Compare(older); got != c.want || back != c.want {
			t.Errorf("%s: got %d and %d, want %d", name, got, back, c.want)
		}
	}
}

func TestHistoryKeepsTheOldestKeys(t *testing.T) {
	h := History{Horizon: 1 << 20}
	for i := range int64(historyKeys + 10) {
		h.Keys = append(h.Keys, KeySum{Created: historyKeys + 10 - i})
	}
	if h.keepOldest(); len(h.Keys) != historyKeys || h.Horizon != historyKeys {
		t.Errorf("%d keys up to revision %d", len(h.Keys), h.Horizon)
	}
}
