package gather

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/glance"
	"theseus/internal/health"
	"theseus/internal/inventory"
	"theseus/internal/storehash"
	"theseus/upgrade/plan"
)

// AddHashes gives every member that answers its hash at one revision that all of them have.
func AddHashes(ctx context.Context, inv *inventory.Inventory, members []plan.Member) error {
	var asked []*plan.Member
	for i, m := range members {
		if m.Err == "" && m.Revision > 0 {
			asked = append(asked, &members[i])
		}
	}
	if len(asked) == 0 {
		return nil
	}
	client, err := health.Dial(inv)
	if err != nil {
		return err
	}
	defer client.Close()
	views := make([]plan.Member, len(asked))
	for i, m := range asked {
		views[i] = *m
	}
	answers := storehash.Collect(ctx, client, views, commonRevision(views))
	if slices.ContainsFunc(answers, func(a storehash.Answer) bool { return errors.Is(a.Err, rpctypes.ErrCompacted) }) {
		health.Each(len(views), func(i int) { // a compaction has passed that revision
			if now := client.Look(ctx, views[i].Name); now.Err == "" {
				views[i].Revision = now.Revision
			}
		})
		answers = storehash.Collect(ctx, client, views, commonRevision(views))
	}
	for i, a := range answers {
		if a.Err != nil {
			asked[i].HashErr = glance.OneLine(a.Err)
			continue
		}
		asked[i].Compacted, asked[i].Hash = a.Hash.Compacted, &a.Hash
	}
	return context.Cause(ctx)
}

func commonRevision(members []plan.Member) int64 {
	rev := members[0].Revision
	for _, m := range members {
		rev = min(rev, m.Revision)
	}
	return rev
}
