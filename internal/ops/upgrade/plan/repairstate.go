package plan

// This file reads the state of members that do not serve, and says which programs can start on their data.

import (
	"cmp"
	"fmt"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// offline returns what the host shows of a member, or the zero value.
func offline(m facts.Member) facts.Offline {
	if m.Offline == nil {
		return facts.Offline{}
	}
	return *m.Offline
}

// exitOf returns why a member has ended, or the zero value.
func exitOf(m facts.Member) facts.LogFinding {
	if exit := offline(m).Exit; exit != nil {
		return *exit
	}
	return facts.LogFinding{}
}

// crashed reports whether a member has ended by itself, and has not served since.
func crashed(m facts.Member) bool {
	cause := exitOf(m).Cause
	return m.Err != "" && cause != "" && cause != facts.LogStopped && cause != facts.LogKilled
}

// dead reports whether a member's host shows that it is down. One that is merely silent may serve other clients.
func dead(m facts.Member) bool {
	responds := m.Err == "" || m.Cause.Denied() || m.Cause.Certificate() || m.Cause == facts.TLSMismatch
	return m.Offline != nil && m.HostErr == "" && !responds && (!m.Running || crashed(m))
}

// hostFaults are the causes of an exit that no program and no translation of the settings removes.
var hostFaults = []facts.LogCause{
	facts.LogDiskFull, facts.LogReadOnly, facts.LogDiskError, facts.LogDenied, facts.LogDataLocked, facts.LogRemoved,
	facts.LogOtherCluster, facts.LogFileMissing, facts.LogPortInUse, facts.LogAddressGone, facts.LogCertExpired,
}

// hostFault reports whether a member is down for one of those causes. If its program cannot run on its data at
// all, the log is that of an earlier one.
func hostFault(m facts.Member) bool {
	return dead(m) && opens(present(m), m) && slices.Contains(hostFaults, exitOf(m).Cause)
}

// dataVersion returns the oldest minor version of etcd that accepts a member's data, or zero if it is not known.
func dataVersion(m facts.Member) version.Version {
	o := offline(m)
	return slices.MaxFunc([]version.Version{m.Cluster, m.Storage, o.Cluster, o.Storage, o.Entries}, version.Version.Compare).Trunc()
}

// entriesNeed returns the oldest etcd that applies the entries of every log, if that is above the cluster version.
func entriesNeed(members []facts.Member) version.Version {
	return slices.MaxFunc(lists.Map(members, func(m facts.Member) version.Version { return offline(m).Entries }), version.Version.Compare)
}

// storedVersion returns the highest cluster version in the members' data. It is below [newestData] if a member has
// skipped a minor version, or a downgrade has begun.
func storedVersion(members []facts.Member) version.Version {
	all := lists.Map(members, func(m facts.Member) version.Version { return cmp.Or(offline(m).Cluster, m.Cluster).Trunc() })
	return slices.MaxFunc(all, version.Version.Compare)
}

// newestData returns the highest version in the members' data. The others reach it as soon as they have a leader.
func newestData(members []facts.Member) (newest version.Version) {
	for _, m := range members {
		if v := dataVersion(m); newest.Less(v) {
			newest = v
		}
	}
	return newest
}

// opens reports whether a program starts on a member's data, as far as that is known.
func opens(t Target, m facts.Member) bool { return refusal(t, m) == "" }

// refusal says why a program cannot take over a member's data, or returns "".
func refusal(t Target, m facts.Member) string {
	data, lowering := dataVersion(m), cmp.Or(m.Lowering, offline(m).Lowering)
	switch v2 := m.V2Disk; {
	case t.Version.IsZero():
		return "its program does not run: " + offline(m).ProgramErr
	case t.Version.Less(offline(m).Entries):
		return fmt.Sprintf("%s exits on the log entries of a newer member", t)
	case t.Version.Less(data):
		return fmt.Sprintf("%s does not start on data of version %s", t, data.MinorString())
	case t.Theseus:
	case t.Version.SameMinor(version.V3_5) && !lowering.IsZero() && !lowering.SameMinor(version.V3_5):
		return fmt.Sprintf("%s does not start while a downgrade to %s is enabled", t, lowering.MinorString())
	case t.Version.SameMinor(data):
	case t.DropsV2() && data.Less(version.V3_6) && (v2.Keys > 0 || v2.Users):
		return fmt.Sprintf("%s cannot keep the v2 keys in its data", t)
	case v2.NeedsSnapshot(t.Version):
		return fmt.Sprintf("%s cannot read all entries of its Raft log", t)
	case skipsFloor(present(m), t):
		return fmt.Sprintf("its %s is too old for an upgrade to %s", present(m), t.Version.MinorString())
	}
	return ""
}

// skipsFloor reports whether a patch release is too old to be followed by an etcd of the next minor version.
func skipsFloor(from, to Target) bool {
	floor, ok := FloorBefore(to.Version, nil)
	return ok && !from.Theseus && !to.Theseus && from.Version.SameMinor(floor.Release) && from.Version.Less(floor.Release)
}

// storedMembers returns the member list that most members have. One that was down for long has an older list.
func storedMembers(members []facts.Member) []facts.Peer {
	if list := facts.MemberList(members); len(list) > 0 {
		return list
	}
	votes := map[string]int{}
	var best []facts.Peer
	key := func(list []facts.Peer) string {
		ids := lists.Map(list, func(p facts.Peer) string { return fmt.Sprint(p.ID, p.Learner) })
		return fmt.Sprint(slices.Sorted(slices.Values(ids)))
	}
	for _, m := range members {
		list := offline(m).Peers
		if len(list) == 0 {
			continue
		}
		votes[key(list)]++
		if cmp.Or(cmp.Compare(votes[key(list)], votes[key(best)]), cmp.Compare(len(list), len(best))) > 0 {
			best = list
		}
	}
	return best
}

// identified returns a member with the IDs in its data, if it has told none.
func identified(m facts.Member) facts.Member {
	m.ID, m.ClusterID = cmp.Or(m.ID, offline(m).ID), cmp.Or(m.ClusterID, offline(m).ClusterID)
	return m
}
