package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// offlineOption reads an option for what a host shows of a member whose program is t. "down=VERSION" is a dead member
// with data of that version, and "data=VERSION" one whose process runs. The other options follow one of these.
func offlineOption(m *facts.Member, t Target, key, value string) bool {
	v, _ := version.Parse(value)
	switch key {
	case "down":
		*m = facts.Member{Name: m.Name, Endpoint: m.Endpoint, Err: "connection refused", ID: m.ID, Binary: m.Binary}
		fallthrough
	case "data":
		m.Offline = &facts.Offline{Program: t.release(), Cluster: v, Bytes: 200 << 20}
		if m.Err == "" {
			m.Cluster, m.Healthy, m.Reason = v, false, "leaderless"
		}
	case "silent":
		m.Running = true
	case "foreign":
		m.Offline.Program, m.Offline.ProgramErr = facts.Release{}, "exec format error"
	case "exit":
		m.Offline.Exit = &facts.LogFinding{Cause: facts.LogCause(value), Line: value}
	case "damaged":
		m.Offline.Cluster, m.Offline.Damage = version.Version{}, "its data directory has no WAL"
	case "unreadable":
		m.Offline.Cluster, m.Offline.DataErr = version.Version{}, "permission denied"
	case "entries":
		m.Offline.Entries = v
	case "log": // the index at which it ends, in a cluster of three
		index, _ := strconv.ParseUint(value, 10, 64)
		m.Offline.Log = facts.RaftLog{ID: uint64(m.Name[1] - '0'), Voters: []uint64{1, 2, 3}, Last: facts.Position{Term: 2, Index: index}}
	case "storage":
		m.Offline.Storage = v
	case "downgrade":
		m.Offline.Lowering = v
	case "stranger":
		m.Offline.ClusterID = 0xd
	default:
		return false
	}
	return true
}

// repairText is the releases to fetch, the plan without its routine steps, and the findings that are more than notes.
func repairText(f Facts) string {
	var b strings.Builder
	for _, hop := range Hops(f.Members, f.Target.Version) {
		fmt.Fprintf(&b, "fetch %s (optional: %t)\n", hop, Optional(f.Members, f.Target.Version, hop))
	}
	p, _ := Make(f)
	if len(p.Steps) > 0 {
		fmt.Fprintln(&b, strings.TrimSuffix(fmt.Sprintf("%s -> %s, then %s", p.From, p.To, p.Then), ", then "))
	}
	for _, s := range p.Steps {
		if slices.Contains([]Kind{Stage, Gate, MoveLeader, Stop, Start, Ready}, s.Kind) {
			continue
		}
		b.WriteString(s.Text())
		if s.Kind == Swap && *s.Target == *s.Before {
			b.WriteString(" (its own)")
		}
		if s.Settings != nil {
			fmt.Fprintf(&b, " %q", s.Settings.Diff)
		}
		if s.Kind == StartAll && s.Without != nil {
			fmt.Fprintf(&b, " without %s", s.Without)
		}
		if s.Point {
			b.WriteString(" POINT")
		}
		b.WriteString("\n")
	}
	for _, r := range Check(f) {
		switch {
		case Blocked([]Remark{r}):
			fmt.Fprintf(&b, "%s  fix: %s\n", remarkText([]Remark{r}), r.Mend)
		case r.Severity == "warn" && r.Code != "APPLY-DIFFERS":
			b.WriteString(remarkText([]Remark{r}))
		}
		if r.Offer != "" {
			fmt.Fprintf(&b, "  offer: %s\n", r.Offer)
		}
	}
	return b.String()
}
