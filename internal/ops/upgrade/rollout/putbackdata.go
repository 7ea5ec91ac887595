package rollout

// This file has what a put-back does with the members' data directories.

import (
	"cmp"
	"context"
	"fmt"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/viasnapshot"
)

// startsOnStop reports whether a member's supervisor may start the next program as part of the stop.
func startsOnStop(x executor.Executor) bool {
	switch x.(type) {
	case executor.Preparer, executor.Replacer:
		return true
	}
	return false
}

// loggedVersion returns the highest cluster version in the members' logs on disk, and why one could not be read.
func loggedVersion(ctx context.Context, hosts survey.Hosts, names []string) (highest version.Version, unread error) {
	members := make([]facts.Member, len(names))
	wait.Each(len(names), func(i int) {
		members[i].Name = names[i]
		gather.AddOffline(ctx, hosts, &members[i])
	})
	for _, m := range members {
		o := cmp.Or(m.Offline, &facts.Offline{DataErr: m.HostErr})
		if highest.Less(o.Cluster.Trunc()) {
			highest = o.Cluster.Trunc()
		}
		if o.Cluster.IsZero() {
			unread = fmt.Errorf("cannot read the log of %s: %s", m.Name, cmp.Or(o.DataErr, o.Damage, "it has no version"))
		}
	}
	return highest, unread
}

// copyAside copies the data of a stopped member on its host.
func (b putBack) copyAside(ctx context.Context, name string) error {
	defer b.show.Blocking("the cluster has no quorum: copying the data of " + name + " aside")()
	job := viasnapshot.Job{Control: only(b.fleet.control(), name), Label: "crash-" + b.ledger.j.Records[0].Time.Format("20060102T150405")}
	copies, err := job.CopyAside(ctx)
	if err != nil {
		return fmt.Errorf("the cluster has no quorum, and the data of %s cannot be copied aside: %w", name, err)
	}
	if copies[name] != "" {
		b.show.Note("the cluster had no quorum, so the data of %s was first copied to %s", name, copies[name])
	}
	return nil
}
