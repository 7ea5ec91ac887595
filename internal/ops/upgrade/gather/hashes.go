package gather

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/health"
	"theseus/internal/storage/storehash"
)

// hashRetries is how often hashes are collected again after a compaction has overtaken them.
const hashRetries = 2

// AddHashes gives every member that answers its hash at one revision that all of them have, and
// notes the differences that need no hash.
func AddHashes(ctx context.Context, inv *inventory.Inventory, members []facts.Member) error {
	return compare(ctx, inv, members, true)
}

// AddDifferences notes only the differences that need no hash. It reads no member's data.
func AddDifferences(ctx context.Context, inv *inventory.Inventory, members []facts.Member) error {
	return compare(ctx, inv, members, false)
}

func compare(ctx context.Context, inv *inventory.Inventory, members []facts.Member, hashes bool) error {
	var asked []*facts.Member
	var views []facts.Member
	for i, m := range members {
		if m.Err == "" && m.Revision > 0 {
			asked, views = append(asked, &members[i]), append(views, m)
		}
	}
	if len(asked) == 0 {
		return nil
	}
	client, err := probe.Dial(inv)
	if err != nil {
		return err
	}
	defer client.Close()
	found := health.CompareStatuses(ctx, client, views)
	for _, m := range asked {
		f, _ := found.Differs(m.Name)
		m.Differs = f.Why
	}
	if !hashes {
		return context.Cause(ctx)
	}
	answers := storehash.Collect(ctx, client, views, commonRevision(views))
	for try := 0; try < hashRetries && storehash.Overtaken(answers); try++ {
		wait.Each(len(views), func(i int) {
			if now := client.Look(ctx, views[i].Name); now.Err == "" {
				views[i].Revision = now.Revision
			}
		})
		answers = storehash.Collect(ctx, client, views, commonRevision(views))
	}
	for i, a := range answers {
		if a.Err != nil {
			asked[i].HashErr = remote.OneLine(a.Err)
			// A member that is behind can put the common revision before the others' compaction.
			if !storehash.TooOld(*asked[i]) && !errors.Is(a.Err, rpctypes.ErrCompacted) {
				noteUnknown(asked[i], facts.FactHash, a.Err)
			}
			continue
		}
		asked[i].Compacted, asked[i].Hash = a.Hash.Compacted, &a.Hash
	}
	return context.Cause(ctx)
}

func commonRevision(members []facts.Member) int64 {
	return slices.MinFunc(members, func(a, b facts.Member) int { return cmp.Compare(a.Revision, b.Revision) }).Revision
}
