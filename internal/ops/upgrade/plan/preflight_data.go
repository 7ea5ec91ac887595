package plan

import (
	"cmp"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/judge/finding"
)

// hashes reports the members whose data differs, and those that could not be compared.
func (r *remarks) hashes(f Facts) {
	members := f.answering()
	found := samedata.Judge(samedata.Hashed(members))
	var names, causes []string
	for _, m := range members {
		byHash, _ := found.Differs(m.Name)
		unknown, isUnknown := lists.Find(found.Unknown, func(u samedata.Finding) bool { return u.Name == m.Name })
		if why := cmp.Or(byHash.Why, m.Differs); why != "" {
			byHash.Outvoted = byHash.Outvoted || (byHash.Why == "" && aloneDiffers(members))
			r.advise(finding.HashDiffers, "", m.Name, "its data differs: "+why,
				byHash.Advice(clusterCommand("replace", m.Name)))
		} else if isUnknown {
			if m.HashErr != "" {
				unknown.Why = m.Name + ": " + m.HashErr
			}
			names = append(names, m.Name)
			causes = append(causes, unknown.Why)
		}
	}
	if len(names) == 0 || len(f.Members) < 2 || see(f).version.V2Only() {
		return
	}
	if f.HashesOmitted {
		r.addAs(finding.HashUnknown, finding.Info, "", "the members' data is compared when the upgrade begins",
			"'theseus upgrade check' compares it now")
		return
	}
	severity := finding.Warn // the members cannot give comparable hashes, which no retry changes
	if slices.ContainsFunc(f.Members, func(m facts.Member) bool { return lacks(m, facts.FactHash) }) {
		severity = finding.Block
	}
	text := "the data of " + strings.Join(names, ", ") + " could not be compared at a common revision; "
	r.addAs(finding.HashUnknown, severity, "", text+strings.Join(causes, "; "), "")
}

// aloneDiffers reports whether the comparison of statuses has singled out one member among three or more.
func aloneDiffers(members []facts.Member) bool {
	return len(members) > 2 && len(lists.Filter(members, func(m facts.Member) bool { return m.Differs != "" })) == 1
}
