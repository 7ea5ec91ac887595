package plan

import (
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
)

// rollbackOf returns the facts of a situation in which every member has had the same programs.
func rollbackOf(t *testing.T, members, programs string) Facts {
	t.Helper()
	f, err := situation(members)
	if err != nil {
		t.Fatal(err)
	}
	history := lists.Map(strings.Fields(programs), func(name string) Earlier {
		return Earlier{Target: program(name), Opens: program(name).Version.Trunc()}
	})
	f.Back = &Back{Members: map[string]History{}, BetweenEtcds: !history[len(history)-1].Theseus}
	for _, m := range f.Members {
		now := present(m)
		f.Back.Members[m.Name] = History{Now: now, Programs: history, Home: m.Err == "" && now == history[0].Target}
	}
	return f
}

// outline names a plan's swaps and its steps for the whole cluster.
func outline(p Plan) string {
	var words []string
	for _, s := range p.Steps {
		if s.Kind == Swap {
			words = append(words, s.Member+">"+strings.TrimPrefix(s.Target.Binary, "/opt/"))
		} else if s.Member == "" {
			words = append(words, s.Text())
		}
	}
	return strings.Join(words, ", ")
}

func TestMakeRollback(t *testing.T) {
	const outage = "stop-all, rebuild, s1>etcd-3.6.16, s2>etcd-3.6.16, s3>etcd-3.6.16, switch-data, start-all, verify-data"
	for _, c := range []struct {
		name, members, programs, want string
		offer                         Via
	}{
		{name: "each hop of etcd's own downgrade, the leader last",
			members: "s1 etcd-3.7.3 leader\ns2 etcd-3.7.3", programs: "etcd-3.5.35 etcd-3.6.16 etcd-3.7.3",
			want: "lower 3.6, s2>etcd-3.6.16, s1>etcd-3.6.16, lower 3.5, s2>etcd-3.5.35, s1>etcd-3.5.35"},
		{name: "a downgrade is undone one minor version at a time",
			members: "s1 etcd-3.5.35 leader", programs: "etcd-3.7.3 etcd-3.6.16 etcd-3.5.35",
			want: "s1>etcd-3.6.16, await-version 3.6, s1>etcd-3.7.3"},
		{name: "an installer has put the old program back",
			members: "s1 etcd-3.7.3 leader\ns2 etcd-3.7.3\ns3 etcd-3.6.16 down=3.7", programs: "etcd-3.6.16 etcd-3.7.3",
			want: "s3>etcd-3.7.3, lower 3.6, s2>etcd-3.6.16, s3>etcd-3.6.16, s1>etcd-3.6.16"},
		{name: "all are dead, and the version has risen",
			members: "s1 etcd-3.7.3 down=3.7\ns2 etcd-3.7.3 down=3.7\ns3 etcd-3.7.3 down=3.7", programs: "etcd-3.6.16 etcd-3.7.3",
			want: outage},
		{name: "it has risen in the data of one member",
			members: "s1 etcd-3.7.3 down=3.6\ns2 etcd-3.7.3 down=3.7\ns3 etcd-3.7.3 down=3.6", programs: "etcd-3.6.16 etcd-3.7.3",
			want: outage},
		{name: "the quorum is dead, and the version has not risen",
			members: "s1 etcd-3.7.3 down=3.6\ns2 etcd-3.7.3 down=3.6\ns3 etcd-3.6.16 data=3.6", programs: "etcd-3.6.16 etcd-3.7.3",
			want: "stop-all, copy-aside, s1>etcd-3.6.16, s2>etcd-3.6.16, start-all, verify-data"},
		{name: "all are dead, and one has lost its data",
			members: "s1 etcd-3.7.3 down=3.6\ns2 etcd-3.7.3 down=3.6\ns3 etcd-3.7.3 down=3.6 damaged", programs: "etcd-3.6.16 etcd-3.7.3",
			want: "stop-all, copy-aside, s1>etcd-3.6.16, s2>etcd-3.6.16, s3>etcd-3.6.16, start-all, verify-data"},
		{name: "one whose data cannot be read goes back once the others serve",
			members: "s1 etcd-3.7.3 down=3.6 unreadable\ns2 etcd-3.7.3 down=3.6\ns3 etcd-3.7.3 down=3.6", programs: "etcd-3.6.16 etcd-3.7.3",
			want: "stop-all, copy-aside, s2>etcd-3.6.16, s3>etcd-3.6.16, start-all, verify-data, s1>etcd-3.6.16"},
		{name: "the damaged member has the last writes",
			members:  "s1 etcd-3.7.3 down=3.6 log=3\ns2 etcd-3.7.3 down=3.6 log=40 damaged\ns3 etcd-3.7.3 down=3.6 log=20",
			programs: "etcd-3.6.16 etcd-3.7.3"},
		{name: "members that are only silent are not stopped together",
			members:  "s1 etcd-3.7.3 down=3.6 silent\ns2 etcd-3.7.3 down=3.6 silent\ns3 etcd-3.7.3 down=3.6",
			programs: "etcd-3.6.16 etcd-3.7.3", want: "s1>etcd-3.6.16, s2>etcd-3.6.16, s3>etcd-3.6.16"},
		{name: "Theseus is only offered", members: "hop theseus-0.9.0\ns1 etcd-3.5.35 leader", programs: "etcd-3.4.45 etcd-3.5.35",
			offer: ViaTheseus},
		{name: "Theseus was chosen", members: "via\nhop theseus-0.9.0\ns1 etcd-3.5.35 leader", programs: "etcd-3.4.45 etcd-3.5.35",
			want: "hold 3.5, s1>theseus-0.9.0, lower 3.4, s1>etcd-3.4.45, release"},
		{name: "an outage is only offered", members: "s1 theseus-0.9.0 leader", programs: "etcd-3.3.27 theseus-0.9.0",
			offer: ViaSnapshot},
	} {
		p, remarks := Make(rollbackOf(t, c.members, c.programs))
		offer := lists.First(remarks, func(Remark) bool { return true }).Offer
		if got := outline(p); got != c.want || offer != c.offer || Blocked(remarks) != (c.want == "") {
			t.Errorf("%s:\n got %s\nwant %s\n%+v", c.name, got, c.want, remarks)
		}
	}
}

func TestDowngradeViaSnapshot(t *testing.T) {
	f, err := situation("target etcd-3.3.27\ns1 etcd-3.6.16 leader")
	if err != nil {
		t.Fatal(err)
	}
	if p, remarks := Make(f); len(p.Steps) > 0 || remarks[0].Offer != ViaSnapshot {
		t.Errorf("unasked: %s, %+v", outline(p), remarks)
	}
	f.ViaSnapshot = true
	p, _ := Make(f)
	const want = "backup, stop-all, rebuild, s1>etcd-3.3.27, switch-data, start-all, verify-data"
	if got := outline(p); got != want || slices.ContainsFunc(p.Steps, func(s Step) bool { return s.OnlyIfDown }) {
		t.Errorf("got %s", got)
	}
}

func TestSwapOfABrokenProgramIsUnfit(t *testing.T) {
	for members, want := range map[string][]string{
		"s1 etcd-3.6.16 leader\ns2 etcd-3.6.16\ns3 etcd-3.5.35 down=3.6":         {"s3"},
		"s1 etcd-3.6.16 leader\ns2 etcd-3.6.16\ns3 etcd-3.6.16 down=3.6":         nil,
		"s1 etcd-3.7.3 down=3.7\ns2 etcd-3.7.3 down=3.7\ns3 etcd-3.7.3 down=3.7": {"s1", "s2", "s3"},
	} {
		f, err := situation("target etcd-3.7.3\nhop etcd-3.6.16\n" + members)
		if err != nil {
			t.Fatal(err)
		}
		p, _ := Make(f)
		got := lists.Map(lists.Filter(p.Steps, func(s Step) bool { return s.Unfit }), func(s Step) string { return s.Member })
		if len(p.Steps) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s\ngot %q in %s", members, got, outline(p))
		}
	}
}

func TestDirections(t *testing.T) {
	for members, want := range map[string][2]version.Version{
		"s1 etcd-3.6.16 leader":                             {{}, version.V3_5},
		"s1 etcd-3.5.35 leader\ns2 etcd-3.6.16 cluster=3.5": {version.V3_6, version.V3_5},
		"s1 etcd-3.5.35 down=3.6":                           {version.V3_6, version.V3_5},
		"s1 etcd-3.6.16 down=3.6 exit=other":                {version.V3_6, version.V3_5},
		"s1 theseus-0.9.0 leader":                           {},
	} {
		f, err := situation(members)
		if err != nil {
			t.Fatal(err)
		}
		if ahead, behind := Directions(lists.Map(f.Members, StandingOf)); ahead != want[0] || behind != want[1] {
			t.Errorf("%s\ngot %s and %s", members, ahead, behind)
		}
	}
}
