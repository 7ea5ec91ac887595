package failover

import "time"

// A candidate waits for votes for firstPatience units at first, and for up to maxPatience units after
// repeated failures. A unit is the election timeout, but at least a second.
const (
	firstPatience = 4
	maxPatience   = 32
)

// Candidacy keeps an election open while its votes are being written.
//
// An election takes two syncs, the candidate's and then the voters'. If those outlast Raft's election timer,
// the candidate gives up just before it would win, again and again. So the timer stands still until the
// candidate is rejected or its patience ends. Meanwhile it repeats its requests, which replaces lost
// messages and restarts the timers of the members that have already voted for it.
type Candidacy struct {
	tick, repeat, unit time.Duration

	term     uint64
	asked    bool          // the requests have been sent
	rejected bool          // the vote may be split, which only a new election resolves
	waited   time.Duration // since the requests were sent, counted in ticks
	patience time.Duration // for the current election; 0 after the member has known a leader
}

// NewCandidacy returns the state of a member that has not campaigned.
func NewCandidacy(tick, electionTimeout time.Duration) Candidacy {
	return Candidacy{tick: tick, repeat: max(1, electionTimeout/tick/2) * tick, unit: max(electionTimeout, time.Second)}
}

// Begin records that the member has become a candidate. Its requests leave once the term is durable.
func (c *Candidacy) Begin(term uint64) {
	if c.waited >= c.patience {
		c.patience = min(max(2*c.patience, firstPatience*c.unit), maxPatience*c.unit)
	}
	c.term, c.asked, c.rejected, c.waited = term, false, false, 0
}

// Asked records that the requests of a term have been sent.
func (c *Candidacy) Asked(term uint64) { c.asked = c.asked || term == c.term }

// Rejected records that a voter has refused its vote in a term.
func (c *Candidacy) Rejected(term uint64) { c.rejected = c.rejected || term == c.term }

// Settled records that the member knows a leader.
func (c *Candidacy) Settled() { c.patience = 0 }

// Tick counts a tick of a candidate. It reports whether Raft's election timer should stand still, and
// whether the requests should be sent again.
func (c *Candidacy) Tick() (wait, repeat bool) {
	if !c.asked {
		return true, false
	}
	if c.rejected || c.waited >= c.patience {
		return false, false
	}
	c.waited += c.tick
	return true, c.waited%c.repeat == 0
}
