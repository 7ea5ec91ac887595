package recovery

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/data/salvage/merge"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/judge/verdict"
)

// This file has the losses of a recovery that --yes does not accept.

// mendAll compares the values that look damaged in each copy that was read with the other copies in work.
func mendAll(ctx context.Context, sites []site, work string, wanted func(site) bool) (err error) {
	for i := range sites {
		s := &sites[i]
		if s.Data == nil || len(s.Data.DB.Suspects) == 0 || !wanted(*s) {
			continue
		}
		var witnesses []salvage.Witness
		for k, other := range sites {
			if k != i && !other.Usage.Fenced && (other.Data == nil || other.Data.ClusterID == s.Data.ClusterID) {
				witnesses = append(witnesses, salvage.Member{DataDir: dataswap.CopyDir(work, k)}.Witness())
			}
		}
		if s.Mended, err = salvage.Mend(ctx, s.Data.DB, witnesses); err != nil {
			return fmt.Errorf("compare the values of %s with their other copies: %w", s.Name, err)
		}
	}
	return nil
}

// mendFromArchive looks in the newest full backup for the values that no member has right. A backup that cannot be
// read leaves them in doubt.
func (j *recoverJob) mendFromArchive(ctx context.Context, env *frame.Env, sites []site, work string, newest locator) error {
	inDoubt := func(s site) bool { return s.Data != nil && len(s.Data.DB.Doubtful()) > 0 }
	if !slices.ContainsFunc(sites, inDoubt) {
		return nil
	}
	file := filepath.Join(work, "backup.db")
	backups, _ := j.backups(ctx, env, newest)
	if len(backups) == 0 {
		return nil
	}
	if _, err := backups[0].Copy(ctx, file); err != nil {
		return context.Cause(ctx)
	}
	for i := range sites {
		if s := &sites[i]; inDoubt(*s) && s.Data.ClusterID == backups[0].ClusterID {
			mended, err := salvage.Mend(ctx, s.Data.DB, []salvage.Witness{{DB: file, Backup: true}})
			if err != nil {
				return fmt.Errorf("compare the values of %s with the archive: %w", s.Name, err)
			}
			s.Mended = append(s.Mended, mended...)
		}
	}
	return env.Inventory.FS().RemoveAll(file)
}

// doubtful returns the keys whose values may have lost a sector. A best effort has accepted them.
func (d *data) doubtful() []string {
	keys := d.DB.Doubtful()
	if d.Salvaged != nil && !d.Salvaged.BestEffort {
		keys = append(keys, d.Salvaged.Doubts[merge.Zeroed]...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// trustValues asks for the consent to use values that look damaged, and returns the gap that they leave.
func (o *options) trustValues(ask consent.Prompt, in string, keys []string, instead advice.Next) (outcome.Gap, error) {
	why := fmt.Sprintf("in %s, the values of %s look as if the disk had lost a sector, and no checksum or other copy confirms them",
		in, salvage.NameKeys(keys))
	err := o.trustDB.Require(ask, consent.Loss{Why: why, Question: "Copy them to every member?", Instead: instead})
	return outcome.Unverified(why, advice.Action("check those values")), err
}

// allowAuthOff asks for the consent to give every client full access. why says what turns authentication off.
func (o *options) allowAuthOff(ask consent.Prompt, p *frame.Plan, why string, instead advice.Next) error {
	why += "; without it, every client that can connect has full access"
	if err := o.authOff.Require(ask, consent.Loss{Why: why, Question: "Turn authentication off?", Instead: instead}); err != nil {
		return err
	}
	p.Accepts.AuthOff = true
	p.Warnings = append(p.Warnings, why)
	return nil
}

// signOfAuth says what suggests that a dead cluster had authentication enabled, or returns "". Data that is older than
// authRevision does not count.
func signOfAuth(inv *inventory.Inventory, sites []site, archive backup.Located, authRevision uint64) string {
	for _, s := range sites {
		if s.ShowsAuth || (s.Data != nil && s.Data.AuthEnabled && s.Data.AuthRevision >= authRevision) {
			return "it is on in the data of " + s.Name
		}
	}
	switch {
	case archive.Auth != nil && archive.Auth.Enabled && archive.Auth.Revision >= authRevision:
		return "it is on in the archive's latest state"
	case inv.Auth.User != "":
		return "the inventory has a login"
	}
	return ""
}

// forfeit is something that a disk or the archive has or may have, and that a rebuild would give up.
type forfeit struct {
	outcome.Gap      // its Next is the way to keep it
	reported    bool // the gaps of a salvage have it
}

func lose(why string, instead advice.Next) forfeit {
	return forfeit{Gap: outcome.Missing(why, instead)}
}

// giveUp obtains the consent to the losses, and records them in p. The result is then not complete.
func (o *options) giveUp(ask consent.Prompt, p *frame.Plan, revision int64, all []forfeit) error {
	if len(all) == 0 {
		return nil
	}
	whys := lists.Map(all, func(f forfeit) string { return f.Why })
	loss := consent.Loss{
		Why: strings.Join(whys, "; "), Instead: all[0].Next,
		Question: fmt.Sprintf("Go on from revision %d, and give up the rest?", revision),
	}
	if err := o.exact.Require(ask, loss); err != nil {
		return err
	}
	p.Warnings = append(p.Warnings, whys...)
	for _, f := range all {
		if !f.reported {
			p.Gaps = append(p.Gaps, outcome.Gap{Outcome: f.Outcome, Why: f.Why})
		}
	}
	return nil
}

// avoidable returns the writes and values on the members' disks that a recovery would give up.
func avoidable(sites []site, c choice, archive *archived, command commandLine) (all []forfeit) {
	source := c.Source
	if source.isSalvaged() && source.Data.Salvaged.Avoidable != "" {
		f := lose("the data of "+source.Name+" is damaged, and "+source.Data.Salvaged.Avoidable, takeReadable(source, command))
		f.reported = len(source.Data.Salvaged.Gaps()) > 0
		all = append(all, f)
	}
	described, _ := whichCluster(sites, archive) // 0 if that is not clear
	counts := func(s site) bool {
		return !s.blank() && (s.Data.ClusterID == described || described != source.Data.ClusterID)
	}
	for _, loss := range replica.Losses(source.copy(), lists.Map(lists.Filter(withData(sites), counts), site.copy), c.Best) {
		var instead advice.Next
		switch decided := c.Best.Conflict == "" && !slices.Contains([]string{"", source.Name}, c.Best.Source); {
		case decided:
			instead = advice.Stepsf("use the data of %s with `%s`", c.Best.Source, command("recover"))
		case loss.Later:
			instead = advice.Stepsf("use that data with `%s`", command("recover", "--from", loss.Member))
		}
		all = append(all, lose(loss.Why, instead))
	}
	for i := range sites {
		switch s := &sites[i]; {
		case c.Best.Complete:
		case s.HasMore:
			all = append(all, lose(fmt.Sprintf("the damaged data of %s has readable writes that %s lacks", s.Name, source.Name), takeReadable(s, command)))
		case s.NotSalvaged != nil:
			all = append(all, lose(s.salvageFailure()+"; it may have writes that "+source.Name+" lacks", verdict.TryAgain))
		}
	}
	return all
}

// weighLosses obtains the consents that a recovery needs, and records in p what keeps its result from being complete.
// inArchive is what it gives up of the archive.
func (j *recoverJob) weighLosses(
	env *frame.Env, p *frame.Plan, d *recoverPlan, sites []site, c choice, archive backup.Located, inArchive []forfeit,
) error {
	source, command := c.Source, j.command(env)
	p.Gaps = gapsOf(sites, source)
	losses := slices.Concat(avoidable(sites, c, d.Archive, command), inArchive)
	if err := j.giveUp(env.Ask, p, source.Data.Revision, losses); err != nil {
		return err
	}
	d.Exact = len(losses) > 0
	if keys := source.Data.doubtful(); len(keys) > 0 {
		gap, err := j.trustValues(env.Ask, "the data of "+source.Name, keys, withoutDoubts(sites, source, d.Archive, command))
		if err != nil {
			return err
		}
		d.TrustDB = true
		if !source.isSalvaged() { // the report of a salvage has them
			p.Gaps, p.Warnings = append(p.Gaps, gap), append(p.Warnings, gap.Why)
		}
	}
	if d.Complete || source.Data.AuthEnabled {
		return nil
	}
	var why string
	if sign := signOfAuth(env.Inventory, sites, archive, source.Data.AuthRevision); sign != "" {
		why = fmt.Sprintf("authentication is OFF in the data of %s, but %s", source.Name, sign)
	}
	if source.isSalvaged() {
		why = cmp.Or(source.Data.Salvaged.AuthLost, why)
	}
	if why == "" {
		return nil
	}
	return j.allowAuthOff(env.Ask, p, why, restoreInstead(d.Archive, command))
}

// withoutDoubts is the way around a source with doubtful values.
func withoutDoubts(sites []site, source *site, archive *archived, command commandLine) advice.Next {
	for _, s := range sites {
		if d := s.Data; d != nil && d.ClusterID == source.Data.ClusterID && s.suspect() == "" && len(d.doubtful()) == 0 {
			return advice.Stepsf("use the data of %s, at revision %d, with `%s`", s.Name, d.Revision, command("recover", "--from", s.Name))
		}
	}
	return restoreInstead(archive, command)
}

func restoreInstead(archive *archived, command commandLine) advice.Next {
	if archive == nil {
		return advice.Stepsf("restore a snapshot with `%s`", command("restore", "--snapshot", "FILE"))
	}
	return advice.Stepsf("restore from the archive with `%s`", command("restore"))
}

// gapsOf returns the known holes and the doubtful values of a source. The writes that only lost members had are not
// among them.
func gapsOf(sites []site, source *site) (gaps []outcome.Gap) {
	if source.isSalvaged() {
		gaps = source.Data.Salvaged.Gaps()
	}
	if source.Usage.Fenced || slices.Contains(source.Data.Corrupt, source.Data.MemberID) {
		gaps = append(gaps, outcome.Unverified("the data of "+source.Name+" may be wrong: "+source.suspect(), advice.Next{}))
	} else if slices.Contains(source.Data.Corrupt, 0) {
		gaps = append(gaps, outcome.Unverified("the data of "+source.Name+" may be wrong: a CORRUPT alarm was raised", advice.Next{}))
	}
	for _, s := range sites {
		if len(s.Disputed) > 0 {
			why := fmt.Sprintf("%s and the damaged %s have different values of %s", source.Name, s.Name, salvage.NameKeys(s.Disputed))
			gaps = append(gaps, outcome.Unverified(why, advice.Action("check those values")))
		}
	}
	return gaps
}

// checkAccepted refuses a source that has got a loss since the plan.
func (r *recoverRun) checkAccepted(sites []site, c choice) error {
	if losses := avoidable(sites, c, r.plan.Archive, r.job.command(r.Env)); len(losses) > 0 && !r.plan.Exact {
		return r.changed(losses[0].Why)
	}
	if keys := c.Source.Data.doubtful(); len(keys) > 0 && !r.plan.TrustDB {
		return r.changed(fmt.Sprintf("in the data of %s, the values of %s look damaged", c.Source.Name, salvage.NameKeys(keys)))
	}
	return nil
}
