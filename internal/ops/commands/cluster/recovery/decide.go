package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/statemachine/member"
)

// site is what is known of one member of the inventory.
type site struct {
	survey.Host
	survey.Response        // of its endpoint
	Restarted         bool // its process did not last through the survey
	Looping           bool // it exits after each start, so it is part of no quorum, even in a moment when it runs
	Older             bool // its data is from before the last cluster stop
	hostdata.Progress      // of this run

	Aside string // if set, Usage and the data are those that the run with this label has set aside

	// Data that exists and was read sets one of these.
	Data  *data
	Fault string // why it cannot be used
	Torn  bool   // it kept changing, and no copy could be read

	Remains    *remains // set once its data is known to be damaged, and is needed all the same
	HasRemains bool     // no consistent state is left, but --best-effort may find keys
	ShowsAuth  bool     // its damaged files show that authentication was on
	Compared   bool     // they were salvaged together with the survivor's data
	HasMore    bool     // they have readable writes or better values that the survivor lacks
	Mended     []string // the keys in Data that have got their values from a better copy
	Readable   int64    // the highest revision in its damaged database, if a restore has looked for it
	// NotSalvaged is why its log could not be tried on the survivor's data, such as a full local disk.
	NotSalvaged error
	// Disputed are the keys whose values are in doubt, by the salvage of its data together with the survivor's.
	Disputed []string
}

// data is a member's data after its whole log was applied.
type data struct {
	rebuild.Log
	rebuild.State
	DB       *rebuild.Database
	Salvaged *salvaged // nil if the data is intact
}

// suspect says why readable data should not be trusted, or returns "".
func (s *site) suspect() string {
	switch {
	case s.Usage.Fenced:
		return "it is fenced"
	case s.Older:
		return "it is an older copy than the member was stopped with: correct its --data-dir"
	case slices.Contains(s.Data.Corrupt, s.Data.MemberID):
		return "a CORRUPT alarm names it"
	case s.isSalvaged() && s.Data.Salvaged.Accepted && !s.blank():
	case s.isSalvaged() && s.Data.Salvaged.BestEffort:
		return "it is pieced together from damaged files"
	case s.isSalvaged() && s.Data.Salvaged.Unverified:
		return "it is salvaged from a database without checksums, in which a changed value would go unnoticed"
	case s.blank():
		return "it has never had a leader, as when it was started empty"
	}
	return ""
}

// blank reports whether a member whose data was read has none, or only the entries of term 1, which
// bootstrap a cluster.
func (s *site) blank() bool {
	hasKeys := s.isSalvaged() && s.Data.Salvaged.BestEffort // although its terms may be lost
	return !s.Usage.Exists || (s.Data != nil && s.Data.NeverLed() && !hasKeys)
}

func withData(sites []site) []site {
	return lists.Filter(sites, func(s site) bool { return s.Data != nil })
}

func (s site) replayed() rebuild.Replayed {
	return rebuild.Replayed{Name: s.Name, Log: s.Data.Log, DB: s.Data.DB}
}

// copy describes a member's data for the rules of package replica.
func (s site) copy() replica.Copy {
	r, db := s.replayed(), *s.Data.DB
	db.State, r.DB = s.Data.State, &db
	c := r.Copy()
	c.Doubt, c.Salvaged, c.Live = s.suspect(), s.isSalvaged(), s.Running
	return c
}

// unaccounted reports whether a server responds for a member that its host shows as stopped.
func (s *site) unaccounted() bool { return s.StateErr == nil && !s.Running && s.Responds() }

func (s *site) definedAs(m member.Member) bool {
	return s.StateErr == nil && memberurl.Overlap(m.PeerURLs, s.Settings.PeerURLs)
}

// describe is the member's line in a plan. clusterID is that of the cluster in question, or 0.
func (s *site) describe(clusterID uint64) string {
	if errors.Is(s.StateErr, executor.ErrNoManifest) {
		return s.Name + ": no manifest, left out"
	}
	if s.StateErr != nil {
		return s.Name + ": unreachable, left out"
	}
	state := s.Name + ": stopped, "
	if s.Looping {
		state = s.Name + ": restarts in a loop, "
	} else if s.Running {
		state = s.Name + ": running, "
	}
	switch {
	case s.Fault != "":
		return state + s.describeFault()
	case s.Data == nil && s.Usage.Exists:
		return state + "data not read"
	case s.Data == nil:
		return state + "no data"
	case s.Data.ClusterID != clusterID: // or none is chosen yet
		state += "data of cluster " + hexid.Text(s.Data.ClusterID) + ", "
	case s.suspect() != "":
		state += "suspect data (" + s.suspect() + "), "
	case s.isSalvaged():
		state += "salvaged data, "
	}
	return state + fmt.Sprintf("log ends at term %d, index %d; revision %d, %s",
		s.Data.LastTerm, s.Data.LastIndex, s.Data.Revision, human.Count(s.Data.Keys, "key"))
}

func describeAll(sites []site, clusterID uint64) []string {
	return lists.Map(sites, func(s site) string { return s.describe(clusterID) })
}

// archived is the newest point of the archive.
type archived struct {
	ClusterID    uint64
	Revision     int64
	AuthRevision uint64 // 0 if the archive does not say
	Stale        bool   `json:",omitempty"` // its full backup was taken without a quorum
}

// newerThan reports whether the archive has changes that d lacks. a may be nil.
func (a *archived) newerThan(d archived) bool {
	return a != nil && a.ClusterID == d.ClusterID && a.point().After(d.point())
}

func (a archived) point() replica.Point {
	return replica.Point{Revision: a.Revision, AuthRevision: a.AuthRevision}
}

// commandLine returns the command line of a subcommand, for messages.
type commandLine func(words ...string) advice.Next

// choice is the outcome of [choose].
type choice struct {
	Source *site
	// Startable are the voters with intact data at their registered addresses, if they are a quorum.
	Startable []*site
	// Complete is true if the source has every write that the cluster acknowledged.
	Complete bool
	// Best is the choice of the rules, which the operator may have overruled.
	Best replica.Choice
}

// choose finds the data to recover from: that of the member named from, or else the newest intact log
// of the cluster. archive is nil if it could not be read. The refusal of a conflict comes with the choice.
func choose(sites []site, from string, archive *archived, command commandLine) (choice, error) {
	var c choice
	var clusterID uint64
	if from != "" {
		i := slices.IndexFunc(sites, func(s site) bool { return s.Name == from })
		if i < 0 || sites[i].Data == nil {
			return c, refusal(from+" has no usable data", sites, 0,
				orBestEffort(advice.Action("name another member with --from, or leave the flag out"), sites, command))
		}
		c.Source, clusterID = &sites[i], sites[i].Data.ClusterID
	} else {
		err := checkCombined(sites, command)
		if err == nil {
			clusterID, err = whichCluster(sites, archive)
		}
		if err != nil {
			return c, err
		}
	}
	own := lists.Filter(withData(sites), func(s site) bool { return s.Data.ClusterID == clusterID })
	c.Best = replica.Choose(lists.Map(own, site.copy))
	var intact []*site
	var best *site
	for i := range sites {
		s := &sites[i]
		if s.Name == c.Best.Source {
			best = s
		}
		if s.Data != nil && s.Data.ClusterID == clusterID && s.suspect() == "" && c.Best.Outvoted[s.Name] == "" {
			intact = append(intact, s)
		}
	}
	switch c.Source = cmp.Or(c.Source, best); {
	case c.Source == nil:
		return c, refusal("no member has intact data", sites, clusterID, withoutIntactData(sites, clusterID, archive, command))
	case c.Best.Conflict != "" && from == "":
		return c, refusal(c.Best.Conflict, sites, clusterID, chooseSide(intact, command))
	case c.Best.Conflict != "":
		return c, nil
	}
	c.Startable = startable(c.Source.Data.Members, intact)
	asGood := slices.Contains(intact, c.Source) && !c.Source.isSalvaged() && compareLogs(c.Source, best) == 0
	// A quorum that the operator overrules may be members that were bootstrapped again under their old IDs.
	c.Complete = c.Best.Complete && asGood && (from == "" || c.Startable == nil)
	return c, nil
}

var nameTheSource = advice.Action("find out which data is right, and name its member with --from")

// chooseSide is the next step after a conflict. If an unfinished run has caused it, it names the newest log of each side.
func chooseSide(intact []*site, command commandLine) advice.Next {
	half, found := survey.HalfSwapped(lists.Map(intact, func(s *site) survey.Host { return s.Host }))
	if !found {
		return nameTheSource
	}
	from := func(side []string) advice.Next {
		copies := lists.Filter(intact, func(s *site) bool { return slices.Contains(side, s.Name) })
		return command("recover", "--from", slices.MaxFunc(copies, compareLogs).Name)
	}
	return advice.Or(
		advice.Stepsf("complete the unfinished 'cluster %s' with `%s`", half.Command, from(half.New)),
		advice.Stepsf("go back to the old data with `%s`", from(half.Old)))
}

func compareLogs(a, b *site) int { return a.Data.Compare(b.Data.Log) }

// startable returns [choice.Startable].
func startable(members []member.Member, intact []*site) (all []*site) {
	voters := member.Voters(members)
	for _, v := range voters {
		is := func(s *site) bool { return s.Data.MemberID == v.ID && !s.isSalvaged() && s.definedAs(v) }
		if s, found := lists.Find(intact, is); found {
			all = append(all, s)
		}
	}
	if len(all) < facts.Quorum(len(voters)) {
		return nil
	}
	return lists.Filter(intact, func(s *site) bool { return slices.Contains(all, s) })
}

// whichCluster returns the ID of the cluster that the inventory describes, or 0 if no member has data.
// It does not count members: those that lost their disks may have bootstrapped a new cluster together.
func whichCluster(sites []site, archive *archived) (uint64, error) {
	const unrelated, sameName, confirmed = 1, 2, 3
	var best []uint64
	top := 0
	for i := range sites {
		d := sites[i].Data
		if d == nil {
			continue
		}
		rank := unrelated
		for _, m := range d.Members {
			if m.ID == d.MemberID && m.Name == sites[i].Settings.Name {
				rank = max(rank, sameName)
			}
			if slices.ContainsFunc(sites, func(s site) bool { return s.definedAs(m) }) {
				rank = confirmed
			}
		}
		if archive != nil && archive.ClusterID == d.ClusterID {
			rank = confirmed
		}
		if rank > top {
			top, best = rank, nil
		}
		if rank == top && !slices.Contains(best, d.ClusterID) {
			best = append(best, d.ClusterID)
		}
	}
	switch {
	case top == 0:
		return 0, nil
	case top == unrelated:
		return 0, refusal("no data matches the members' names or peer URLs", sites, 0, nameTheSource)
	case len(best) > 1:
		return 0, refusal("the members have data of different clusters", sites, 0, nameTheSource)
	}
	return best[0], nil
}

// needsNoRecovery explains how the quorum comes back without a recovery, or returns nil.
func (c choice) needsNoRecovery(command commandLine) *frame.Refusal {
	if c.Startable == nil {
		return nil
	}
	all := namesOf(c.Startable)
	stopped := namesOf(lists.Filter(c.Startable, func(s *site) bool { return !s.Running || s.Looping }))
	r := &frame.Refusal{Why: "a quorum has intact data (" + strings.Join(all, ", ") + "), so the cluster needs no recovery"}
	for _, wrong := range c.Best.Warnings() {
		r.Why += "; " + wrong + ", so replace that member once the others serve"
	}
	if len(stopped) > 0 {
		r.Next = advice.Actionf("start %s", strings.Join(stopped, ", "))
		if c.Source.Traits().Shell {
			r.Next = advice.Actionf("%s with `%s`", r.Next.String(), command("start"))
		}
		r.Next = r.Next.As(advice.StartMember, stopped...)
		for _, s := range c.Startable {
			if s.State.StartCommand != "" {
				r.Next = advice.Stepsf("%s; for %s, run `%s`", r.Next, s.Name, s.State.StartCommand)
			}
		}
	} else {
		r.Next = advice.Stepsf("they run but do not serve: '%s' checks their addresses and certificates",
			advice.Command("top"))
	}
	r.Next = advice.Cases(r.Next,
		advice.Whenf("if that cannot be made to work, run `%s`", command("recover", "--from", c.Source.Name)))
	return r
}

func refusal(why string, sites []site, clusterID uint64, next advice.Next) *frame.Refusal {
	return &frame.Refusal{Why: why + ". " + strings.Join(describeAll(sites, clusterID), ". "), Next: next}
}

// moves describes the members that get other peer URLs than they have in old. A member with data
// ignores --initial-advertise-peer-urls, so its definition may be out of date without anyone noticing.
func moves(sites []site, old []member.Member) (lines []string) {
	for _, s := range reachable(sites) {
		i := slices.IndexFunc(old, func(m member.Member) bool { return m.Name == s.Settings.Name })
		if i >= 0 && !slices.ContainsFunc(old, s.definedAs) {
			lines = append(lines, fmt.Sprintf("the peer URL of %s changes from %s to %s, its --initial-advertise-peer-urls",
				s.Name, strings.Join(old[i].PeerURLs, ","), strings.Join(s.Settings.PeerURLs, ",")))
		}
	}
	return lines
}

// past is what is known of the old generation of a cluster.
type past struct {
	ClusterID uint64   `json:"clusterID"`
	IDs       []uint64 `json:"memberIDs"`
	Term      uint64   `json:"term"`
	Index     uint64   `json:"index"`
	Revision  int64    `json:"revision"`
	// UnseenTerms may have followed Term, if only a backup tells of that.
	UnseenTerms uint64 `json:"unseenTerms,omitempty"`
}

// pastOf returns what the members' data shows of the cluster of source.
func pastOf(sites []site, source *data) past {
	old := past{ClusterID: source.ClusterID}
	old.addData(sites)
	return old
}

// successor describes the cluster that follows p.
func (p past) successor(pinTTL int64) rebuild.Target {
	return rebuild.Target{ClusterID: p.ClusterID, Retired: p.IDs, Term: p.Term + p.UnseenTerms, Index: p.Index, PinTTL: pinTTL}
}

func (p *past) addIDs(ids ...uint64) {
	p.IDs = append(p.IDs, ids...)
	slices.Sort(p.IDs)
	p.IDs = slices.Compact(p.IDs)
}

// addData takes in what the members' data and birth records show. Clients may have seen the revisions of any cluster
// that ran at these addresses.
func (p *past) addData(sites []site) {
	for _, s := range sites {
		p.Revision = max(p.Revision, s.Usage.Reached)
		d := s.Data
		if d == nil {
			continue
		}
		p.Term, p.Index, p.Revision = max(p.Term, d.Term), max(p.Index, d.LastIndex), max(p.Revision, d.Revision)
		if d.Salvaged != nil {
			p.Index, p.Revision = max(p.Index, d.Salvaged.Ceiling.Index), max(p.Revision, d.Salvaged.Ceiling.Revision)
		}
		if d.ClusterID == p.ClusterID {
			p.addIDs(slices.Concat([]uint64{d.MemberID}, member.IDs(d.Members), d.Removed)...)
		}
	}
}
