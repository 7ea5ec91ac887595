package recovery_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/data/salvage"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestSalvageSeeds damages the files of a real member. Salvage must give a state that the cluster had, or refuse.
func TestSalvageSeeds(t *testing.T) {
	t.Parallel()
	seeds := uint64(15)
	if tier.Runs(tier.Long) {
		seeds = 500
	}
	for _, restored := range []bool{false, true} {
		t.Run(fmt.Sprint("restored=", restored), func(t *testing.T) {
			t.Parallel()
			searchSalvage(t, embedded(t, "token"), restored, smallValues, seeds)
		})
	}
}

func TestSalvageSeedsOfProcesses(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, release := range []string{"theseus", "3.4", "3.5", "3.6", "3.7"} {
		for kind, c := range map[string]struct {
			restored   bool
			valueBytes int
			seeds      uint64
		}{"whole": {false, smallValues, 300}, "restored": {true, smallValues, 300}, "segments": {false, largeValues, 10}} {
			t.Run(release+"-"+kind, func(t *testing.T) {
				var binary cluster.Binary // the zero one is Theseus
				if release != "theseus" {
					binary = cluster.Etcd(t, release)
				}
				searchSalvage(t, process(t, binary), c.restored, c.valueBytes, c.seeds)
			})
		}
	}
}

// The largest values of a life. Large ones fill more than one segment of the log.
const smallValues, largeValues = 1500, 1_500_000

func searchSalvage(t *testing.T, s server, restored bool, valueBytes int, seeds uint64) {
	l, rng := &life{}, rand.New(rand.NewPCG(1, 1))
	if l.live(t, s, rng, valueBytes); restored {
		l.restore(t, s) // the earlier snapshots have the same IDs, terms and indexes as the later ones
		l.live(t, s, rng, valueBytes)
	}
	outcomes := map[string]int{}
	var last tree
	for seed := range seeds {
		d := l.damage(rand.New(rand.NewPCG(seed, 2)))
		outcome, result := l.trySalvage(t, seed, d, t.TempDir())
		if outcomes[outcome]++; result != nil {
			last = result
		}
	}
	t.Log(outcomes)
	if outcomes[allKept] == 0 {
		t.Fatal("no seed has kept everything")
	}
	check(t, os.RemoveAll(s.dir))
	last.write(t, s.dir)
	want, _ := storedState(t, s.dir)
	client := s.start()
	defer s.stop()
	put(t, client, "\x00probe", "1")
	_, err := client.Delete(t.Context(), "\x00probe")
	check(t, err)
	if got, _, err := servedState(t.Context(), client); err != nil || got != want {
		t.Errorf("the server has started with another state: %v\n%s\nwant\n%s", err, got, want)
	}
}

// damaged is what a seed has left of a member.
type damaged struct {
	files    tree
	snapshot []byte // a backup, or nil
	story    []string
	// What has been touched. The database counts only if its bytes have changed in place.
	log, db bool
}

// damage does one to three things to the member's last files.
func (l *life) damage(rng *rand.Rand) *damaged {
	d := &damaged{files: maps.Clone(l.dirs[len(l.dirs)-1])}
	earlier := l.dirs[rng.IntN(len(l.dirs)-1)]
	for range 1 + rng.IntN(3) {
		suffix := []string{".wal", ".wal", ".wal", "/db", "/db", "/db", ".sums", ".snap", ".snap"}[rng.IntN(9)]
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(d.files)), func(n string) bool { return !strings.HasSuffix(n, suffix) })
		if len(names) > 0 {
			d.spoil(names[rng.IntN(len(names))], earlier, rng)
		}
	}
	if rng.IntN(3) == 0 {
		i := rng.IntN(len(l.snapshots))
		d.snapshot, d.story = l.snapshots[i], append(d.story, fmt.Sprint("snapshot ", i))
	}
	return d
}

func (d *damaged) spoil(name string, earlier tree, rng *rand.Rand) {
	b := bytes.Clone(d.files[name])
	at := rng.IntN(len(b) + 1)
	block := b[at&^4095 : min(at&^4095+4096, len(b))]
	how := []string{"flip", "flip", "sector", "noise", "stale", "truncate", "remove", "earlier"}[rng.IntN(8)]
	d.story = append(d.story, fmt.Sprint(how, " ", name, " at ", at))
	d.log = d.log || strings.HasSuffix(name, ".wal")
	d.db = d.db || (name == dbFile && how != "remove" && how != "earlier")
	switch how {
	case "flip":
		if at < len(b) {
			b[at] ^= 1 << rng.IntN(8)
		}
	case "sector":
		clear(b[at&^511 : min(at&^511+512, len(b))])
	case "noise":
		for i := range block {
			block[i] = byte(rng.Uint32())
		}
	case "stale": // the disk has dropped a write
		clear(block)
		copy(block, earlier[name][min(at&^4095, len(earlier[name])):])
	case "truncate":
		b = b[:at]
	case "remove":
		b = nil
	case "earlier":
		if b = earlier[name]; name == dbFile && earlier[dbFile+".sums"] != nil {
			d.files[dbFile+".sums"] = earlier[dbFile+".sums"]
		}
	}
	if d.files[name] = b; b == nil {
		delete(d.files, name)
	}
}

// The outcomes of a seed.
const (
	allKept     = "the last state"
	earlierKept = "an earlier state"
	refused     = "refused"
)

// salvageResult is the output of `offline salvage -w json`.
type salvageResult struct {
	salvage.Report
	StartRevision int64
}

func runSalvage(args ...string) (r salvageResult, code int, stderr string) {
	var out, errs strings.Builder
	code = offline.Run("theseus offline", append([]string{"salvage", "-w", "json"}, args...), nil, &out, &errs)
	_ = json.Unmarshal([]byte(out.String()), &r) // a usage error prints none
	return r, code, errs.String()
}

// trySalvage checks one seed. It returns the outcome, and the new directory if there is one.
func (l *life) trySalvage(t *testing.T, seed uint64, d *damaged, dir string) (outcome string, result tree) {
	defer func() { check(t, os.RemoveAll(dir)) }()
	in, out := filepath.Join(dir, "in"), filepath.Join(dir, "out")
	d.files.write(t, in)
	args := []string{"--data-dir", in, "--output-dir", out, "--exact", "--allow-auth-off"}
	if d.snapshot != nil {
		args = append(args, "--snapshot", filepath.Join(dir, "snapshot.db"))
		check(t, os.WriteFile(args[len(args)-1], d.snapshot, 0o600))
	}
	r, code, stderr := runSalvage(args...)
	trusted := r.From == "" && strings.Contains(stderr, "--trust-db")
	if trusted { // a refusal, so the promise is kept; but with an untouched database the flag must keep it too
		if d.db {
			return refused + " without --trust-db", nil
		}
		outcome = "with --trust-db, "
		r, code, stderr = runSalvage(append(args, "--trust-db")...)
	}
	failf := func(format string, args ...any) {
		t.Errorf("seed %d, %q: %s\n%+v\n%s", seed, d.story, fmt.Sprintf(format, args...), r, stderr)
	}
	for name, content := range d.files {
		if now, err := os.ReadFile(filepath.Join(in, name)); err != nil || !bytes.Equal(now, content) {
			failf("%s was changed", name)
		}
	}
	if r.From == "" {
		untouched := !d.log && !d.db && bytes.Equal(d.files[dbFile], l.dirs[len(l.dirs)-1][dbFile])
		if left, _ := filepath.Glob(out + "*"); len(left) > 0 || trusted || untouched || !strings.Contains(stderr, "--snapshot") {
			failf("a wrong refusal, which has left %v", left)
		}
		return refused, nil
	}
	state, revision := storedState(t, out)
	switch {
	case !slices.Contains(l.states, state):
		failf("the cluster never had this state:\n%s", state)
	case len(r.Lost) > 0 && code != 3:
		failf("exit code %d despite a loss", code)
	case r.Unverified != trusted || revision != r.StartRevision || revision <= l.revision:
		failf("it starts at revision %d, after %d", revision, l.revision)
	case state == l.states[len(l.states)-1]:
		return outcome + allKept, readTree(t, out)
	case !d.log && len(r.Lost) == 0 && r.Revision <= l.revision:
		failf("writes that the log has are lost, and the report does not say so")
	}
	return outcome + earlierKept, readTree(t, out)
}
