package viasnapshot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/member"
)

// three returns the sites of three voters whose logs end at the given indexes. 0 stands for data that cannot be read.
func three(ends ...uint64) (sites []site) {
	members := []member.Member{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}, {ID: 3, Name: "m3"}}
	for i, end := range ends {
		s := site{fault: errors.New("damaged")}
		if end > 0 {
			s = site{log: rebuild.Log{MemberID: uint64(i + 1), LastTerm: 2, LastIndex: end},
				db: &rebuild.Database{State: rebuild.State{Members: members, Revision: int64(end)}}}
			s.db.History = replica.History{Commit: 5, Entries: []replica.EntrySum{{Term: 2, Sum: 1}}}
		}
		s.Name = fmt.Sprint("m", i+1)
		s.Settings.Name = s.Name
		s.Settings.PeerURLs = []string{"http://" + s.Name + ":2380"}
		sites = append(sites, s)
	}
	return sites
}

func expect(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestNewestHasEveryWrite(t *testing.T) {
	laterTerm, differs, learner := three(9, 7, 7), three(7, 7, 7), three(0, 0, 7)
	laterTerm[2].log.LastTerm = 3
	differs[0].db.Revision++
	learner[2].db.Members[2].IsLearner = true
	emptied, tie := three(0, 7, 3), three(7, 7, 0)
	emptied[2].log.LastTerm = 1
	tie[0].db.Revision++
	for name, c := range map[string]struct {
		sites         []site
		want, refusal string
	}{
		"the longest log":          {sites: three(7, 9, 8), want: "m2"},
		"the term comes first":     {sites: laterTerm, want: "m3"},
		"a quorum is enough":       {sites: three(0, 7, 8), want: "m3"},
		"a minority is not":        {sites: three(0, 7, 0), refusal: "only 1 of 3 voters"},
		"a learner does not count": {sites: learner, refusal: "only 0 of 2 voters"},
		"no data":                  {sites: three(0, 0, 0), refusal: "damaged"},
		"nor an emptied member":    {sites: emptied, refusal: "only 1 of 3 voters"},
		"the majority decides":     {sites: differs, want: "m2"},
		"no majority":              {sites: tie, refusal: "different data"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := choose(c.sites, advice.Command)
			if expect(t, err, c.refusal); err == nil && got.Name != c.want {
				t.Errorf("the source is %s, want %s", got.Name, c.want)
			}
		})
	}
}

func TestPlaceLeavesNoMemberOut(t *testing.T) {
	sites := three(7, 0, 7)
	members := sites[0].db.Members
	_, err := place(sites, members)
	expect(t, err, "")
	_, err = place(sites[:2], members)
	expect(t, err, `"m3" is on no host`)
	_, err = place(sites, members[:2])
	expect(t, err, "m3 is not a member")
}

func TestCheckFit(t *testing.T) {
	one := rebuild.State{Members: []member.Member{{ID: 1}, {ID: 2, IsLearner: true}}}
	two := rebuild.State{Members: []member.Member{{ID: 1}, {ID: 2, IsLearner: true}, {ID: 3, IsLearner: true}}}
	for _, c := range []struct {
		db      rebuild.Database
		etcd    version.Version
		refusal string
	}{
		{rebuild.Database{State: one}, version.V3_3, "cannot have learners"},
		{rebuild.Database{State: one}, version.V3_4, ""},
		{rebuild.Database{State: two}, version.V3_5, "only one learner"},
		{rebuild.Database{State: two}, version.V3_6, ""},
		{rebuild.Database{State: rebuild.State{HasV2: true}}, version.V3_5, ""},
		{rebuild.Database{State: rebuild.State{HasV2: true}}, version.V3_6, "v2 data"},
		{rebuild.Database{State: rebuild.State{Corrupt: []uint64{1}}}, version.V3_6, "CORRUPT"},
		{rebuild.Database{Bytes: 3 << 30, InUse: 1 << 30}, version.V3_3, ""},
		{rebuild.Database{Bytes: 3 << 30, InUse: 3 << 30}, version.V3_3, "would refuse writes"},
	} {
		expect(t, checkFit(&c.db, c.etcd, 0), c.refusal)
	}
}

func TestChangesNameWhatEtcdLacks(t *testing.T) {
	db := &rebuild.Database{State: rebuild.State{AuthEnabled: true}}
	use := rebuild.AuthUse{NoPassword: []string{"robot"}, OpenEnded: []string{"reader"}}
	for minor, want := range []int{2, 2, 1, 1, 0} {
		text := strings.Join(changes(db, use, version.V(3, minor, 9), 0), "\n")
		if got := strings.Count(text, "warning:"); got != want {
			t.Errorf("3.%d has %d warnings, want %d:\n%s", minor, got, want, text)
		}
	}
}
