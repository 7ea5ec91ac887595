package salvage_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestSeededDamage damages pages, sectors and bits of the databases, the logs and a backup that etcd has written.
// What the result must hold is decided without the code under test: by etcd's responses, and by a search for each
// record's bytes. A seed fixes the requests and the damage, but etcd's timing decides the layout of the files.
// THESEUS_SEEDS sets their number, and THESEUS_SEED the first.
func TestSeededDamage(t *testing.T) {
	seeds := 6
	if tier.Runs(tier.Long) {
		seeds = 250
	}
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("THESEUS_SEEDS"), strconv.Itoa(seeds)))
	check(t, err)
	first, err := strconv.ParseUint(cmp.Or(os.Getenv("THESEUS_SEED"), "0"), 10, 64)
	check(t, err)
	for i, release := range releases() {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(release, "/", size), func(t *testing.T) {
				t.Parallel()
				s := newSearch(t, newHistory(t, cluster.Etcd(t, release), size, first+uint64(i), 200))
				for seed := range uint64(seeds) {
					s.try(t, first+seed)
				}
				t.Log(s.counts)
				// This counts runs, because one wrong outcome affects all keys of a transaction.
				if s.counts[misledRuns] > 2+seeds/10 {
					t.Error("too many runs have missed a value that survives")
				}
				if s.counts[bestEffortRuns] == 0 {
					t.Error("no seed has needed --best-effort")
				}
			})
		}
	}
}

// The counts that decide the test. The others are for the reader.
const (
	misledRuns     = "runs with a miss that is no tie"
	bestEffortRuns = "best-effort runs"
)

type search struct {
	*history
	records map[string][]byte // the newest of each key, from an intact database
	dir     string
	counts  map[string]int
}

func newSearch(t *testing.T, h *history) *search {
	s := &search{history: h, records: map[string][]byte{}, dir: t.TempDir(), counts: map[string]int{}}
	for _, d := range h.disks {
		if code, stdout, _ := runOffline("verify", "--data-dir", d.Dir); code != 0 {
			t.Fatalf("the intact directory fails:\n%s", stdout)
		}
		keys, records, err := stored(filepath.Join(d.Dir, dbFile))
		check(t, err)
		for key, kv := range keys {
			if kv.ModRevision == h.final[key].GetModRevision() {
				s.records[key] = records[key]
			}
		}
	}
	flags := []string{"--trust-db", "--force-new-cluster"}
	for _, d := range h.disks[1:] {
		flags = append(flags, "--other-data-dir", d.Dir)
	}
	o := runSalvage(t, h.member.Dir, filepath.Join(s.dir, "out"), flags...)
	if len(o.keys) != len(h.final) || len(o.doubts) > 0 || o.code != 0 {
		t.Fatalf("the intact files give %d of %d keys, with the doubts %v %s", len(o.keys), len(h.final), o.doubts, o.refusal)
	}
	return s
}

// databases returns the files with pages.
func (w wreck) databases() [][]byte {
	all := [][]byte{w.backup}
	for _, d := range w.disks {
		all = append(all, d.files[dbFile])
	}
	return all
}

// copies counts some bytes on the pages of a wreck.
func (w wreck) copies(b []byte) (n int) {
	for _, db := range w.databases() {
		n += bytes.Count(db, b)
	}
	return n
}

// logged reports whether the log record with a value is unchanged on some member. It is verifiable if the checksum
// in the record before it, which its own continues, is unchanged too.
func (s *search) logged(w wreck, value []byte) (unchanged, verifiable bool) {
	const lengthBytes, headerBytes = 8, 16 // of a frame; the header ends with the checksum
	for i, d := range s.disks {
		for name, intact := range d.files {
			left := w.disks[i].files[name]
			if !isLog(name) || left == nil {
				continue
			}
			at := bytes.Index(intact, value)
			var before, from, end int
			for end <= at {
				word := binary.LittleEndian.Uint64(intact[end:])
				before, from = from, end
				end += lengthBytes + int(word&(1<<56-1)) + int(word>>56&7)
			}
			same := at >= 0 && bytes.Equal(intact[from:end], left[from:end])
			unchanged = unchanged || same
			verifiable = verifiable || (same && bytes.Equal(intact[before:][:headerBytes], left[before:][:headerBytes]))
		}
	}
	return unchanged, verifiable
}

// onAPage reports whether the newest record of a key is unchanged in some database.
func (s *search) onAPage(w wreck, key string) bool {
	return s.records[key] != nil && w.copies(s.records[key]) > 0
}

// survives reports whether the newest value of a key is anywhere in a wreck.
func (s *search) survives(w wreck, key string) bool {
	if s.final[key] == nil {
		return false
	}
	unchanged, _ := s.logged(w, s.final[key].Value)
	return unchanged || s.onAPage(w, key)
}

const tie = "a changed copy is as common"

// excuse says why a value that survives has not come back. It is "" if the report has misled the user about that.
func (s *search) excuse(w wreck, o outcome, key string) string {
	want, got := s.final[key], o.keys[key]
	_, verifiable := s.logged(w, want.Value)
	switch {
	case !verifiable && !s.onAPage(w, key):
		return "its log record cannot be verified"
	case o.doubts[key] == "":
		return ""
	case !s.onAPage(w, key) && s.conditional[string(want.Value)], got != nil && s.guessed(w, o, got):
		return "the outcome of a transaction is a guess"
	case !verifiable && s.misnamed(o, key):
		return tie
	case !verifiable && got != nil && len(got.Value) == len(want.Value) && w.copies(got.Value) >= w.copies(s.records[key]):
		return tie
	}
	return "it is listed as " + o.doubts[key]
}

// guessed reports whether a value is only in a logged request that could fail, and the report lists its key.
// The outcome of such a request cannot always be told, once the state that it depended on is lost.
func (s *search) guessed(w wreck, o outcome, kv *mvccpb.KeyValue) bool {
	_, requested := s.conditional[string(kv.Value)]
	return requested && w.copies(kv.Value) == 0 && o.doubts[string(kv.Key)] != ""
}

// misnamed reports whether the newest value of a key has come back under another name.
func (s *search) misnamed(o outcome, key string) bool {
	for _, kv := range o.keys {
		if string(kv.Key) != key && bytes.Equal(kv.Value, s.final[key].GetValue()) {
			return true
		}
	}
	return false
}

func (s *search) try(t *testing.T, seed uint64) {
	w := s.damage(seed)
	out := filepath.Join(s.dir, "out")
	in := func(i int) string { return filepath.Join(s.dir, fmt.Sprint("in", i)) }
	flags := []string{"--best-effort", "--force-new-cluster", "--allow-auth-off"}
	named := max(slices.IndexFunc(w.disks, wreckedDisk.namesItsMember), 0)
	for i, d := range w.disks {
		if d.files.write(t, in(i)); i != named {
			flags = append(flags, "--other-data-dir", in(i))
		}
	}
	if len(w.disks) > 1 && !w.disks[named].namesItsMember() {
		return // only an inventory can say who they are
	}
	if w.backup != nil {
		backup := filepath.Join(s.dir, "backup.db")
		flags = append(flags, "--snapshot", backup)
		check(t, os.WriteFile(backup, w.backup, 0o600))
	}
	o := runSalvage(t, in(named), out, flags...)
	if o.refusal != "" {
		t.Errorf("seed %d, %q: %s", seed, w.story, o.refusal)
		return
	}
	faults := slices.Concat(s.judgeMissing(t, w, o), s.judgeWrong(w, o))
	for i, d := range w.disks {
		for name, content := range d.files {
			if !bytes.Equal(read(t, in(i), name), content) {
				faults = append(faults, name+" was changed")
			}
		}
	}
	if code, stdout, _ := runOffline("verify", "--data-dir", out); code != 0 {
		faults = append(faults, "the result is damaged: "+stdout)
	}
	if len(faults) > 0 {
		for i, d := range w.disks { // -artifacts keeps them
			d.files["backup.db"] = w.backup
			d.files.write(t, filepath.Join(t.ArtifactDir(), fmt.Sprint("seed-", seed, "-", i)))
		}
		t.Errorf("seed %d, %q: %d faults\n%s\n%s", seed, w.story, len(faults),
			strings.Join(faults[:min(len(faults), 4)], "\n"), strings.Join(o.Lines(), "\n"))
	}
	if s.counts["runs"]++; o.BestEffort {
		if s.counts[bestEffortRuns]%100 == 0 && len(s.disks) == 1 {
			startOn(t, s.member, out, o)
		}
		s.counts[bestEffortRuns]++
	}
}

func (s *search) fault(o outcome, key, what string) string {
	return fmt.Sprintf("%q (revision %d, got %d, doubt %q) %s", key, s.final[key].GetModRevision(), o.keys[key].GetModRevision(), o.doubts[key], what)
}

// judgeMissing looks at the keys whose newest value has not come back.
func (s *search) judgeMissing(t *testing.T, w wreck, o outcome) (faults []string) {
	missed, undecidable := false, true
	for key, want := range s.final {
		got := o.keys[key]
		s.counts["keys"]++
		switch {
		case bytes.Equal(got.GetValue(), want.Value) && got.Lease == want.Lease:
			s.counts["keys back"]++
		case s.survives(w, key):
			excuse := s.excuse(w, o, key)
			t.Log(w.story, s.fault(o, key, excuse))
			missed = true
			undecidable = undecidable && excuse == tie
			if s.counts["missed: "+excuse]++; excuse == "" {
				faults = append(faults, s.fault(o, key, "survives, has not come back, and is not listed"))
			}
		case want.ModRevision > o.Revision: // the report can only say that later writes may be lost
		case got.GetModRevision() == want.ModRevision, s.misnamed(o, key): // see judgeWrong
		case len(o.Lost) == 0:
			faults = append(faults, s.fault(o, key, "is lost, and the report names no loss"))
		}
	}
	if missed {
		s.counts["runs with a miss"]++
	}
	if !undecidable {
		s.counts[misledRuns]++
	}
	return faults
}

// judgeWrong looks at the keys that have another value than their newest.
func (s *search) judgeWrong(w wreck, o outcome) (faults []string) {
	for key, got := range o.keys {
		listed := o.doubts[key] != ""
		switch {
		case bytes.Equal(got.Value, s.final[key].GetValue()):
		case s.written[[2]string{key, string(got.Value)}]:
			s.counts["stale or revived"]++
			if !listed && s.changedAt[key] <= o.Revision && !s.misnamed(o, key) {
				faults = append(faults, s.fault(o, key, "is stale or was deleted, and is not listed"))
			}
		case s.guessed(w, o, got):
			s.counts["refused, and listed"]++
		case w.copies(got.Value) == 0:
			faults = append(faults, s.fault(o, key, "has an invented value"))
		case listed:
			s.counts["changed, and listed"]++
		case bytes.Contains(got.Value, make([]byte, 2)) && !w.isSpliced(got.Value):
			faults = append(faults, s.fault(o, key, "has a zeroed sector, and is not listed"))
		case o.Unchecked == 0:
			faults = append(faults, s.fault(o, key, "is changed, and the report does not say that this can go unnoticed"))
		default: // judgeMissing has made sure that nothing contradicts it
			s.counts["changed without a trace"]++
		}
	}
	return faults
}

// isSpliced reports whether a value has a part of a stale page in it.
func (w wreck) isSpliced(value []byte) bool {
	return slices.ContainsFunc(w.disks, func(d wreckedDisk) bool {
		at := bytes.Index(d.files[dbFile], value)
		return at >= 0 && slices.ContainsFunc(d.stale, func(page int) bool { return at < page*pageBytes && page*pageBytes < at+len(value) })
	})
}

// startOn checks that a member serves a result, above the old revisions, and takes a write.
func startOn(t *testing.T, m *cluster.Member, dir string, o outcome) {
	check(t, cmp.Or(os.RemoveAll(m.Dir), os.Rename(dir, m.Dir)))
	m.Start()
	defer m.Kill()
	m.WaitHealthy()
	sameValue := func(a, b *mvccpb.KeyValue) bool { return bytes.Equal(a.Value, b.Value) }
	if got := served(t, m.Client()); !maps.EqualFunc(got, o.keys, sameValue) {
		t.Errorf("the member serves %d keys, which are not the %d of the result", len(got), len(o.keys))
	}
	put, err := m.Client().Put(t.Context(), "probe", "1")
	if check(t, err); put.Header.Revision != o.StartRevision+1 || o.StartRevision < o.Revision+1_000_000_000 {
		t.Errorf("the first write has revision %d, after a start at %d", put.Header.Revision, o.StartRevision)
	}
}
