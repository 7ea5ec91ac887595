package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
)

// cluster returns the copies of a cluster with one voter for each word. The word is a log, in which each letter
// writes a new key, and "-" stands for a member without data. A capital is a value that has changed on disk.
func cluster(words string) (all []Copy) {
	var voters []uint64
	var contents []Contents
	for i, word := range strings.Fields(words) {
		if voters = append(voters, uint64(i+1)); word == "-" {
			continue
		}
		var records []Record
		for k, value := range word {
			records = append(records, Record{Key: uint64(k), Revision: int64(k + 2), Sum: uint32(value)})
		}
		c := Copy{Name: fmt.Sprint("m", i+1), Revision: int64(len(word) + 1)}
		c.Log = Log{ClusterID: 7, MemberID: uint64(i + 1), LastTerm: 2, LastIndex: uint64(len(word))}
		c.History = History{Commit: 1, Entries: []EntrySum{{Term: 2, Sum: 1}}}
		all, contents = append(all, c), append(contents, NewContents(records, 0))
	}
	for i := range all {
		c := &all[i]
		c.Voters, c.Values = voters, Values{Digest: contents[i].Digest(c.Revision), Disputes: map[string]Dispute{}}
		for k, other := range all {
			if d := contents[i].Compare(contents[k], CommonRevision(*c, other)); d.Differ > 0 {
				c.Values.Disputes[other.Name] = d
			}
		}
	}
	return all
}

func TestChoose(t *testing.T) {
	noLogs := func(all []Copy) {
		for i := range all {
			all[i].History.Entries = nil
		}
	}
	for name, c := range map[string]struct {
		logs   string
		change func([]Copy)
		want   string // the source, whether it is complete, and who is outvoted; or a part of the conflict
	}{
		"the newest log":                 {logs: "abc abcd ab", want: "m2 true []"},
		"a minority":                     {logs: "abc - -", want: "m1 false []"},
		"the newest has a changed value": {logs: "aBcd abc abc", want: "m2 true [m1]"},
		"another one has":                {logs: "abcd aBc abc", want: "m1 true [m2]"},
		"two of five":                    {logs: "Abcd aBcd abc abc abc", want: "m3 true [m1 m2]"},
		"it may have the last writes":    {logs: "aBcd abc abc - -", want: "m2 false [m1]"},
		"the majority has its writes":    {logs: "aBc abcd abc - -", want: "m2 true [m1]"},
		"one against one":                {logs: "aBcd abc -", want: "m1 and m2 differ in 1 key at revision 4"},
		"two against two":                {logs: "aBc aBc abc abc", want: "no majority"},
		"all differ":                     {logs: "Abc aBc abc", want: "no majority"},
		"the third lacks the key":        {logs: "abC abc a", want: "no majority"},
		"a copied directory":             {logs: "abc aBc aBc", change: func(all []Copy) { all[2].MemberID = 2 }, want: "no majority"},
		"a suspect has no vote":          {logs: "abc aBc aBc", change: func(all []Copy) { all[2].Doubt = "fenced" }, want: "no majority"},
		"no majority between histories": {
			logs: "abc aBc aBc", change: func(all []Copy) { all[0].History.Entries = []EntrySum{{Term: 2, Sum: 9}} }, want: "different histories",
		},
		"damage beyond the logs":     {logs: "aBcd abc abc", change: noLogs, want: "m2 true [m1]"},
		"an installer has run again": {logs: "ABCD ABCD abc", change: noLogs, want: "differ in 3 keys"},
	} {
		all := cluster(c.logs)
		if c.change != nil {
			c.change(all)
		}
		choice := Choose(all)
		got := choice.Conflict
		if got == "" {
			got = fmt.Sprint(choice.Source, " ", choice.Complete, " ", slices.Sorted(maps.Keys(choice.Outvoted)))
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLossesOfTheFirstMember(t *testing.T) {
	for name, c := range map[string]struct {
		logs   string
		change func(second *Copy)
		lost   []string
	}{
		"it is the newest":            {logs: "abc ab -"},
		"others have later writes":    {logs: "ab abc abcd", lost: []string{"m2", "m3"}},
		"only an election":            {logs: "ab ab -", change: func(c *Copy) { c.LastTerm++ }},
		"a later user":                {logs: "ab ab -", change: func(c *Copy) { c.LastIndex++; c.AuthRevision = 2 }, lost: []string{"m2"}},
		"perhaps a v2 write":          {logs: "ab ab -", change: func(c *Copy) { c.LastIndex++; c.HasV2 = true }, lost: []string{"m2"}},
		"it is outvoted":              {logs: "aBcd abc abc", lost: []string{"m2", "m3"}},
		"no majority":                 {logs: "abcd aBc -", lost: []string{"m2"}},
		"a write in flight":           {logs: "abc aBcd abc"},
		"one that a quorum may have":  {logs: "abc aBcd abc - -", lost: []string{"m2"}},
		"another cluster":             {logs: "abc x -", change: func(c *Copy) { c.ClusterID = 8 }, lost: []string{"m2"}},
		"one without any write":       {logs: "abc x -", change: func(c *Copy) { c.ClusterID, c.Revision = 8, 1 }},
		"rebuilt data that never ran": {logs: "abc wxyz -", change: func(c *Copy) { c.Unused, c.Removed = true, []uint64{1} }},
	} {
		all := cluster(c.logs)
		if c.change != nil {
			c.change(&all[1])
		}
		losses := Losses(all[0], all, Choose(all))
		if !slices.Equal(lists.Map(losses, func(l Loss) string { return l.Member }), c.lost) {
			t.Errorf("%s: got %+v, want losses of %v", name, losses, c.lost)
		}
	}
}

func TestCompletingARebuildLosesOnlyWhatCameAfterIt(t *testing.T) {
	for term, want := range map[uint64]int{2: 0, 3: 1} {
		all := cluster("ab abc -")
		all[0].Unused, all[0].Removed, all[0].LastTerm = true, []uint64{2}, 2+TermGap
		all[1].LastTerm = term
		if losses := Losses(all[0], all, Choose(all)); len(losses) != want {
			t.Errorf("the old cluster has reached term %d: got %+v", term, losses)
		}
	}
}

func TestCompareContents(t *testing.T) {
	put := func(key uint64, revision int64, sum uint32) Record {
		return Record{Key: key, Revision: revision, Sum: sum}
	}
	whole := []Record{put(1, 2, 10), put(2, 3, 20), put(3, 4, 30), put(2, 5, 0)}
	for name, c := range map[string]struct {
		records   []Record
		compacted int64
		differ    int
	}{
		"it has gone on":            {records: append(slices.Clone(whole), put(1, 6, 11), put(3, 7, 0))},
		"a compacted deletion":      {records: []Record{put(1, 2, 10), put(3, 4, 30)}, compacted: 5},
		"a changed value":           {records: []Record{put(1, 2, 99), put(3, 4, 30)}, compacted: 5, differ: 1},
		"a lost key":                {records: []Record{put(3, 4, 30)}, compacted: 5, differ: 1},
		"a lost deletion":           {records: whole[:3], differ: 1},
		"compacted beyond it":       {records: []Record{put(3, 4, 30), put(1, 8, 11)}, compacted: 9},
		"changed, compacted beyond": {records: []Record{put(3, 4, 99), put(1, 8, 11)}, compacted: 9, differ: 1},
	} {
		a, b := NewContents(slices.Clone(whole), 0), NewContents(slices.Clone(c.records), c.compacted)
		if there, back := a.Compare(b, 5), b.Compare(a, 5); there.Differ != c.differ || back.Differ != c.differ {
			t.Errorf("%s: %d and %d keys differ, want %d", name, there.Differ, back.Differ, c.differ)
		}
	}
}
