package safety

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

// Result is the state that a plan promises. It is stored in the plan, and a zero field promises nothing.
type Result struct {
	Cluster  hexid.ID    `json:"clusterID,omitempty"`
	Voters   int         `json:"voters,omitempty"`
	Removed  hexid.ID    `json:"removedID,omitempty"`
	Revision int64       `json:"revision,omitempty"` // every healthy voter among Members has reached it
	Auth     survey.Auth `json:"auth,omitempty"`
	Members  []Expected  `json:"members,omitempty"` // those that the plan acts on
	// Others must serve too, unless Members has them. The plan does not act on them, so one that does not serve
	// leaves the run incomplete, but not unfinished.
	Others []string `json:"others,omitempty"`
	// Version is the cluster version at a stop, for the next start.
	Version version.Version `json:"clusterVersion,omitzero"`
}

// Expected is the state that a plan promises for one member.
type Expected struct {
	Name     string           `json:"name"`
	State    State            `json:"state"`
	Release  facts.Release    `json:"release,omitzero"`
	Settings []setting.Change `json:"settings,omitempty"`
	// Written is when a stopped member last wrote to its WAL, for the next start.
	Written time.Time `json:"written,omitzero"`
	// RestoreTerm is that of its history record at the time.
	RestoreTerm uint64 `json:"restoreTerm,omitzero"`
	// Amended is accepted instead of Release. The operator has confirmed it when resuming the run.
	Amended facts.Release `json:"-"`
}

// State is how far up a member is.
type State string

// The states.
const (
	Serving State = "serving"
	Running State = "running" // it may lack a quorum; if it serves, it is checked like one that must
	Stopped State = "stopped"
)

// Keep returns the result of a plan that leaves the cluster's identity, voters and data as they are, and under which
// the members that serve go on serving.
func Keep(c survey.Cluster) Result {
	r := Result{Cluster: hexid.ID(c.ID), Voters: len(c.Voters()), Revision: c.Revision()}
	for _, v := range c.Views {
		if survey.Serves(v) && !slices.Contains(c.Outside, v.Name) {
			r.Others = append(r.Others, v.Name)
		}
	}
	return r
}

// Expect adds a member, or replaces what was promised for it.
func (r *Result) Expect(e Expected) {
	if i := slices.IndexFunc(r.Members, func(m Expected) bool { return m.Name == e.Name }); i >= 0 {
		r.Members[i] = e
	} else {
		r.Members = append(r.Members, e)
	}
}

// Member returns what is promised for a member. By default it is to serve.
func (r Result) Member(name string) Expected {
	if i := slices.IndexFunc(r.Members, func(m Expected) bool { return m.Name == name }); i >= 0 {
		return r.Members[i]
	}
	return Expected{Name: name, State: Serving}
}

// For returns the part of r that holds throughout the run, with the given members.
func (r Result) For(members ...Expected) Result {
	return Result{Cluster: r.Cluster, Revision: r.Revision, Members: members}
}

// AllStopped reports whether r leaves no cluster to ask.
func (r Result) AllStopped() bool {
	up := slices.ContainsFunc(r.Members, func(e Expected) bool { return e.State != Stopped })
	return !up && len(r.bystanders()) == 0 && r.Voters == 0 && r.Removed == 0 && r.Auth == ""
}

// String describes the result in one line.
func (r Result) String() string {
	var parts, names []string
	for i, e := range r.Members {
		names = append(names, e.Name)
		if i+1 == len(r.Members) || r.Members[i+1].text() != e.text() {
			parts, names = append(parts, strings.Join(names, ", ")+" "+e.text()), nil
		}
	}
	if others := r.bystanders(); len(others) > 0 {
		parts = append(parts, strings.Join(others, ", ")+" "+string(Serving))
	}
	if r.Removed != 0 {
		parts = append(parts, fmt.Sprintf("member %s removed", r.Removed))
	}
	if r.Voters > 0 {
		parts = append(parts, fmt.Sprintf("%d voting", r.Voters))
	}
	if r.Auth != "" {
		parts = append(parts, "authentication "+string(r.Auth))
	}
	if r.Revision > 0 && !r.AllStopped() {
		parts = append(parts, fmt.Sprintf("revision %d or later", r.Revision))
	}
	return strings.Join(parts, "; ")
}

func (e Expected) text() string {
	text := string(e.State)
	if e.Release != (facts.Release{}) {
		text += " on " + e.Release.String()
	}
	if len(e.Settings) > 0 {
		text += " with the new settings"
	}
	return text
}

// NeedsHost reports whether the member's host must be read, to [survey.Definition], to verify e.
func (e Expected) NeedsHost() bool { return e.State != Serving || len(e.Settings) > 0 }

// Outcome is what a result is verified by, besides the members' responses.
type Outcome struct {
	Hosts   []survey.Host // of the members that need it
	Auth    survey.Auth
	AuthErr error
}

// Reached returns nil if the cluster is in the state r, and otherwise a [*verdict.Unmet].
func (j Judge) Reached(r Result, o Outcome) error {
	var errs []error
	for _, h := range o.Hosts {
		errs = append(errs, hostReached(r.Member(h.Name), Subject{Host: h}))
	}
	for _, e := range r.Members {
		errs = append(errs, j.memberReached(r, e))
	}
	errs = append(errs, j.clusterReached(r, o))
	return j.Observer.Verdict("the plan's result was reached", cmp.Or(errs...))
}

// Behind reports whether the leader of r's cluster lacks r's revision. That is final if the leader was already
// serving before this observation; otherwise it may have been applying its log.
func (j Judge) Behind(r Result) bool {
	l := j.Leader.View
	return facts.Fine(l) && l.ClusterID == uint64(r.Cluster) && l.Revision < r.Revision && !l.Cluster.V2Only()
}

func hostReached(e Expected, s Subject) error {
	switch {
	case s.StateErr != nil:
		return unknown(s, s.StateErr, reachHost(e.Name))
	case e.State == Stopped && s.Active():
		return verdict.Refuse(advice.Action("find out what starts it, and stop it"), "%s has been started again", e.Name)
	case e.State != Stopped && !s.Running:
		return verdict.Refuse(advice.Action("see its log, and start it").As(advice.StartMember, e.Name),
			"%s is not running", e.Name)
	case len(e.Settings) == 0:
		return nil
	case s.DefinitionErr != nil:
		return unknown(s, s.DefinitionErr, advice.Action("correct its definition"))
	}
	if missing := s.Flags.Edits(e.Settings); len(missing) > 0 {
		return verdict.Refuse(advice.Action("make the change in whatever writes its definition"),
			"the --%s of %s is not as planned", missing[0].Flag, e.Name)
	}
	return nil
}

func (j Judge) memberReached(r Result, e Expected) error {
	v := j.View(e.Name)
	if e.State == Serving && !survey.Serves(v) {
		return verdict.No(facts.Trouble(v), advice.Action("see its log, and start it if it is down"))
	}
	if e.State == Stopped || !survey.Serves(v) || v.Err != "" { // a learner may reject the login
		return nil
	}
	runs := facts.ReleaseOf(v)
	_, apart := j.SplitFrom(v)
	switch {
	case r.Cluster != 0 && v.ClusterID != uint64(r.Cluster):
		return verdict.Refuse(advice.Action("stop it, and correct its data directory"),
			"%s serves cluster %x instead of %s", e.Name, v.ClusterID, r.Cluster)
	case e.Release != (facts.Release{}) && !runs.Is(e.Release) && !runs.Is(e.Amended):
		return verdict.Refuse(advice.Action("install that program, and restart it"), "%s runs %s instead of %s",
			e.Name, runs, e.Release)
	case v.Revision < r.Revision && !v.Learner && !v.Cluster.V2Only():
		return verdict.Refuse(
			advice.Action("stop it before clients write to it, correct its data directory, and start it"),
			"%s is at revision %d, but had reached %d, so it runs with other data", e.Name, v.Revision, r.Revision)
	case apart:
		return j.May(Observe)
	}
	return nil
}

func (j Judge) clusterReached(r Result, o Outcome) error {
	next := advice.Action("find out who else has changed the cluster")
	if r.Voters > 0 || r.Removed != 0 {
		if err := j.hasLeader(Subject{}); err != nil {
			return err
		}
	}
	_, stays := j.ByID(uint64(r.Removed))
	switch voters := len(j.Voters()); {
	case stays:
		return verdict.Refuse(next, "%s is still a member", r.Removed)
	case r.Voters > 0 && voters != r.Voters:
		return verdict.Refuse(next, "the number of voters is %d instead of %d", voters, r.Voters)
	case o.AuthErr != nil:
		return fmt.Errorf("read the authentication setting: %w", o.AuthErr)
	case o.Auth != r.Auth:
		return verdict.Refuse(next, "authentication is %s instead of %s", o.Auth, r.Auth)
	}
	return nil
}
