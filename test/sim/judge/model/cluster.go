// Package model is a small model of an etcd cluster: logs with terms and commit indexes, elections, values and the
// cluster version. It imports nothing of Theseus. TestModelAgreesWithEtcd in package judge compares it with real etcd.
//
// There is no clock. Each change returns once the members have elected a leader, caught up or exited. Where etcd's
// result depends on timing, the model takes the worst one, and sets [Cluster.Raced].
//
// It leaves out partitions, learners, settings, authentication, leases, alarms and Theseus as a member.
package model

import (
	"fmt"
	"slices"
	"strings"
)

// Program is a release of etcd.
type Program struct {
	Version Version
	Crashes bool // as soon as it starts
}

func (p Program) String() string {
	if p.Crashes {
		return "crashing"
	}
	return p.Version.String()
}

// Exit says why a member has ended by itself.
type Exit uint8

// The causes of an exit.
const (
	NoExit       Exit = iota // it runs, was stopped, or has not run
	Crashed                  // for no known reason
	WrongVersion             // its program cannot apply its log
	DataLost                 // it has no data, and another member knows that it had some
	Removed
)

// Member is a host with its member.
type Member struct {
	Program Program
	Disk
	Running bool
	// Supervised says that it was started and not stopped, so that its supervisor may start it again.
	Supervised bool
	Exit       Exit

	Leads bool
	// Follows says that it has the whole log of a leader, which may be itself.
	Follows bool
	// Responds says that it has announced itself since its start. Until then, etcd responds to no client.
	Responds bool
}

// Cluster is the hosts of one inventory. Their members need not belong to one cluster.
type Cluster struct {
	Members []Member
	// Raced says that an election could have had another result.
	Raced bool

	birth *Entry // what a member without data begins with
}

// Clone returns a cluster that changes independently.
func (c Cluster) Clone() Cluster {
	c.Members = slices.Clone(c.Members)
	return c
}

// All returns the set of all members.
func (c Cluster) All() Set { return First(len(c.Members)) }

// Where returns the members for which a test holds.
func (c Cluster) Where(test func(Member) bool) (s Set) {
	for i, m := range c.Members {
		if test(m) {
			s |= Only(i)
		}
	}
	return s
}

// Running returns the members whose processes run.
func (c Cluster) Running() Set { return c.Where(func(m Member) bool { return m.Running }) }

// Leader returns the leader of a cluster.
func (c Cluster) Leader(id ClusterID) (i int, found bool) {
	i = slices.IndexFunc(c.Members, func(m Member) bool { return m.Leads && m.Applied().Cluster == id })
	return i, i >= 0
}

// Serving returns the members of a cluster that take writes and linearizable reads.
func (c Cluster) Serving(id ClusterID) Set {
	leader, found := c.Leader(id)
	if !found || !c.commits(leader) {
		return 0
	}
	return c.Where(func(m Member) bool { return m.Follows && m.Responds && m.Applied().Cluster == id })
}

// Serves reports whether a member serves, in whichever cluster.
func (c Cluster) Serves(i int) bool {
	return c.Members[i].Running && c.Serving(c.Members[i].Applied().Cluster).Has(i)
}

// Start starts a member, unless it runs. One without data bootstraps the cluster again, unless the first member that
// it reaches knows it.
func (c *Cluster) Start(i int) {
	m := &c.Members[i]
	if m.Supervised = true; m.Running {
		return
	}
	others := c.Running().List()
	switch {
	case m.Program.Crashes:
		m.Exit = Crashed
	case m.Gone() && len(others) > 0 && c.Members[others[0]].Applied().Announced.Has(i):
		m.Exit = DataLost
	default:
		if m.Gone() {
			m.Disk = Disk{Log: Log{c.birth}, Term: c.birth.Term}
		}
		m.Running, m.Exit = true, NoExit
		c.settle()
	}
}

// Stop stops a member, and keeps its supervisor from starting it.
func (c *Cluster) Stop(i int) {
	if c.Members[i].Supervised = false; c.Members[i].Running {
		c.Members[i].end(NoExit)
		c.settle()
	}
}

// StopAll stops the members at the same moment.
func (c *Cluster) StopAll() {
	for i := range c.Members {
		if c.Members[i].Supervised = false; c.Members[i].Running {
			c.Members[i].end(NoExit)
		}
	}
}

// Crash ends a member's process.
func (c *Cluster) Crash(i int) {
	if c.Members[i].Running {
		c.Members[i].end(Crashed)
		c.settle()
	}
}

func (m *Member) end(why Exit) {
	m.Running, m.Leads, m.Follows, m.Responds, m.Exit = false, false, false, false, why
}

// Write lets a client write to a cluster. It returns the entry that was acknowledged, or nil.
func (c *Cluster) Write(id ClusterID) *Entry { return c.propose(id, write) }

// Lower enables a downgrade by one minor version, which needs every voter. It reports whether that was done.
func (c *Cluster) Lower(id ClusterID) bool {
	leader, found := c.Leader(id)
	if !found {
		return false
	}
	state := c.Members[leader].Applied()
	return state.Version > Old && !state.Lowered && state.Voters&^c.Running() == 0 &&
		c.propose(id, func(e *Entry) { e.Version, e.Lowered = e.Version-1, true }) != nil
}

// Leave removes a member from a cluster, and reports whether that was done.
func (c *Cluster) Leave(id ClusterID, i int) bool {
	return c.propose(id, func(e *Entry) { e.Voters, e.Announced = e.Voters&^Only(i), e.Announced&^Only(i) }) != nil
}

// Join adds a stopped host to a cluster as a new member, with the leader's data in place of its own. It reports whether
// that was done.
func (c *Cluster) Join(id ClusterID, i int) bool {
	leader, found := c.Leader(id)
	if !found || c.Members[i].Running || c.Members[leader].Applied().Voters.Has(i) ||
		c.propose(id, func(e *Entry) { e.Voters |= Only(i) }) == nil {
		return false
	}
	c.Members[i].Disk, c.Members[i].Exit = c.Members[leader].Disk, NoExit
	return true
}

// Rebuild gives every member the whole log and the values of one, as data of a version. It reports whether that was
// done, for which all must be stopped.
func (c *Cluster) Rebuild(source int, v Version) bool {
	d := c.Members[source].Disk
	if d.Gone() || c.Running() != 0 {
		return false
	}
	d.Term = c.highestTerm(c.All()) + 1
	d.Log = d.Log.with(d.Term, func(e *Entry) {
		e.Version, e.Lowered, e.Voters, e.Announced = v, false, c.All(), 0
	})
	d.Commit = d.Log.Last().Index
	for i := range c.Members {
		c.Members[i].Disk, c.Members[i].Exit = d, NoExit
	}
	return true
}

func (c Cluster) String() string {
	var b strings.Builder
	for i, m := range c.Members {
		state := [...]string{"stopped", "crashed", "exited on its version", "exited without data", "removed"}[m.Exit]
		switch {
		case c.Serves(i) && m.Leads:
			state = "leads"
		case c.Serves(i):
			state = "serves"
		case m.Running:
			state = "runs"
		}
		fmt.Fprintf(&b, "m%d %s %s", i+1, m.Program, state)
		if !m.Gone() {
			e := m.Log.Last()
			fmt.Fprintf(&b, " (cluster %d, version %s, term %d, index %d, commit %d, revision %d, value %d)",
				e.Cluster, m.Applied().Version, e.Term, e.Index, m.Commit, e.Revision, m.Value)
		}
		b.WriteString("; ")
	}
	return strings.TrimSuffix(b.String(), "; ")
}
