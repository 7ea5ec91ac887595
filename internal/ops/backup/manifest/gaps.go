package manifest

import (
	"fmt"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/judge/outcome"
)

// V2Unknown begins a V2Err that leaves open whether the cluster has v2 data.
const V2Unknown = "cannot ask "

// Accepted names what the operator has agreed to do without.
type Accepted struct {
	Stale bool // --allow-stale
	NoV2  bool // --no-v2
	Break bool // the operator chose this state, or has accepted the new history since
}

// Gaps returns why a backup is not a complete copy of its cluster's data, leaving out what is accepted.
func Gaps(m *Manifest, accepted Accepted) []outcome.Gap {
	return findGaps(m, accepted,
		advice.Or(advice.Action("take a backup when the cluster has a quorum"),
			advice.Again("to accept this one, add --allow-stale", "--allow-stale")),
		advice.Again("if you need no v2 keys, add --no-v2", "--no-v2"))
}

// NewGaps is [Gaps] for a backup that was just taken. Any member that contradicts it counts then, also if it is outvoted.
func NewGaps(m *Manifest, accepted Accepted) []outcome.Gap {
	gaps := Gaps(m, accepted)
	if len(m.opponents()) > 0 && !m.Disputed() {
		gaps = append(gaps, contradiction(m, "but a majority confirms it"))
	}
	return gaps
}

func contradiction(m *Manifest, meaning string) outcome.Gap {
	return outcome.Missing(
		fmt.Sprintf("backup %s of %s differs from the data of %s, %s", m.ID, m.Source.Name,
			strings.Join(lists.Map(m.opponents(), Witness.label), " and "), meaning),
		advice.Stepsf("%s finds the inconsistent member", advice.Command("upgrade", "check")))
}

// NotChecked returns the members that a backup could not be compared with.
func NotChecked(m *Manifest) []string {
	silent := lists.Filter(m.Witnesses, func(w Witness) bool { return w.Err != "" && !w.Differs })
	return lists.Map(silent, func(w Witness) string { return "whether " + w.label() + " has the same data" })
}

func findGaps(m *Manifest, accepted Accepted, ifStale, ifNoV2 advice.Next) (gaps []outcome.Gap) {
	if m.Stale && !accepted.Stale {
		gaps = append(gaps, outcome.Missing(
			fmt.Sprintf("backup %s was taken without a quorum, so it may lack acknowledged writes", m.ID), ifStale))
	}
	if m.Disputed() {
		gaps = append(gaps, contradiction(m, "so it may have wrong values"))
	}
	if m.V2Err != "" && !accepted.NoV2 {
		gap := outcome.Missing(fmt.Sprintf("backup %s has no v2 keys: %s", m.ID, m.V2Err), ifNoV2)
		if strings.HasPrefix(m.V2Err, V2Unknown) {
			gap.Outcome = outcome.Unknown
		}
		gaps = append(gaps, gap)
	}
	if m.Lineage != nil && !accepted.Break {
		gaps = append(gaps, BreakGaps(m.Lineage.Current())...)
	}
	return gaps
}

// BreakGaps returns the gap of a history that does not continue an earlier one, until an operator has reacted.
func BreakGaps(endings lineage.Endings) []outcome.Gap {
	lost := endings.Lost()
	if lost == nil {
		return nil
	}
	return []outcome.Gap{outcome.Missing(
		"the cluster was started empty or restored by hand: "+lost.String(),
		advice.Orf("get that state back with %s, or accept the new data with %s",
			advice.Command("cluster", "restore", "--at", lost.At()), advice.Command("backup", "take", "--replace-cluster")))}
}
