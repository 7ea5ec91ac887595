package glance

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/ops/reach"

	"theseus/internal/ops/lists"
	"theseus/internal/shared/advice"
)

// clusterCommand returns a subcommand of cluster. [Cluster.renderAdvice] fills in its inventory.
func clusterCommand(words ...string) advice.Next {
	return advice.Command("cluster").With(words...).With("-f", advice.Inventory)
}

// noQuorum is [NoQuorumAdvice] as a value.
var noQuorum = advice.Orf("%s. %s",
	advice.Stepsf("first start the stopped members with the data that they have (%s), and %s", clusterCommand("start"),
		advice.Action("repair the network or certificates between those that run").As(advice.OpenPeerNetwork)),
	advice.Whenf("Only if a majority is lost for good: %s; both can lose recent writes",
		advice.Orf("%s rebuilds the cluster from a survivor, and %s from a backup",
			clusterCommand("recover"), clusterCommand("restore", "--at", "TIME"))).If(advice.MajorityLost))

// checkRunning is the first advice for a member that does not answer.
var checkRunning = advice.Action("check on its host that it is running, and read the end of its log")

// useInventory is the advice for a client without the cluster's certificates.
var useInventory = advice.Stepsf("take the endpoints and certificates from the cluster's inventory, as in %s",
	advice.Command("top", "-f", advice.Inventory))

// startIfNew is the advice for a member that is listed without client URLs. A restore lists all members so.
var startIfNew = advice.Action("if it has no data, start it with --initial-cluster-state existing; " +
	"if it has data, keep that and read its log: if the others were restored, it may have the newest writes")

// revive is the advice for a member of which nothing shows whether it runs.
func revive(name string) advice.Next {
	return advice.Cases(checkRunning.As(advice.FindOut, name),
		advice.Whenf("if it is stopped, run %s", clusterCommand("start")).If(advice.Stopped, name),
		advice.Action("if it runs, open its client port").As(advice.OpenClientPort, name))
}

// replaceIfLost is the advice for a member that cannot be revived. It needs a quorum.
func replaceIfLost(name string) advice.Next {
	elsewhere := advice.Orf("run %s, or %s to do without it",
		clusterCommand("replace", name, "--host", "ADDRESS"), clusterCommand("remove", name))
	return advice.Cases(
		advice.Whenf("if its data is lost, run %s", clusterCommand("replace", name)).If(advice.DataLost, name),
		advice.Whenf("if its host is lost, %s", elsewhere).If(advice.HostLost, name))
}

// afterCorruption is the advice for a member with a CORRUPT alarm. The alarm alone is no proof, because a leader
// whose own data is wrong may blame the others.
func afterCorruption(name string, revision int64) advice.Next {
	hashes := advice.Command("ctl", "endpoint", "hashkv", "--cluster", "--rev", fmt.Sprint(revision))
	return advice.Cases(advice.Actionf("compare the members' data with %s", hashes),
		advice.Whenf("if %s differs from the majority, run %s", name, clusterCommand("replace", name)).
			If(advice.DataDiffers, name),
		advice.Whenf("if another member does, run %s", clusterCommand("replace", "NAME")),
		advice.Whenf("if the alarm stays once all agree, run %s", advice.Command("ctl", "alarm", "disarm")))
}

// withNearby names the inventories in files where the advice needs one. Only top gets one filled in, because it may
// be that of another cluster.
func (c Cluster) withNearby(files []string) Cluster {
	if len(files) == 0 {
		return c
	}
	c.Nearby = files
	top := func(file string) advice.Next { return advice.Command("top", "-f", file) }
	fill := func(command advice.Next) advice.Next {
		if command != top(advice.Inventory) {
			return command
		}
		return advice.Or(lists.Map(files, top)...)
	}
	return c.mapAdvice(func(next advice.Next) advice.Next { return next.MapCommands(fill) })
}

// mapAdvice returns a copy of c in which each fix is replaced by the result of f.
func (c Cluster) mapAdvice(f func(advice.Next) advice.Next) Cluster {
	c.Members = slices.Clone(c.Members)
	for i := range c.Members {
		m := &c.Members[i]
		m.Advice = f(m.Advice)
		m.Next = m.Advice.String()
	}
	c.Problems = slices.Clone(c.Problems)
	for i := range c.Problems {
		p := &c.Problems[i]
		p.Advice = f(cmp.Or(p.Advice, advice.Action(p.Next)))
		p.Next = p.Advice.String()
	}
	return c
}

// renderAdvice aims all advice at the cluster of r, and sets its text. A problem that has only
// a text advises an action by a person.
func (c *Cluster) renderAdvice(r Reach) {
	*c = c.mapAdvice(func(next advice.Next) advice.Next { return reach.Aim(r, next) })
}

// unwell is the error of top after it has shown a cluster that has a problem.
type unwell struct {
	error
	cluster Cluster
}

func (u *unwell) Unwrap() error { return u.error }

// Advice returns the fixes in the order in which they were printed.
func (u *unwell) Advice() []advice.Next {
	members := lists.Map(u.cluster.Members, func(m Member) advice.Next { return m.Advice })
	first, rest := u.cluster.splitProblems()
	fix := func(p Problem) advice.Next { return p.Advice }
	all := slices.Concat(lists.Map(first, fix), members, lists.Map(rest, fix))
	return slices.DeleteFunc(all, advice.Next.IsZero)
}
