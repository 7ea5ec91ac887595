package backup_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/short"
)

// wipeMember stops Run, and starts the member empty with the same settings.
func (s *site) wipeMember() {
	s.stop()
	pass(2 * time.Second)
	s.dataDir = s.t.TempDir()
	s.startMember()
}

func (s *site) putKeys(prefix string, n int) {
	for i := range n {
		_, err := s.client.Put(s.t.Context(), fmt.Sprint(prefix, i), "v")
		s.must(err)
	}
	pass(3 * time.Second)
}

func (s *site) take(replace bool) manifest.Manifest {
	o := backup.Options{Archive: s.url, Cluster: "prod", Source: s.client, Endpoint: siteClientURL, ReplaceCluster: replace}
	m, err := backup.Take(s.t.Context(), o)
	s.must(err)
	pass(2 * time.Second)
	return m
}

// lost returns what top reports.
func (s *site) lost() *lineage.Ending {
	f, err := backup.Latest(s.t.Context(), s.url, "prod")
	s.must(err)
	return f.Lost
}

func (s *site) prune() {
	_, err := backup.Prune(s.t.Context(), s.url, "", keepOne, false)
	s.must(err)
}

// dropLineage rewrites the manifests as 0.6.0 wrote them.
func (s *site) dropLineage() {
	s.rewriteManifests(func(m *manifest.Manifest) { m.Lineage = nil })
}

type wipeCase struct {
	continuous             bool
	inBackup, inLog, after int // keys
}

func TestEmptiedClusterIsNotTheLatestState(t *testing.T) {
	short.SkipSlow(t)
	for name, c := range map[string]wipeCase{
		"still empty":                     {true, 5, 5, 0},
		"all keys in the log":             {true, 0, 10, 2},
		"past the old revision":           {true, 5, 5, 20},
		"idle, and past the old revision": {true, 10, 0, 20},
		"single backups":                  {false, 10, 0, 20},
	} {
		for _, oldRelease := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", oldRelease), func(t *testing.T) {
				onSite(t, func(s *site) { s.checkWipe(c, oldRelease) })
			})
		}
	}
}

func (s *site) checkWipe(c wipeCase, oldRelease bool) {
	ctx := s.t.Context()
	back := func() { s.take(false) }
	if c.continuous {
		back = func() { s.run(backup.Care{}) }
	}
	s.putKeys("a", c.inBackup)
	back()
	s.putKeys("b", c.inLog)
	s.wipeMember()
	s.putKeys("c", c.after)
	for range 3 {
		back()
		s.expect(!c.continuous || (s.said("STARTED EMPTY") && s.metric("cluster_emptied") == 1), "the run reports it")
		s.skip(day)
	}
	if oldRelease {
		s.dropLineage()
	}
	s.prune()
	s.prune()
	lost := s.lost()
	s.expect(lost != nil && lost.Keys == 10, fmt.Sprint("top reports 10 keys: ", lost))
	found, err := backup.Locate(ctx, s.url, "", backup.Point{})
	_, refused := errors.AsType[*backup.EmptiedError](err)
	s.expect(refused == (c.after < 10), "only a smaller state is refused")
	s.expect(strings.Contains(fmt.Sprint(err, found.Warnings), "--at "+lost.At()), "the earlier state is named")

	s.take(true)
	s.expect(s.lost() == nil, "an operator can accept the new history")
	s.prune()
	found, err = backup.Locate(ctx, s.url, "", backup.Point{Time: lost.Until})
	s.must(err)
	s.expect(found.Keys == 10 && found.Backup.ID == lost.Backup, "the earlier state stays")
	bad, err := backup.VerifyEach(ctx, s.url, "", func(_ *manifest.Manifest, _ backup.Led, err error) { s.must(err) })
	s.expect(bad == 0 && err == nil, "the pruned archive is valid")
	_, err = backup.PruneEnding(ctx, s.url, s.newest().ID, false)
	s.expect(err != nil, "no other backup is removed by name")
	_, err = backup.PruneEnding(ctx, s.url, lost.Backup, false)
	s.expect(err == nil && len(s.files(lost.Backup+".*")) == 0, "its name removes it")
}

func TestRefusalAfterTwoWipesLeadsToTheOriginal(t *testing.T) {
	onSite(t, func(s *site) {
		for _, keys := range []int{5, 12} {
			s.putKeys(fmt.Sprint(keys, "/"), keys)
			s.take(false)
			s.wipeMember()
		}
		s.putKeys("last", 7)
		s.take(false)
		_, err := backup.Locate(s.t.Context(), s.url, "", backup.Point{})
		s.expect(s.lost().Keys == 5, "top leads to the original")
		for _, want := range []string{"with 5 keys", "with 12 keys", "--at " + s.lost().At()} {
			s.expect(strings.Contains(fmt.Sprint(err), want), fmt.Sprintf("%v has %q", err, want))
		}
	})
}

func TestPruneChecksWhatItKeeps(t *testing.T) {
	for name, harm := range map[string]func(*site, string){
		"truncated": func(s *site, file string) { s.must(os.Truncate(file, 0)) },
		"missing":   func(s *site, file string) { s.must(os.Remove(file)) },
		"changed":   (*site).flip,
	} {
		onSite(t, func(s *site) {
			first := s.take(false)
			good := s.take(false)
			harm(s, filepath.Join(s.dir, s.take(false).File))
			s.prune()
			s.expect(len(s.files(good.File)) == 1 && len(s.files(first.File)) == 0, name+": the last good backup stays")
			s.expect(len(s.upkeep().Failed) == 1, name+": the damage is recorded")
		})
	}
}

func TestMissingLogsAreNoticed(t *testing.T) {
	onSite(t, func(s *site) {
		s.runDays(4, backup.Care{})
		all := s.backups()
		for _, lost := range []manifest.Manifest{{ID: all[3].ID, Log: s.upkeep().Log}, all[2], all[3]} {
			s.must(os.RemoveAll(filepath.Join(s.dir, lost.Log+".log")))
			_, _, err := backup.VerifyWithChanges(s.t.Context(), s.url, lost.ID)
			s.expect(errors.Is(err, objectstore.ErrDamaged), "verify fails")
		}
		found, err := backup.Locate(s.t.Context(), s.url, "", backup.Point{})
		s.expect(err == nil && found.Older != nil, "a restore refuses")
	})
}

func TestRefusalNamesTheNearestState(t *testing.T) {
	onSite(t, func(s *site) {
		s.runDays(6, backup.Care{})
		m := s.newest()
		m.Auth.Revision += 5 // as with etcd 3.4, whose changes of users are in no log
		file, err := m.Encode()
		s.must(err)
		s.must(os.WriteFile(filepath.Join(s.dir, m.ID+".json"), file, 0o600))
		s.flip(filepath.Join(s.dir, m.File))
		_, err = backup.Locate(s.t.Context(), s.url, "", backup.Point{})
		want := fmt.Sprintf("--revision %d; theseus backup restore --id %s", m.Revision-1, s.backups()[4].ID)
		s.expect(strings.Contains(fmt.Sprint(err), want), fmt.Sprintf("%v has %q", err, want))
		_, err = backup.Locate(s.t.Context(), s.url, "", backup.Point{Revision: m.Revision - 1})
		s.must(err)
	})
}
