package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/tier"
)

var (
	first = flag.Uint64("sim.first", 1, "the first seed")
	runs  = flag.Int("sim.runs", 90, "how many seeds are run")
	lease = flag.Int("sim.leases", 200, "how many seeds that are about leases")
)

func TestMain(m *testing.M) {
	flag.Parse()
	LetGarbageLie()
	m.Run()
}

// rare is what the fixed seeds must have met, or they prove nothing.
var rare = []string{
	"answers", "terms led", "lives ended", "torn writes met", "snapshots saved", "snapshots sent", "snapshots installed",
	"members replaced", "repairs", "defragmentations", "defragmentations given up for a new file", "leases kept alive", "leases ended by their time", "watches resumed", "watches met a compaction",
	"progress told", "messages lost", "messages repeated", "writes to a full disk", "disk errors: sync", "disk errors: write",
	"authentication turned on", "authentication turned off", "leadership handed over", "pauses", "wall clocks that jump", "reads asked again",
	"errors: etcdserver: permission denied", "errors: etcdserver: user name is empty",
}

// TestSeeds runs a fixed set of seeds. A failure names its seed: make prove SEED=n
// prints the conversation.
func TestSeeds(t *testing.T) {
	if testing.Short() {
		*runs = min(*runs, 5)
	}
	met, ran := map[string]int{}, 0
	var virtual time.Duration
	start := CPUTime()
	for i := range uint64(*runs) {
		seed := *first + i
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			r := Run(seed, Options{})
			virtual += r.Virtual
			ran++
			for name, n := range r.Met {
				met[name] += n
			}
			if r.Err != nil {
				t.Errorf("%v\n%s\nagain: make prove SEED=%d", r.Err, r.Plan, seed)
			}
		})
	}
	took := CPUTime() - start
	t.Logf("%d seeds, %v in %v of a core, %.0f × real time; met:\n%s", ran, virtual, took, virtual.Seconds()/took.Seconds(), MetText(met))
	if ran >= 60 {
		for _, name := range rare {
			if met[name] == 0 {
				t.Errorf("the simulation has not met any of: %s", name)
			}
		}
	}
}

// TestLeaseSeeds runs seeds that are about leases: leaders that lose leadership, time or
// their disk while leases are kept alive.
func TestLeaseSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("TestSeeds has some")
	}
	kept := 0
	for seed := *first; seed < *first+uint64(*lease); seed++ {
		r := Run(seed, Options{Kind: leaseKind})
		kept += r.Met["leases kept alive"]
		if r.Err != nil {
			t.Errorf("seed %d: %v\nagain: go run ./test/sim/prove -kind leases -seed %d", seed, r.Err, seed)
		}
	}
	if kept < 1000 {
		t.Errorf("only %d times was a lease kept alive", kept)
	}
}

// TestRotSeeds runs seeds in which disks rot under bbolt's files, the log and the
// snapshots: a wrong value that anybody is told fails the run.
func TestRotSeeds(t *testing.T) {
	tier.Need(t, tier.Long)
	seeds(t, rotKind, 40, "damage done: .db", "damage done: .wal", "damage done: .sums", "damage done: .snap", "damage fenced at a start", "damage found: .db", "steps of shrinking", "repairs", "members replaced")
}

// TestLongSeeds runs seeds of a quarter of an hour each.
func TestLongSeeds(t *testing.T) {
	seeds(t, longKind, 7, "lease checkpoints", "leases ended by their time", "learners that leave", "members that leave for another")
}

// TestVersionSeeds runs seeds with members of several versions: an entry that one of them
// dies of fails the run.
func TestVersionSeeds(t *testing.T) {
	tier.Need(t, tier.Long)
	seeds(t, versionKind, 40, "members as etcd 3.4", "members as etcd 3.5", "members as etcd 3.6", "members as theseus 3.4", "downgrades enabled", "downgrades cancelled",
		"members that move to another version", "members that go back to an older version", "snapshots forced", "holds of the cluster version", "cluster versions that rise", "members that go back under a hold")
}

// TestBirthSeeds runs seeds in which members find no data where there was some, one, several
// or all at once: one that begins anew under its old id fails the run.
func TestBirthSeeds(t *testing.T) {
	tier.Need(t, tier.Long)
	seeds(t, birthKind, 48, "directories that are not mounted", "quorums without their directories", "members held: their data is lost", "members held: somebody is to be heard first", "clusters founded by a quorum")
}

// TestColdSeeds runs seeds in which power cuts, compactions and new files come between the
// checkpoint of an index and the start that finds it.
func TestColdSeeds(t *testing.T) {
	tier.Need(t, tier.Long)
	seeds(t, coldKind, 40, "backend: loaded the index checkpoint", "backend: cannot use the index checkpoint; rebuilding the index from the database",
		"snapshots installed", "defragmentations", "repairs")
}

// seeds runs the first ones as a kind, which must have met all that is named. Any change of timing moves a
// rare event to other seeds, so it goes on to ten times as many while one is missing.
func seeds(t *testing.T, kind string, n uint64, rare ...string) {
	if testing.Short() {
		t.Skip("it takes long")
	}
	met := map[string]int{}
	missing := func(name string) bool { return met[name] == 0 }
	for seed := *first; seed < *first+n || (seed < *first+10*n && slices.ContainsFunc(rare, missing)); seed++ {
		r := Run(seed, Options{Kind: kind})
		for name, n := range r.Met {
			met[name] += n
		}
		if r.Err != nil {
			t.Errorf("seed %d: %v\nagain: go run ./test/sim/prove -kind %s -seed %d", seed, r.Err, kind, seed)
		}
	}
	for _, name := range rare {
		if met[name] == 0 {
			t.Errorf("the simulation has not met any of: %s", name)
		}
	}
	t.Logf("met:\n%s", MetText(met))
}

// TestSameSeedSameRun: a seed that does not replay its run would be of no use.
func TestSameSeedSameRun(t *testing.T) {
	for seed := uint64(1); seed <= 4; seed++ {
		a, b := Run(seed, Options{Length: 30 * time.Second}), Run(seed, Options{Length: 30 * time.Second})
		if a.Trace != b.Trace || a.Talk != b.Talk {
			t.Errorf("two runs of seed %d differ: %x and %x", seed, a.Trace, b.Trace)
		}
		rot := Options{Length: 30 * time.Second, Kind: rotKind}
		if a, b := Run(seed, rot), Run(seed, rot); a.Trace != b.Trace {
			t.Errorf("two runs of seed %d differ on disks that rot: %x and %x", seed, a.Trace, b.Trace)
		}
	}
}

// TestHarmsHaveNames: Options.Off names them.
func TestHarmsHaveNames(t *testing.T) {
	r := Run(3, Options{Length: 10 * time.Second, Off: names()})
	if r.Err != nil || r.Met["lives ended"] > 0 {
		t.Errorf("a run without harm: %v, %d lives ended", r.Err, r.Met["lives ended"])
	}
}

func names() (all []string) {
	for _, h := range append(slices.Concat(harms, outages), wallJumps, rotting, learners, moves, lowerings, holds, unmounts) {
		all = append(all, h.name)
	}
	slices.Sort(all)
	return all
}

// TestShrink: what is left of a failing run is a failing run.
func TestShrink(t *testing.T) {
	broken := Options{Length: 40 * time.Second, broken: true}
	r := Run(3, broken)
	if r.Err == nil {
		t.Fatal("a broken run passes")
	}
	less, r := Shrink(3, broken, r)
	if r.Err == nil || len(less.Off) == 0 || less.Length >= broken.Length {
		t.Errorf("shrunk to %v and %q, which ends with %v", less.Length, less.Off, r.Err)
	}
	if again := Run(3, less); again.Err == nil || again.Trace != r.Trace {
		t.Errorf("what it was shrunk to does not fail again: %v", again.Err)
	}
	if !strings.Contains(r.Talk, "VERDICT") {
		t.Error("the conversation does not end with the verdict")
	}
}
