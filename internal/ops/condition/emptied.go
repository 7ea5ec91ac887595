package condition

import (
	"time"

	"theseus/internal/ops/backup/lineage"
	"theseus/internal/shared/advice"
)

// Emptied means that the cluster has begun a new history, and that its earlier data is in the archive.
const Emptied Code = "emptied"

// EmptiedCluster describes the loss of a state. flags name the archive, unless the inventory does.
func EmptiedCluster(lost lineage.Ending, now time.Time, flags ...string) Found {
	restore := advice.Command("cluster", "restore", "-f", advice.Inventory, "--at", lost.At()).With(flags...)
	accept := advice.Command("backup", "take", "--replace-cluster").With(flags...)
	return Found{
		Code: Emptied, Who: Cluster, Text: "the cluster was started empty", Why: "in the archive, " + lost.String(),
		Warning: !lost.Recent(now),
		Fix: advice.Cases(advice.Whenf("if the loss was an accident, run %s", restore),
			advice.Whenf("if you want to keep the new data, run %s", accept)),
	}
}
