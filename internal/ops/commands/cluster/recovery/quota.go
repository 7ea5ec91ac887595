package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/commands/cluster/frame"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/run/health"
)

const flagQuota = "quota-backend-bytes"

func smallestQuota(sites []site) (least condition.QuotaSetting, name string) {
	return dataswap.SmallestQuota(hostsOf(sites), earlyEtcd(sites))
}

// warnOfQuota compares data with the members' quotas. compacts says that the run removes history from it.
func warnOfQuota(p *frame.Plan, sites []site, bytes int64, compacts bool) {
	quota, name := smallestQuota(sites)
	text := quota.Warning(bytes, name)
	if text == "" {
		return
	}
	if compacts {
		text += ", or the compaction frees enough"
	}
	p.Warnings = append(p.Warnings, text)
}

// compareQuota is warnOfQuota for a restore. The archive gives only an upper bound for the size, so a state
// that may not fit is built and measured.
func (j *restoreJob) compareQuota(ctx context.Context, env *frame.Env, p *frame.Plan, sites []site, from origin) error {
	if quota, _ := smallestQuota(sites); from.isSnapshot() || from.Aside || !quota.Near(from.MostBytes) {
		warnOfQuota(p, sites, from.MostBytes, true)
		return nil
	}
	return withWork(env, func(work string) error {
		url, cluster := j.location(env.Inventory)
		db, err := tools(env).Export(ctx, url, cluster, from.Point, filepath.Join(work, "db"), false)
		if err == nil {
			warnOfQuota(p, sites, db.InUse, false)
		}
		return err
	})
}

// checkWritable fails if the new cluster refuses writes, or will refuse the first one.
func (w swap) checkWritable(ctx context.Context) error {
	client, err := probe.Dial(w.Inventory)
	if err != nil {
		return err
	}
	defer client.Close()
	return health.Wait(ctx, w.Limits.Catchup, w.Screen, func() error {
		for _, name := range w.voting(w.Members) {
			v := client.Look(ctx, name)
			if v.Err != "" {
				return fmt.Errorf("read the database size of %s: %s", name, v.Err)
			}
			if w.isFull(ctx, name, v) {
				raise := w.Command("restart", fmt.Sprintf("--set=%s=%d", flagQuota, (v.DBSize>>30+2)<<30))
				return health.Final(fmt.Errorf("the data is in place, but its %s fill the quota, so %s refuses writes: %s",
					human.Bytes(v.QuotaUsed()), name, advice.Steps(advice.Run(w.Command("abandon")), raise)))
			}
		}
		return nil
	})
}

func (w swap) isFull(ctx context.Context, name string, v facts.Member) bool {
	if slices.ContainsFunc(v.Alarms, func(a facts.Alarm) bool { return a.Name == "NOSPACE" }) {
		return true
	}
	if v.Quota != 0 {
		return condition.QuotaSetting(v.Quota).Full(v.QuotaUsed())
	}
	quota, known := dataswap.QuotaOf(hosts(w.Env).One(ctx, survey.Flags, name)) // etcd before 3.6
	return known && quota.Full(v.QuotaUsed())
}
