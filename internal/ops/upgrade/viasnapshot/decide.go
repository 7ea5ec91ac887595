package viasnapshot

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/statemachine/member"
)

// site is an entry of the inventory, with what is known of its data.
type site struct {
	survey.Host
	log   rebuild.Log       // has at least the member's ID, if that is known
	db    *rebuild.Database // nil if it was not read
	fault error             // why it could not be read
}

// replayed returns the data of the sites that could be read.
func replayed(sites []site) []rebuild.Replayed {
	read := lists.Filter(sites, func(s site) bool { return s.db != nil })
	return lists.Map(read, func(s site) rebuild.Replayed { return rebuild.Replayed{Name: s.Name, Log: s.log, DB: s.db} })
}

// source is the site to rebuild from.
type source struct {
	site
	warnings []string // about the copies that were outvoted
}

// choose returns the site whose data has every acknowledged write. An upgrade gives up nothing, so whatever needs the
// operator's choice is left to a recovery.
func choose(sites []site, clusterCommand func(words ...string) advice.Next) (source, error) {
	faults := errors.Join(lists.Map(sites, func(s site) error { return s.fault })...)
	all := lists.Map(replayed(sites), rebuild.Replayed.Copy)
	anyLed := slices.ContainsFunc(all, func(c replica.Copy) bool { return !c.NeverLed() })
	for i := range all {
		c := &all[i]
		c.Live = sites[slices.Index(names(sites), c.Name)].Active()
		if anyLed && c.NeverLed() {
			c.Doubt = "it has never had a leader, as when it was started empty"
			faults = errors.Join(faults, errors.New(c.Name+": "+c.Doubt))
		}
	}
	c := replica.Choose(all)
	best := lists.First(sites, func(s site) bool { return s.Name == c.Source })
	switch {
	case c.Source == "":
		return source{}, fmt.Errorf("no member's data can be read: %w", faults)
	case c.Conflict != "":
		return source{}, verdict.No(c.Conflict, advice.Or(
			advice.Stepsf("find out which data is right, and keep it with %s", clusterCommand("recover", "--from", "NAME")),
			advice.Stepsf("restore a backup with %s", clusterCommand("restore", "--at", "TIME"))))
	case !c.Complete:
		few := fmt.Errorf("the data of only %d of %d voters can be used, so writes may be missing", c.Read, len(member.Voters(best.db.Members)))
		return source{}, errors.Join(few, faults)
	}
	return source{best, c.Warnings()}, nil
}

// is reports whether the site has a member.
func (s site) is(m member.Member) bool {
	if s.log.MemberID != 0 {
		return s.log.MemberID == m.ID
	}
	return s.Settings.Name == m.Name || memberurl.SameSet(s.Settings.PeerURLs, m.PeerURLs)
}

// place returns the member of each site. One that is left out could go on with the old data.
func place(sites []site, members []member.Member) ([]member.Member, error) {
	var placed []member.Member
	for _, s := range sites {
		m, ok := lists.Find(members, s.is)
		if !ok || slices.Contains(member.IDs(placed), m.ID) {
			return nil, verdict.Refuse(advice.Action("delete its entry from the inventory"),
				"%s is not a member of the cluster", s.Name)
		}
		placed = append(placed, m)
	}
	for _, m := range members {
		if !slices.Contains(member.IDs(placed), m.ID) {
			return nil, verdict.Refuse(advice.Action("add it to the inventory, or remove it from the cluster"),
				"the member %q is on no host of the inventory", cmp.Or(m.Name, hexid.Text(m.ID)))
		}
	}
	return placed, nil
}

func hostsOf(sites []site) []survey.Host {
	return lists.Map(sites, func(s site) survey.Host { return s.Host })
}

// checkFit refuses data on which etcd would not start, or not take writes.
func checkFit(db *rebuild.Database, etcd version.Version, quota condition.QuotaSetting) error {
	learners := len(db.Members) - len(member.Voters(db.Members))
	name := "etcd " + etcd.MinorString()
	switch {
	case len(db.Corrupt) > 0:
		return verdict.Refuse(advice.Action("replace that member, and clear the alarm"),
			"a CORRUPT alarm names the member %s", hexid.Text(db.Corrupt[0]))
	case learners > 0 && !version.Learner.Allowed(etcd):
		return verdict.Refuse(advice.Action("promote or remove each learner"), "%s cannot have learners", name)
	case learners > 1 && !version.ManyLearners.Allowed(etcd):
		return verdict.Refuse(advice.Action("promote or remove the other learners"), "%s allows only one learner", name)
	case db.HasV2 && etcd.AtLeast(version.V3_6):
		return verdict.Refuse(advice.Stepsf("move it to v3 with %s", advice.Command("upgrade", "migrate-v2")),
			"%s does not start with v2 data", name)
	case quota.Full(db.InUse):
		return verdict.Refuse(advice.Action("compact the history, or raise --quota-backend-bytes"),
			"%s would refuse writes: the data takes %s, and its quota is %s",
			name, human.Bytes(db.InUse), human.Bytes(quota.Bytes()))
	}
	return nil
}

// changes returns a line for each thing that will be different under etcd.
func changes(db *rebuild.Database, use rebuild.AuthUse, etcd version.Version, quota condition.QuotaSetting) []string {
	name := "etcd " + etcd.MinorString()
	ids := lists.Map(db.Members, func(m member.Member) string { return fmt.Sprintf("%q has %s", m.Name, hexid.Text(m.ID)) })
	lines := []string{
		fmt.Sprintf("all members stop, and clients get no response while %s of data is copied here and back",
			human.Bytes(db.Bytes)),
		"the cluster ID, the revisions, the leases and the users stay; the old data stays on each host",
		"each member gets a new ID (now " + strings.Join(ids, ", ") + ")",
	}
	if text := quota.Warning(db.InUse, "the smallest quota"); text != "" {
		lines = append(lines, "warning: "+text)
	}
	if len(use.NoPassword) > 0 && !version.NoPasswordUser.Allowed(etcd) {
		lines = append(lines, fmt.Sprintf("warning: %s does not know --no-password: the users %q still have no "+
			"password, but can be given one", name, use.NoPassword))
	}
	if len(use.OpenEnded) > 0 && etcd.Less(version.V3_2) {
		lines = append(lines, fmt.Sprintf("warning: %s does not know permissions with --from-key or an empty prefix, "+
			"so the roles %q lose that access", name, use.OpenEnded))
	}
	if db.AuthEnabled && etcd.Less(version.V3_1) {
		lines = append(lines, "etcd 3.0 starts without authentication, which is enabled again as soon as it serves")
	} else if db.AuthEnabled {
		lines = append(lines, "clients have to log in again")
	}
	return lines
}
