package members

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/facts"
	"theseus/internal/hexid"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/quorum"
	"theseus/version"
)

// member is one entry of the cluster's member list.
type member struct {
	facts.Peer
	// View is what the member reports. View.Name is its name in the inventory, or its ID in
	// hexadecimal if the inventory lacks it.
	View    facts.Member
	Listed  bool // the inventory has it
	Standby bool // it is a learner, and the inventory says that it stays one
}

func (m member) healthy() bool { return facts.Fine(m.View) }

// label names the member in messages.
func (m member) label() string {
	if m.Listed || m.Name == "" {
		return m.View.Name
	}
	return m.Name + " (" + m.View.Name + ")"
}

// roster is the cluster's member list according to its leader, matched with the inventory.
type roster struct {
	File    string // of the inventory, for messages
	ID      uint64
	Version version.Version
	Leader  member
	Members []member
	Outside []string // inventory entries that are not members
	// SameData is true if the voters were compared and have the same hash. Only a restart under a
	// CORRUPT alarm asks.
	SameData bool
	// Unfinished is true during a run, which must be abandoned before another command can start.
	Unfinished bool
}

// noLeaderError means that no member that responds is a working leader.
type noLeaderError struct{ *frame.Refusal }

func (e noLeaderError) Unwrap() error { return e.Refusal }

func refuse(next, format string, args ...any) *frame.Refusal {
	return &frame.Refusal{Why: fmt.Sprintf(format, args...), Next: next}
}

// newRoster matches the views of the inventory's members with the leader's member list. The
// views in found were taken at the advertised client URLs of members that the inventory lacks.
func newRoster(file string, listed, found []facts.Member) (roster, error) {
	return roster{File: file}.with(listed, found)
}

// with is newRoster for a roster that has no members yet.
func (r roster) with(listed, found []facts.Member) (roster, error) {
	if err := oneCluster(listed); err != nil {
		return r, err
	}
	var leader facts.Member
	for _, v := range slices.Concat(listed, found) {
		if facts.Fine(v) && v.Leader == v.ID && len(v.Sees) > 0 && v.Term >= leader.Term {
			leader = v
		}
	}
	if leader.ID == 0 {
		return r, r.noLeader(listed)
	}
	if err := notSplitFrom(leader, listed); err != nil {
		return r, err
	}
	r.ID, r.Version = leader.ClusterID, leader.Cluster
	for _, p := range leader.Sees {
		m := member{Peer: p, View: facts.Member{Name: hexid.Text(p.ID), Err: "it is not in the inventory"}}
		if i := slices.IndexFunc(found, func(v facts.Member) bool { return v.ID == p.ID }); i >= 0 {
			m.View = found[i]
		}
		r.Members = append(r.Members, m)
	}
	for _, v := range listed {
		if err := r.place(v); err != nil {
			return r, err
		}
	}
	slices.SortStableFunc(r.Members, func(a, b member) int { return cmp.Compare(a.Name, b.Name) })
	r.markStandbys(listed)
	r.Leader, _ = r.byID(leader.ID)
	return r, nil
}

// notSplitFrom refuses if m serves, and another member serves a different history of the same cluster.
func notSplitFrom(m facts.Member, views []facts.Member) error {
	for _, v := range views {
		if facts.Fine(m) && facts.Fine(v) && v.ClusterID == m.ClusterID && quorum.Split(v, m) {
			return refuse("stop the member that was started with --force-new-cluster, and replace it",
				"%s and %s have the same cluster ID, but different leaders and members", v.Name, m.Name)
		}
	}
	return nil
}

// loginAdvice is the next step when the cluster rejects the inventory's login.
const loginAdvice = "set auth.user and auth.passwordFile in the inventory to a user with the root role"

// noLeader explains why no leader was found. It suggests recovery only if the members look dead.
func (r roster) noLeader(views []facts.Member) error {
	next := "start the members that are down; if their data is lost for good, run " + r.command("recover")
	for _, v := range views {
		if v.Cause.Denied() {
			return refuse(loginAdvice, "%s rejects the login: %s", v.Name, v.Err)
		}
		if v.Cause.Certificate() {
			next = "check tls in the inventory; if the members' certificates are at fault, replace them and run " + r.command("restart", "--without-quorum")
		}
	}
	return noLeaderError{refuse(next, "no quorum is visible: %s", cmp.Or(troubles(views), "the leader does not respond at its client URL"))}
}

// oneCluster refuses endpoints that reach different clusters, or one member twice.
func oneCluster(views []facts.Member) error {
	views = slices.DeleteFunc(slices.Clone(views), func(v facts.Member) bool { return v.Err != "" })
	for i, v := range views {
		for _, w := range views[:i] {
			if v.ClusterID != w.ClusterID {
				return refuse("correct the endpoint in the inventory; if a member has started an empty cluster by mistake, stop it first",
					"the endpoint of %s belongs to cluster %x, and that of %s to cluster %x", w.Name, w.ClusterID, v.Name, v.ClusterID)
			}
			if v.ID == w.ID {
				return refuse("give each member its own client URL in the inventory", "the endpoints of %s and %s reach the same member, %x", w.Name, v.Name, v.ID)
			}
		}
	}
	return nil
}

// place assigns an inventory entry to its member: by ID if it responds, and otherwise by name.
func (r *roster) place(v facts.Member) error {
	i := slices.IndexFunc(r.Members, func(m member) bool { return v.Err == "" && m.ID == v.ID })
	if i < 0 {
		// A member that is being moved still responds at its old address, and stays unlisted.
		i = slices.IndexFunc(r.Members, func(m member) bool { return m.Name == v.Name && m.View.Err != "" })
		if v.Err == "" {
			v = facts.Member{Name: v.Name, Endpoint: v.Endpoint, Err: fmt.Sprintf("its endpoint reaches the removed member %x", v.ID)}
		}
	}
	if i < 0 {
		if !slices.ContainsFunc(r.Members, func(m member) bool { return m.Name == v.Name }) {
			r.Outside = append(r.Outside, v.Name)
		}
		return nil
	}
	m := &r.Members[i]
	if m.Name != "" && m.Name != v.Name {
		return refuse("use the member's own name and client URL in the inventory", "the endpoint of %s reaches the member named %s", v.Name, m.Name)
	}
	m.View, m.Listed = v, true
	return nil
}

// command returns what the operator must type to run another cluster command.
func (r roster) command(words ...string) string {
	line := frame.CommandLine(r.File, words...)
	if r.Unfinished {
		return frame.CommandLine(r.File, "abandon") + ", then " + line
	}
	return line
}

func (r roster) find(match func(member) bool) (member, bool) {
	if i := slices.IndexFunc(r.Members, match); i >= 0 {
		return r.Members[i], true
	}
	return member{}, false
}

func (r roster) byID(id uint64) (member, bool) {
	return r.find(func(m member) bool { return m.ID == id })
}

func (r roster) voterNamed(name string) (member, bool) {
	return r.find(func(m member) bool { return m.Name == name && !m.Learner })
}

// byName finds a member by its name or its hexadecimal ID. Two members have the same name
// after an abandoned move.
func (r roster) byName(name string) (m member, ok bool, err error) {
	for _, other := range r.Members {
		if other.Name != name && other.View.Name != name && hexid.Text(other.ID) != name {
			continue
		}
		if ok {
			return m, false, refuse("remove one of them by its ID: "+r.command("remove", "ID"),
				"two members are named %s: %x at %s and %x at %s", name, m.ID, urlList(m.Peers), other.ID, urlList(other.Peers))
		}
		m, ok = other, true
	}
	return m, ok, nil
}

// byURL finds the member that has one of these peer URLs.
func (r roster) byURL(urls []string) (member, bool) {
	return r.find(func(m member) bool {
		return slices.ContainsFunc(m.Peers, func(u string) bool { return slices.Contains(urls, u) })
	})
}

// definedBy finds the member that d defines. If the URLs match none, it goes by the inventory's
// name, so that a changed address cannot bypass a quorum check.
func (r roster) definedBy(d definition) (member, bool) {
	if m, ok := r.find(d.runs); ok {
		return m, true
	}
	return r.find(func(m member) bool { return m.Listed && m.View.Name == d.Name })
}

// voters returns the voting members, except those with the given IDs.
func (r roster) voters(except ...uint64) []member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m member) bool { return m.Learner || slices.Contains(except, m.ID) })
}

func countHealthy(all []member) (n int) {
	for _, m := range all {
		if m.healthy() {
			n++
		}
	}
	return n
}

func viewsOf(all []member) (views []facts.Member) {
	for _, m := range all {
		views = append(views, m.View)
	}
	return views
}

// troubles says what is wrong with each member that is not healthy.
func troubles(views []facts.Member) string {
	var all []string
	for _, v := range views {
		if text := facts.Trouble(v); text != "" {
			all = append(all, text)
		}
	}
	return strings.Join(all, "; ")
}

func urlList(urls []string) string { return strings.Join(urls, ",") }

func sameURLs(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// warnings lists where the inventory and the cluster differ, apart from the subject of the
// command, and the active alarms.
func (r roster) warnings(subject string) (all []string) {
	for _, name := range r.Outside {
		if name != subject {
			all = append(all, fmt.Sprintf("%s is in the inventory but not in the cluster: add it with %s, or delete its entry", name, r.command("add", name)))
		}
	}
	for _, m := range r.Members {
		if m.View.Standby && !m.Learner {
			all = append(all, m.Name+" is a voter: delete "+standbyKey+" from its entry")
		}
		if !m.Listed && m.Name != subject && m.View.Name != subject && m.Name != "" {
			all = append(all, fmt.Sprintf("member %s has no inventory entry that reaches it at %s: add one, or remove the member with %s", m.label(), urlList(m.Clients), r.command("remove", m.View.Name)))
		}
	}
	for _, a := range r.Leader.View.Alarms {
		owner := hexid.Text(a.Member)
		if m, ok := r.byID(a.Member); ok {
			owner = m.label()
		}
		all = append(all, fmt.Sprintf("alarm %s is active for member %s", a.Name, owner))
	}
	return all
}
