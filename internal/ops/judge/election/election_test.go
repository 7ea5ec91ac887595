package election

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
)

// fieldOf reads members such as "2/40" (term and index), or "?" without a log. The suffixes are "+" for running, "~"
// for looping, "!" for one that is not to start, and "L" for a learner. All entries are committed, and each
// log begins with a snapshot of its last one.
func fieldOf(t *testing.T, text string, change func([]Member)) (f Field, pending []string) {
	t.Helper()
	words := strings.Fields(text)
	var voters []uint64
	for i, word := range words {
		if !strings.Contains(word, "L") {
			voters = append(voters, uint64(i+1))
		}
	}
	var all []Member
	for i, word := range words {
		m := Member{Name: fmt.Sprint("m", i+1)}
		if strings.Contains(word, "+") {
			m.State = Running
		} else if strings.Contains(word, "~") {
			m.State = Looping
		}
		if word[0] != '?' {
			var last facts.Position
			if _, err := fmt.Sscanf(word, "%d/%d", &last.Term, &last.Index); err != nil {
				t.Fatal(err)
			}
			m.Log = facts.RaftLog{ID: uint64(i + 1), ClusterID: 9, Voters: voters}
			m.Log.Append(last, true)
		}
		if all = append(all, m); !strings.ContainsAny(word, "+!") {
			pending = append(pending, m.Name)
		}
	}
	if change != nil {
		change(all)
	}
	return Of(all), pending
}

// unsnapped gives the logs all their entries.
func unsnapped(all []Member) {
	for i := range all {
		all[i].Log.Terms = []facts.Position{{Term: 1, Index: 1}, {Term: 2, Index: 4}}
	}
}

func TestOrder(t *testing.T) {
	for _, c := range []struct {
		name, members string
		change        func([]Member)
		want          string
	}{
		{name: "equal logs", members: "2/40 2/40 2/40", want: "[[m1 m2 m3]]"},
		{name: "one is behind", members: "1/3 2/40 2/40", want: "[[m2 m3 m1]]", change: unsnapped},
		{name: "one needs a snapshot", members: "1/3 2/40 2/40", want: "[[m2 m3] [m1]]"},
		{name: "the quorum needs that one", members: "1/3 2/40! 2/40", want: "[[m3 m1]]"},
		{name: "wiped and started once", members: "1/3 2/40 2/20", want: "[[m2 m3] [m1]]"},
		{name: "an old copy", members: "2/20 2/40 2/20", want: "[[m2 m1] [m3]]"},
		{name: "the term comes first", members: "2/90 3/40 2/20", want: "[[m2 m1] [m3]]", change: func(all []Member) {
			all[0].Log.Committed = facts.Position{Term: 2, Index: 20}
		}},
		{name: "the commit index has not been written", members: "2/20 2/21 2/20", want: "[[m2 m1] [m3]]", change: func(all []Member) {
			all[1].Log.Committed = all[0].Log.Committed
		}},
		{name: "five", members: "1/3 1/3 2/20 2/40 2/20", want: "[[m4 m3 m5] [m1 m2]]"},
		{name: "five, two have the newest", members: "1/3 2/40 2/20 2/40 2/20", want: "[[m2 m4 m3 m5] [m1]]"},
		{name: "one runs already", members: "1/3+ 2/40 2/20", want: "[[m2] [m3]]"},
		{name: "one has no data", members: "?! 2/40 2/20", want: "[[m2 m3]]"},
		{name: "one cannot be read", members: "? 2/40 2/20", want: "[[m2 m3] [m1]]"},
		{name: "none can be read", members: "? ? ?", want: "[[m1 m2 m3]]"},
		{name: "a learner has no vote", members: "2/40 2/40 2/20 2/20L", want: "[[m1 m2 m3 m4]]", change: unsnapped},
		{name: "a learner is no part of the quorum", members: "2/40 2/20 2/20 2/30L", want: "[[m1 m4 m2] [m3]]"},
		{name: "serving members are read one after another", members: "2/41+ 2/40+ 2/20", want: "[[m3]]"},
		{name: "the longest log is another cluster's", members: "7/90 2/40 2/40", want: "[[m1 m2 m3]]", change: func(all []Member) {
			all[0].Log.ClusterID = 8
		}},
		{name: "emptied members have the first member list", members: "1/3 1/3 2/40 2/40 2/40", want: "[[m3 m4 m5 m1] [m2]]", change: func(all []Member) {
			unsnapped(all)
			all[0].Log.Voters, all[1].Log.Voters = []uint64{1, 2, 3}, []uint64{1, 2, 3}
		}},
		{name: "the newest cannot start", members: "1/3 2/40! 2/20",
			want: "m2 has the newest log, up to entry 40 of term 2, and does not run, so m1, m3 could elect a leader that lacks its last writes"},
		{name: "another has the newest too", members: "2/40 2/40! 2/20", want: "[[m1 m3]]"},
		{name: "only a learner has the newest", members: "2/20 2/20 2/20 2/40L", want: "m4 has the newest log"},
		{name: "a quorum runs already", members: "1/3+ 2/40 2/20+", want: "m1, m3 already run as a quorum"},
		{name: "forced to be alone", members: "3/50 2/40 2/40", want: "m2, m3 have not caught up", change: func(all []Member) {
			all[0].Log.Voters = []uint64{1}
		}},
		{name: "the others have gone on", members: "3/21+ 2/40 3/21+", want: "m2 has committed entry 40 of term 2, which the newer log of m1 lacks"},
		{name: "they have overwritten the entry", members: "3/21 2/40 3/21", want: "m2 has committed entry 40", change: func(all []Member) {
			all[0].Log.Append(facts.Position{Term: 3, Index: 90}, true)
		}},
		{name: "the entry is before their snapshots", members: "3/90 2/40 3/90", want: "[[m1 m3] [m2]]"},
	} {
		f, pending := fieldOf(t, c.members, c.change)
		groups, risk := f.Order(pending)
		got := fmt.Sprint(groups)
		if risk != nil {
			got = risk.Why
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAdmit_holdsSupervisors(t *testing.T) {
	for members, want := range map[string]string{
		"2/40~ 2/40~ 2/20~": "[m1 m2 m3] []",
		"1/3~ 2/40 2/20~":   "[m2 m3] [m1]",
		"?~! 2/40 2/20":     "[m2 m3] [m1]",
		"?~! 2/40 2/40":     "[m2 m3] []",
	} {
		f, pending := fieldOf(t, members, unsnapped)
		if got := fmt.Sprint(f.Admit(pending)); got != want {
			t.Errorf("%s: got %s, want %s", members, got, want)
		}
	}
}

// Whatever runs, and whatever the logs are, no quorum of the members that may then be up lacks the newest log. A start
// that includes it goes through, and never waits without a quorum.
func TestAdmit_anyField(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		var words []string
		for range 1 + random.IntN(7) {
			words = append(words, fmt.Sprintf("2/%d%s", 1+random.IntN(3), []string{"", "", "", "+", "~", "!", "~!"}[random.IntN(7)]))
		}
		f, pending := fieldOf(t, strings.Join(words, " "), nil)
		if f.Contested() {
			continue
		}
		start, hold := f.Admit(pending)
		up := lists.Filter(f.Members, func(m Member) bool {
			return slices.Contains(start, m.Name) || (m.State != Down && !slices.Contains(hold, m.Name))
		})
		if Quorate(len(lists.Filter(up, f.Behind)), len(words)) {
			t.Fatalf("%s: after the start of %s, the newest log can be outvoted", words, start)
		}
		comes := func(m Member) bool { return !f.Behind(m) && (m.State == Running || slices.Contains(pending, m.Name)) }
		if !slices.ContainsFunc(f.Members, comes) {
			continue
		}
		if len(start) < len(pending) && !Quorate(len(f.in(Running))+len(start), len(words)) {
			t.Fatalf("%s: %s are no quorum, and others are held back", words, start)
		}
		if groups, risk := f.Order(pending); risk != nil || len(slices.Concat(groups...)) != len(pending) {
			t.Fatalf("%s: got %s, %v", words, groups, risk)
		}
	}
}
