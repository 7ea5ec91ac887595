package replica

import (
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
)

// Choice is the result of [Choose].
type Choice struct {
	// Source is the name of the newest copy that is not in doubt, or "" if there is none.
	Source string
	// Conflict says why it need not be the right one, or is "". The rest is then zero.
	Conflict string
	// Outvoted says, by name, how each copy differs that the majority contradicts.
	Outvoted map[string]string
	// Complete is true if the source has every write that the cluster has acknowledged.
	Complete bool
	// Read is the number of the source's voters whose logs show that.
	Read int
}

// Choose finds the copy to rebuild a cluster from.
func Choose(all []Copy) Choice {
	trusted := lists.Filter(all, func(c Copy) bool { return c.Doubt == "" })
	if len(trusted) == 0 {
		return Choice{}
	}
	newest := slices.MaxFunc(trusted, compareLogs)
	if why := splitHistory(newest, trusted); why != "" {
		return Choice{Source: newest.Name, Conflict: why}
	}
	outvoted, tie := vote(lists.Filter(trusted, func(c Copy) bool { return !c.Salvaged && newest.Comparable(c) }))
	if tie != "" {
		return Choice{Source: newest.Name, Conflict: tie}
	}
	source := slices.MaxFunc(lists.Filter(trusted, func(c Copy) bool { return outvoted[c.Name] == "" }), compareLogs)
	var read []uint64 // a copied directory must not count twice
	for _, c := range trusted {
		if slices.Contains(source.Voters, c.MemberID) && !c.Salvaged && compareLogs(c, source) <= 0 {
			read = lists.AppendNew(read, c.MemberID)
		}
	}
	// Every acknowledged write is on a quorum, so it is in the newest log unless the others are one.
	// If the last change of the voters may not have been committed, the quorums are not known.
	unread := len(source.Voters) - len(read)
	complete := unread < facts.Quorum(len(source.Voters)) && !source.Salvaged && (unread == 0 || !source.Reconfiguring)
	return Choice{Source: source.Name, Outvoted: outvoted, Complete: complete, Read: len(read)}
}

// Warnings has a line for each copy that was outvoted.
func (c Choice) Warnings() (lines []string) {
	for name, how := range c.Outvoted {
		lines = append(lines, fmt.Sprintf("the data of %s is wrong by the majority of the copies: %s", name, how))
	}
	slices.Sort(lines)
	return lines
}

// vote finds the copies of one history that a majority contradicts. If those are not all that differ, tie says so.
func vote(all []Copy) (outvoted map[string]string, tie string) {
	outvotes := func(among []Copy, c Copy) bool {
		return 2*members(lists.Filter(among, func(other Copy) bool { return contradiction(c, other) != "" })) > members(all)
	}
	majority := lists.Filter(all, func(c Copy) bool { return !outvotes(all, c) })
	outvoted = map[string]string{}
	var differences []string
	settled := true
	for i, c := range all {
		differs := func(other Copy) bool { return contradiction(c, other) != "" }
		if other, found := lists.Find(majority, differs); found && outvotes(majority, c) {
			outvoted[c.Name] = contradiction(c, other)
		} else if found || outvotes(all, c) {
			settled = false
		}
		for _, other := range lists.Filter(all[i+1:], differs) {
			differences = append(differences, contradiction(c, other))
		}
	}
	if !settled {
		return nil, "the members have different data, and no majority decides: " + strings.Join(differences, "; ")
	}
	return outvoted, ""
}

// members counts copies, but those of one member only once.
func members(all []Copy) int {
	return len(lists.AppendNew(nil, lists.Map(all, func(c Copy) uint64 { return c.MemberID })...))
}

const twoHistories = "the members have different histories, as when some were started empty: "

// splitHistory finds logs that cannot be ordered. Members that lose their data and found the cluster again get their
// old IDs, and a rebuilt log looks newer than the old cluster's even if that went on.
func splitHistory(newest Copy, all []Copy) string {
	var behind []string
	for _, c := range all {
		if why := estrangement(newest, c); why != "" {
			return why
		}
		if !c.Salvaged && !c.Live && c.LastIndex < newest.Commit && slices.Contains(newest.Voters, c.MemberID) {
			behind = append(behind, c.Name)
		}
	}
	if len(behind) >= facts.Quorum(len(newest.Voters)) { // a committed entry is on a majority
		return fmt.Sprintf("%s%s lack entries that %s has committed", twoHistories, strings.Join(behind, ", "), newest.Name)
	}
	return ""
}

// estrangement says why the newer log need not continue the older one, or returns "".
func estrangement(newer, older Copy) string {
	var why string
	switch {
	case newer.Name == older.Name:
		return ""
	case newer.ClusterID != older.ClusterID:
		return fmt.Sprintf("%s and %s have data of different clusters", newer.Name, older.Name)
	case newer.Unused && newer.replaces(older):
		return fmt.Sprintf("%s has rebuilt data that has never run, and %s has data of the cluster that it was to replace", newer.Name, older.Name)
	case older.Commit > newer.LastIndex:
		why = fmt.Sprintf("%s%s lacks entries that %s has committed", twoHistories, newer.Name, older.Name)
	case newer.replaces(older): // a restore rewrites the history
		return ""
	default:
		switch kinship(newer, older) {
		case Shared:
			return ""
		case Diverged:
			why = fmt.Sprintf("%s%s and %s have committed different entries", twoHistories, newer.Name, older.Name)
		case Unknown:
			why = fmt.Sprintf("%s and %s have no log entry and no key in common, so one may have been started empty", newer.Name, older.Name)
		}
	}
	if d, disputed := newer.Values.Disputes[older.Name]; disputed {
		why += ", and they differ in " + d.String()
	}
	return why
}

// kinship tells damage from another history. The logs decide if they overlap, because a damaged database has other
// keys after the same entries. Otherwise damage leaves most values alone, whereas an installer that runs again on an
// empty cluster may write other values to the same keys.
func kinship(a, b Copy) Kinship {
	if contradiction(a, b) == "" {
		return a.History.Compare(b.History)
	}
	if common, differ := a.History.CompareLogs(b.History); common && !differ {
		return Shared
	}
	if d := a.Values.Disputes[b.Name]; d.Equal <= d.Differ {
		return Diverged
	}
	return a.History.Compare(b.History)
}
