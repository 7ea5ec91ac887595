package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/human"
)

// programsTimeout bounds the question to the members' hosts, which may be lost.
const programsTimeout = 15 * time.Second

// restored is a state that is about to be written, with what is known of the cluster that it replaces.
type restored struct {
	backup.Reached
	from     manifest.Manifest // the full backup
	latest   backup.Located    // the archive's newest state; may be zero
	programs []facts.Release   // of the members, as far as their hosts told
	pinned   bool              // the command line names its point
}

// approve refuses a state that is not the one asked for, or that loses or exposes something without consent.
func (f *restoreFlags) approve(ask consent.Prompt, s restored) error {
	if err := cmp.Or(s.Older.Refusal(), f.checkJump(s), f.checkV2(s)); err != nil {
		return err
	}
	if why, instead := backup.ShortenedLeases(s.Database.ShortenedLeases, s.Database.LeasesKnownAt); why != "" {
		if err := f.shortLeases.Require(ask, consent.Loss{Why: why, Question: "Restore them with that TTL?", Instead: instead}); err != nil {
			return err
		}
	}
	switch {
	case s.Auth != nil && !s.Auth.Enabled && s.latest.Auth != nil && s.latest.Auth.Enabled:
		return f.authOff.Require(ask, consent.Loss{
			Question: "Restore it without authentication?",
			Why:      "authentication is on in the archive's latest state and off in this one, so every client would have full access",
			Instead:  advice.Action("select a later state"),
		})
	case s.V2 != nil && s.V2.AuthLost && f.file == "":
		return f.authOff.Require(ask, consent.Loss{
			Question: "Restore it without authentication?",
			Why:      "etcd does not return v2 passwords, so v2 authentication would be off, and every client could use the v2 keys",
			Instead:  advice.Again("leave them out with --no-v2", "--no-v2"),
		})
	}
	return nil
}

// checkJump refuses to take the revision of one member from the clock, which would give the next member another.
func (f *restoreFlags) checkJump(s restored) error {
	if s.StartRevision == 0 || !f.toClock() || !f.oneOfSeveral() {
		return nil
	}
	flags := []string{"--bump-revision", strconv.FormatInt(s.StartRevision-s.Revision, 10), "--mark-compacted"}
	if !s.pinned && len(s.Gaps) == 0 { // the archive may grow before the next member's turn; a named state has no gaps
		flags = append(flags, "--revision", strconv.FormatInt(s.Revision, 10))
	}
	return verdict.No("members that are restored one by one must start at the same revision, which no earlier restore has used",
		advice.Cases(advice.Again("restore every member with "+strings.Join(flags, " "), flags...),
			advice.Action("if another member has just been restored, give the flags that it got instead")))
}

// checkV2 refuses to write v2 keys for members that would not start on them. If no host has named its program, the
// archive shows whether the cluster has since given up its v2 keys and moved to a release without them.
func (f *restoreFlags) checkV2(s restored) error {
	if s.V2 == nil || f.file != "" || f.keepV2 {
		return nil
	}
	then, _ := version.Parse(s.from.Versions.Server)
	now, _ := version.Parse(s.latest.Backup.Versions.Server)
	var why string
	switch i := slices.IndexFunc(s.programs, facts.Release.RejectsV2); {
	case i >= 0:
		why = "a member runs etcd " + s.programs[i].Version.MinorString()
	case len(s.programs) == 0 && s.latest.V2 == nil && then.Less(version.V3_6) && now.AtLeast(version.V3_6):
		why = "the cluster has since moved to " + now.MinorString()
	default:
		return nil
	}
	return verdict.No(
		fmt.Sprintf("the backup has %s, on which etcd 3.6 and later do not start, and %s", human.Count(s.V2.Keys, "v2 key"), why),
		advice.Or(advice.Again("leave them out with --no-v2", "--no-v2"),
			advice.Again("for Theseus or an older etcd, add --keep-v2", "--keep-v2")))
}

// programs returns what the inventory's members would run at their next start.
func (c *call) programs(ctx context.Context) []facts.Release {
	inv := c.conn.Inventory
	if inv == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, programsTimeout)
	defer cancel()
	members := lists.Filter(inv.Members, func(m inventory.Member) bool { return m.Host.Kind != "" })
	all := make([]facts.Release, len(members))
	wait.Each(len(members), func(i int) {
		x, err := inv.Host(members[i].Host)
		if err != nil {
			return
		}
		defer func() { _ = x.Close() }()
		hosts := survey.Opened(inv, map[string]executor.Executor{members[i].Name: x})
		all[i], _ = hosts.Release(ctx, members[i].Name) // a lost host tells nothing
	})
	return lists.Filter(all, func(r facts.Release) bool { return !r.Version.IsZero() })
}
