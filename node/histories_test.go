package node

import (
	crand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"theseus/internal/timeline"
	"theseus/internal/vfs/vfstest"
	"theseus/wal"
)

// What an operator does to one member.
const (
	keepsRunning = '-'
	restarted    = 'r'
	restoredA    = 'A'
	restoredB    = 'B' // from another snapshot
	restoredA050 = 'a' // by Theseus 0.5.0: no record, and the raised term in the WAL
)

// lineage is what the test knows of one state of the toy.
type lineage struct {
	source    uint64 // the snapshot that it began with; 0 for none
	published []uint64
}

// mistakes is a simulation in which every member has a guard.
type mistakes struct {
	*sim
	now       time.Time
	states    map[uint64]lineage // by chain
	guarded   map[uint64]*guarded
	connected map[[2]*timeline.Guard]bool
}

// guarded implements timeline.Member.
type guarded struct {
	*simMember
	w        *mistakes
	guard    *timeline.Guard
	record   timeline.Record
	source   uint64
	unmarked bool // it shows no mark and reads none, like etcd
	chain    uint64
}

func (g *guarded) state() lineage         { return g.w.states[g.app.now.Chain] }
func (g *guarded) Applied() uint64        { return g.app.now.Index }
func (g *guarded) Save(r timeline.Record) { g.record = r }
func (g *guarded) Refused(uint64, error)  {}
func (g *guarded) Now() time.Time         { return g.w.now }

func (g *guarded) Lookup(id uint64) (listed, published bool) {
	return true, slices.Contains(g.state().published, id)
}

func (g *guarded) AskPublished(peer uint64) ([]uint64, error) {
	return g.w.guarded[peer].state().published, nil
}

// starting does what package opening does.
func (g *guarded) starting(o *Options) {
	s := timeline.Storage{Record: g.record, Revision: 9, Digest: func() (uint64, error) { return g.source, nil }}
	s.Entries = o.Contents.Entries
	s.State = o.Contents.State
	if o.Snapshot != nil {
		s.Snapshot = o.Snapshot.Metadata
	}
	start, err := timeline.Resume(s, g.w.now)
	must(g.s.t, err)
	o.Contents.State = start.Raise(s.State)
	g.record = start.Record
	g.guard = timeline.NewGuard(g.id, start, g)
	g.chain = g.app.now.Chain
	g.app.history = nil // there are several
	g.app.onApply = func(e raftpb.Entry) {
		g.guard.Applying([]raftpb.Entry{e})
		next := g.w.states[g.chain]
		if len(e.Data) == 1 {
			next.published = append(slices.Clip(next.published), uint64(e.Data[0]))
		}
		g.chain = g.app.now.Chain
		g.w.states[g.chain] = next
	}
}

func (g *guarded) restore(how rune) {
	t := g.s.t
	g.source = 'A'
	if how == restoredB {
		g.source = 'B'
	}
	at := raftpb.SnapshotMetadata{Index: 3, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
	state := raftpb.HardState{Term: 1, Vote: 1, Commit: 3}
	if term := timeline.StartTerm(2, g.w.now); how == restoredA050 {
		state.Term = term
	} else {
		g.record = timeline.NewRecord(0, at.ConfState.Voters, term)
	}
	g.fs = vfstest.NewCrash(1)
	o, err := open(g.fs, image{})
	must(t, err)
	must(t, o.dir.Save(raftpb.Snapshot{Data: []byte("{}"), Metadata: at}))
	must(t, o.wal.SaveSnapshot(wal.Snapshot{Index: 3, Term: 1, ConfState: &at.ConfState}))
	must(t, errors.Join(o.wal.Save(state, nil), o.wal.Close()))
	g.app.durable = image{Index: 3, Term: 1, Chain: g.source, Conf: at.ConfState}
	g.w.states[g.source] = lineage{source: g.source}
	g.unmarked = false
}

// passes does what the transport does, and fails the test if a message crosses to another history.
func (w *mistakes) passes(m *raftpb.Message) bool {
	from := w.guarded[m.From]
	to := w.guarded[m.To]
	meet := func(a, b *guarded) bool {
		if a.unmarked || b.unmarked {
			return a.guard.Meet(b.id, "") == nil
		}
		return a.guard.Meet(b.id, b.guard.Mark(a.id)) == nil
	}
	link := [2]*timeline.Guard{from.guard, to.guard}
	w.connected[link] = w.connected[link] || (meet(to, from) && meet(from, to))
	ok := w.connected[link] && from.guard.MaySend(m.To) && to.guard.MayReceive(m)
	if ok && from.source != to.source && m.Type != raftpb.MsgTransferLeader { // its From is the next leader
		w.t.Fatalf("%s went from member %d to member %d, which has another history", m.Type, m.From, m.To)
	}
	return ok
}

// run takes steps until done, in which the members publish themselves.
func (w *mistakes) run(steps int, done func() bool) bool {
	for i := 0; i < steps && !done(); i++ {
		w.now = w.now.Add(2 * time.Millisecond)
		w.step(false)
		for _, m := range w.members {
			g := w.guarded[m.id]
			if g.chain != g.app.now.Chain {
				g.chain = g.app.now.Chain
				g.guard.Installing(raftpb.SnapshotMetadata{Index: g.app.now.Index, Term: g.app.now.Term})
			}
			if i%400 == 0 && !g.guard.Fresh() {
				m.core.Propose(raftpb.Entry{Data: []byte{byte(m.id)}})
			}
		}
	}
	return done()
}

// progress waits until every member of a history that has a quorum has committed another entry.
func (w *mistakes) progress() {
	size := map[uint64]int{}
	seen := 0
	for _, g := range w.guarded {
		size[g.source]++
		seen = max(seen, len(g.state().published))
	}
	all := slices.Collect(maps.Values(w.guarded))
	waits := func(g *guarded) bool {
		published := g.state().published
		return size[g.source] > 1 && (len(published) <= seen || !slices.Contains(published[seen:], g.id))
	}
	w.run(1500, func() bool { return false })
	if !w.run(200_000, func() bool { return !slices.ContainsFunc(all, waits) }) {
		w.t.Fatal("a member of a history that has a quorum commits nothing")
	}
}

func (g *guarded) undergo(how rune) {
	must(g.s.t, g.app.Flush())
	g.crash()
	g.s.net = slices.DeleteFunc(g.s.net, func(p packet) bool { return p.m.From == g.id })
	if how != restarted {
		g.restore(how)
	}
	g.start(g.app.durable)
}

func runMistake(t *testing.T, seed uint64, actions string, unmarked, atOnce bool) {
	defer func(r io.Reader) { crand.Reader = r }(crand.Reader)
	w := &mistakes{
		sim: newSim(t, seed), now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		states: map[uint64]lineage{}, guarded: map[uint64]*guarded{}, connected: map[[2]*timeline.Guard]bool{},
	}
	w.filter = w.passes
	for _, m := range w.members {
		g := &guarded{simMember: m, w: w, unmarked: unmarked}
		w.guarded[m.id] = g
		m.onStart = g.starting
		g.undergo(restarted)
	}
	w.progress()
	for i, how := range actions {
		if how != keepsRunning {
			w.guarded[uint64(i+1)].undergo(how)
		}
		if !atOnce {
			w.progress()
		}
	}
	w.progress()
	for _, m := range w.members {
		w.guarded[m.id].undergo(restarted)
	}
	w.progress()
	for id, g := range w.guarded {
		if g.state().source != g.source {
			t.Errorf("member %d has lost its data", id)
		}
		if raised := g.core.Status().Term > timeline.TermMargin; raised != (g.source != 0) {
			t.Errorf("member %d is in term %d", id, g.core.Status().Term)
		}
	}
}

// TestOperatorMistakes restores every subset of three members, at once or in turn, while the rest run or restart.
// Without THESEUS_FULL it runs a sample.
func TestOperatorMistakes(t *testing.T) {
	kinds := []rune{keepsRunning, restarted, restoredA, restoredB, restoredA050}
	stride := 19
	if os.Getenv("THESEUS_FULL") != "" {
		stride = 1
	}
	for n := 0; n < 500; n += stride {
		actions := string([]rune{kinds[n%5], kinds[n/5%5], kinds[n/25%5]})
		unmarked := n/125%2 == 1
		atOnce := n >= 250
		t.Run(fmt.Sprintf("%s,unmarked=%v,atOnce=%v", actions, unmarked, atOnce), func(t *testing.T) {
			runMistake(t, uint64(n), actions, unmarked, atOnce)
		})
	}
}

func TestLeaderOfAnotherHistoryIsFatal(t *testing.T) {
	for name, c := range map[string]struct {
		m     raftpb.Message
		fatal bool
	}{
		"a repeated append":     {raftpb.Message{Term: 6, Index: 4, LogTerm: 2}, false},
		"a deposed leader":      {raftpb.Message{Term: 4, Index: 10, LogTerm: 4}, false},
		"beyond what it has":    {raftpb.Message{Term: 9, Index: 11, LogTerm: 9}, false},
		"another applied entry": {raftpb.Message{Term: 9, Index: 10, LogTerm: 4}, true},
		"a restored leader":     {raftpb.Message{Term: 9, Index: 3, LogTerm: 1, Entries: []raftpb.Entry{{Index: 4, Term: 9}}}, true},
	} {
		at := raftpb.SnapshotMetadata{Index: 10, Term: 5, ConfState: raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
		contents := &wal.Contents{State: raftpb.HardState{Term: 5, Commit: 10}}
		core, _, err := NewCore(Options{ID: 1, Snapshot: &raftpb.Snapshot{Metadata: at}, Contents: contents})
		must(t, err)
		c.m.Type = raftpb.MsgApp
		c.m.From = 2
		c.m.To = 1
		if err := core.Step(c.m); errors.Is(err, ErrLogLost) != c.fatal {
			t.Errorf("%s: %v", name, err)
		}
	}
}
