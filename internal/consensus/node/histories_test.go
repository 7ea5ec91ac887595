package node

import (
	crand "crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/samedata"
	"theseus/internal/storage/timeline"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/internal/storage/wal"
	"theseus/test/harness/tier"
)

// What an operator does to one member.
const (
	keepsRunning  = '-'
	restarted     = 'r'
	restoredA     = 'A'
	restoredB     = 'B' // from another snapshot
	restoredA050  = 'a' // by Theseus 0.5.0: no record, and the raised term in the WAL
	restoredAlone = 'd' // with default flags, which make a cluster of one with another ID
	reverted      = 'v' // to an older copy of its directory
	forcedAlone   = 'f'
	// cloned is forced on a copy of the next member's directory. Without that flag, package startup refuses it.
	cloned = 'c'
)

// lineage is what the test knows of one state of the toy.
type lineage struct {
	source    uint64 // the snapshot that it began with; 0 for none
	published []uint64
	previous  uint64 // its chain
}

// mistakes is a simulation in which every member has a guard.
type mistakes struct {
	*sim
	now       time.Time
	states    map[uint64]lineage // by chain
	hosts     []*guarded         // in the order of members
	reverts   int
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
	host     int
	cluster  uint64
	fork     uint64 // tells forced starts apart; 0 before one
	forcing  bool   // at its next start
	reverted bool
	copied   directory
}

// directory is a copy of a stopped member's data.
type directory struct {
	id uint64
	fs *vfstest.Crash
	db image
}

// together reports whether the operator has left two members in one history, or has at most reverted them.
func (g *guarded) together(h *guarded) bool {
	return g.cluster == h.cluster && g.source == h.source && g.fork == h.fork
}

// agrees reports whether one of two members has applied all that the other has.
func (g *guarded) agrees(h *guarded) bool {
	if g.Applied() < h.Applied() {
		return h.agrees(g)
	}
	chain := g.app.now.Chain
	for range g.Applied() - h.Applied() {
		chain = g.w.states[chain].previous
	}
	return g.together(h) && chain == h.app.now.Chain
}

func (g *guarded) exit() {
	g.crash()
	g.gone = true
}

// fatal fails the test unless a reverted member, or a quorum of them, has lost entries.
func (g *guarded) fatal(err error) {
	excused := g.reverted || g.w.reverts > 1
	if !errors.Is(err, ErrLogLost) || !excused {
		g.s.t.Fatalf("member %d: %v", g.id, err)
	}
	g.exit()
}

func (g *guarded) state() lineage         { return g.w.states[g.app.now.Chain] }
func (g *guarded) Applied() uint64        { return g.app.now.Index }
func (g *guarded) Revision() int64        { return int64(len(g.state().published)) }
func (g *guarded) Save(r timeline.Record) { g.record = r }
func (g *guarded) Refused(uint64, error)  {}
func (g *guarded) Now() time.Time         { return g.w.now }

func (g *guarded) Lookup(id uint64) (listed, published bool) {
	return true, slices.Contains(g.state().published, id)
}

func (g *guarded) AskPublished(peer uint64) ([]uint64, error) {
	return g.w.hosts[peer-1].state().published, nil
}

// starting does what package startup does.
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
	if g.forcing {
		start = g.force(o, start)
	}
	g.record = start.Record
	g.guard = timeline.NewGuard(g.id, start, g)
	g.chain = g.app.now.Chain
	g.app.history = nil // there are several
	g.app.onApply = func(e raftpb.Entry) {
		g.guard.Applying([]raftpb.Entry{e})
		next := g.w.states[g.chain]
		next.previous = g.chain
		if len(e.Data) == 1 {
			next.published = append(slices.Clip(next.published), uint64(e.Data[0]))
		}
		g.chain = g.app.now.Chain
		g.w.states[g.chain] = next
	}
}

func (g *guarded) force(o *Options, start timeline.Start) timeline.Start {
	g.forcing = false
	g.fork = uint64(g.host + 1)
	f := Force{Self: g.id, Applied: o.Applied}
	if !g.unmarked {
		f.TermGap = timeline.ForceMargin
	}
	must(g.s.t, ForceNewCluster(o.WAL, o.Contents, o.Snapshot, f))
	commit := timeline.Position{Index: o.Contents.State.Commit, Term: o.Contents.State.Term}
	return start.Forced(timeline.Fork{ID: g.fork, Commit: commit})
}

func (g *guarded) restore(how rune) {
	t := g.s.t
	g.source = 'A'
	if how == restoredB {
		g.source = 'B'
	}
	at := raftpb.SnapshotMetadata{Index: 3, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
	if how == restoredAlone {
		g.cluster = g.id
		at.Index = 1
		at.ConfState.Voters = []uint64{g.id}
	}
	state := raftpb.HardState{Term: 1, Vote: 1, Commit: at.Index}
	if term := timeline.StartTerm(2, g.w.now); how == restoredA050 {
		state.Term = term
	} else {
		g.record = timeline.NewRecord(0, at.ConfState.Voters, term)
	}
	g.fs = vfstest.NewCrash(1)
	o, err := open(g.fs, image{})
	must(t, err)
	must(t, o.dir.Save(raftpb.Snapshot{Data: []byte("{}"), Metadata: at}))
	must(t, o.wal.SaveSnapshot(wal.Snapshot{Index: at.Index, Term: 1, ConfState: &at.ConfState}))
	must(t, errors.Join(o.wal.Save(state, nil), o.wal.Close()))
	g.app.durable = image{Index: at.Index, Term: 1, Chain: g.source, Conf: at.ConfState}
	g.w.states[g.source] = lineage{source: g.source}
	g.unmarked = false
}

// passes does what the transport does, and fails the test if a message crosses to another history.
func (w *mistakes) passes(m *raftpb.Message) bool {
	from := w.hosts[m.From-1]
	to := w.hosts[m.To-1]
	relayed := m.Term == 0 || m.Type == raftpb.MsgTransferLeader // From need not be the sender
	switch {
	case from.cluster != to.cluster, from.fork != 0: // the latter has no peers
		return false
	case slices.Contains(to.app.now.Removed, m.From):
		if from.up && !relayed {
			from.exit()
		}
		return false
	case to.id != m.To:
		return false
	}
	meet := func(a, b *guarded) bool {
		if a.unmarked || b.unmarked {
			return a.guard.Meet(b.id, "") == nil
		}
		return a.guard.Meet(b.id, b.guard.Mark(a.id)) == nil
	}
	link := [2]*timeline.Guard{from.guard, to.guard}
	w.connected[link] = w.connected[link] || (meet(to, from) && meet(from, to))
	ok := w.connected[link] && from.guard.MaySend(m.To) && to.guard.MayReceive(m)
	if ok && !from.together(to) && m.Type != raftpb.MsgTransferLeader { // its From is the next leader
		w.t.Fatalf("%s went from member %d to member %d, which has another history", m.Type, m.From, m.To)
	}
	return ok
}

// round takes some steps, in which the members publish themselves.
func (w *mistakes) round() {
	for _, g := range w.hosts {
		if g.up && !g.guard.Fresh() {
			g.core.Propose(raftpb.Entry{Data: []byte{byte(g.id)}})
		}
	}
	for range 400 {
		w.now = w.now.Add(2 * time.Millisecond)
		w.step(false)
		for _, g := range w.hosts {
			if g.chain != g.app.now.Chain {
				g.chain = g.app.now.Chain
				g.guard.Installing(raftpb.SnapshotMetadata{Index: g.app.now.Index, Term: g.app.now.Term})
			}
		}
	}
}

func (w *mistakes) running(keep func(*guarded) bool) []*guarded {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(g *guarded) bool { return !g.up || !keep(g) })
}

// progress waits until every member of a history that has a quorum serves, and then compares those that do.
func (w *mistakes) progress() {
	for range 4 {
		w.round()
	}
	var seen [3]int
	for _, g := range w.hosts {
		for _, h := range w.running(g.together) {
			seen[g.host] = max(seen[g.host], len(h.state().published))
		}
	}
	serves := func(g *guarded) bool {
		published := g.state().published
		return slices.Contains(published[min(seen[g.host], len(published)):], g.id)
	}
	waits := func(g *guarded) bool { return 2*len(w.running(g.agrees)) > len(g.app.now.Conf.Voters) && !serves(g) }
	for n := 0; len(w.running(waits)) > 0; n++ {
		if n == 500 {
			w.t.Fatal("a member of a history that has a quorum commits nothing")
		}
		w.round()
	}
	w.compare(w.running(func(g *guarded) bool { return serves(g) && g.cluster == 0 }))
}

// compare checks the members that serve under one cluster ID. Only a forced start may split them, and then
// the comparison of `top` must say so.
func (w *mistakes) compare(serving []*guarded) {
	var views []facts.Member
	split := false
	for _, g := range serving {
		views = append(views, g.view())
		for _, h := range serving {
			split = split || g.fork != h.fork
			if g.fork == h.fork && !g.agrees(h) {
				w.t.Fatalf("members %d and %d serve different data", g.id, h.id)
			}
		}
	}
	found := samedata.Observe(views, func(same []facts.Member) []facts.Member { return same })
	if differ := len(found.Different) > 0; differ != split {
		w.t.Fatalf("split=%v, but top finds %+v", split, found)
	}
}

func (g *guarded) view() facts.Member {
	v := facts.Member{
		Name: fmt.Sprint("host", g.host), ID: g.id, Healthy: true, Leader: 1,
		Index: g.Applied(), Applied: g.Applied(), Revision: int64(len(g.state().published)),
	}
	for _, id := range g.app.now.Conf.Voters {
		host := int(id - 1)
		if id == g.id {
			host = g.host
		}
		v.Sees = append(v.Sees, facts.Peer{ID: id, Peers: []string{fmt.Sprint("host", host)}})
	}
	return v
}

func (g *guarded) putBack(d directory) {
	g.id = d.id
	g.fs = d.fs.Crash()
	g.app.durable = d.db
}

func (g *guarded) undergo(how rune) {
	must(g.s.t, g.app.Flush())
	g.crash()
	g.gone = false
	g.s.net = slices.DeleteFunc(g.s.net, func(p packet) bool { return p.m.From == uint64(g.host+1) })
	switch how {
	case restarted:
	case reverted:
		g.putBack(g.copied)
		g.reverted = true
		g.w.reverts++
	case cloned:
		g.putBack(g.w.hosts[(g.host+1)%3].copied)
		g.forcing = true
	case forcedAlone:
		g.forcing = true
	default:
		g.restore(how)
	}
	g.start(g.app.durable)
	for g.fork != 0 && len(g.feeds) > 0 { // the server knows the removed members before it has applied that
		g.feedStep()
	}
}

// newMistakes returns a running cluster, with an older copy of each member's directory.
func newMistakes(t *testing.T, seed uint64, unmarked bool) *mistakes {
	w := &mistakes{
		sim: newSim(t, seed), now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		states: map[uint64]lineage{}, connected: map[[2]*timeline.Guard]bool{},
	}
	w.filter = w.passes
	for i, m := range w.members {
		g := &guarded{simMember: m, w: w, unmarked: unmarked, host: i}
		w.hosts = append(w.hosts, g)
		m.onStart = g.starting
		m.onFatal = g.fatal
		g.undergo(restarted)
	}
	w.progress()
	for _, g := range w.hosts {
		g.copied = directory{id: g.id, fs: g.fs, db: g.app.now}
		g.undergo(restarted)
	}
	w.progress()
	return w
}

func runMistake(t *testing.T, seed uint64, actions string, unmarked, atOnce bool) {
	defer func(r io.Reader) { crand.Reader = r }(crand.Reader)
	w := newMistakes(t, seed, unmarked)
	for i, how := range actions {
		if how != keepsRunning {
			w.hosts[i].undergo(how)
		}
		if !atOnce {
			w.progress()
		}
	}
	w.progress()
	for _, g := range w.hosts {
		g.undergo(restarted)
	}
	w.progress()
	for _, g := range w.hosts {
		if g.state().source != g.source {
			t.Errorf("member %d has lost its data", g.id)
		}
		if raised := g.core.Status().Term > timeline.TermMargin; raised != (g.source != 0) {
			t.Errorf("member %d is in term %d", g.id, g.core.Status().Term)
		}
	}
}

// TestOperatorMistakes restores, reverts, clones or forces every subset of three members, at once or in turn,
// while the rest run or restart. Below the long tier it runs a sample.
func TestOperatorMistakes(t *testing.T) {
	kinds := [...]rune{
		keepsRunning, restarted, restoredA, restoredB, restoredA050, restoredAlone, reverted, forcedAlone, cloned,
	}
	const k = len(kinds)
	const subsets = k * k * k
	stride := 29
	if tier.Runs(tier.Long) {
		stride = 1
	}
	for n := 0; n < 4*subsets; n += stride {
		actions := string([]rune{kinds[n%k], kinds[n/k%k], kinds[n/k/k%k]})
		unmarked := n/subsets%2 == 1
		atOnce := n >= 2*subsets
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
