package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/statemachine/member"
)

func command(words ...string) advice.Next { return advice.Action(strings.Join(words, " ")) }

func peerURL(n int) []string { return []string{fmt.Sprintf("http://m%d:2380", n)} }

func roster(size int) (all []member.Member) {
	for n := 1; n <= size; n++ {
		all = append(all, member.Member{ID: uint64(n), Name: fmt.Sprint("m", n), PeerURLs: peerURL(n)})
	}
	return all
}

// stopped returns a stopped cluster with ID 7. Member n's log ends at term 2 and indexes[n-1], or it has
// no data if that is 0.
func stopped(indexes ...uint64) (sites []site) {
	for i, index := range indexes {
		s := site{Host: survey.Host{Name: fmt.Sprint("m", i+1)}}
		s.Usage = hostdata.Usage{Exists: index > 0, Place: hostdata.Place{ID: s.Name, Free: 1 << 30, FreeKnown: true}}
		s.Settings = hostdata.Settings{Name: s.Name, PeerURLs: peerURL(i + 1)}
		s.Release = facts.Release{Version: version.V3_7, Theseus: true}
		if index > 0 {
			s.Data = &data{
				Log:   rebuild.Log{ClusterID: 7, MemberID: uint64(i + 1), Term: 2, LastTerm: 2, LastIndex: index},
				State: rebuild.State{Members: roster(len(indexes)), Revision: int64(index)},
				DB:    &rebuild.Database{},
			}
		}
		sites = append(sites, s)
	}
	return sites
}

func TestDefinedAsStoredSpelling(t *testing.T) {
	if !stopped(0)[0].definedAs(member.Member{PeerURLs: []string{"http://[m1]:2380"}}) {
		t.Error("the stored URL does not match the same address in the member's definition")
	}
}

func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	r := new(frame.Refusal)
	if unmet, ok := errors.AsType[*verdict.Unmet](err); ok {
		err = &frame.Refusal{Why: unmet.Error(), Next: unmet.Next}
	}
	switch {
	case text == "" && err == nil:
	case text == "" || !errors.As(err, &r) || !strings.Contains(r.Why+" "+r.Next.String(), text):
		t.Errorf("got %#v, want a refusal with %q", err, text)
	}
}

func salvageAll(sites []site, unverified bool) {
	for _, s := range sites {
		s.Data.Salvaged = &salvaged{}
		s.Data.Salvaged.Unverified = unverified
	}
}

// differ gives a member another value of one key than some others have.
func differ(sites []site, wrong int, others ...int) {
	add := func(to, with site) {
		values := &to.Data.DB.Values
		if values.Disputes == nil {
			values.Disputes = map[string]replica.Dispute{}
		}
		values.Disputes[with.Name] = replica.Dispute{Revision: 10, Equal: 8, Differ: 1, Keys: []string{"k"}}
	}
	for _, i := range others {
		add(sites[wrong], sites[i])
		add(sites[i], sites[wrong])
	}
}

func TestChoose(t *testing.T) {
	foreign := func(s *site) {
		s.Data.ClusterID, s.Data.Members = 8, []member.Member{{ID: s.Data.MemberID, Name: "other", PeerURLs: peerURL(9)}}
	}
	for _, c := range []struct {
		name    string
		sites   []site
		change  func(s []site)
		from    string
		archive *archived
		want    string // the source, then what else the choice says
		refusal string
	}{
		{name: "one of three", sites: stopped(0, 10, 0), want: "m2"},
		{name: "the longer log", sites: stopped(10, 12, 0, 0, 0), want: "m2"},
		{name: "the later term", sites: stopped(10, 12, 0, 0, 0), change: func(s []site) { s[0].Data.LastTerm = 3 }, want: "m1"},
		{name: "campaigns do not count", sites: stopped(10, 12, 0, 0, 0), change: func(s []site) { s[0].Data.Term = 99 }, want: "m2"},
		{name: "one of two has everything", sites: stopped(10, 0), want: "m1 complete"},
		{name: "a quorum is intact", sites: stopped(10, 12, 0), want: "m2 complete startable"},
		{name: "a quorum at new addresses", sites: stopped(10, 12, 11), change: func(s []site) {
			s[0].Settings.PeerURLs, s[1].Settings.PeerURLs, s[2].Settings.PeerURLs = peerURL(4), peerURL(5), peerURL(6)
		}, want: "m2 complete"},
		{name: "fenced", sites: stopped(10, 12, 0), change: func(s []site) { s[1].Usage.Fenced = true }, want: "m1"},
		{name: "alarmed", sites: stopped(10, 12, 0), change: func(s []site) { s[0].Data.Corrupt, s[1].Data.Corrupt = []uint64{2}, []uint64{2} }, want: "m1"},
		{name: "a learner is a source and no voter", sites: stopped(10, 0, 0, 12), change: func(s []site) { s[3].Data.Members[3].IsLearner = true }, want: "m4"},
		{name: "an old generation is no voter", sites: stopped(10, 12, 0), change: func(s []site) { s[0].Data.MemberID = 99 }, want: "m2"},
		{name: "a copy is no second voter", sites: stopped(10, 10, 0), change: func(s []site) { s[1].Data.MemberID = 1 }, want: "m1"},
		{name: "another cluster", sites: stopped(10, 99, 99), change: func(s []site) { foreign(&s[1]); foreign(&s[2]) }, want: "m1"},
		{name: "only another cluster", sites: stopped(0, 99, 0), change: func(s []site) { foreign(&s[1]) }, refusal: "no data matches"},
		{name: "the archive knows the cluster", sites: stopped(0, 99, 0), change: func(s []site) { foreign(&s[1]) }, archive: &archived{ClusterID: 8}, want: "m2 complete"},
		{name: "bootstrapped again", sites: stopped(10, 5, 5), change: func(s []site) { s[1].Data.ClusterID, s[2].Data.ClusterID = 8, 8 }, refusal: "different clusters"},
		{name: "started empty, with a later term", sites: stopped(10, 5, 0), change: func(s []site) { s[0].Data.Commit, s[1].Data.LastTerm = 10, 3 }, refusal: "m2 lacks entries that m1"},
		{name: "started empty, with the same term", sites: stopped(10, 5, 5), change: func(s []site) { s[0].Data.Commit = 10 }, refusal: "m2, m3 lack entries that m1"},
		{name: "started empty, and far ahead", sites: stopped(10, 50, 50), change: func(s []site) {
			s[0].Data.DB.History = replica.History{Commit: 10, Revision: 5, Keys: []replica.KeySum{{Name: 1}}}
			s[1].Data.DB.History = replica.History{Commit: 50, Revision: 45}
		}, refusal: "no log entry and no key in common"},
		{name: "started empty, on request", sites: stopped(10, 5, 5), change: func(s []site) { s[0].Data.Commit = 10 }, from: "m1", want: "m1"},
		{name: "started empty and alone", sites: stopped(10, 3, 0), change: func(s []site) { s[1].Data.LastTerm = 1 }, want: "m1"},
		{name: "a minority may lag", sites: stopped(10, 5, 0), change: func(s []site) { s[0].Data.Commit = 10 }, want: "m1 complete startable"},
		{name: "live copies may lag", sites: stopped(10, 5, 5), change: func(s []site) { s[0].Data.Commit, s[1].Running, s[2].Running = 10, true, true }, want: "m1 complete startable"},
		{name: "half swapped", sites: stopped(99, 10, 0), change: func(s []site) { s[0].Data.Unused, s[0].Data.Removed = true, []uint64{2} }, refusal: "has never run"},
		{name: "an uncommitted removal", sites: stopped(10, 0), change: func(s []site) { s[0].Data.Reconfiguring = true }, want: "m1"},
		{name: "a changed value is outvoted", sites: stopped(11, 10, 10), change: func(s []site) { differ(s, 0, 1, 2) }, want: "m2 complete startable"},
		{name: "one against one", sites: stopped(11, 10, 0), change: func(s []site) { differ(s, 0, 1) }, refusal: "m1 and m2 differ in 1 key at revision 10 (k)"},
		{name: "no data", sites: stopped(0, 0, 0), refusal: "restore"},
		{name: "only suspect data", sites: stopped(10, 0), change: func(s []site) { s[0].Usage.Fenced = true }, refusal: "fenced"},
		{name: "suspect data on request", sites: stopped(10, 0), change: func(s []site) { s[0].Usage.Fenced = true }, from: "m1", want: "m1"},
		{name: "older data on request", sites: stopped(10, 12, 0), from: "m1", want: "m1 startable newer"},
		{name: "an overruled quorum proves nothing", sites: stopped(12, 10, 10), from: "m1", want: "m1 startable"},
		{name: "the only member is salvaged", sites: stopped(10), change: func(s []site) { salvageAll(s, false) }, want: "m1"},
		{name: "salvaged members are no quorum", sites: stopped(5, 10, 5), change: func(s []site) { s[1].Data.Commit = 10; salvageAll(s, false) }, want: "m2"},
		{name: "salvaged without checksums", sites: stopped(10, 12), change: func(s []site) { salvageAll(s, true) }, refusal: "salvaged data with `recover --from m2`"},
		{name: "salvaged without checksums, on request", sites: stopped(10), change: func(s []site) { salvageAll(s, true) }, from: "m1", want: "m1"},
		{name: "nothing to salvage", sites: stopped(0), change: func(s []site) { s[0].Fault = "damage" }, refusal: "`restore --snapshot FILE`; on a member's host"},
		{name: "no data on request", sites: stopped(10, 0, 0), from: "m2", refusal: "m2 has no usable data"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.change != nil {
				c.change(c.sites)
			}
			chosen, err := choose(c.sites, c.from, c.archive, command)
			if wantRefusal(t, err, c.refusal); err != nil {
				return
			}
			got := chosen.Source.Name
			for i, is := range []bool{chosen.Complete, chosen.Startable != nil, chosen.Best.Source != "" && chosen.Best.Source != got} {
				if is {
					got += []string{" complete", " startable", " newer"}[i]
				}
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestArchiveIsNewer(t *testing.T) {
	survivor := &data{Log: rebuild.Log{ClusterID: 7}, State: rebuild.State{Revision: 10, AuthRevision: 3}}
	for a, want := range map[archived]bool{
		{7, 11, 0, false}: true, {7, 10, 4, false}: true, {7, 10, 3, false}: false,
		{7, 10, 0, false}: false, {7, 9, 4, false}: false, {8, 11, 4, false}: false,
	} {
		if a.newerThan(survivor.point()) != want {
			t.Errorf("%+v: want %v", a, want)
		}
	}
}

func TestNeedsNoRecovery(t *testing.T) {
	sites := stopped(10, 12, 0)
	for i, want := range []string{"start m2;", "they run but do not serve"} {
		sites[i].Running = true
		c, _ := choose(sites, "", nil, command)
		wantRefusal(t, c.needsNoRecovery(command), want)
	}
}

func TestMembersThatServeAlone(t *testing.T) {
	sites := stopped(10, 10, 10)
	sites[0].Running, sites[0].Response = true, survey.Response{Service: survey.Serving, ClusterID: 1}
	sites[2].Service = survey.Leaderless
	wantRefusal(t, checkNoneServes(sites, command), "if the data at m1 is not yours")
	sites[1].Running = true // behind a blocked port
	wantRefusal(t, checkNoneServes(sites, command), "the cluster has a quorum")
	sites[1].Response = survey.Response{Service: survey.Serving, ClusterID: 2}
	wantRefusal(t, checkNoneServes(sites, command), "if the data at m1, m2 is not yours")
	sites[1].ClusterID = 1
	wantRefusal(t, checkNoneServes(sites, command), "the cluster has a quorum")
}

func TestChecks(t *testing.T) {
	etcd := func(minor int) func(*site) {
		return func(s *site) { s.Release.Version, s.Release.Theseus = version.V(3, minor, 40), false }
	}
	for _, c := range []struct {
		change  func(m3 *site)
		gone    []string
		refusal string
	}{
		{change: func(*site) {}},
		{change: func(s *site) { s.Running, s.Service = true, survey.Serving }, refusal: "replace NAME"},
		{change: func(s *site) { s.StateErr = errors.New("no route") }, refusal: "--gone m3"},
		{change: func(s *site) { s.StateErr = errors.New("no route") }, gone: []string{"m3"}},
		{change: func(s *site) { s.StateErr, s.Service = errors.New("no route"), survey.Rejected }, gone: []string{"m3"},
			refusal: "cannot be stopped"},
		{change: func(s *site) { s.Service = survey.Leaderless }, refusal: "shows it as stopped"},
		{change: func(s *site) { s.Settings.PeerURLs = peerURL(4) }, refusal: "--gone m3;"},
		{change: func(s *site) { s.Settings.PeerURLs = peerURL(4) }, gone: []string{"m3"}},
		{change: func(*site) {}, gone: []string{"m9"}, refusal: "names no member"},
		{change: func(s *site) { s.Settings.PeerURLs = peerURL(1) }, refusal: "both have the peer URL"},
		{change: func(s *site) { s.Settings.ForceNewCluster = true }, refusal: "force-new-cluster"},
		{change: func(s *site) { s.Usage.Free = 100 << 20 }, refusal: "free some space"},
		{change: func(s *site) { s.Usage.Free = 0 }, refusal: "free some space"},
		{change: func(s *site) { s.Usage.FreeKnown = false }, refusal: "could not verify that m3 has room"},
		{change: func(s *site) { s.Sharers = []string{"m1"} }, refusal: "which m1 uses too"},
		{change: func(s *site) { s.Locked = true }, refusal: "another process uses its data"},
		{change: func(s *site) { s.Running, s.Usage.Idle = true, true }, refusal: "the running member does not use"},
		{change: func(s *site) { s.Running, s.Usage.Idle, s.Restarted = true, true, true }},
		{change: func(s *site) { s.Running, s.Usage.Idle, s.Cause = true, true, facts.Blocked }},
		{change: func(s *site) { s.Settings.Name = "other" }},
		{change: func(s *site) { s.ReleaseErr = errors.New("no version") }, refusal: "can open the data"},
		{change: func(s *site) { s.Running, s.State.DataDir = true, "/other" }, refusal: "correct --data-dir"},
		{change: func(s *site) { s.Usage.Missing = []string{"tar"} }, refusal: "tar"},
		{change: etcd(1), refusal: "etcd 3.2 or 3.3"},
		{change: etcd(4), refusal: "cannot open data of cluster version 3.5"},
		{change: etcd(5)},
		{change: etcd(6), refusal: "v2 data"},
	} {
		sites := stopped(10, 0, 0)
		c.change(&sites[2])
		wantRefusal(t, errors.Join(checkNoneServes(sites, command), checkSites(safety.Judge{}, sites, c.gone),
			checkOldMembers(sites, roster(3), c.gone),
			checkFit(sites, payload{Version: version.V3_5, HasV2: true})), c.refusal)
	}
}

func TestTarget(t *testing.T) {
	sites := stopped(10, 12, 0, 0, 0)
	sites[0].Data.Term, sites[0].Data.Removed = 40, []uint64{77}
	for _, c := range []struct {
		job  recoverJob
		plan recoverPlan
		want int64
	}{
		{want: 12 + replica.RevisionGap},
		{plan: recoverPlan{Archive: &archived{ClusterID: 7, Revision: 50}}, want: 50 + replica.RevisionGap},
		{plan: recoverPlan{Complete: true}},
		{job: recoverJob{keepRevisions: true}},
	} {
		got := c.job.target(sites, sites[1].Data, c.plan, time.Time{})
		if got.BumpTo != c.want || got.Term != 40 || !slices.Equal(got.Retired, []uint64{1, 2, 3, 4, 5, 77}) {
			t.Errorf("got %+v, want a bump to %d", got, c.want)
		}
	}
}

func TestQuorumMustBeKnownToBeLost(t *testing.T) {
	for name, c := range map[string]struct {
		running []survey.Service // the first members; the others are stopped
		change  func(s []site)
		refusal string
	}{
		"no leader":         {running: []survey.Service{survey.Leaderless, survey.Leaderless}},
		"one waits":         {running: []survey.Service{survey.Silent}},
		"one is slow":       {running: []survey.Service{survey.Undecided, survey.Leaderless}},
		"a quorum is slow":  {running: []survey.Service{survey.Undecided, survey.Silent}, refusal: "a quorum is running (m1, m2)"},
		"a firewall":        {running: []survey.Service{survey.NoConnection}, refusal: "cannot be asked"},
		"a bad certificate": {running: []survey.Service{survey.Rejected}, refusal: "cannot be asked"},
		"a crash loop":      {running: []survey.Service{survey.NoConnection}, change: func(s []site) { s[0].Restarted = true }},
		"a copy that's torn": {running: []survey.Service{survey.Silent},
			change: func(s []site) { s[0].Data, s[0].Torn = nil, true }, refusal: "kept changing"},
	} {
		t.Run(name, func(t *testing.T) {
			sites := stopped(10, 10, 10)
			for i, found := range c.running {
				sites[i].Running, sites[i].Service = true, found
			}
			if c.change != nil {
				c.change(sites)
			}
			wantRefusal(t, errors.Join(checkHeard(sites), checkWhole(sites), checkTooFew(sites)), c.refusal)
		})
	}
}
