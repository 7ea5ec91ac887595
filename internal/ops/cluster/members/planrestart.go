package members

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

// kindPause gives a restarted member time to rejoin when its health cannot be required.
const kindPause frame.Kind = "pause"

// restartSet returns the members that a restart of all includes, and a warning for each
// learner that it leaves out because it would not come back.
func (r roster) restartSet(defs []definition) (kept []definition, warnings map[string]string) {
	warnings = map[string]string{}
	for _, d := range defs {
		m, _ := r.DefinedBy(d)
		if err := r.restartable(d); m.Learner && err != nil {
			warnings[d.Name] = fmt.Sprintf("the learner %s is left out: %v", d.Name, err)
		} else if m.Learner && !d.Running {
			warnings[d.Name] = "the learner " + d.Name + " is left out, because it is not running"
		} else {
			kept = append(kept, d)
		}
	}
	return kept, warnings
}

// planRestart plans a rolling restart of the members that defs define: unhealthy voters first, then
// the followers and the leader. Learners come last, so that none can hold up a voter.
func planRestart(r roster, defs []definition) (p frame.Plan, err error) {
	var order []member
	for _, d := range defs {
		m, ok := r.Entry(d.Name)
		if !ok {
			return p, refuse("correct its endpoint in the inventory, or add it with "+r.Command("add", d.Name), "no member of the cluster matches the entry of %s", d.Name)
		}
		if err := r.restartable(d); err != nil {
			return p, err
		}
		if !d.Running && m.View.Err == "" {
			return p, refuse("correct its host entry in the inventory", "%s responds at %s, but its host reports that it is not running", d.Name, d.Endpoint)
		}
		if !d.Defines(m) && d.Running {
			return p, refuse("correct its host entry; to change its address, run "+r.Command("replace", d.Name),
				"the cluster knows %s at %s, but its host entry defines a member at %s", d.Name, urlList(m.Peers), urlList(d.Settings.PeerURLs))
		}
		if !survey.SameURLs(d.Settings.PeerURLs, m.Peers) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("a restart does not change the peer URL of %s from %s to %s; %s does", d.Name, urlList(m.Peers), urlList(d.Settings.PeerURLs), r.Command("replace", d.Name)))
		}
		if d.DataErr != nil {
			p.Warnings = append(p.Warnings, fmt.Sprintf("the data of %s was not checked: %v", d.Name, d.DataErr))
		}
		order = append(order, m)
	}
	slices.SortStableFunc(order, func(a, b member) int { return cmp.Compare(r.restartRank(a), r.restartRank(b)) })
	if err := r.mayRestartAll(order); err != nil {
		return p, err
	}
	var names []string
	for _, m := range order {
		name := m.View.Name
		names = append(names, name)
		p.Add(frame.Step{Kind: kindStop, Member: name, Why: "check the quorum, hand over leadership if it leads, and stop it"}, restartStep(name), verifyStep(name))
	}
	p.Summary = []string{fmt.Sprintf("Restart %s of cluster %x, one at a time.", strings.Join(names, ", "), r.ID)}
	p.Warnings = append(p.Warnings, r.Warnings("")...)
	if n := len(r.Voters()); n <= 2 {
		p.AcceptOutage(outageWarning(n))
	}
	return p, r.planned(&p, definition{}, member{}, member{})
}

// outageWarning is looked for in the plans of releases up to 0.4.0, so its text must not change.
func outageWarning(voters int) string {
	return "with " + countVoters(voters) + ", the cluster is unavailable while a voter restarts"
}

func (r roster) restartRank(m member) int {
	switch {
	case m.Learner:
		return 3
	case !m.Healthy():
		return 0
	case m.ID != r.Leader.ID:
		return 1
	}
	return 2
}

// mayRestartAll checks each restart in turn, assuming that the earlier ones made their members healthy.
func (r roster) mayRestartAll(order []member) error {
	r.Members = slices.Clone(r.Members)
	for _, m := range order {
		if err := r.MayLose(safety.Interrupt, m); err != nil {
			return err
		}
		i := slices.IndexFunc(r.Members, func(other member) bool { return other.ID == m.ID })
		r.Members[i].View = r.Leader.View
		r.Members[i].View.Name = m.View.Name
	}
	return nil
}

// planBlindRestart plans a restart that does not depend on a visible quorum. The roster has no
// members if none is visible.
func planBlindRestart(r roster, defs []definition) (p frame.Plan, err error) {
	leader := r.Leader.View.Name
	var names []string
	for _, d := range defs {
		if err := r.restartable(d); err != nil {
			return p, err
		}
		names = append(names, d.Name)
	}
	if i := slices.Index(names, leader); i >= 0 {
		names = append(slices.Delete(names, i, i+1), leader)
	}
	for _, name := range names {
		p.Add(frame.Step{Kind: kindStop, Member: name, Why: "stop it without checking the quorum"}, restartStep(name),
			frame.Step{Kind: kindPause, Member: name, Why: fmt.Sprintf("wait up to %s for it to rejoin, and check that it keeps running", rejoinPause)})
	}
	for _, name := range names {
		p.Add(verifyStep(name))
	}
	p.Summary = []string{fmt.Sprintf("Restart %s, one at a time, and check their health at the end.", strings.Join(names, ", "))}
	p.AcceptOutage("the quorum is not checked, so the cluster may be unavailable until the last member is back")
	p.Result = safety.Keep(r.Cluster)
	return p, p.SetData(change{})
}

func restartStep(name string) frame.Step {
	return frame.Step{Kind: kindStart, Member: name, Why: "start it with its current definition", Critical: true, Recheck: true}
}
