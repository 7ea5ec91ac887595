package top

import (
	"cmp"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/output/human"
)

// doubt records a check that was tried, and could not be finished. The verdict quotes reason.
func (c *Cluster) doubt(reason, detail string, next advice.Next) {
	c.Add(outcome.Unverified(reason+": "+detail, next))
}

// Doubts returns the part of the report that the members' states and the problems do not show: what is unknown, and
// what was not checked.
func (c Cluster) Doubts() outcome.Report {
	r := outcome.Of(lists.Filter(c.Gaps, func(g outcome.Gap) bool { return g.Outcome == outcome.Unknown })...)
	r.NotChecked = slices.Clone(c.NotChecked)
	return r
}

// conclude folds the problems and the doubts into the verdict and the outcome.
func (c *Cluster) conclude() {
	serious := slices.IndexFunc(c.Problems, func(p condition.Found) bool { return !p.Warning })
	switch {
	case !c.Healthy:
	case serious >= 0:
		c.Healthy, c.Verdict = false, c.Problems[serious].Title()
	case len(c.Problems) > 0:
		c.Verdict += "; " + human.Count(len(c.Problems), "warning")
		if i := slices.IndexFunc(c.Problems, func(p condition.Found) bool { return p.Topic == condition.AboutBackup }); i >= 0 {
			c.Verdict += " (" + c.Problems[i].Text + ")"
		}
	}
	if !c.Healthy {
		c.Add(outcome.Gap{Outcome: outcome.Problem, Why: c.Verdict})
	} else if len(c.Gaps) > 0 {
		c.doubtVerdict()
	}
	c.Healthy = c.Outcome == outcome.Complete
}

// doubtVerdict replaces the verdict "healthy" by the first doubt.
func (c *Cluster) doubtVerdict() {
	reason, _, _ := strings.Cut(c.Gaps[0].Why, ": ")
	c.Verdict = "unknown, because " + reason + "; serving" + strings.TrimPrefix(c.Verdict, "healthy")
	c.Healthy = false
}

// WithDoubts adds what the command could not check, besides the members.
func (c Cluster) WithDoubts(gaps []outcome.Gap) Cluster {
	c.Gaps = slices.Clone(c.Gaps)
	if c.Add(gaps...); c.Healthy && len(gaps) > 0 {
		c.doubtVerdict()
	}
	return c
}

// accountForHosts says which hosts were not read in full. That leaves the verdict unknown if one was too slow, or if
// the user has asked for them and one could not be read at all.
func (s *scene) accountForHosts(c *Cluster) {
	var without, slow, failed []string
	var untried []samedata.Finding
	for _, m := range s.Members {
		h, read := s.Hosts[m.Name]
		unexamined := m.Name + " (" + cmp.Or(h.Err, "too slow to be read in full") + ")"
		switch {
		case !read:
			without = append(without, m.Name)
			continue
		case h.Err != "" && m.Err != "": // its state says so
			continue
		case h.Overdue:
			slow = append(slow, unexamined)
		case h.Err != "" && s.reach.Hosts.Wanted:
			failed = append(failed, unexamined)
		case h.Err != "":
			c.NotChecked = append(c.NotChecked, "the host of "+unexamined)
		default:
			if len(h.Unread) > 0 {
				c.NotChecked = append(c.NotChecked, "on the host of "+m.Name+", "+subjects(h.Unread))
			}
			if why := h.Tried.PeersUntried; why != "" && h.Running {
				untried = append(untried, samedata.Finding{Name: m.Name, Why: why})
			}
			continue
		}
		c.Unexamined = append(c.Unexamined, unexamined)
	}
	for _, text := range byReason(untried) {
		c.NotChecked = append(c.NotChecked, "new peer connections from "+text)
	}
	switch {
	case len(without) == 0:
	case !s.HasInventory:
		c.NotChecked = append(c.NotChecked, "the hosts (no inventory or SSH login was given)")
	default:
		c.NotChecked = append(c.NotChecked, "the host of "+condition.Names(without))
	}
	if len(slow) > 0 {
		c.doubt("hosts were too slow to be checked", strings.Join(slow, "; "), advice.Action("try again, and check the load on those hosts"))
	}
	if len(failed) > 0 {
		c.doubt("hosts could not be checked", strings.Join(failed, "; "),
			advice.Actionf("correct the access to those hosts, or check only the members with %s",
				advice.Command("top", "--once", "--wait-for-hosts", "0")))
	}
}

// subjects returns what could not be read, without the reasons. Those mostly repeat that the login lacks a right.
func subjects(unread []string) string {
	return condition.Names(lists.AppendNew(nil, lists.Map(unread, func(text string) string {
		subject, _, _ := strings.Cut(text, ": ")
		return subject
	})...))
}

// accountForData says whose data was not compared.
func (s *scene) accountForData(c *Cluster) {
	for _, text := range byReason(s.hashed.skipped) {
		c.NotChecked = append(c.NotChecked, "data was not compared for "+text)
	}
	if failed := byReason(slices.Concat(s.hashed.failed, s.Data.Unknown)); len(failed) > 0 {
		c.doubt("the members' data could not be compared", strings.Join(failed, "; "), advice.Action("try again"))
	}
}

// byReason names the members with the same reason together.
func byReason(all []samedata.Finding) []string {
	reasons := lists.AppendNew(nil, lists.Map(all, func(f samedata.Finding) string { return f.Why })...)
	return lists.Map(reasons, func(why string) string {
		alike := lists.Filter(all, func(f samedata.Finding) bool { return f.Why == why })
		return condition.Names(lists.Map(alike, func(f samedata.Finding) string { return f.Name })) + " (" + why + ")"
	})
}
