package upgradecmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// proposal is a new plan that no finding blocks.
type proposal struct {
	facts   plan.Facts
	plan    plan.Plan
	remarks []plan.Remark

	compared probe.Compared    // when the members were found to have the same data
	backup   manifest.Manifest // taken and verified since; may be zero
	differs  error             // why that backup has failed, if a member has other data

	local chosenTarget // names the programs on this machine, for the rehearsal
}

// decide checks the cluster, and returns the plan of a new run once it has been shown or reviewed. A plan
// without steps says that there is nothing to do.
func (v *verb) decide(ctx context.Context, o *rollout.RunOptions, a applyFlags) (plan.Plan, error) {
	if a.agreed != nil {
		return v.renew(ctx, o, a, *a.agreed)
	}
	first, err := v.propose(ctx, *o, a)
	if err != nil {
		return plan.Plan{}, err
	}
	p := first.plan
	w := v.prose()
	if v.nothingToDo(p, a.member) {
		return plan.Plan{}, v.endUnchanged(ctx, p, a.member)
	}
	shown := p
	if shown.Steps, err = rollout.StepsFor(p, a.member); err != nil {
		return plan.Plan{}, v.refused(err)
	}
	if v.dryRun {
		return plan.Plan{}, v.preview(untilFinish(shown), v.showRemarks(w, first.remarks))
	}
	if err := v.showPlan(w, shown, first.remarks); err != nil {
		return plan.Plan{}, err
	}
	fmt.Fprintln(w)
	if err := v.confirmPlan(a, first); err != nil || !first.facts.HashesOmitted {
		return p, err
	}
	if first.comparesByBackup() {
		_, _ = fmt.Fprintln(v.Stderr, backupLine)
		if err := first.backUp(v.withProgress(ctx), v.inv); err != nil && ctx.Err() == nil {
			return plan.Plan{}, err
		}
	}
	a.agreed = &first
	return v.renew(ctx, o, a, first)
}

// nothingToDo says so if the cluster, or the one member that is named, already runs the target.
func (v *verb) nothingToDo(p plan.Plan, member string) bool {
	subject := member
	if len(p.Steps) == 0 {
		subject = v.inv.Cluster
	} else if member == "" || rollout.Swaps(p.Steps, member) {
		return false
	}
	fmt.Fprintf(v.prose(), "%s already runs %s: nothing to do\n", subject, p.To)
	return true
}

// renew plans again after a review, which can take minutes. Only the order of the members may have changed.
func (v *verb) renew(ctx context.Context, o *rollout.RunOptions, a applyFlags, reviewed proposal) (plan.Plan, error) {
	if ctx.Err() != nil {
		return plan.Plan{}, command.Exit{Code: command.CodeFailure, Text: "interrupted; no member was changed"}
	}
	now, err := v.propose(ctx, *o, a)
	if err != nil {
		return plan.Plan{}, err
	}
	if reviewed.differs != nil { // although the check has named no member
		return plan.Plan{}, reviewed.differs
	}
	if v.nothingToDo(now.plan, a.member) { // only the copy on the hosts shows the same program under another path
		return plan.Plan{}, v.endUnchanged(ctx, now.plan, a.member)
	}
	if !slices.Equal(now.effects(), reviewed.effects()) {
		return plan.Plan{}, command.Exit{Code: command.CodeBlocked,
			Text: "the cluster has changed since the plan was shown; no member was changed. Run the command again"}
	}
	warnings := lists.Filter(rollout.Notable(now.remarks), func(r plan.Remark) bool {
		known := slices.ContainsFunc(reviewed.remarks, func(old plan.Remark) bool { return old.Code == r.Code && old.Severity != finding.Info })
		return r.Severity == finding.Warn && !known
	})
	if len(warnings) > 0 {
		v.emitFindings(warnings)
		err = v.showRemarks(v.prose(), warnings)
	}
	if reviewed.backup.ID != "" && reviewed.sameHistory(now.facts.Members) {
		o.Backup = rollout.ReuseBackup(v.inv, reviewed.backup.ID, o.Backup)
	}
	return now.plan, err
}

// effects describes what the operator agrees to, regardless of which member leads.
func (p proposal) effects() (all []string) {
	for _, m := range p.facts.Members {
		if o := m.Offline; o != nil && m.Err != "" { // one that keeps crashing responds now and then
			m.ID, m.ClusterID = o.ID, o.ClusterID
		}
		all = append(all, fmt.Sprintf("%s is %x in %x, learner %t", m.Name, m.ID, m.ClusterID, m.Learner))
	}
	for _, s := range p.plan.Steps {
		switch {
		case s.Kind == plan.Swap:
			all = append(all, fmt.Sprintf("%s from %#v to %#v", s.Member, anyImage(s.Before), anyImage(s.Target)))
		case s.Member == "":
			all = append(all, s.Text()+" "+string(s.WayBack))
		}
	}
	slices.Sort(all)
	return all
}

// propose checks the cluster and makes a plan, or compares the one in o with it.
func (v *verb) propose(ctx context.Context, o rollout.RunOptions, a applyFlags) (proposal, error) {
	f, err := v.gather(ctx, o.Hosts, a.agreed.omitsHashes)
	if err != nil {
		return proposal{}, err
	}
	clear(o.Compared)
	o.Compared.AddIfEqual(f.Members, time.Now())
	if a.agreed != nil && f.HashesOmitted {
		maps.Copy(o.Compared, a.agreed.compared) // a comparison does not get younger by being used again
	}
	a.hold.of(&f)
	a.choose(&f)
	if a.planFile != "" {
		f.Hold = slices.ContainsFunc(o.Plan.Steps, func(s plan.Step) bool { return s.Kind == plan.Hold })
	}
	p, remarks := rollout.Evaluate(f)
	remarks = v.aim(remarks)
	if a.agreed == nil && v.offerRoute(a, f, remarks) {
		return proposal{}, errRerouted
	}
	if plan.Blocked(remarks) {
		return proposal{}, v.blocked(ctx, o, remarks)
	}
	if len(p.Steps) == 0 && (a.request != nil || !slices.ContainsFunc(f.Members, serves)) {
		if err := v.checkServes(ctx, f.Members); err != nil {
			return proposal{}, err
		}
	}
	if err := v.acceptRelease(a, f, p); err != nil {
		return proposal{}, err
	}
	if given := rollout.WithFinish(rollout.WithoutProtection(o.Plan)); len(given.Steps) > 0 {
		if !rollout.SameSteps(given, p) {
			return proposal{}, command.Exit{Code: command.CodeBlocked, Text: fmt.Sprintf(
				"the cluster has changed since %s was created; nothing was changed. Create and review a new plan: %s",
				a.planFile, rollout.Command(v.file, "plan", "-o", "json"))}
		}
		for i := range given.Steps { // the cluster may have begun to use v2 since the plan was saved
			given.Steps[i].V2 = p.Steps[i].V2
			if given.Steps[i].Settings.IsMasked() {
				given.Steps[i].Settings = p.Steps[i].Settings
			}
		}
		p = given
	}
	// A saved plan that has no such steps was reviewed without them.
	if a.planFile == "" || len(rollout.TrapLines(o.Plan, nil)) > 0 {
		p, v.manual = rollout.WithProtection(ctx, v.inv, p)
	} else {
		_, v.manual = rollout.WithProtection(ctx, v.inv, p)
	}
	if err := a.acceptStaleLaunchers(p, v.manual); err != nil {
		return proposal{}, err
	}
	v.findings = new(v.outcomeOfFindings(remarks))
	return proposal{facts: f, plan: p, remarks: remarks, compared: maps.Clone(o.Compared)}, nil
}

// blocked shows the findings that block an apply, and returns its error.
func (v *verb) blocked(ctx context.Context, o rollout.RunOptions, remarks []plan.Remark) error {
	if held, ok := v.lockHolder(ctx); ok && !o.TakeOver { // a cluster that is being changed looks broken
		again := rollout.Command(v.file, append(rollout.Words("apply", o.Member), o.Flags...)...)
		if !v.wantedEtcd.IsZero() && len(o.Flags) == 0 {
			again = v.again
		}
		return v.refused(rollout.Locked(held, again))
	}
	v.emitFindings(remarks)
	shown := remarks
	if !v.wantedEtcd.IsZero() && v.brief && !v.verbose { // the plan shows the others, once nothing blocks it
		shown = lists.Filter(remarks, func(r plan.Remark) bool { return r.Severity == finding.Block })
	}
	if err := v.showRemarks(v.prose(), shown); err != nil {
		return err
	}
	text := "a finding blocks the upgrade; nothing was changed. Fix it, then run the command again"
	if v.unsaved {
		text += ". Commands that name " + v.file + " need that file, which a run without --dry-run writes"
	}
	return blockedBy(remarks, text)
}

// prose returns the writer for text that is not part of the JSON output.
func (v *verb) prose() io.Writer {
	if v.Format == "json" {
		return v.Stderr
	}
	return v.Stdout
}

func (v *verb) showSteps(w io.Writer, p plan.Plan) {
	if len(p.Steps) > 0 {
		_, _ = fmt.Fprintf(w, "%s: from %s to %s in %d steps\n", p.Cluster, p.From, p.To, len(p.Steps))
		rollout.ShowSteps(w, p.Steps)
		v.showWatch(w, "", p.Steps)
		_, _ = fmt.Fprintln(w, oldinstaller.Text(v.manual))
	}
}

func (v *verb) showPlan(w io.Writer, p plan.Plan, remarks []plan.Remark) error {
	v.showSteps(w, p)
	if !v.verbose { // the findings then have it
		fmt.Fprint(w, clientsText(remarks))
	}
	return v.showRemarks(w, remarks)
}

// showRemarks prints the findings, and the routine ones only with --verbose.
func (v *verb) showRemarks(w io.Writer, remarks []plan.Remark) error {
	if v.brief && !v.verbose {
		remarks = summarize(remarks)
	}
	notable := rollout.Notable(remarks)
	if v.verbose || len(notable) == len(remarks) {
		return rollout.ShowRemarks(w, remarks)
	}
	if err := rollout.ShowRemarks(w, notable); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "--verbose shows %d more, which most healthy clusters have\n", len(remarks)-len(notable))
	return err
}
