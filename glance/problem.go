package glance

import (
	"slices"
	"strings"

	"theseus/internal/shared/advice"
	"theseus/internal/shared/facts"
)

// Problem is a finding that is not the state of one member.
type Problem struct {
	Kind ProblemKind `json:"kind"`
	Who  string      `json:"who"`  // a member's name, "the cluster" or "this client"
	Text string      `json:"text"` // in one line
	Why  string      `json:"why,omitempty"`
	Next string      `json:"next"` // what to do about it
	// Warning is set if the cluster is healthy in spite of the problem.
	Warning bool `json:"warning"`

	// Advice is Next as a value.
	Advice advice.Next `json:"-"`
}

// ProblemKind is what a Problem is about.
type ProblemKind string

// The kinds of Problem.
const (
	QuorumProblem      ProblemKind = "quorum"
	URLProblem         ProblemKind = "URL"
	CertificateProblem ProblemKind = "certificate"
	BackupProblem      ProblemKind = "backup"
	CompactionProblem  ProblemKind = "compaction"
	ReplicationProblem ProblemKind = "replication"
	DataProblem        ProblemKind = "data"
	CommandProblem     ProblemKind = "command"
)

// The values of Problem.Who that are not members.
const (
	theCluster = "the cluster"
	thisClient = "this client"
)

// Title is the problem in one line.
func (p Problem) Title() string {
	if p.Who == theCluster {
		return p.Text
	}
	return p.Who + ": " + p.Text
}

// splitProblems returns the problems that are shown before the members, and the others.
func (c Cluster) splitProblems() (first, rest []Problem) {
	for _, p := range c.Problems {
		if p.Kind == CommandProblem || p.Kind == QuorumProblem {
			first = append(first, p)
		} else {
			rest = append(rest, p)
		}
	}
	return first, rest
}

// rank orders problems for display: the quorum, certificates, the rest, and then warnings.
func (p Problem) rank() int {
	switch {
	case p.Warning:
		return 3
	case p.Kind == QuorumProblem:
		return 0
	case p.Kind == CertificateProblem:
		return 1
	}
	return 2
}

// InventoryHint explains the INVENTORY that advice mentions.
const InventoryHint = "INVENTORY is the file that lists the members and their hosts; theseus upgrade init writes one."

func (c Cluster) inventoryHint() string {
	if len(c.Nearby) == 0 {
		return InventoryHint
	}
	return "INVENTORY is " + strings.Join(c.Nearby, " or ") + ", if that file lists these members."
}

// NeedsInventory reports whether any advice names a command that takes an inventory.
func (c Cluster) NeedsInventory() bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return strings.Contains(m.Next, "INVENTORY") }) ||
		slices.ContainsFunc(c.Problems, func(p Problem) bool { return strings.Contains(p.Next, "INVENTORY") })
}

// NoQuorumAdvice is what to do about a lost quorum. The step that loses nothing comes first.
const NoQuorumAdvice = "first start the stopped members with the data that they have " +
	"(theseus cluster start -f INVENTORY), and repair the network or certificates between those that run. " +
	"Only if a majority is lost for good: theseus cluster recover -f INVENTORY rebuilds the cluster from a survivor, and " +
	"theseus cluster restore --at TIME -f INVENTORY from a backup; both can lose recent writes"

// lostQuorum reports whether the members that respond show that there is no quorum. Members
// that are only unreachable from here do not: one linearizable read proves a quorum.
func (s *scene) lostQuorum() bool {
	members := s.members
	voters, running, led, leaderless := 0, 0, false, false
	for _, m := range members {
		if Fine(m) || m.Healthy && m.Cause.Denied() {
			return false
		}
		if !m.Learner {
			voters++
		}
		if !m.Learner && (m.Err == "" || m.Cause.Unknown() || s.connected(m.ID)) {
			running++
		}
		// A learner never campaigns, so it goes on naming a leader that is gone.
		hasLeader := m.Err == "" && m.Leader != 0 && (!m.Learner || s.reports[m.ID].active[m.Leader] && !s.responds(m.Leader))
		if hasLeader && (m.Learner || len(m.Alarms) > 0) {
			return false // it fails its health check for another reason
		}
		led = led || hasLeader
		leaderless = leaderless || hasNoLeader(&m)
	}
	return leaderless && !led || membership(members) != nil && running <= voters/2
}

// leads reports whether a healthy member follows the one with this ID, which therefore runs.
func (s *scene) leads(id uint64) bool {
	return slices.ContainsFunc(s.members, func(m facts.Member) bool { return Fine(m) && m.Leader == id })
}

func (s *scene) responds(id uint64) bool {
	return slices.ContainsFunc(s.members, func(m facts.Member) bool { return m.ID == id && m.Err == "" })
}

// hasNoLeader reports whether a member says that it has no leader. One that gives its status
// only to users says so in its health check.
func hasNoLeader(m *facts.Member) bool {
	return m.Err == "" && m.Leader == 0 || m.Cause.Denied() && m.HealthCause == facts.NoLeader
}

// advise completes the members' advice with what depends on the whole cluster. A change of
// membership needs a quorum, so it is advised only if one is known to exist.
func (s *scene) advise(c *Cluster) {
	quorum := slices.ContainsFunc(s.members, Fine)
	for i := range c.Members {
		m, f := &c.Members[i], &s.members[i]
		switch {
		case (m.Advice == checkRunning || f.Cause == facts.LookupFailed) && (s.connected(f.ID) || s.leads(f.ID)):
			m.Fault, m.Why = string(Unreachable), m.Why+"; other members are connected to it, so it is running"
			m.Advice = advice.Action("open its client port to this machine, check its --advertise-client-urls, "+
				"or name a URL that works in --endpoints").As(advice.OpenClientPort, m.Name)
		case m.Advice == checkRunning && quorum && m.Name != m.Endpoint:
			m.Advice = advice.Cases(revive(m.Name), replaceIfLost(m.Name))
		case m.Advice == checkRunning && !c.NoQuorum && s.reach.Inventory != "":
			m.Advice = revive(m.Name)
		case s.lacksTLSFiles(f.Cause):
			m.Advice = advice.Or(useInventory, m.Advice)
		case m.Advice.Task() == advice.StartMember && quorum:
			m.Advice = advice.Action("the others have a leader: "+checkPeers).As(advice.OpenPeerNetwork, m.Name)
		case f.Cause == facts.NotStarted && quorum && m.Name != m.ID: // a member that was added has no name yet
			m.Advice = advice.Cases(checkRunning.As(advice.FindOut, m.Name), m.Advice, replaceIfLost(m.Name))
		case f.Cause == facts.NotStarted && quorum:
			m.Advice = advice.Cases(m.Advice,
				advice.Whenf("if %s was interrupted, run it again", clusterCommand("add", "NAME")),
				advice.Whenf("to withdraw the member, run %s", advice.Command("ctl", "member", "remove", m.ID)))
		case strings.HasSuffix(m.Advice.String(), "and start it with --force-new-cluster"): // from Theseus 0.2.0
			m.Advice = advice.Actionf("%s once, then remove the flag; %s does all of this",
				m.Advice, clusterCommand("recover"))
		}
	}
	if c.NoQuorum {
		c.Problems = append(c.Problems,
			Problem{Kind: QuorumProblem, Who: theCluster, Text: "no quorum", Why: s.whyNoQuorum(), Advice: noQuorum})
	}
}

// lacksTLSFiles reports whether a connection has failed for want of what an inventory has.
func (s *scene) lacksTLSFiles(cause facts.Cause) bool {
	failed := cause == facts.TLSMismatch || cause == facts.BadCertificate
	return failed && s.reach.Inventory == "" && s.reach.TLS.CertFile == ""
}

func (s *scene) whyNoQuorum() string {
	var silent []string
	for _, m := range s.members {
		if !serves(&m) {
			silent = append(silent, m.Name)
		}
	}
	if silent == nil {
		return "no member that responds has a leader"
	}
	return "no response from " + list(silent) + ", and no member that responds can reach a majority"
}

// conclude folds the problems into the verdict.
func (c *Cluster) conclude() {
	serious := slices.IndexFunc(c.Problems, func(p Problem) bool { return !p.Warning })
	switch {
	case !c.Well:
	case serious >= 0:
		c.Well, c.Verdict = false, c.Problems[serious].Title()
	case len(c.Problems) > 0:
		c.Verdict += "; " + count(len(c.Problems), "warning")
		if i := slices.IndexFunc(c.Problems, func(p Problem) bool { return p.Kind == BackupProblem }); i >= 0 {
			c.Verdict += " (" + c.Problems[i].Text + ")"
		}
	}
}
