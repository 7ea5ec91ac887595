package condition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/memberurl"
)

// This file has the conditions in which running members have different data.

// Apart reports whether two views show clusters of one member each, and not the same one. IDs cannot tell: a restore
// with the default flags gives every copy the same ones. But each copy publishes its own name and client URLs.
func Apart(v, w facts.Member) bool {
	if len(v.Sees) != 1 || len(w.Sees) != 1 || v.Leader == 0 || w.Leader == 0 {
		return false
	}
	return v.ClusterID != w.ClusterID || fmt.Sprint(v.Sees) != fmt.Sprint(w.Sees)
}

// ListsOther reports whether v is [Apart] from the cluster that has this member list.
func ListsOther(v facts.Member, list []facts.Peer) bool {
	listed := v
	listed.Sees = list
	return Apart(v, listed)
}

// Separate finds members that each run as a cluster of their own. If some still form a cluster together, the others
// have merely left it, and it finds nothing.
func Separate(views []facts.Member) (Found, bool) {
	lone := lists.Filter(views, func(v facts.Member) bool {
		return slices.ContainsFunc(views, func(w facts.Member) bool { return Apart(v, w) })
	})
	together := func(v facts.Member) bool { return len(v.Sees) > 1 && v.Leader != 0 }
	if len(lone) == 0 || slices.ContainsFunc(views, together) {
		return Found{}, false
	}
	revisions := lists.Map(lone, func(v facts.Member) string { return fmt.Sprintf("%s %d", v.Name, v.Revision) })
	furthest := slices.MaxFunc(lone, func(v, w facts.Member) int { return cmp.Compare(v.Revision, w.Revision) })
	return Found{
		Code: SeparateClusters, Who: Cluster,
		Text: fmt.Sprintf("the members are %d separate clusters", len(lone)),
		Why: "each lists only itself and takes its own writes, as after a restore without --initial-cluster. " +
			"Only one member's data can be kept; the revisions are " + strings.Join(revisions, ", "),
		Fix: advice.Run(advice.Steps(clusterCommand("stop", "--force"), // their peer URLs may be wrong
			clusterCommand("recover", "--from", furthest.Name, "--exact"))),
	}, true
}

func separateClusters(f *Facts) []Found {
	views := f.Members
	if f.HasInventory { // otherwise the endpoints may name two clusters by mistake
		views = slices.Concat(views, f.Foreign)
	}
	if found, ok := Separate(views); ok {
		return []Found{found}
	}
	if alone := f.where(restoredAlone); len(alone) > 0 {
		return []Found{{
			Who: Cluster, Text: alone[0].Name + " was restored as a separate cluster",
			Why: "it lists only itself, at the default peer URL, although its --initial-cluster names others",
			Fix: advice.Action("run this command again, and name the host or the endpoint of every member"),
		}}
	}
	return nil
}

// runsAlone finds a member that has started a cluster of its own beside the real one.
func runsAlone(s subject) Found {
	v, foreign := lists.Find(s.all.Foreign, facts.At(s.Endpoint))
	if !foreign || len(v.Sees) != 1 || !s.all.HasInventory || !s.all.hasQuorum() {
		return Found{}
	}
	return Found{
		Text: "runs as a cluster of its own",
		Why:  fmt.Sprintf("it has another cluster ID, and lists only itself; its data is at revision %d", v.Revision),
		Fix:  advice.Steps(s.byHand("stop it"), clusterCommand("replace", s.entry())),
	}
}

// restoredAlone finds what [Separate] does, when only one of the members was found.
func restoredAlone(s subject) bool {
	byDefault := len(s.Sees) == 1 && slices.Equal(s.Sees[0].Peers, []string{defaultPeerURL})
	initial := s.host.Flags["initial-cluster"]
	return byDefault && memberurl.Several(initial) && !strings.Contains(initial, defaultPeerURL)
}

func dataDiffers(s subject) Found {
	difference, differs := s.all.Data.Differs(s.Name)
	if !differs {
		return Found{}
	}
	return Found{Text: "data differs", Why: difference.Why, Fix: difference.Advice(clusterCommand("replace", s.entry()))}
}

func secondCopies(f *Facts) (found []Found) {
	for _, d := range f.Data.Different {
		if !slices.ContainsFunc(f.Members, func(m facts.Member) bool { return m.Name == d.Name }) {
			found = append(found, Found{
				Who: Cluster, Text: "a second copy of a member runs at " + d.Name, Why: d.Why,
				Fix: advice.Action("find out which of the two is the copy, and stop it or keep clients away from it"),
			})
		}
	}
	return found
}

// uncompared warns of the members for which statuses do not settle whether the data differs.
func uncompared(f *Facts) (found []Found) {
	warn := func(who, text, why string) {
		fix := advice.Stepsf("%s compares the members' hashes", advice.Command("upgrade", "check", "-f", advice.Inventory))
		found = append(found, Found{Who: who, Text: text, Why: why, Fix: fix, Warning: true})
	}
	for _, m := range f.Members {
		if _, differs := f.Data.Differs(m.Name); !differs && f.Reports[m.ID].uncompared != "" {
			warn(m.Name, "cannot compare its data with a quorum's", f.Reports[m.ID].uncompared)
		}
	}
	for _, d := range f.Data.Unknown {
		warn(d.Name, "its data may differ", d.Why+", but the cluster changes too fast to be sure")
	}
	return found
}
