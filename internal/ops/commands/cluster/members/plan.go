package members

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/output/human"
)

// The kinds of steps. They are stored in plan.json.
const (
	kindCheck      frame.Kind = "check"
	kindPrepare    frame.Kind = "prepare"
	kindDropOrphan frame.Kind = "remove-orphan"
	kindHandOver   frame.Kind = "move-leader"
	kindStop       frame.Kind = "stop"
	kindRemove     frame.Kind = frame.KindRemove
	kindMoveAside  frame.Kind = "move-aside"
	kindAddLearner frame.Kind = frame.KindAddLearner
	kindInstall    frame.Kind = frame.KindInstall
	kindStart      frame.Kind = "start"
	kindPromote    frame.Kind = frame.KindPromote
	kindVerify     frame.Kind = "verify"
)

// change is the data of a plan that adds or removes members.
type change struct {
	Cluster  hexid.ID `json:"clusterID"`
	Old      hexid.ID `json:"oldID,omitempty"`    // the member to remove
	Orphan   hexid.ID `json:"orphanID,omitempty"` // left by an earlier attempt to join
	PeerURLs []string `json:"peerURLs,omitempty"` // in the definition of the member
	// Voters are the other voters, sorted. The plans of 0.3.0 lack them.
	Voters []hexid.ID `json:"voterIDs,omitempty"`
	// Standby says that the member that joins stays a learner.
	Standby bool `json:"standby,omitempty"`
	// MovesFrom are the peer URLs of the old member, if the inventory's entry is no longer its own.
	MovesFrom []string `json:"movesFrom,omitempty"`
}

func movesFrom(old member, d definition) []string {
	if d.Defines(old) {
		return nil
	}
	return old.Peers
}

// planned stores the facts of a plan in p.
func (r roster) planned(p *frame.Plan, d definition, old, orphan member) error {
	r.describeStandbys(p, d.Name)
	p.Result = safety.Keep(r.Cluster)
	p.Result.Removed, p.Result.Voters = hexid.ID(old.ID), len(r.Voters(old.ID, orphan.ID))
	p.Result.Others = slices.DeleteFunc(p.Result.Others, func(name string) bool {
		return name == old.View.Name || name == orphan.View.Name
	})
	for _, s := range p.Steps {
		switch {
		case s.Member != d.Name:
		case s.Kind == kindStop:
			p.Result.Expect(safety.Expected{Name: d.Name, State: safety.Stopped})
		case s.Kind == kindStart:
			p.Result.Expect(safety.Expected{Name: d.Name, State: safety.Serving, Release: d.Release})
		case s.Kind == kindPromote:
			p.Result.Voters++
		}
	}
	return p.SetData(change{
		Cluster: hexid.ID(r.ID), Old: hexid.ID(old.ID), Orphan: hexid.ID(orphan.ID), MovesFrom: movesFrom(old, d),
		PeerURLs: d.Settings.PeerURLs, Voters: r.voterIDs(old.ID, orphan.ID), Standby: d.Standby,
	})
}

// unchanged returns the plan of a change that has been made already.
func (r roster) unchanged(summary string) frame.Plan {
	return frame.Plan{Summary: []string{summary}, Result: safety.Keep(r.Cluster)}
}

// joinable refuses a definition that cannot become a new member of the cluster. old is the member
// that it replaces, if any. It returns the leftover of an earlier attempt that has its peer URLs.
func (r roster) joinable(d definition, old member) (orphan member, err error) {
	if err := r.MayOn(safety.Define, d); err != nil {
		return orphan, err
	}
	if m, ok := r.ByURL(d.Settings.PeerURLs); ok && m.ID != old.ID {
		if !m.Leftover(d.Name) {
			return orphan, refuse(advice.Actionf("give %s its own --initial-advertise-peer-urls", d.Name),
				"the peer URL %s of %s belongs to member %s", urlList(d.Settings.PeerURLs), d.Name, m.Label())
		}
		if err := r.MayLose(safety.Remove, m); err != nil {
			return orphan, err
		}
		orphan = m
	}
	if d.Running && !d.Defines(old) && !d.Defines(orphan) {
		return orphan, refuse(advice.Action("check that the host entry is right, then stop that process"),
			"%s is running with the peer URL %s, which is not in this cluster", d.Name, urlList(d.Settings.PeerURLs))
	}
	if err := r.installable(d); err != nil {
		return orphan, err
	}
	return orphan, r.May(safety.Copy|safety.Join, old.ID, orphan.ID)
}

// planAdd plans to add the member that d defines.
func planAdd(r roster, d definition) (p frame.Plan, err error) {
	if d.Standby {
		return planAddStandby(r, d)
	}
	if err := r.checkUnmarked(d); err != nil {
		return p, err
	}
	if m, ok := r.VoterNamed(d.Name); ok {
		if !m.Listed || !m.Healthy() {
			return p, refuse(advice.Whenf("to replace or move it, run %s", r.Command("replace", d.Name)),
				"%s is already a member, with the ID %x", d.Name, m.ID)
		}
		return r.unchanged(d.Name + " is already a healthy voter: nothing to do."), nil
	}
	orphan, err := r.joinable(d, member{})
	if err != nil {
		return p, err
	}
	n := len(r.Voters(orphan.ID))
	p.Summary = []string{fmt.Sprintf("Add %s at %s to cluster %x, which grows from %d to %d voters.", d.Name, urlList(d.Settings.PeerURLs), r.ID, n, n+1)}
	p.Warnings = slices.Concat(r.Warnings(d.Name), r.joinWarnings(d), sizeWarning(n+1))
	if d.Usage.Exists {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s already holds data in %s, which will be moved aside", d.Name, d.Settings.DataDir))
	}
	r.join(&p, d, member{}, orphan, false)
	return p, r.planned(&p, d, member{}, orphan)
}

// noVoter refuses a name that no voter has. One that the inventory lacks too is most likely misspelled.
func (r roster) noVoter(name string) error {
	next := advice.Stepsf("add it with %s", r.Command("add", name))
	_, known := r.Find(func(m member) bool { return m.Name == name || m.View.Name == name })
	if !known && !slices.Contains(r.Outside, name) {
		names := lists.Map(r.Members, func(m member) string { return cmp.Or(m.Name, m.View.Name) })
		next = advice.Actionf("name one of its members: %s; for a new member, see %s", strings.Join(names, ", "),
			advice.Command("cluster", "add", "--help"))
	}
	return refuse(next, "the cluster has no voter named %s", name)
}

// planReplace plans to replace the member of d's name with a new one that d defines.
func planReplace(r roster, d definition) (p frame.Plan, err error) {
	if d.Standby {
		return planReplaceStandby(r, d)
	}
	if err := r.checkUnmarked(d); err != nil {
		return p, err
	}
	old, ok := r.VoterNamed(d.Name)
	if _, _, err := r.byName(d.Name); err != nil && len(r.Voters()) == len(r.Members) {
		return p, err
	}
	if learner, found := r.Find(func(m member) bool { return m.Name == d.Name }); found && !ok {
		if err := r.May(safety.Join, learner.ID); err != nil {
			return p, err
		}
	}
	if !ok {
		return p, r.noVoter(d.Name)
	}
	here := d.Defines(old)
	if here && !d.Running && old.View.Err == "" {
		return p, refuse(advice.Action("correct its host entry in the inventory"),
			"%s responds at %s, but its host reports that it is not running", d.Name, old.View.Endpoint)
	}
	// A healthy member elsewhere keeps its vote until its successor has one.
	overlap := !here && old.Healthy() && !r.Corrupt(old) && !memberurl.Overlap(old.Peers, d.Settings.PeerURLs)
	if !overlap {
		if err := r.MayLose(safety.Remove, old); err != nil {
			return p, err
		}
	}
	orphan, err := r.joinable(d, old)
	if err != nil {
		return p, err
	}
	p.Summary = []string{fmt.Sprintf("Replace %s (%x, %s) in cluster %x with a new member at %s.", d.Name, old.ID, standing(old), r.ID, urlList(d.Settings.PeerURLs))}
	p.Warnings = slices.Concat(r.Warnings(d.Name), r.joinWarnings(d))
	if !overlap && len(r.Voters(old.ID)) == 1 {
		p.Warnings = append(p.Warnings, "only one member holds the current data until "+d.Name+" has caught up")
	}
	r.join(&p, d, old, orphan, overlap)
	if !here {
		p.After = append(p.After, advice.Actionf(
			"if %s still exists at %s, stop and disable it; its data was left there, and it cannot rejoin",
			d.Name, urlList(old.Peers)))
	}
	return p, r.planned(&p, d, old, orphan)
}

// planRemove plans to remove the member with the name or ID d.Name. Its host may be unreachable.
func planRemove(r roster, d definition) (p frame.Plan, err error) {
	old, ok, err := r.byName(d.Name)
	if !ok { // a member has no name until it has started
		old, ok = r.Find(func(m member) bool { return m.Name == "" && d.Defines(m) })
	}
	switch {
	case err != nil:
		return p, err
	case !ok && slices.Contains(r.Outside, d.Name):
		return r.unchanged(d.Name + " is not a member: nothing to do. Delete its entry from the inventory."), nil
	case !ok:
		return p, refuse(advice.Stepsf("%s shows the names and IDs", advice.Command("ctl", "member", "list")),
			"the cluster has no member with the name or ID %s", d.Name)
	}
	if err := r.MayLose(safety.Remove, old); err != nil {
		return p, err
	}
	n := len(r.Voters(old.ID))
	p.Summary = []string{fmt.Sprintf("Remove %s (%x, %s) from cluster %x, which leaves %s.", d.Name, old.ID, standing(old), r.ID, countVoters(n))}
	p.Warnings = slices.Concat(r.Warnings(d.Name), sizeWarning(n))
	p.Add(frame.Step{Kind: kindCheck, Why: "the healthy voters are a quorum without it"})
	pin := r.planPin(&p, version.Version{}, old.ID)
	if d.Defines(old) {
		r.leave(&p, old, d, pin)
	} else {
		r.leave(&p, old, definition{}, pin)
	}
	switch {
	case d.HostErr != nil:
		p.Warnings = append(p.Warnings, fmt.Sprintf("its process and its data are left alone: %v", d.HostErr))
	case !d.Defines(old):
		p.Warnings = append(p.Warnings, "its process and its data are left alone: its host entry defines "+d.Settings.Name+" at "+urlList(d.Settings.PeerURLs))
	case r.MayOn(safety.MoveAside, d) != nil:
		p.Warnings = append(p.Warnings, fmt.Sprintf("its data is left in place: %v", r.MayOn(safety.MoveAside, d)))
	default:
		if r.mayFound(d) {
			p.Add(joinOnlyStep(d.Name))
		}
		p.Add(frame.Step{Kind: kindMoveAside, Member: d.Name, Why: "keep its data in a subdirectory of " + d.Settings.DataDir})
	}
	p.After = []advice.Next{
		advice.Actionf("delete the unit, container or manifest of %s, so that nothing starts it again", d.Name),
	}
	if d.Endpoint != "" {
		p.After = append(p.After,
			advice.Actionf("delete %s from the inventory and from the endpoints of clients", d.Name))
	}
	return p, r.planned(&p, d, old, member{})
}

// leave adds the steps that remove old, and stop the definition d, if it has a name. Stopping comes
// first if the quorum allows it and it can be undone, because a removal cannot.
func (r roster) leave(p *frame.Plan, old member, d definition, pin []frame.Step) {
	if old.View.Err == "" && !old.Learner {
		p.Add(handOverStep())
	}
	if !r.Corrupt(old) { // otherwise the pin lifts its alarm for a moment, so it should be stopped
		p.Add(pin...)
		pin = nil
	}
	rest := append(slices.Clone(pin), removeStep(old))
	switch {
	case d.Name == "":
		p.Add(rest...)
	case r.Without(old).Spare() && r.stuckIfStopped(d) == "":
		for i := range rest {
			rest[i].Critical = true
		}
		p.Add(stopStep(d.Name))
		p.Add(rest...)
	default:
		p.Add(append(rest, stopStep(d.Name))...)
	}
}

// join adds the steps that make d a member, in the place of old if there is one. With overlap, old leaves last.
func (r roster) join(p *frame.Plan, d definition, old, orphan member, overlap bool) {
	p.DescribeWAL(d)
	p.Add(frame.Step{Kind: kindCheck, Why: "the other voters are healthy and have the same data"},
		frame.Step{Kind: kindPrepare, Member: d.Name, Why: "test that " + d.Settings.DataDir + " can be written"})
	pin := r.planPin(p, d.Release.Version, old.ID, orphan.ID)
	if orphan.ID != 0 || overlap || d.Standby { // otherwise leave places it
		p.Add(pin...)
		pin = nil
	}
	if orphan.ID != 0 {
		why := fmt.Sprintf("remove %x, which an earlier attempt left at this address", orphan.ID)
		p.Add(frame.Step{Kind: kindDropOrphan, Why: why})
	}
	switch {
	case overlap: // the new member copies the leader's data, and the check has not compared the old member's
		p.Add(handOverStep(), stopStep(d.Name))
	case old.ID == 0:
		p.Add(stopStep(d.Name))
	default:
		r.leave(p, old, d, pin)
	}
	// Once a removal has made the stop of the old member final, Ctrl-C waits until the new one runs.
	down := slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return s.Kind == kindRemove && s.Critical })
	p.Add(frame.Step{Kind: kindAddLearner, Why: "add a learner at " + urlList(d.Settings.PeerURLs), Critical: down},
		frame.Step{Kind: kindInstall, Member: d.Name, Why: "move any old data aside, and write the new member ID",
			Critical: down})
	if r.mayFound(d) {
		step := joinOnlyStep(d.Name)
		step.Critical = true
		p.Add(step)
	}
	p.Add(frame.Step{Kind: kindStart, Member: d.Name, Why: "start it", Critical: true, Recheck: true})
	if d.Standby {
		p.Add(frame.Step{Kind: kindVerify, Member: d.Name, Why: "wait until it has caught up, and compare its keys"})
	} else {
		const why = "make it a voter once it has caught up and has the same keys"
		p.Add(frame.Step{Kind: kindPromote, Member: d.Name, Why: why}, verifyStep(d.Name))
	}
	if overlap {
		p.Add(removeStep(old))
	}
	if slices.ContainsFunc(p.Steps, ofKind(kindPin)) {
		p.Add(unpinStep())
	}
}

func handOverStep() frame.Step {
	return frame.Step{Kind: kindHandOver, Why: "hand over leadership, if the old member has it"}
}

func stopStep(name string) frame.Step {
	return frame.Step{Kind: kindStop, Member: name, Why: "stop it, if it is running"}
}

func removeStep(old member) frame.Step {
	return frame.Step{Kind: kindRemove, Why: fmt.Sprintf("remove member %x and clear its alarms", old.ID)}
}

func verifyStep(name string) frame.Step {
	return frame.Step{Kind: kindVerify, Member: name, Why: "wait until it is healthy, and compare hashes", Settles: true}
}

func standing(m member) string {
	switch {
	case m.Name == "":
		return "never started"
	case m.Healthy():
		return "healthy"
	case m.View.Cause == facts.ForwardBroken:
		return "state unknown, because its port forward failed"
	case m.View.Err != "":
		return "not responding"
	}
	return "unhealthy"
}

func countVoters(n int) string { return human.Count(n, "voter") }

func sizeWarning(voters int) []string {
	if voters%2 == 1 {
		return nil
	}
	return []string{fmt.Sprintf("%d voters tolerate no more failures than %d: add or remove another member soon", voters, voters-1)}
}

// mayFound reports whether d could start a cluster if it had no data. Only Theseus keeps a birth record.
func (r roster) mayFound(d definition) bool {
	onEtcd := slices.ContainsFunc(r.Members, func(m member) bool { return m.View.Err == "" && m.View.Theseus == "" })
	return onEtcd && d.Settings.InitialClusterState != hostdata.StateExisting
}

// joinWarnings points out settings that let the member join but are likely to cause trouble.
func (r roster) joinWarnings(d definition) (all []string) {
	if m, ok := r.Find(func(m member) bool { return m.Name != d.Name && loopback(m.Peers) != loopback(d.Settings.PeerURLs) }); ok {
		all = append(all, fmt.Sprintf("only one of the peer URLs %s (%s) and %s (%s) is a loopback address, so they may not reach each other", urlList(d.Settings.PeerURLs), d.Name, urlList(m.Peers), m.Label()))
	}
	return all
}

// loopback reports whether all URLs can be reached only from their own machine.
func loopback(urls []string) bool {
	return !slices.ContainsFunc(urls, func(text string) bool { return !memberurl.Loopback(text) })
}
