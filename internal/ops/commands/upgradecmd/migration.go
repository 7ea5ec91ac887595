package upgradecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
)

// migration is one call of "theseus migrate" or "theseus upgrade --to": init, plan, rehearse and apply in sequence.
type migration struct {
	verb
	source      *source
	flags       applyFlags
	noRehearsal *consent.Consent
	to          *etcdRequest // nil for migrate
}

const migrationExitCodes = `0 done, or nothing to do   1 a step failed, or interrupted   2 usage error
3 blocked by a finding, a failed rehearsal, a missing consent or another run;
  or done, but something was lost or a member does not serve
` + runExitCodes

// MigrationCommand returns the command "theseus migrate".
func MigrationCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate [[USER@]HOST...]",
		Short: "replace a running etcd cluster with Theseus, one member at a time",
		Long: `Logs in to one member's host with SSH, finds the rest of the cluster, checks it and shows a
plan. Once you agree, it copies this program to the hosts, takes a verified backup,
rehearses the migration on a copy of it, and replaces the members. Name more hosts if
their SSH names cannot be derived, and none if etcd runs on this machine.

The cluster version stays pinned, so 'theseus upgrade rollback' can put etcd back without
losing a write. 'theseus upgrade finish' removes the pin. Both work in the current
directory, where migrate leaves an inventory, and anywhere else with --ssh USER@HOST. If
migrate is interrupted, run it again in the same directory to resume.

'migrate status', 'migrate finish' and 'migrate rollback' run those commands of upgrade.
Write a host of such a name as ssh://HOST.

If the members require a client certificate, migrate asks before it copies one from the
host. It keeps that key, and the password of etcd's user root, in secrets-CLUSTER, which
only you can read. Both are removed when the migration is finished or rolled back,
or does not begin. A sudo password is not stored.`,
		Example: help.Indent(`theseus migrate admin@node1 --dry-run
theseus migrate admin@node1
theseus migrate admin@node1 --member node3`),
		Annotations: map[string]string{help.ExitCodes: migrationExitCodes},
	}
	m := new(migration)
	m.meansTheseus = true
	m.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return m.run(cmd) }
	return runcli.Wrap(cmd)
}

func (m *migration) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	m.flags.add(flags, rollout.FlagUnkept, rollout.FlagStaleLauncher, rollout.FlagGarbledV2, plan.FlagUnsafeRelease)
	m.flags.observe.add(flags)
	m.flags.reviewed = true
	m.change = addChange(cmd, "do not ask: accept the plan, later changes in the cluster, and --copy-secrets",
		"check the cluster and show the plan, but change nothing")
	cmd.Flag(command.FlagOutput).Usage = liveFormatUsage
	flags.StringVar(&m.flags.member, "member", "",
		fmt.Sprintf("%s only the member `NAME`; a later run %[1]ss the others", cmd.Name()))
	m.noRehearsal = consent.Flag(flags, "no-rehearsal", "skip the rehearsal, which needs a copy of the data on this machine")
	flags.BoolVar(&m.verbose, "verbose", false, "show every step and every finding")
	m.flags.binary = addBinaryFlag(flags)
	m.source = addSource(cmd, migrates)
	cmd.Flag(connflag.ClusterName).Usage = "cluster `NAME` (default: its token); it selects one of several on a host"
	cmd.Flag(connflag.Endpoints).Usage = "select the member at this client `URL`, if a host has several clusters"
	cmd.Flag(flagCopySecrets).Usage = "copy a client key from the host without asking"
	takeLogins := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := m.refuseVerb(cmd, args); err != nil {
			return err
		}
		return takeLogins(cmd, args)
	}
}

// terms are the words in which the two commands differ.
type terms struct{ noun, verb, question, target string }

func (m *migration) terms() terms {
	if m.to != nil {
		return terms{noun: "upgrade", verb: "upgrade", question: "Upgrade", target: "etcd"}
	}
	return terms{noun: "migration", verb: "migrate", question: "Migrate", target: "Theseus"}
}

// command returns this command with its target, for the given hosts or flags.
func (m *migration) command(words ...string) advice.Next {
	if m.to != nil {
		return advice.Command("upgrade").With(words...).With(m.to.words()...)
	}
	return advice.Command("migrate").With(words...)
}

func (m *migration) run(cmd *cobra.Command) error {
	m.Call = runcli.NewCall(cmd, m.change.Format)
	m.yes = m.change.Yes
	m.dryRun = m.change.DryRun
	m.events = m.Format == "json"
	m.brief = true
	if err := m.useObserve(m.flags.observe); err != nil {
		return err
	}
	ctx, stop := untilStopped()
	defer stop()
	defer m.source.close()
	if err := m.open(cmd); ctx.Err() != nil {
		return errInterrupted
	} else if err != nil {
		return err
	}
	defer m.settlePassword()
	return m.inRounds(func() error { return m.round(ctx) })
}

var errInterrupted = errors.New("interrupted; no member was changed")

// round makes a plan and runs it, or resumes a run.
func (m *migration) round(ctx context.Context) error {
	m.flags.agreed = nil
	proceed, err := m.prepare(ctx)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil || !proceed {
		return err
	}
	m.flags.next = func(s rollout.Summary) { m.showNext(ctx, s) }
	return m.withRun(m.flags.runFlags, func(ctx context.Context, o rollout.RunOptions) error {
		if m.to != nil && m.flags.agreed != nil {
			o = rollout.WithPointAgreed(o) // the plan has shown it
		}
		return m.apply(ctx, o, m.flags)
	})
}

// open finds the cluster.
func (m *migration) open(cmd *cobra.Command) error {
	err := m.source.open(cmd, &m.verb)
	if errors.Is(err, discover.ErrNoMember) && m.to != nil { // the error says where else to look
		return fmt.Errorf("%w\nA stopped member is not found if a wrapper computes its command line. "+
			"Start it with the etcd that it ran before, and run this command again", err)
	}
	if errors.Is(err, discover.ErrNoMember) {
		return fmt.Errorf("%w: start it, or name the host of one: %s", err, m.command("USER@HOST"))
	}
	if err != nil {
		return err
	}
	m.source.tryHosts(&m.verb)
	if !m.source.wrote && !m.unsaved {
		_, _ = fmt.Fprintf(m.Stderr, "using the inventory %s\n", m.file)
	}
	m.again = m.command(withBareLogins(loginFlags(m.source.logins))...)
	if m.source.namesFile(m.file) {
		m.again = m.again.With("-f", m.file)
	}
	return nil
}

// prepare does what comes before apply, and reports whether that is to follow.
func (m *migration) prepare(ctx context.Context) (proceed bool, err error) {
	if err := m.rememberTarget(ctx); err != nil {
		return false, err
	}
	if err := m.checkMember(m.flags.member); err != nil {
		return false, err
	}
	if err := m.checkState(ctx); err != nil {
		return false, err
	}
	p, resumes, err := m.draft(ctx)
	if errors.Is(err, errRerouted) {
		p, resumes, err = m.draft(ctx)
	}
	if err != nil {
		return false, err
	}
	if resumes {
		return m.confirmResume(ctx)
	}
	if m.nothingToDo(p.plan, m.flags.member) {
		return false, m.endUnchanged(ctx, p.plan, m.flags.member)
	}
	if err := m.showProposal(p); err != nil {
		return false, err
	}
	if m.dryRun {
		return false, m.endDryRun(p.plan)
	}
	if err := m.confirm(ctx, p.question(m.terms().question)); err != nil {
		return false, err
	}
	m.flags.agreed = &p
	return true, m.getReady(ctx, &p)
}

// checkState compares the stored run with the cluster, and makes the refusals that do not depend on a plan.
func (m *migration) checkState(ctx context.Context) error {
	o, err := m.runOptions(m.flags.runFlags)
	if err != nil {
		return err
	}
	defer inventory.CloseHosts(o.Hosts)
	if err := m.noteOutdated(ctx, o); err != nil {
		return err
	}
	if err := m.noteSuperseded(ctx, o); err != nil {
		return err
	}
	if err := m.checkCanBegin(ctx, m.flags.runFlags); err != nil || m.yes || m.dryRun || !m.midway() {
		return err
	}
	if run, err := rollout.Load(m.inv.FS(), m.inv.State); err != nil || run.Halfway() {
		return err // nothing may refuse a run that would bring a member back
	}
	o.Out = nil
	o.Member = m.flags.member
	if _, err := rollout.Preview(ctx, o); err != nil {
		return m.refused(err)
	}
	return nil
}

// draft makes the plan without writing to any host. There is none if an earlier run is to be resumed.
func (m *migration) draft(ctx context.Context) (p proposal, resumes bool, err error) {
	if m.midway() {
		return p, true, nil
	}
	if m.to != nil {
		if err := m.fetchReleases(ctx); err != nil || m.to.reached {
			p.plan.To = "etcd " + m.to.version.String()
			p.plan.From = p.plan.To
			return p, false, err
		}
	}
	inv := *m.inv
	v := m.verb
	v.inv = &inv
	v.dryRun = true
	v.Call = &runcli.Call{Stderr: io.Discard} // the plan says that the trial comes later
	if err := m.useTarget(ctx, &v); err != nil {
		return p, false, err
	}
	v.Call = m.Call
	o, err := v.runOptions(m.flags.runFlags)
	if err != nil {
		return p, false, err
	}
	defer inventory.CloseHosts(o.Hosts)
	pinned, err := v.unfinished()
	if err == nil && pinned {
		o.Anew, err = rollout.Overtaken(ctx, o)
		resumes = !o.Anew
	}
	if err != nil || resumes {
		return p, resumes, err
	}
	o.Compared = probe.Compared{}
	flags := m.flags
	flags.ask = m.consentPrompt(ctx) // only now: the plan is made again after the rehearsal
	p, err = v.propose(ctx, o, flags)
	p.local = v.chosenTarget
	m.manual, m.findings = v.manual, v.findings
	return p, false, err
}

// useTarget puts the programs of the route on the hosts, for v, which is m.verb or a dry run of it.
func (m *migration) useTarget(ctx context.Context, v *verb) error {
	if m.to != nil {
		return v.installRoute(ctx, m.to)
	}
	return v.useBinary(ctx, *m.flags.binary)
}

// confirmResume asks before an earlier run goes on to restart members.
func (m *migration) confirmResume(ctx context.Context) (bool, error) {
	run, err := rollout.Load(m.inv.FS(), m.inv.State)
	if err != nil {
		return false, err
	}
	remaining := run.Remaining()
	if len(remaining) == 0 || m.dryRun { // apply verifies the result, or lists the remaining steps
		return true, nil
	}
	rest := untilFinish(run.Plan)
	rest.Steps = lists.Filter(rest.Steps, func(s plan.Step) bool { return !run.Progress.Done[s.ID] })
	m.emitPlan(rest)
	_, _ = fmt.Fprintf(m.prose(), "%s: resuming the %s from %s to %s; not yet %sd: %s\n",
		m.inv.Cluster, m.terms().noun, run.Plan.From, run.Plan.To, m.terms().verb, strings.Join(remaining, ", "))
	return true, m.confirm(ctx, m.terms().question)
}

// endDryRun follows the plan of a dry run.
func (m *migration) endDryRun(p plan.Plan) error {
	_, _ = fmt.Fprintf(m.prose(), "This was a dry run: nothing was changed, and %s was not tried on the hosts.\n",
		m.terms().target)
	report := m.dryRunReport()
	if m.events {
		m.reportWithoutRun(p, resultDryRun, report)
	}
	return m.conclude(report)
}

// confirm returns a refusal unless the operator agrees to the plan.
func (m *migration) confirm(ctx context.Context, action string) error {
	refuse := func(text string) error { return command.Exit{Code: command.CodeBlocked, Text: text} }
	switch ask := m.Prompt(ctx); {
	case m.yes:
	case m.events:
		return refuse("not confirmed; no host was changed. With -o json, add --yes")
	case ask == nil:
		return refuse("not confirmed; no host was changed. Without a terminal, add --yes")
	case !ask(action + " " + m.flags.subject(m.inv.Cluster) + " now?"):
		return refuse(`the answer was not "yes"; no host was changed`)
	}
	return nil
}

// showNext prints the commands that can follow, each ready to be copied.
func (m *migration) showNext(ctx context.Context, s rollout.Summary) {
	run, _ := rollout.Load(m.inv.FS(), m.inv.State) // apply has just read it
	forward := rollout.Command(m.file, "finish").String() + "     # when you trust the result; "
	switch {
	case len(run.Remaining()) > 0:
		forward = m.again.String() + "   # " + m.terms().verb + "s the other members"
	case s.Held != nil:
		forward += "removes the version pin"
	default:
		forward = rollout.Command(m.file, "status").String()
	}
	fmt.Fprintf(m.Stdout, "\nnext:    %s\n", forward)
	back := []string{"rollback"}
	if s.Result == rollout.Ended { // until then the cluster version has not risen
		back = rollout.RollbackWords(run.Plan)
	}
	if m.showOriginal(run.Plan) || back == nil || onlyRevives(run.Plan) {
		return
	}
	fmt.Fprintf(m.Stdout, "  or:    %s   # goes back to %s\n", rollout.Command(m.file, back...), s.From)
	switch login := m.inv.Members[0].Host.SSH; {
	case rollout.NeedsDirectory(ctx, m.inv, run.Plan):
		fmt.Fprintln(m.Stdout, "Keep this directory: a rollback needs it, because the hosts have no record of the upgrade.")
	case login != "":
		selection := m.source.flags(connflag.ClusterName, connflag.Endpoints)
		anywhere := rollout.Command("", back...).With("--"+connflag.SSH, login).With(selection...)
		fmt.Fprintf(m.Stdout, "Anyone with SSH access can roll back, without this directory: %s\n", anywhere)
	default:
		fmt.Fprintln(m.Stdout, "To roll back from another directory, run 'theseus upgrade init' there first.")
	}
}
