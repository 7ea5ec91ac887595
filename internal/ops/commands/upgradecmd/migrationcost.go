package upgradecmd

import (
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rehearsal"
	"theseus/internal/ops/upgrade/rollout"
)

// The estimate's rates, rounded from `make bench NAME=commands`.
const (
	restartTime   = 3 * time.Second // of a member or its copy, with the checks on its host
	restartPerGiB = 8 * time.Second
	readPerGiB    = 5 * time.Second // for one member's snapshot
)

// cost is what a migration needs once the operator has agreed.
type cost struct {
	time                 time.Duration
	backup, copiesInTemp int64 // bytes of free space
}

func costOf(members []facts.Member, steps []plan.Step, rehearses bool) (c cost) {
	var size int64
	for _, m := range members {
		size = max(size, m.DBSize)
	}
	c.backup = condition.BackupBytes(size)
	forSize := func(perGiB time.Duration) time.Duration { return time.Duration(size>>20) * perGiB / 1024 }
	passes := len(passesOf(steps))
	restarts := len(lists.Filter(steps, func(s plan.Step) bool { return s.Kind == plan.Swap }))
	reads := 2*len(members) + 2*passes // all for the backup and at the end, and two for each release
	if rehearses {
		copies := rehearsal.Copies(members, rehearsal.TempDir(members))
		c.copiesInTemp = rehearsal.Space(size, copies)
		restarts += copies * (1 + passes)
	}
	c.time = time.Duration(restarts)*(restartTime+forSize(restartPerGiB)) + time.Duration(reads)*forSize(readPerGiB)
	return c
}

// costText states the time and the local disk space in one line, and warns of a rehearsal that cannot run.
func (m *migration) costText(members []facts.Member, steps []plan.Step) string {
	c := costOf(members, steps, !m.noRehearsal.Given())
	c.time += rollout.ObserveTime(steps, m.observe)
	archive := os.TempDir() // a backup is verified there before its upload
	if !m.inv.HasBucket() {
		archive = m.archivePath()
	}
	text := fmt.Sprintf("That takes about %s. This machine needs %s free for the backup in %s",
		human.Count(int(math.Ceil(c.time.Minutes())), "minute"), human.Bytes(c.backup), archive)
	if c.copiesInTemp == 0 {
		return text + "."
	}
	temp := rehearsal.TempDir(members)
	text += fmt.Sprintf(", and %s for the rehearsal in %s.", human.Bytes(c.copiesInTemp), temp)
	fetches := true
	for i, member := range members {
		if m.inv.Members[i].Host.SSH == "" && member.Image == "" {
			fetches = false
		}
	}
	if err := rehearsal.Obstacle(temp, c.copiesInTemp, fetches); err != nil {
		text += fmt.Sprintf("\nwarning: the %s will probably need --no-rehearsal, because %v", m.terms().noun, err)
	}
	return text
}

func (m *migration) archivePath() string {
	return shortPath(strings.TrimPrefix(m.inv.Backup.Archive, "dir:"))
}
