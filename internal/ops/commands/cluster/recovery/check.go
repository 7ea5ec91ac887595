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
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/statemachine/member"
)

const spareBytes = rebuild.SpareBytes

// checkSites refuses hosts and definitions on which a new cluster cannot be started safely. gone are
// the members that the operator has declared stopped for good.
func checkSites(judge safety.Judge, sites []site, gone []string) error {
	owners := map[string]string{}
	for _, s := range sites {
		switch {
		case errors.Is(s.StateErr, executor.ErrNoManifest) && !slices.Contains(gone, s.Name):
			return &frame.Refusal{
				Why: s.Name + ": " + remote.OneLine(s.StateErr),
				Next: advice.Cases(advice.Action("move its manifest to one of those places"),
					advice.Whenf("to leave it out, %s", frame.AddGone(s.Name))),
			}
		case s.StateErr != nil && s.Responds():
			return verdict.Refuse(
				advice.Action("repair the access to its host, or stop it there").As(advice.RestoreLogin, s.Name),
				"%s responds to clients, but cannot be stopped: %s", s.Name, remote.OneLine(s.StateErr))
		case s.unaccounted():
			return s.refuseUnaccounted()
		case s.StateErr != nil && !slices.Contains(gone, s.Name):
			return &frame.Refusal{
				Why:  "cannot make sure that " + s.Name + " is stopped: " + remote.OneLine(s.StateErr),
				Next: reachOrLeaveOut(sites, gone),
			}
		case s.StateErr != nil:
			continue
		}
		if err := s.checkHost(judge); err != nil {
			return err
		}
		for _, u := range s.Settings.PeerURLs {
			if other, taken := owners[memberurl.Key(u)]; taken {
				return &frame.Refusal{Why: other + " and " + s.Name + " both have the peer URL " + u,
					Next: advice.Action("give each its own --initial-advertise-peer-urls")}
			}
			owners[memberurl.Key(u)] = s.Name
		}
	}
	if len(owners) == 0 {
		return &frame.Refusal{Why: "no member's host can be reached",
			Next: advice.Action("define the members on new hosts, and list those in the inventory")}
	}
	return nil
}

// reachOrLeaveOut is the next step for all hosts that do not respond, so that one more attempt is enough.
func reachOrLeaveOut(sites []site, gone []string) advice.Next {
	silent := names(lists.Filter(sites, func(s site) bool {
		unreachable := s.StateErr != nil && !errors.Is(s.StateErr, executor.ErrNoManifest)
		return unreachable && !s.Responds() && !slices.Contains(gone, s.Name)
	}))
	who := strings.Join(silent, ", ")
	reach := advice.Actionf("make the host of %s reachable", who)
	leave := advice.Whenf("if its host is down for good, %s; the new cluster leaves it out, unless "+
		"the inventory gives it a new host", frame.AddGone(silent...))
	if len(silent) > 1 {
		reach = advice.Actionf("make the hosts of %s reachable", who)
		leave = advice.Whenf("if they are all down for good, %s; the new cluster leaves those members out, unless "+
			"the inventory gives them new hosts", frame.AddGone(silent...))
	}
	return advice.Cases(reach.As(advice.RestoreLogin, silent...), leave.If(advice.HostLost, silent...))
}

// checkHost applies the rules for a member that is rebuilt.
func (s site) checkHost(judge safety.Judge) error {
	judge.Views = []facts.Member{{Name: s.Name, Cause: s.Cause, Err: s.Problem}}
	if s.Restarted || s.Looping { // a member in a crash loop has no data open
		s.Usage.Idle = false
	}
	if err := cmp.Or(judge.MayOn(safety.Rebuild, s.Host), s.checkSameDirectory()); err != nil {
		return err
	}
	return verdict.Of("the program of "+s.Name+" can open the data", s.ReleaseErr)
}

func (s site) refuseUnaccounted() error {
	return &frame.Refusal{
		Why:  s.Name + " responds to clients, but its host shows it as stopped",
		Next: advice.Action("correct its entry in the inventory, or stop what runs at its endpoint"),
	}
}

// runsOtherData reports whether a member is known to run without the data that this run has installed.
func (s site) runsOtherData() bool {
	return s.DataErr == nil && s.Running && (!s.Activated || dataswap.RunsElsewhere(s.Host))
}

// checkSameDirectory refuses a member whose definition has lost track of the data that it runs with.
func (s site) checkSameDirectory() error {
	if s.Usage.Exists || !dataswap.RunsElsewhere(s.Host) {
		return nil
	}
	return verdict.Refuse(advice.Action("correct --data-dir in its definition, or stop it"),
		"%s runs with the data in %s, but is defined with the empty %s", s.Name, s.State.DataDir, s.Settings.DataDir)
}

// byHand is the next step for releases that cannot be rebuilt.
var byHand = advice.Orf("%s, or %s", advice.Stepsf("use '%s'", advice.Command("backup", "restore")),
	advice.Action("start one survivor once with --force-new-cluster"))

// checkOldMembers refuses to go on while an old member may run where the inventory does not reach.
func checkOldMembers(sites []site, old []member.Member, gone []string) error {
	known := names(sites)
	for _, m := range old {
		name := oldName(m)
		known = append(known, name)
		if !accountedFor(sites, m) && !slices.Contains(gone, name) {
			return verdict.Refuse(
				advice.Cases(advice.Whenf("if it is down for good, %s", frame.AddGone(name)).If(advice.HostLost, name),
					advice.Action("otherwise add it to the inventory").As(advice.EditInventory, name)),
				"cannot make sure that the old member %q is stopped: "+
					"no host in the inventory has its data or its peer URL %q",
				name, strings.Join(m.PeerURLs, ","))
		}
	}
	for _, name := range gone {
		if !slices.Contains(known, name) {
			return &frame.Refusal{Why: fmt.Sprintf("--gone %q names no member of the inventory or of the old cluster",
				name), Next: advice.Action("correct the name")}
		}
	}
	return nil
}

func oldName(m member.Member) string { return cmp.Or(m.Name, hexid.Text(m.ID)) }

// accountedFor reports whether a reachable host has the peer URL or the data of an old member.
func accountedFor(sites []site, m member.Member) bool {
	return slices.ContainsFunc(sites, func(s site) bool {
		if s.Torn && s.Settings.Name == m.Name { // its data is checked after the stop
			return true
		}
		return s.definedAs(m) || (s.Data != nil && s.Data.MemberID == m.ID) || (s.Remains != nil && s.Remains.ID == m.ID)
	})
}

// payload describes the data that the members are to start from.
type payload struct {
	Version version.Version `json:"version,omitzero"` // the cluster version
	HasV2   bool            `json:"hasV2,omitempty"`
	Bytes   int64           `json:"bytes,omitempty"`
	// file and hashed describe the snapshot file that it comes from, if any.
	file   string
	hashed bool
}

// byHand is the next step for data, or for members, of a release that cannot be rebuilt.
func (p payload) byHand() advice.Next {
	if p.file == "" {
		return byHand
	}
	restore := advice.Command("offline", "snapshot", "restore", p.file)
	if !p.hashed {
		restore = restore.With("--skip-hash-check")
	}
	return advice.Stepsf("stop all members and move their data aside; on each host, run `%s` with that member's "+
		"--data-dir, --name, --initial-cluster and --initial-advertise-peer-urls; then start them", restore)
}

// checkFit refuses members that could not start from the data, or have no room for it.
func checkFit(sites []site, p payload) error {
	const needs = "this command needs 3.4 or later, or else etcd 3.2 or 3.3 on all members"
	oldest := rebuild.Oldest
	if !earlyEtcd(sites).IsZero() {
		oldest = version.V3_2
	} else if !p.Version.IsZero() && p.Version.Less(oldest) {
		return verdict.Refuse(p.byHand(), "the data has cluster version %s; %s", p.Version.MinorString(), needs)
	}
	for _, s := range reachable(sites) {
		switch {
		case s.Release.Version.Less(oldest):
			return verdict.Refuse(p.byHand(), "%s runs etcd %s; %s", s.Name, s.Release.Version, needs)
		case s.Release.Version.Less(p.Version.Trunc()):
			return verdict.Refuse(
				advice.Actionf("change its definition to Theseus, or to etcd %s", p.Version.MinorString()),
				"%s runs etcd %s, which cannot open data of cluster version %s",
				s.Name, s.Release.Version, p.Version.MinorString())
		case p.HasV2 && s.rejectsV2():
			return &frame.Refusal{Why: fmt.Sprintf("%s runs etcd %s, which does not start with v2 data", s.Name,
				s.Release.Version), Next: advice.Action("change its definition to Theseus")}
		}
	}
	return dataswap.CheckHostRoom(hostsOf(sites), func(survey.Host) int64 { return p.Bytes })
}

// earlyEtcd returns the oldest release if all members run an etcd for which the data has to be built, and otherwise
// zero. Beside a newer member, such a program is more likely to be the wrong one.
func earlyEtcd(sites []site) (oldest version.Version) {
	for _, s := range reachable(sites) {
		if !s.Release.EtcdBefore(rebuild.Oldest) {
			return version.Version{}
		}
		if oldest.IsZero() || s.Release.Version.Less(oldest) {
			oldest = s.Release.Version
		}
	}
	return oldest
}

func (s site) rejectsV2() bool { return s.Release.RejectsV2() }

func reachable(sites []site) []site {
	return slices.DeleteFunc(slices.Clone(sites), func(s site) bool { return s.StateErr != nil })
}

// hostsOf returns the hosts that can be reached.
func hostsOf(sites []site) []survey.Host {
	return lists.Map(reachable(sites), func(s site) survey.Host { return s.Host })
}

func fingerprints(sites []site) map[string]hostdata.Fingerprint {
	all := map[string]hostdata.Fingerprint{}
	for _, s := range sites {
		all[s.Name] = s.Usage.Fingerprint
	}
	return all
}

func names(sites []site) []string {
	return lists.Map(sites, func(s site) string { return s.Name })
}
