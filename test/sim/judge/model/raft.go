package model

// This file has what the members do by themselves.

// settle lets the members act until nothing changes.
func (c *Cluster) settle() {
	for c.exit() || c.depose() || c.replicate() || c.elect() || c.announce() || c.decideVersion() {
	}
}

// propose appends an entry to a cluster that serves, and returns it, or nil.
func (c *Cluster) propose(id ClusterID, change func(*Entry)) *Entry {
	if c.Serving(id) == 0 {
		return nil
	}
	leader, _ := c.Leader(id)
	e := c.append(leader, change)
	c.settle()
	return e
}

func (c *Cluster) append(leader int, change func(*Entry)) *Entry {
	m := &c.Members[leader]
	m.Log = m.Log.with(m.Term, change)
	return m.Log.Last()
}

// peers returns the members that run and hear a running one, with itself.
func (c Cluster) peers(i int) Set {
	id := c.Members[i].Applied().Cluster
	return c.Where(func(m Member) bool { return m.Running && m.Applied().Cluster == id })
}

// commits reports whether a quorum follows a leader.
func (c Cluster) commits(leader int) bool {
	followers := c.peers(leader) & c.Where(func(m Member) bool { return m.Follows })
	return followers.IsQuorumOf(c.Members[leader].Applied().Voters)
}

func (c Cluster) highestTerm(among Set) (term int) {
	for i, m := range c.Members {
		if among.Has(i) {
			term = max(term, m.Term)
		}
	}
	return term
}

// exit ends a member that cannot apply its log, or has been removed.
func (c *Cluster) exit() bool {
	for i := range c.Members {
		m := &c.Members[i]
		if !m.Running {
			continue
		}
		state := m.Applied()
		leader, led := c.Leader(state.Cluster)
		switch {
		case m.Program.Version < state.Version:
			m.end(WrongVersion)
		case !state.Voters.Has(i), led && !c.Members[leader].Applied().Voters.Has(i):
			m.end(Removed)
		default:
			continue
		}
		return true
	}
	return false
}

// depose ends the term of a leader that has lost its quorum or hears of a later term, and tells its followers.
func (c *Cluster) depose() (changed bool) {
	for i := range c.Members {
		m := &c.Members[i]
		if m.Leads && (!c.peers(i).IsQuorumOf(m.Applied().Voters) || c.highestTerm(c.peers(i)) > m.Term) {
			m.Leads, changed = false, true
		}
	}
	for i := range c.Members {
		if m := &c.Members[i]; m.Follows {
			_, m.Follows = c.Leader(m.Applied().Cluster)
		}
	}
	return changed
}

// replicate gives the members their leader's log and commit index. That overwrites the entries which a member does not
// know to be committed. One that has committed other entries never follows.
func (c *Cluster) replicate() (changed bool) {
	for i := range c.Members {
		leader := &c.Members[i]
		if !leader.Leads {
			continue
		}
		peers := c.peers(i).List()
		for _, j := range peers {
			m := &c.Members[j]
			m.Term = leader.Term
			if m.Follows = leader.Log.Has(m.Applied()); m.Follows && m.Log.Last() != leader.Log.Last() {
				m.Log, changed = leader.Log, true
				if m.Value == 0 {
					m.Value = leader.Value
				}
			}
		}
		commit := leader.Commit
		if c.commits(i) {
			commit = leader.Log.Last().Index
		}
		for _, j := range peers {
			if m := &c.Members[j]; m.Follows && m.Commit < commit {
				m.Commit, changed = commit, true
			}
		}
	}
	return changed
}

// elect gives a cluster without a leader the worst one that a quorum would vote for: the oldest log, and of equal ones
// a changed value.
func (c *Cluster) elect() bool {
	winner := -1
	for i, m := range c.Members {
		if !m.Running || (winner >= 0 && !c.peers(winner).Has(i)) {
			continue
		}
		_, led := c.Leader(m.Applied().Cluster)
		votes := c.peers(i) & c.Where(func(x Member) bool { return x.Running && x.Log.Compare(m.Log) <= 0 })
		if led || !votes.IsQuorumOf(m.Applied().Voters) {
			continue
		}
		if winner < 0 {
			winner = i
		}
		w := c.Members[winner]
		c.Raced = c.Raced || w.Log.Last() != m.Log.Last()
		if order := m.Log.Compare(w.Log); order < 0 || (order == 0 && m.Value > w.Value) {
			winner = i
		}
	}
	if winner < 0 {
		return false
	}
	c.Members[winner].Leads, c.Members[winner].Term = true, c.highestTerm(c.peers(winner))+1
	c.append(winner, func(*Entry) {})
	return true
}

// announce lets a member that has just started publish its client URLs.
func (c *Cluster) announce() bool {
	for i := range c.Members {
		m := &c.Members[i]
		if !m.Follows || m.Responds {
			continue
		}
		if leader, _ := c.Leader(m.Applied().Cluster); c.commits(leader) {
			m.Responds = true
			c.append(leader, func(e *Entry) { e.Announced |= Only(i) })
			return true
		}
	}
	return false
}

// decideVersion lets a leader raise the cluster version, or end a downgrade. It asks whichever process has a voter's
// address, even one of another cluster.
func (c *Cluster) decideVersion() bool {
	for i, leader := range c.Members {
		if !leader.Leads || !c.commits(i) || leader.Applied().Voters&^c.Running() != 0 {
			continue
		}
		state, lowest, highest := leader.Applied(), Newer, Old
		for _, j := range state.Voters.List() {
			lowest, highest = min(lowest, c.Members[j].Program.Version), max(highest, c.Members[j].Program.Version)
		}
		switch {
		case state.Lowered && highest == state.Version:
			c.append(i, func(e *Entry) { e.Lowered = false })
		case !state.Lowered && lowest > state.Version:
			c.append(i, func(e *Entry) { e.Version = lowest })
		default:
			continue
		}
		return true
	}
	return false
}
