package swap

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/control"
)

// Stage builds a data directory from db for each of t.Members, and uploads it beside the old data of the host at the
// same position. It gives those members new IDs, so that the two histories never join.
func (w Swap) Stage(ctx context.Context, hosts []survey.Host, db *rebuild.Database, t rebuild.Target, work string) (rebuild.Result, error) {
	machine, out := MachineOf(w.Control.Hosts.Inventory), filepath.Join(work, "new")
	for i := range t.Members {
		t.Members[i].ID = machine.NewMemberID()
	}
	t.Quota, _ = SmallestQuota(hosts, t.Etcd)
	db.OnRead = progress.Begin(ctx, "building the new data", rebuild.BuildPasses*db.Bytes).Add
	result, err := machine.Build(db, t, out)
	if err != nil {
		return result, err
	}
	names := lists.Map(hosts, func(h survey.Host) string { return h.Name })
	return result, control.Each(names, func(name string) error {
		return w.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) error {
			return dir.Stage(ctx, w.Label, rebuild.Dir(out, t.Members[slices.Index(names, name)].ID))
		})
	})
}

// CheckHostRoom refuses hosts that have no room for new data of some size beside the old. Members may share a file system.
func CheckHostRoom(hosts []survey.Host, bytes func(survey.Host) int64) error {
	need := map[string]int64{}
	for _, h := range hosts {
		need[h.Usage.FileSystem] += bytes(h) + rebuild.SpareBytes
		switch err := h.Usage.Room(need[h.Usage.FileSystem]); {
		case errors.Is(err, hostdata.ErrFreeUnknown):
			return verdict.Of(h.Name+" has room for the new data", err)
		case err != nil:
			return verdict.Refuse(advice.Action("free some space on that file system").As(advice.FreeDisk, h.Name), "%s: %v", h.Name, err)
		}
	}
	return nil
}

// QuotaOf returns the quota of a member's next start. If a script computes it, known is false and it is the default.
func QuotaOf(h survey.Host) (q condition.QuotaSetting, known bool) {
	q, err := condition.ParseQuota(h.Flags.Value("quota-backend-bytes"))
	return q, err == nil && h.DefinitionErr == nil
}

// oldestQuotaLimit is the highest quota of etcd before 3.3.
const oldestQuotaLimit = 8 << 30

// SmallestQuota returns the quota that stops the writes of all members, and how to call it. etcd is
// [rebuild.Target.Etcd].
func SmallestQuota(hosts []survey.Host, etcd version.Version) (least condition.QuotaSetting, name string) {
	least = -1
	for _, h := range hosts {
		q, known := QuotaOf(h)
		if !etcd.IsZero() && etcd.Less(version.V3_3) {
			q = min(q, oldestQuotaLimit)
		}
		if q.Bytes() >= least.Bytes() {
			continue
		}
		if least, name = q, "the quota of "+h.Name; !known {
			name = "the assumed quota of " + h.Name
		}
	}
	return least, name
}
