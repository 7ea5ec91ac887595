package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/statemachine/authstate"
)

// listed is a full backup that was taken at a minute.
func listed(name string, id manifest.ID, revision, minute int64) backup.Listed {
	taken := time.Unix(60*minute, 0)
	return backup.Listed{Manifest: manifest.Manifest{Cluster: name, ClusterID: id, Revision: revision, Taken: taken}}
}

func with(b backup.Listed, change func(*backup.Listed)) backup.Listed {
	change(&b)
	return b
}

func TestNewerDataInTheArchive(t *testing.T) {
	stale := func(b *backup.Listed) { b.Stale = true }
	restored := func(b *backup.Listed) { b.Continues = 7 }
	followed := func(b *backup.Listed) { b.Through = &backup.Through{Revision: 30, Time: time.Unix(60*9, 0)} }
	users := func(b *backup.Listed) { b.Auth = &authstate.Version{Revision: 3} }
	chosen := listed("etcd", 7, 10, 5)
	from := origin{archived: archived{ClusterID: 7, Revision: 10, AuthRevision: 2}, Until: chosen.Taken}
	for name, c := range map[string]struct {
		others []backup.Listed
		want   string
	}{
		"nothing else":            {nil, ""},
		"another name":            {[]backup.Listed{listed("prod", 7, 20, 6)}, "prod 20"},
		"only in the changes":     {[]backup.Listed{with(listed("prod", 7, 2, 1), followed)}, "prod 30"},
		"older":                   {[]backup.Listed{listed("prod", 7, 9, 4)}, ""},
		"the same state":          {[]backup.Listed{listed("prod", 7, 10, 6)}, ""},
		"later users":             {[]backup.Listed{with(listed("prod", 7, 10, 6), users)}, "prod 10"},
		"another cluster":         {[]backup.Listed{listed("prod", 8, 20, 6)}, ""},
		"under a new ID":          {[]backup.Listed{with(listed("prod", 8, 3, 6), restored)}, "prod 3"},
		"restored without a bump": {[]backup.Listed{listed("prod", 7, 3, 6)}, "prod 3"},
		"later but stale":         {[]backup.Listed{with(listed("prod", 7, 3, 6), stale)}, ""},
		"before a stale one":      {[]backup.Listed{listed("prod", 7, 20, 6), with(listed("prod", 7, 3, 7), stale)}, "prod 20"},
	} {
		var got []string
		for _, end := range archiveEnds(append([]backup.Listed{chosen}, c.others...), 7, 99) {
			if end.after(&from) {
				got = append(got, fmt.Sprint(end.Name, " ", end.Revision))
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOriginWarns(t *testing.T) {
	file := func(s rebuild.State, checksummed bool) origin {
		s.Members = roster(3)
		return snapshotOrigin("f", rebuild.Snapshot{Database: &rebuild.Database{State: s}, SHA256: "0", Checksummed: checksummed})
	}
	for want, o := range map[string]origin{
		"POSSIBLY STALE": archiveOrigin(backup.Point{}, backup.Located{Backup: manifest.Manifest{Stale: true}}),
		"no checksum":    file(rebuild.State{}, false),
		"CORRUPT":        file(rebuild.State{Corrupt: []uint64{1}}, true),
	} {
		if len(o.Warnings) != 1 || !strings.Contains(o.Warnings[0], want) {
			t.Errorf("got %q, want a warning with %q", o.Warnings, want)
		}
	}
	o := file(rebuild.State{}, true)
	for _, ids := range [][]uint64{{3, 4, 5}, {4, 5, 6}} {
		if why := o.foreign(past{ClusterID: 7, IDs: ids}); (why == "") != slices.Contains(ids, 3) {
			t.Errorf("a snapshot of members 1 to 3, for members %v: %q", ids, why)
		}
	}
}

func TestRecoverMarksAStaleBackup(t *testing.T) {
	end, err := endOf(backup.Located{Backup: manifest.Manifest{ClusterID: 7, Stale: true}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var p frame.Plan
	source := &data{Log: rebuild.Log{ClusterID: 7}}
	losses := new(recoverJob).compareArchive(t.Context(), nil, &p, recoverPlan{Archive: end}, source)
	if losses != nil || len(p.Summary) != 1 || !strings.Contains(p.Summary[0], "POSSIBLY STALE") {
		t.Errorf("%q, %v", p.Summary, losses)
	}
}

func TestRestoreDoesNotClaimAnUnseenRevision(t *testing.T) {
	var p frame.Plan
	explainRestore(&p, restorePlan{Revision: 4, Reached: 9, Old: past{UnseenTerms: 1}}, origin{})
	got := strings.Join(p.Warnings, "\n")
	if !strings.Contains(got, "at least revision 9") || strings.Contains(got, "has reached") {
		t.Error(got)
	}
}
