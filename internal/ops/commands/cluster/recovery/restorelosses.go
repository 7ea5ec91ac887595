package recovery

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/client/v2client"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
)

// This file has the losses of a restore that --yes does not accept.

// replaced is what a restore may take from the old cluster, apart from its later writes.
type replaced struct {
	Auth   string `json:"auth,omitempty"` // why authentication is or may be on; "" if nothing suggests that
	HasV2  bool   `json:"hasV2,omitempty"`
	V2Auth bool   `json:"v2Auth,omitempty"`
}

// findReplaced asks the serving cluster, and otherwise looks at the members' data and at the archive.
func (j *restoreJob) findReplaced(ctx context.Context, env *frame.Env, sites []site, d restorePlan, from origin) (r replaced) {
	unread := func(s site) bool { return s.Usage.Exists && s.Data == nil && s.Fault == "" }
	switch {
	case d.Auth == survey.AuthOff:
	case d.Auth == survey.AuthOn:
		r.Auth = "it is on in the cluster"
	case d.Serving || slices.ContainsFunc(sites, unread):
		r.Auth = "the cluster's setting could not be read"
	case from.Auth != survey.AuthOn:
		latest, _ := j.locate(ctx, env) // without an archive, the other signs remain
		r.Auth = signOfAuth(env.Inventory, sites, latest, 0)
	}
	if s, serves := lists.Find(sites, site.Serves); serves && s.Data == nil {
		r.askV2(ctx, env, s.Name)
		return r
	}
	if used := lists.Filter(withData(sites), func(s site) bool { return !s.blank() }); len(used) > 0 {
		newest := slices.MaxFunc(used, func(a, b site) int { return compareLogs(&a, &b) }).Data
		r.HasV2, r.V2Auth = newest.HasV2, newest.V2Auth
	}
	return r
}

// askV2 fills in the v2 data of a serving member. One that does not serve the v2 API has no clients of it.
func (r *replaced) askV2(ctx context.Context, env *frame.Env, name string) {
	members, err := env.Inventory.V2Members(func(n string) bool { return n == name })
	if err != nil || len(members) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probe.AskTimeout)
	defer cancel()
	switch tree, err := members[0].Read(ctx); {
	case err == nil:
		r.HasV2, r.V2Auth = !tree.Empty(), tree.AuthOn
	case v2client.Code(err) == v2client.CodeUnauthorized:
		r.V2Auth, _ = members[0].AuthEnabled(ctx) // Theseus also refuses this way with the API off
		r.HasV2 = r.V2Auth
	}
}

// exposure says why a state may turn authentication off, or returns "". auth is its setting, and v2Open says that
// it is known to have no v2 authentication.
func (r replaced) exposure(auth survey.Auth, v2Open bool) string {
	switch {
	case r.Auth != "" && auth == survey.AuthOff:
		return "authentication is turned OFF, because it is disabled in the restored state, although " + r.Auth
	case r.V2Auth && v2Open:
		return "v2 authentication is turned OFF, because the restored state lacks it"
	}
	return ""
}

// wantsLatest reports whether the operator has named no point, and so has not chosen to go back.
func (j *restoreJob) wantsLatest() bool {
	return j.point == (backup.Point{}) && j.snapshot+j.undo == ""
}

// examine is [examine] that also sets [site.Readable], if the restore is to lose nothing.
func (j *restoreJob) examine(ctx context.Context, env *frame.Env, sites []site, wanted func(site) bool) error {
	return withWork(env, func(work string) error {
		err := readData(ctx, env, sites, work, wanted)
		for i := range sites {
			if s := &sites[i]; err == nil && s.Fault != "" && j.wantsLatest() {
				s.Readable = whatIsLeft(ctx, env, salvage.Member{Name: s.Name, DataDir: dataswap.CopyDir(work, i)}).Revision
			}
		}
		return err
	})
}

// beyondArchive returns what the members have or may have beyond the archive's latest state.
func (d restorePlan) beyondArchive(sites []site, from origin, keep advice.Next) (all []forfeit) {
	latest, serving := from.point(), d.serves
	// A cluster that serves has every write of its history, so a lower revision is of another.
	if serving > 1 && (serving < latest.Revision || replica.WrittenSince(latest.Revision, serving)) {
		all = append(all, lose(fmt.Sprintf("the cluster has writes that the archive lacks: it is at revision %d, and the archive ends at %d",
			serving, latest.Revision), keep))
	}
	for _, s := range reachable(sites) {
		reached := replica.Point{Revision: s.Readable}
		if s.Data != nil {
			reached.Revision = s.Data.Revision
			if latest.AuthRevision > 0 { // otherwise the archive does not say
				reached.AuthRevision = s.Data.AuthRevision
			}
		}
		if !replica.WrittenSince(latest.Revision, reached.Revision) {
			reached.Revision = min(reached.Revision, latest.Revision)
		}
		switch {
		case reached.After(latest) && reached.Revision > serving:
			all = append(all, lose(fmt.Sprintf("%s has newer data than the archive: it has reached revision %d, and the archive ends at %d",
				s.Name, reached.Revision, latest.Revision), keep))
		case serving == 0 && s.Usage.Exists && s.Data == nil && s.Fault == "":
			all = append(all, forfeit{Gap: outcome.Unverified("the data of "+s.Name+" was not read, and may be newer than the archive", keep)})
		}
	}
	return all
}

// keepNewer returns the ways to keep the members' newer data. It is zero if the cluster serves that data already.
func (d restorePlan) keepNewer(sites []site, file string, command commandLine) advice.Next {
	voters := lists.Filter(sites, func(s site) bool { return !s.Standby })
	intact := lists.Filter(voters, func(s site) bool { return s.Usage.HasWAL && s.Fault == "" })
	switch {
	case d.Serving:
		return advice.Next{}
	case len(intact) >= facts.Quorum(len(voters)):
		return advice.Stepsf("keep that by ending the outage, whose cause `%s` shows", advice.Command("top", "--once", "-f", file))
	}
	return advice.Stepsf("keep that with `%s`", command("recover"))
}

func goBack(revision int64, command commandLine) advice.Next {
	return advice.Stepsf("go back to the archived state with `%s`", command("restore", "--revision", strconv.FormatInt(revision, 10)))
}

// weighNewer obtains the consent that a restore of the latest state needs if the members have more.
func (j *restoreJob) weighNewer(env *frame.Env, p *frame.Plan, d *restorePlan, sites []site, from origin) error {
	if !j.wantsLatest() {
		return nil
	}
	command := j.command(env)
	losses := d.beyondArchive(sites, from, advice.Or(d.keepNewer(sites, env.File, command), goBack(from.Revision, command)))
	d.Keeps = len(losses) == 0
	return j.giveUp(env.Ask, p, d.Revision, losses)
}

// checkKeeps needs the consent if a plan that gives up no write would lose those of a member at a revision.
func (r *restoreRun) checkKeeps(revision int64) error {
	d := r.plan
	if !d.Keeps || !replica.WrittenSince(d.Revision, revision) {
		return nil
	}
	why := fmt.Sprintf("the cluster has taken writes since the plan was made, and the archive ends at revision %d", d.Revision)
	if err := r.job.exact.Require(nil, consent.Loss{Why: why, Instead: goBack(d.Revision, r.job.command(r.Env))}); err != nil {
		return err
	}
	return r.SaveGap(outcome.Missing(why, advice.Next{}))
}

// weighLosses obtains the consents that a restore needs, and records in p what keeps its result from being complete.
func (j *restoreJob) weighLosses(ask consent.Prompt, p *frame.Plan, d *restorePlan, from origin) error {
	if len(from.Doubtful) > 0 {
		gap, err := j.trustValues(ask, "the "+from.kind(), from.Doubtful, advice.Action("restore another backup"))
		if err != nil {
			return err
		}
		p.Gaps, p.Warnings = append(p.Gaps, gap), append(p.Warnings, gap.Why)
	}
	if d.Replaced.HasV2 && (from.isSnapshot() || from.Full.V2Err != "" || from.Full.NoV2) {
		loss := consent.Loss{
			Why:      fmt.Sprintf("the cluster has v2 keys and the %s has none, so they are removed", from.kind()),
			Question: "Remove the v2 keys?", Instead: advice.Action("restore a backup that has them"),
		}
		if err := j.noV2.Require(ask, loss); err != nil {
			return err
		}
		p.Warnings = append(p.Warnings, loss.Why)
	}
	p.Gaps = append(p.Gaps, from.gaps(j.point, j.allowStale, j.noV2.Given())...)
	if d.DropV2 && !j.noV2.Given() {
		const why = "the backup's v2 data is left out, because etcd 3.6 and later do not start with it"
		p.Gaps, p.Warnings = append(p.Gaps, outcome.Missing(why, advice.Next{})), append(p.Warnings, why)
	}
	why := d.Replaced.exposure(from.Auth, !from.HasV2 || d.DropV2)
	if why == "" && from.V2AuthLost && !d.DropV2 {
		why = "v2 authentication is turned OFF, because etcd does not give its v2 passwords to a backup"
	}
	if why != "" {
		return j.allowAuthOff(ask, p, why, advice.Action("restore a state that has it"))
	}
	p.Accepts.AuthOff = j.authOff.Given() // for what only the restored database shows
	return nil
}

// gaps returns why the state may not be what the cluster had at a point. A zero point is the latest.
func (o *origin) gaps(to backup.Point, allowStale, noV2 bool) []outcome.Gap {
	exact := o.Changes > 0 || to.Revision > 0 // later changes, or the operator, vouch for the revision
	gaps := manifest.Gaps(&o.Full, manifest.Accepted{Stale: allowStale || exact, NoV2: noV2, Break: true})
	for i := range gaps {
		gaps[i].Next = advice.Next{} // a second restore would not help
	}
	return slices.Concat(gaps, o.Gaps)
}

// checkExposure refuses a database without authentication that the plan could not foresee.
func (r *restoreRun) checkExposure(db *rebuild.Database) error {
	was := r.plan.Replaced
	if was.Auth == "" && r.plan.Auth == survey.AuthOn { // a plan of 0.8.0 or earlier
		was.Auth = "it is on in the cluster"
	}
	why := was.exposure(survey.AuthOf(db.AuthEnabled), !db.V2Auth)
	if why == "" || r.Plan.Accepts.AuthOff {
		return nil
	}
	return r.job.allowAuthOff(nil, new(frame.Plan), why, advice.Action("restore a state that has it"))
}
