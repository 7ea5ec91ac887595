package opsim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// World is the state of one simulated run.
type World struct {
	Hosts []*Host
	Bare  *Bare // nil unless a command creates the cluster
	Login bool  // the inventory has root's login
	// Migrated means that Data.Damage is not in the log, so that a new member lacks it.
	Migrated bool
	PeerTLS  bool // set it before adding hosts
	// URLsVary makes connections depend on the members' URLs, and leaves the inventory to the commands.
	URLsVary bool
	// Inventory is more YAML for the inventory, such as a target.
	Inventory string
	// InventoryEdits are pairs of a text in the inventory and its replacement.
	InventoryEdits []string
	Archive        *Data  // the newest backup, or nil
	Snapshot       *Entry // the state in the operators' snapshot file, or nil
	// Verdicts are the answers that rules and preconditions have given.
	Verdicts map[Verdict]bool

	seed      uint64
	script    Script
	service   backupService
	set       *statefulSet // nil unless the members are its pods
	migration migration    // the upgrade that the inventory describes
	began     time.Time
	people    sync.WaitGroup // operators and their processes

	mu             sync.Mutex // guards everything that belongs to the world
	rand           *rand.Rand
	over           bool
	transcript     strings.Builder
	slowLogin      bool // every login times out
	learnsPassword bool // operators log in with the password that a reset has set
	violation      *Violation
	operators      []*Operator
	faults         injector

	changed       chan struct{} // closed and replaced by settle
	written       chan struct{} // closed and replaced when a command writes a key
	changedAt     time.Time
	changedBefore time.Time // the last change before changedAt
	disturbedAt   time.Time // the last fault or repair on any host

	connections map[[2]*Server]bool // between members; they outlive the reason why they were accepted
	quorums     []Quorum
	served      []int // the lineages that have had a quorum
	strayServed bool  // one of them was started by mistake
	electing    bool
	lineages    int

	acknowledged []*Entry // the last acknowledged write of each branch of the history
	destroyed    []*Entry // the logs that faults have wiped
	rewound      bool     // a fault has started a member on a stale copy, so Raft may lose writes
	wroteAt      time.Time
}

func newWorld(seed uint64) *World {
	return &World{
		seed: seed, began: time.Now(), rand: rand.New(rand.NewPCG(seed, 0)), Verdicts: map[Verdict]bool{},
		changed: make(chan struct{}), written: make(chan struct{}), connections: map[[2]*Server]bool{},
	}
}

// Host returns the host of that name, or nil.
func (w *World) Host(name string) *Host {
	if i := slices.IndexFunc(w.Hosts, func(h *Host) bool { return h.Name == name }); i >= 0 {
		return w.Hosts[i]
	}
	return nil
}

// hostAt returns the host of a URL or an address, or nil.
func (w *World) hostAt(url string) *Host {
	return w.Host(hostName(url))
}

func hostName(url string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(url, "http://"), "https://"), domain)
	return name
}

// Chance returns true with the probability p.
func (w *World) Chance(p float64) bool { return w.rand.Float64() < p }

// Pick returns one of the choices.
func Pick[T any](w *World, choices ...T) T { return choices[w.rand.IntN(len(choices))] }

// Between returns a duration from low to high.
func (w *World) Between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rand.Int64N(int64(high-low)))
}

// After calls f after d, unless the run is over by then.
func (w *World) After(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		w.locked(func() {
			if !w.over {
				f()
				w.settle()
			}
		})
	})
}

// Logf adds a line to the transcript.
func (w *World) Logf(format string, args ...any) {
	if !w.over {
		fmt.Fprintf(&w.transcript, "%8.3f %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
	}
}

// Failf records the run's violation, unless there is one already, and kills every command.
func (w *World) Failf(rule Rule, format string, args ...any) {
	if w.over {
		return
	}
	w.violation = &Violation{Rule: rule, Text: fmt.Sprintf(format, args...)}
	w.Logf("VIOLATION %v", w.violation)
	w.end()
}

func (w *World) end() {
	w.over = true
	for _, o := range w.operators {
		if o.process != nil {
			o.process.kill()
		}
	}
	w.wake()
}

func (w *World) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// wake lets the calls that wait for a change try again.
func (w *World) wake() {
	if now := time.Now(); now.After(w.changedAt) {
		w.changedBefore, w.changedAt = w.changedAt, now
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

// quietFor returns the time since the last change. It ignores a change at this very instant, which
// another goroutine may or may not have made yet.
func (w *World) quietFor() time.Duration {
	if quiet := time.Since(w.changedAt); quiet > 0 {
		return quiet
	}
	return time.Since(w.changedBefore)
}

// await blocks until done is true. The caller does not hold the lock.
func (w *World) await(done func() bool) {
	for {
		w.mu.Lock()
		ok, changed := w.over || done(), w.changed
		w.mu.Unlock()
		if ok {
			return
		}
		<-changed
	}
}
