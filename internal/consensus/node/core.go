package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"theseus/internal/etcd/raftpb"
)

// Core is raft itself: no goroutine, clock or disk. Everything goes in by Tick,
// Step, Propose, ReadIndex and the calls below them; Work takes out what is to be
// done. It is used by one goroutine.
type Core struct {
	id  uint64
	rn  *rawNode
	log *Log // shared with Disk, which appends, and Feeder, which compacts

	fullBytes int64 // of log, above which a follower takes no more until it has applied

	tick uint64 // since the start
	hold uint64 // ticks that a proposal may wait for a leader
	// wanted tells whether anybody waits for a proposal; nil: yes.
	wanted func(e *raftpb.Entry) bool
	// conf is the configuration in force here, last the index of the newest entry or
	// snapshot, durable or not, that Work has brought.
	conf raftpb.ConfState
	last uint64

	// Proposals wait here for a leader, for the end of a leader's transfer, and on a
	// leader for its disk (see Flush). batch is scratch.
	waiting      []proposal
	waitingBytes int
	batch        []raftpb.Entry
	// bound is how many of them may be proposed under boundTerm only; deposed are those
	// that were not, for Work to bring.
	bound     int
	boundTerm uint64
	deposed   []raftpb.Entry
	// changed is the index of the newest change of membership that the log may have, or
	// infinity while a leader has proposed one that Work has not brought. overtaken are
	// proposals that do not know of it, for Work to bring.
	changed   uint64
	overtaken []raftpb.Entry
	attempts  uint64 // of read-index requests, in this life
	// reads wait until a lone leader has committed in its term: until then it may
	// not know of writes that it has acknowledged in an earlier life.
	reads []raftpb.Message

	// Until this tick, or until there is another leader than this one, nothing is
	// forwarded (see Hold).
	quiet     uint64
	quietLead uint64

	lead, term uint64 // as last told by Work
	faults     detectors
	catchUps   *catchUps
}

type proposal struct {
	entry raftpb.Entry
	tick  uint64 // of arrival
	mine  bool   // not forwarded by a peer
}

// Work is what raft wants done. Slices are valid until the next call of Core.Work.
type Work struct {
	Send   []raftpb.Message // to peers, at once: a leader's entries need not be on its own disk
	Snaps  []raftpb.Message // MsgSnap to peers, whose snapshot Feeder.Stream fills in
	Append []raftpb.Message // for Disk, in order
	Apply  []raftpb.Message // for Feeder, in order
	Reads  []raft.ReadState
	// Deposed are proposals bound to a term that this member does not lead any more.
	Deposed []raftpb.Entry
	// Overtaken are proposals whose maker had not seen the newest change of membership.
	Overtaken []raftpb.Entry

	Lead, Term uint64
	Changed    bool // lead or term is not what it was
	// Change has the details if Changed, and is nil otherwise.
	Change *Change
	// Wake, if not 0, is the time after which Work should be called again, even if nothing happens.
	Wake time.Duration
}

func (w *Work) reset() {
	clear(w.Send)
	clear(w.Snaps)
	clear(w.Append)
	clear(w.Apply)
	w.Send, w.Snaps, w.Append, w.Apply = w.Send[:0], w.Snaps[:0], w.Append[:0], w.Apply[:0]
	w.Reads, w.Deposed, w.Overtaken, w.Changed = nil, nil, nil, false
}

// NewCore restores raft from what the log held. log is for Disk and Feeder.
func NewCore(o Options) (c *Core, log *Log, err error) {
	o.setDefaults()
	log, applied, err := restore(&o)
	if err != nil {
		return nil, nil, err
	}
	storage := newCatchUps(&o, log)
	rn, err := newRawNode(&raft.Config{
		ID:                        o.ID,
		ElectionTick:              o.ElectionTicks,
		HeartbeatTick:             1,
		Storage:                   libraryStorage{storage},
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             maxMessageBytes,
		MaxCommittedSizePerReady:  maxApplyingBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs:           maxInflightMessages,
		MaxInflightBytes:          maxInflightBytes,
		CheckQuorum:               true,
		PreVote:                   o.PreVote,
		ReadOnlyOption:            raft.ReadOnlySafe,
		Logger:                    newLogger(o.Logger),
	})
	if err != nil {
		return nil, nil, fmt.Errorf("start raft: %w", err)
	}
	c = &Core{id: o.ID, rn: rn, log: log, conf: log.conf, hold: max(1, uint64(holdFor/o.Tick)), wanted: o.Wanted, fullBytes: 2*o.LogBytes + maxInflightBytes}
	c.faults = newDetectors(&o, &c.conf)
	c.catchUps = storage
	if o.Snapshot != nil {
		c.changed = o.Snapshot.Metadata.Index
	}
	c.follow(o.Contents.Entries)
	c.last, _ = log.LastIndex()
	if len(o.Peers) > 0 && len(o.Contents.Entries) == 0 && o.Snapshot == nil {
		if err := rn.Bootstrap(o.Peers); err != nil {
			return nil, nil, fmt.Errorf("bootstrap raft: %w", err)
		}
		for _, p := range o.Peers {
			c.conf.Voters = append(c.conf.Voters, p.ID)
		}
	}
	return c, log, nil
}

// restore checks that log, snapshot and applied index belong together, and loads
// them. applied is the index after which entries are handed over.
func restore(o *Options) (log *Log, applied uint64, err error) {
	var from raftpb.SnapshotMetadata
	if o.Snapshot != nil {
		from = o.Snapshot.Metadata
	}
	hs, last := o.Contents.State, from.Index
	if n := len(o.Contents.Entries); n > 0 {
		if first := o.Contents.Entries[0].Index; first > from.Index+1 {
			return nil, 0, fmt.Errorf("the log begins at index %d, but the snapshot ends at %d", first, from.Index)
		}
		last = o.Contents.Entries[n-1].Index
	}
	switch {
	case o.Applied > last:
		return nil, 0, fmt.Errorf("the log ends at index %d, but the database has applied %d", last, o.Applied)
	case o.Applied > 0 && o.Applied < from.Index:
		return nil, 0, fmt.Errorf("the database has applied index %d, but the log begins after %d", o.Applied, from.Index)
	}
	log = newLog()
	if o.CatchUpBytes != nil {
		log.past = past{wal: o.WAL, lg: o.Logger}
	}
	if log.hard = hs; last > 0 {
		// What was applied was committed, also when the log does not say so: commit
		// indexes are written without a sync.
		log.hard.Commit = max(hs.Commit, o.Applied, from.Index)
	}
	log.conf, applied = from.ConfState, from.Index
	if o.ConfState != nil {
		log.conf, applied = *o.ConfState, max(o.Applied, from.Index)
	}
	if from.Index > 0 {
		log.Install(from)
	}
	return log, applied, log.Append(o.Contents.Entries)
}

// Tick lets one tick pass. It returns proposals of this member that have waited too
// long and will not be proposed.
func (c *Core) Tick() (dropped []raftpb.Entry) {
	c.tick++
	c.tickRaft()
	n := 0
	for n < len(c.waiting) && c.waiting[n].tick+c.hold < c.tick {
		if p := c.waiting[n]; p.mine && p.entry.Type == raftpb.EntryNormal {
			dropped = append(dropped, p.entry)
		}
		n++
	}
	c.leave(n)
	return dropped
}

// wait queues a proposal.
func (c *Core) wait(p proposal) {
	c.waitingBytes += len(p.entry.Data)
	c.waiting = append(c.waiting, p)
}

// leave takes the first n proposals out of the queue.
func (c *Core) leave(n int) {
	for i := range n {
		c.left(&c.waiting[i])
	}
	c.waiting = slices.Delete(c.waiting, 0, n)
	if len(c.waiting) == 0 && cap(c.waiting) > maxBatchEntries {
		c.waiting = nil
	}
}

// Propose queues an entry until the next Flush. One with a term is proposed as leader of
// that term or not at all: it is never forwarded. One with an index is right for the
// membership as of that index only: a leader that has a newer change of it in its log
// drops the entry, whoever has made it. The index is forwarded with the entry; a leader
// that is etcd ignores it.
func (c *Core) Propose(e raftpb.Entry) {
	if e.Term != 0 {
		c.depose()
		if !c.leads(e.Term) {
			c.deposed = append(c.deposed, e)
			return
		}
		c.bound, c.boundTerm = c.bound+1, e.Term
	}
	c.wait(proposal{entry: e, tick: c.tick, mine: true})
}

func (c *Core) leads(term uint64) bool {
	b := c.rn.BasicStatus()
	return b.RaftState == raft.StateLeader && b.Term == term
}

// depose takes what is bound to a term that is over out of the queue.
func (c *Core) depose() {
	if c.bound == 0 || c.leads(c.boundTerm) {
		return
	}
	c.sift(func(p proposal) bool {
		if p.entry.Term != 0 {
			c.deposed = append(c.deposed, p.entry)
		}
		return p.entry.Term != 0
	})
}

// sift takes the proposals that fn names out of the queue.
func (c *Core) sift(fn func(p proposal) bool) {
	c.waiting = slices.DeleteFunc(c.waiting, func(p proposal) bool {
		out := fn(p)
		if out {
			c.left(&p)
		}
		return out
	})
}

// left counts a proposal that leaves the queue.
func (c *Core) left(p *proposal) {
	c.waitingBytes -= len(p.entry.Data)
	if p.entry.Term != 0 {
		c.bound--
	}
}

// Waiting is the number of queued proposals and the bytes of their data.
func (c *Core) Waiting() (n, bytes int) { return len(c.waiting), c.waitingBytes }

// Flush proposes what is queued, if it can: there is a leader, and leadership is not
// being handed over. On a leader all goes in one step, so that it becomes one write,
// one sync and one message to each peer. It returns how many entries left the queue.
func (c *Core) Flush() (n int) {
	c.depose()
	c.noteChange(c.rn.BasicStatus())
	for len(c.waiting) > 0 {
		b := c.rn.BasicStatus()
		if b.Lead == raft.None || b.LeadTransferee != raft.None || c.quietNow(b) {
			break
		}
		if c.forgo(); len(c.waiting) == 0 {
			break // raft sends, and dies of, a proposal of no entries
		}
		took, ok := c.proposeSome(b.RaftState == raft.StateLeader)
		if !ok {
			break
		}
		n += took
	}
	return n
}

// forgo takes out of the queue what has waited for a tick or more and is wanted no more.
// Whether a follower still wants what it has forwarded is not known here: that is kept for
// a handover, and not for an election.
func (c *Core) forgo() {
	if len(c.waiting) == 0 || c.waiting[0].tick == c.tick {
		return
	}
	leads := c.rn.BasicStatus().RaftState == raft.StateLeader
	c.sift(func(p proposal) bool {
		if !p.mine {
			return !leads && !c.faults.handedOver && c.tick-p.tick > forwardedTicks
		}
		return p.tick != c.tick && c.wanted != nil && !c.wanted(&p.entry)
	})
}

// Hold keeps proposals here for some ticks, or until there is another leader: the
// present one is about to hand over. A leader of etcd drops what is forwarded to it
// meanwhile, and whether it did nobody can tell.
func (c *Core) Hold(ticks int) {
	c.quiet, c.quietLead = c.tick+uint64(ticks), c.rn.BasicStatus().Lead
}

// quietNow reports whether a member keeps its proposals: the leader is handing over or has fallen silent, or
// its entries do not arrive.
func (c *Core) quietNow(b basicStatus) bool {
	if b.RaftState == raft.StateLeader {
		return c.faults.flow.leader.Silent()
	}
	held := c.tick < c.quiet && b.Lead == c.quietLead
	return held || c.faults.watch.Doubts(b.Lead, c.faults.now) || c.faults.flow.follower.HoldsWrites(c.last)
}

func (c *Core) proposeSome(leader bool) (n int, ok bool) {
	limit, bytes := maxBatchEntries, 0
	c.batch = c.batch[:0]
	changed, before := c.changed, len(c.overtaken)
	for ; n < len(c.waiting) && n < limit; n++ {
		e := &c.waiting[n].entry
		switch {
		case !leader:
		case e.Type != raftpb.EntryNormal:
			changed = math.MaxUint64
		case e.Index != 0 && e.Index < changed:
			if c.waiting[n].mine {
				c.overtaken = append(c.overtaken, *e)
			}
			continue
		}
		if bytes += len(e.Data); !leader && n > 0 && bytes > maxForwardBytes {
			break
		}
		c.batch = append(c.batch, *e)
	}
	if len(c.batch) == 0 {
		c.leave(n)
		return n, true
	}
	err := c.rn.Step(raftpb.Message{Type: raftpb.MsgProp, From: c.id, Entries: c.batch})
	clear(c.batch)
	if err != nil { // dropped by raft: kept here for the next time
		c.overtaken = c.overtaken[:before]
		return 0, false
	}
	c.changed = changed
	c.leave(n)
	return n, true
}

// follow takes note of the changes of membership in what the log gets.
func (c *Core) follow(ents []raftpb.Entry) {
	if len(ents) == 0 {
		return
	}
	c.catchUps.measure(ents)
	c.last = ents[len(ents)-1].Index
	// What was there is replaced. Which change was the last before it is not known, but
	// none is later.
	c.changed = min(c.changed, ents[0].Index-1)
	for i := range ents {
		if ents[i].Type != raftpb.EntryNormal {
			c.changed = ents[i].Index
		}
	}
}

// ReadIndex asks for a read index with this context, to which it may append.
func (c *Core) ReadIndex(rctx []byte) {
	c.readIndex(raftpb.Message{Type: raftpb.MsgReadIndex, Entries: []raftpb.Entry{{Data: c.attempt(rctx)}}})
}

// attemptLen is what an attempt adds to a context.
const attemptLen = 8

// attempt returns a context that no other request has, not even a repetition of this one. A leader with raft v3.6
// or older confirms a request, and all before it, when a quorum has echoed its context. Late responses to one attempt
// would confirm a repetition, when there may be another leader (etcd #20418). Work removes the mark again.
func (c *Core) attempt(rctx []byte) []byte {
	c.attempts++
	return binary.BigEndian.AppendUint64(rctx, c.attempts)
}

// asked is the context without the mark of an attempt.
func asked(rctx []byte) []byte { return rctx[:max(0, len(rctx)-attemptLen)] }

// readIndex takes a request of this member, or a forwarded one.
func (c *Core) readIndex(m raftpb.Message) {
	// If one voter is left, raft would confirm the read at once, although that voter may have elected itself.
	if !slices.Contains(c.conf.Voters, c.id) && c.rn.BasicStatus().RaftState == raft.StateLeader {
		return
	}
	if c.loneLeaderIsNew() {
		if len(c.reads) < maxReads {
			c.reads = append(c.reads, m)
		}
		return
	}
	_ = c.rn.Step(m) // without a leader it is dropped, and asked again
}

// loneLeaderIsNew tells whether this member is the leader and only voter and has not
// committed in its term yet. raft answers reads of such a leader at once.
func (c *Core) loneLeaderIsNew() bool {
	if !c.alone() {
		return false
	}
	b := c.rn.BasicStatus()
	if b.RaftState != raft.StateLeader {
		return false
	}
	term, err := c.log.Term(b.Commit)
	return err != nil || term != b.Term
}

// alone tells whether this member is the only voter.
func (c *Core) alone() bool { return len(c.conf.Voters) == 1 && c.conf.Voters[0] == c.id }

// Answer takes an answer of Disk or Feeder.
func (c *Core) Answer(m raftpb.Message) error {
	if !c.track(&m) {
		return nil
	}
	return c.rn.Step(m)
}

// Step takes a message of a peer. One that no peer may send is ErrMessage; ErrLogLost
// is fatal.
func (c *Core) Step(m raftpb.Message) error {
	if err := c.check(&m); err != nil {
		return err
	}
	if err := c.checkLost(&m); err != nil {
		return err
	}
	if err := c.checkDiverged(&m); err != nil {
		return err
	}
	if !c.track(&m) {
		return nil // as if lost on the way
	}
	switch m.Type {
	case raftpb.MsgProp:
		// Who has just handed over, and does not know to whom yet, keeps it for the next leader.
		if b := c.rn.BasicStatus(); b.RaftState == raft.StateLeader || b.Lead == raft.None {
			c.forwarded(m.Entries)
			return nil
		}
	case raftpb.MsgReadIndex:
		c.readIndex(m)
		return nil
	case raftpb.MsgApp:
		// Entries stay in memory until they are applied, and may come faster than that.
		if c.backlogged() {
			return nil // as if lost on the way
		}
	case raftpb.MsgHeartbeatResp:
		c.catchUps.choose(c, &m)
	case raftpb.MsgAppResp:
		if c.catchUps.superseded(&m) {
			return nil // as if lost on the way
		}
	case raftpb.MsgTransferLeader:
		if c.rn.BasicStatus().RaftState != raft.StateLeader {
			return nil // raft panics when it forwards one that was forwarded
		}
	}
	err := c.rn.Step(m)
	if errors.Is(err, raft.ErrProposalDropped) || errors.Is(err, raft.ErrStepPeerNotFound) {
		return nil // as if it had been lost on the way
	}
	return err
}

// backlogged reports whether a follower must apply entries before it takes more.
func (c *Core) backlogged() bool {
	b := c.rn.BasicStatus()
	return b.Commit > b.Applied+maxUnapplied || (b.Commit > b.Applied && c.log.Bytes() > c.fullBytes)
}

// forwarded queues what a follower has forwarded, beside this leader's own.
func (c *Core) forwarded(ents []raftpb.Entry) {
	for i := range ents {
		if len(c.waiting) >= maxProposals || c.waitingBytes >= maxProposalBytes {
			return // as if lost on the way: the proposer times out
		}
		e := raftpb.Entry{Type: ents[i].Type, Data: ents[i].Data, Index: ents[i].Index}
		c.wait(proposal{entry: e, tick: c.tick})
	}
}

// Campaign begins an election.
func (c *Core) Campaign() error { return c.rn.Campaign() }

// TransferLeader begins to hand leadership to a member.
func (c *Core) TransferLeader(to uint64) { c.rn.TransferLeader(to) }

// ReportUnreachable says that a message to a member was lost.
func (c *Core) ReportUnreachable(id uint64) { c.rn.ReportUnreachable(id) }

// ReportSnapshot says how the sending of a snapshot ended.
func (c *Core) ReportSnapshot(id uint64, ok bool) {
	st := raft.SnapshotFinish
	if !ok {
		st = raft.SnapshotFailure
		c.catchUps.snapshotFailed(id)
	}
	c.rn.ReportSnapshot(id, st)
	c.faults.flow.leader.SnapshotEnded(id, ok)
}

// ApplyConfChange brings a committed change of configuration into force. One with
// NodeID 0 changes nothing, but lets the next one be proposed.
func (c *Core) ApplyConfChange(cc raftpb.ConfChange) raftpb.ConfState {
	c.conf = c.rn.ApplyConfChange(cc)
	return c.conf
}

// Work fills w with everything that raft wants done now.
func (c *Core) Work(w *Work) {
	w.reset()
	c.log.allowReads()
	c.depose()
	w.Deposed, c.deposed = c.deposed, nil
	w.Overtaken, c.overtaken = c.overtaken, nil
	w.Wake = c.failOver()
	c.campaignAlone()
	c.releaseReads()
	for c.rn.HasReady() {
		messages, reads := c.rn.Ready()
		for _, r := range reads {
			w.Reads = append(w.Reads, raft.ReadState{Index: r.Index, RequestCtx: asked(r.RequestCtx)})
		}
		c.sort(messages, w)
	}
	b := c.rn.BasicStatus()
	c.endRound(b, w)
	w.Changed = b.Lead != c.lead || b.Term != c.term
	c.lead, c.term = b.Lead, b.Term
	w.Lead, w.Term = b.Lead, b.Term
}

// sort puts the messages of one Ready where they belong.
func (c *Core) sort(ms []raftpb.Message, w *Work) {
	soon := c.proposesSoon()
	var votes []raftpb.Message
	for _, m := range ms {
		switch {
		case m.To == raft.LocalAppendThread:
			if m.Snapshot != nil {
				c.conf, c.last = m.Snapshot.Metadata.ConfState, m.Snapshot.Metadata.Index
				c.changed = c.last
			}
			if c.follow(m.Entries); len(m.Entries) > 0 {
				c.faults.placement.Writing(c.last, c.faults.now)
			}
			c.faults.padResponses(m.Responses)
			m.Responses = append(m.Responses, votes...)
			votes = nil
			w.Append = append(w.Append, m)
		case m.To == raft.LocalApplyThread:
			w.Apply = append(w.Apply, m)
		case m.Type == raftpb.MsgSnap:
			w.Snaps = append(w.Snaps, m)
		case m.Type == raftpb.MsgVote:
			// raft would let a candidate ask for votes while its term is not durable yet.
			// With the votes of the others it leads; after a crash it is back in the term
			// before, asks again, gets the same votes again, and leads the same term with
			// other entries. So it asks when the term is durable (but see mayAskEarly).
			votes = append(votes, m)
			c.requestVote(&m)
		case m.Type == raftpb.MsgHeartbeat || m.Type == raftpb.MsgHeartbeatResp:
			c.faults.annotate(&m)
			w.Send = append(w.Send, m)
		case soon && m.Type == raftpb.MsgApp && len(m.Entries) == 0:
			// It brings no more than the commit index, which the entries that wait here
			// bring too. To raft it is a message lost on the way.
		default:
			c.catchUps.thin(&m)
			w.Send = appendMessage(w.Send, m)
		}
	}
	w.Send = append(w.Send, votes...) // none: a term comes with an append
}

// proposesSoon tells whether this is a leader that holds proposals for its disk only:
// the next messages to the peers are at most one quick sync away.
func (c *Core) proposesSoon() bool {
	if len(c.waiting) == 0 || c.logLags() {
		return false
	}
	b := c.rn.BasicStatus()
	return b.RaftState == raft.StateLeader && b.LeadTransferee == raft.None
}

// appendMessage adds m, and drops what only brings the commit index that m brings
// too: a leader emits such a message between a commit and the next entries.
func appendMessage(ms []raftpb.Message, m raftpb.Message) []raftpb.Message {
	if m.Type == raftpb.MsgApp {
		for i := len(ms) - 1; i >= 0; i-- {
			p := &ms[i]
			if p.To != m.To {
				continue
			}
			if p.Type == raftpb.MsgApp && len(p.Entries) == 0 && p.Term == m.Term && p.Index == m.Index && p.Commit <= m.Commit {
				*p = m
				return ms
			}
			break
		}
	}
	return append(ms, m)
}

// campaignAlone elects the only voter at once, instead of after a timeout. raft
// would refuse while conf changes are not applied.
func (c *Core) campaignAlone() {
	if !c.alone() {
		return
	}
	b := c.rn.BasicStatus()
	if b.RaftState == raft.StateFollower && b.Lead == raft.None && b.Applied >= b.Commit {
		_ = c.rn.Campaign()
	}
}

func (c *Core) releaseReads() {
	if len(c.reads) == 0 || c.loneLeaderIsNew() {
		return
	}
	reads := c.reads
	c.reads = nil
	for _, m := range reads {
		c.readIndex(m)
	}
}

// Status is what raft knows. Applied is what it was told of; Feeder knows more.
func (c *Core) Status() Status {
	b := c.rn.BasicStatus()
	return Status{
		ID: c.id, Lead: b.Lead, Term: b.Term, Vote: b.Vote, Commit: b.Commit, Applied: b.Applied,
		RaftState: b.RaftState, LeadTransferee: b.LeadTransferee,
	}
}

// Progress is Status with the leader's view of every member.
func (c *Core) Progress() Status {
	s := c.Status()
	if s.RaftState == raft.StateLeader {
		s.Progress = map[uint64]tracker.Progress{}
		c.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { s.Progress[id] = p })
	}
	return s
}
