package members

import (
	"context"
	"fmt"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/verdict"
)

// A standby is a learner whose inventory entry has "standby: true". It joins like any member, without the
// promotion. The cluster lists it as a learner, and a command does not give it a vote only because the mark is missing.

// standbyKey is how messages quote the inventory's mark.
const standbyKey = "'standby: true'"

// describeStandbys adds the lag of each standby to a plan, or warns that it is unknown.
func (r roster) describeStandbys(p *frame.Plan, subject string) {
	for _, m := range r.Standbys(subject) {
		if m.View.Err != "" {
			p.Warnings = append(p.Warnings, "the standby "+m.Name+" does not respond, so its copy may be out of date")
			continue
		}
		lag := r.Leader.View.Index - min(r.Leader.View.Index, facts.Level(m.View))
		p.Summary = append(p.Summary, fmt.Sprintf("The standby %s is %d entries behind the leader.", m.Name, lag))
	}
}

// planAddStandby plans to add the standby that d defines.
func planAddStandby(r roster, d definition) (frame.Plan, error) {
	m, ok := r.Find(func(m member) bool { return m.Name == d.Name })
	switch {
	case ok && !m.Learner:
		return frame.Plan{}, r.refuseVoter(m)
	case ok && m.Listed && m.View.Err == "" && m.View.Leader != 0:
		return r.unchanged(d.Name + " is already a standby: nothing to do."), nil
	case ok:
		return frame.Plan{}, refuse(advice.Whenf("to replace or move it, run %s", r.Command("replace", d.Name)),
			"%s is already a standby, with the ID %x", d.Name, m.ID)
	}
	return r.planStandby(d, member{})
}

// planReplaceStandby plans to give a standby a new identity and a new copy of the data.
func planReplaceStandby(r roster, d definition) (frame.Plan, error) {
	old, ok, err := r.byName(d.Name)
	switch {
	case err != nil:
		return frame.Plan{}, err
	case !ok || old.Name == "":
		return frame.Plan{},
			refuse(advice.Stepsf("add it with %s", r.Command("add", d.Name)), "the cluster has no standby named %s",
				d.Name)
	case !old.Learner:
		return frame.Plan{}, r.refuseVoter(old)
	}
	return r.planStandby(d, old)
}

// refuseVoter keeps an outdated mark, as after a recovery, from costing a member its vote.
func (r roster) refuseVoter(m member) error {
	return refuse(
		advice.Actionf("delete %s from its entry; to make it a standby, remove it from the cluster first", standbyKey),
		"%s is a voter, but %s marks it as a standby", m.Name, r.File)
}

// checkUnmarked keeps an inventory that lacks the mark of a standby from making it a voter.
func (r roster) checkUnmarked(d definition) error {
	m, ok := r.Find(func(m member) bool { return m.Name == d.Name && m.Learner })
	if !ok || d.MaxLearners() < 2 { // a standby needs a higher limit
		return nil
	}
	return refuse(advice.Or(
		advice.Whenf("if it is a standby, %s", advice.Actionf("add %s to its entry", standbyKey)),
		advice.Whenf("if it should vote, run %s, and then %s", r.Command("remove", d.Name), r.Command("add", d.Name))),
		"%s is a learner in the cluster, with the ID %x, but %s does not mark it as a standby", d.Name, m.ID, r.File)
}

// staysStandby refuses a standby that could promote itself.
func staysStandby(d definition) error {
	if !d.Standby || !d.Settings.ReplacesItself {
		return nil
	}
	return refuse(advice.Action("remove the setting from its definition"),
		"the standby %s is defined with --on-data-loss=replace, by which it would rejoin as a voter", d.Name)
}

// planStandby plans the join of a standby. old is the standby that it replaces, if any.
func (r roster) planStandby(d definition, old member) (p frame.Plan, err error) {
	if err := staysStandby(d); err != nil {
		return p, err
	}
	orphan, err := r.joinable(d, old)
	if err != nil {
		return p, err
	}
	urls := urlList(d.Settings.PeerURLs)
	p.Summary = []string{fmt.Sprintf("Add %s at %s to cluster %x as a standby, which does not vote.", d.Name, urls, r.ID)}
	p.Warnings = slices.Concat(r.Warnings(d.Name), r.joinWarnings(d))
	if d.Usage.Exists {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the data in %s on %s will be moved aside", d.Settings.DataDir, d.Name))
	}
	if old.ID != 0 {
		p.Summary[0] = fmt.Sprintf("Replace the standby %s (%x) in cluster %x with a new one at %s.",
			d.Name, old.ID, r.ID, urls)
	}
	r.join(&p, d, old, orphan, false)
	if old.ID != 0 && !d.Defines(old) {
		p.After = []advice.Next{
			advice.Actionf("if %s still exists at %s, stop and disable it", d.Name, urlList(old.Peers)),
		}
	}
	return p, r.planned(&p, d, old, orphan)
}

// learnersNeeded is the --max-learners that the join of d takes. A new standby must also leave room for
// the learner of a later replacement.
func (r roster) learnersNeeded(d definition, replaces bool) int {
	n := len(r.Standbys(d.Name)) + 1
	if d.Standby && !replaces {
		n++
	}
	return n
}

// roomForLearners refuses a join unless the new member and the others allow enough learners. Each member
// applies its own limit, so one with a lower limit would end up with another member list.
func (r roster) roomForLearners(need int, joiner definition, others []definition) error {
	next := advice.Actionf("set --max-learners=%d for every member, and restart those that run", need)
	if joiner.Settings.MaxLearners >= need { // restart cannot edit a member that has not joined
		next = advice.Run(r.Command("restart", fmt.Sprintf("--set=%s=%d", flagLearners, joiner.Settings.MaxLearners)))
	}
	if r.Version.Less(version.V3_6) {
		next = advice.Action("upgrade the cluster, or end its version pin")
	}
	if all := r.Standbys(joiner.Name); len(all) > 0 {
		next = advice.Or(next, advice.Stepsf("first run %s", r.Command("remove", all[0].Name)))
	}
	const why = "%d learners are needed, one for each standby and one for a voter that joins, but "
	if r.Version.Less(version.V3_6) {
		return refuse(next, why+"cluster version %s allows only one", need, r.Version.MinorString())
	}
	joiner.Running = false // only its next start matters
	for _, d := range append([]definition{joiner}, others...) {
		if d.HostErr != nil {
			return refuse(verdict.TryAgain, why+"the limit of %s is unknown: %v",
				need, d.Name, d.HostErr)
		}
		if d.MaxLearners() < need {
			return refuse(next, why+"%s allows %d", need, d.Name, d.MaxLearners())
		}
	}
	return nil
}

// checkLearnerRoom applies roomForLearners to the members of the inventory. A standby that is out of
// reach does not block a join: its limit was checked when it was added, and it has no vote.
func (j *job) checkLearnerRoom(ctx context.Context, r roster, d definition, replaces bool) error {
	need := r.learnersNeeded(d, replaces)
	if need == 1 {
		return nil
	}
	var others []definition
	for _, m := range r.Members {
		if !m.Listed || m.View.Name == d.Name || m.View.Err != "" {
			continue
		}
		if other := j.readSettings(ctx, m.View.Name); other.HostErr == nil || !m.Learner {
			others = append(others, other)
		}
	}
	return r.roomForLearners(need, d, others)
}

// listedByAll refuses to go on with a learner that a voter has rejected, because it runs with a lower
// limit than its host shows. A promotion would leave the voters with different quorums.
func (s record) listedByAll(r roster, id uint64) error {
	if !s.Standby && len(r.Standbys("")) == 0 {
		return nil
	}
	for _, m := range r.Voters() {
		lists := slices.ContainsFunc(m.View.Sees, func(p facts.Peer) bool { return p.ID == id })
		if m.Healthy() && len(m.View.Sees) > 0 && !lists {
			return refuse(
				advice.Steps(s.abandon(),
					advice.Stepsf("%s; give all members the same --max-learners, and restart them",
						s.run.Command("remove", s.learnerName(id)))),
				"%s does not list the new member %x", m.Label(), id)
		}
	}
	return nil
}
