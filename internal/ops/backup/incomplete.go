package backup

import (
	"context"
	"fmt"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/judge/outcome"
)

// TakeGaps returns why the result of [Take] is not complete: what the backup lacks, and what keeps it from
// continuing the archive's history.
func TakeGaps(m *manifest.Manifest, accepted manifest.Accepted) []outcome.Gap {
	gaps := manifest.NewGaps(m, accepted)
	switch {
	case m.Separate:
		gaps = append(gaps, outcome.Missing(
			fmt.Sprintf("the name %s in the archive belongs to another cluster, so this backup is kept as a separate "+
				"history, which only restore --id uses", m.Cluster),
			advice.Or(advice.Action("choose another name with --cluster"),
				advice.Again("if this cluster replaces that one, add --replace-cluster once", "--replace-cluster"))))
	case !m.Stale && m.Lineage == nil:
		gaps = append(gaps, outcome.Unverified(
			"the archive could not be read, so it is unknown whether the cluster has lost data since the previous backup",
			advice.Stepsf("find the cause with %s", advice.Command("backup", "list"))))
	}
	return gaps
}

// BreakGaps returns the gap of a backup that follows a break in the history. Unlike the manifest, it knows whether
// an operator has reacted since.
func BreakGaps(ctx context.Context, url string, m *manifest.Manifest) ([]outcome.Gap, error) {
	if m.Separate {
		return nil, nil
	}
	p, err := openPast(ctx, url, m.Cluster)
	if err != nil {
		return nil, err
	}
	return manifest.BreakGaps(lists.Filter(p.endings(ctx), func(e lineage.Ending) bool {
		return e.Backup != m.ID && !m.Taken.Add(time.Second).Before(e.Replaced)
	})), nil
}
