package retire

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/backupservice"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/commands/cluster/startstop"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/runner"
)

// Destroy is `theseus cluster destroy`.
var Destroy = frame.Command{
	Name:  "destroy",
	Args:  "NAME",
	Short: "take a last backup, and remove a created cluster from its hosts",
	Long: `NAME must be the cluster's name in the inventory. The command takes a verified backup, stops
the members, and removes the backup service and what 'theseus cluster create' has installed.
The data stays on the hosts, and the inventory, the CAs and the archive stay where they are, so
'theseus cluster restore --hosts' can bring the cluster back.`,
	Example: "theseus cluster destroy prod -f prod/cluster.yaml",
	Leftover: func(run *frame.Run) string {
		if !run.Reached(kindService) && !run.Reached(kindUninstall) {
			return ""
		}
		return "the cluster stays down and partly removed: 'theseus cluster destroy --no-backup' removes the rest"
	},
	New: func(flags *pflag.FlagSet) frame.Job {
		j := &destroyJob{flags: flags}
		flags.BoolVar(&j.deleteData, "delete-data", false, "also delete the members' data directories")
		flags.BoolVar(&j.noBackup, "no-backup", false, "take no last backup, as for a cluster without a quorum")
		flags.StringSliceVar(&j.gone, "gone", nil, "leave out the member `NAME`, whose host is lost; repeatable")
		flags.StringSliceVar(&j.hosts, "host", nil,
			"also clean the former host at `ADDRESS`, whose member has no record of its removal; repeatable")
		return j
	},

	Diagnoses: frame.HostsWorkOrGone,
}

type destroyJob struct {
	flags                *pflag.FlagSet
	name                 string
	deleteData, noBackup bool
	gone, hosts          []string
	undo                 startstop.UndoStop
}

// Request implements frame.Job.
func (j *destroyJob) Request(args []string) ([]string, error) {
	if len(args) != 1 {
		return nil, errors.New("give the name of the cluster, as its inventory has it")
	}
	j.name = args[0]
	gone := lists.Map(slices.Sorted(slices.Values(j.gone)), func(name string) string { return "--gone=" + name })
	hosts := lists.Map(slices.Sorted(slices.Values(j.hosts)), func(host string) string { return "--host=" + host })
	return slices.Concat(args, frame.Words(j.flags, "delete-data", "no-backup"), gone, hosts), nil
}

func (j *destroyJob) fate() provision.DataFate {
	if j.deleteData {
		return provision.DeleteData
	}
	return provision.KeepData
}

// Plan implements frame.Job.
func (j *destroyJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	inv := env.Inventory
	if j.name != inv.Cluster {
		return p, verdict.Refuse(advice.Action("check which inventory you mean"), "%s describes cluster %s, not %s",
			env.File, inv.Cluster, j.name)
	}
	for _, host := range j.hosts {
		if len(recordedAt(inv, host)) == 0 {
			return p, verdict.Refuse(advice.Action("correct the address"), "--host %q is no recorded former host", host)
		}
	}
	all, err := j.findAll(ctx, env, &p)
	if err != nil {
		return p, err
	}
	former := j.findAllFormer(ctx, env, &p, all)
	hasService := backupservice.EndsWithCluster(ctx, env)
	if len(all) == 0 && !hasService {
		p.Summary = []string{"Remove what is left of cluster " + j.name + " on its former hosts."}
		if err = cmp.Or(former.addTo(&p, j.fate()), p.SetData(all)); len(p.Steps) == 0 {
			p.Summary = []string{"No host has a member of cluster " + j.name + ": nothing to do."}
		}
		return p, err
	}
	p.Summary = []string{"Destroy cluster " + j.name + "."}
	p.AcceptOutage("the cluster stops serving for good")
	if err := j.planBackup(ctx, env, &p, all); err != nil {
		return p, err
	}
	p.Add(frame.Step{Kind: kindStop, Why: "stop all members", Recheck: true})
	if s := inv.BackupService; hasService {
		if _, err := inventory.Prepare(inv, env.File, backupservice.Unlist); err != nil {
			return p, err
		}
		p.Add(frame.Step{Kind: kindService, Why: "remove the backup service from " + backupservice.Where(s.Login())})
	}
	for _, m := range all {
		m.addUninstall(&p, j.fate())
	}
	if err := former.addTo(&p, j.fate()); err != nil {
		return p, err
	}
	p.After = []advice.Next{
		advice.Actionf("keep %s, the CAs and the archive for as long as you may want to restore the cluster", env.File),
	}
	return p, p.SetData(all)
}

// findAll returns the members that are installed. It refuses a host that it cannot examine, unless that is gone.
func (j *destroyJob) findAll(ctx context.Context, env *frame.Env, p *frame.Plan) ([]installed, error) {
	entries := env.Inventory.Members
	for _, name := range j.gone {
		if _, listed := env.Inventory.Member(name); !listed {
			return nil, verdict.Refuse(advice.Action("correct the name"), "--gone %q names no member of the inventory",
				name)
		}
	}
	all, errs := make([]installed, len(entries)), make([]error, len(entries))
	wait.Each(len(entries), func(i int) { all[i], errs[i] = find(ctx, env, entries[i]) })
	var unread, causes []string
	for i, err := range errs {
		switch name := entries[i].Name; {
		case err == nil:
		case slices.Contains(j.gone, name) && !survey.AskEndpoint(ctx, env.Inventory, entries[i].Endpoint).Responds():
			all[i].Claim = ""
			p.LeaveOut(name, name+" is left as it is: "+remote.OneLine(err))
		case errors.As(err, new(*frame.Refusal)):
			return nil, err
		default:
			unread = append(unread, name)
			causes = append(causes, name+": "+remote.OneLine(err))
		}
	}
	if unread != nil {
		return nil, verdict.Refuse(reachOrLeaveOut(unread), "cannot examine %s", strings.Join(causes, "; "))
	}
	return lists.Filter(all, func(m installed) bool { return m.Claim != "" }), nil
}

// reachOrLeaveOut is the next step for all hosts that cannot be examined, so that one more attempt is enough.
func reachOrLeaveOut(names []string) advice.Next {
	reach := advice.Action("make its host reachable")
	leave := advice.Whenf("if that is lost and the member is down, %s", frame.AddGone(names...))
	if len(names) > 1 {
		reach = advice.Action("make their hosts reachable")
		leave = advice.Whenf("if they are all lost and the members are down, %s", frame.AddGone(names...))
	}
	return advice.Cases(reach.As(advice.RestoreLogin, names...), leave.If(advice.HostLost, names...))
}

// regainQuorum passes the lost hosts on to the recovery that it may advise, which would refuse without them.
func (j *destroyJob) regainQuorum(judge safety.Judge) advice.Next {
	return judge.RegainQuorum().MapCommands(func(command advice.Next) advice.Next {
		if command != judge.Command("recover") {
			return command
		}
		return command.With(frame.AddGone(j.gone...).Args()...)
	})
}

// checkComplete refuses an inventory that would leave a member running.
func checkComplete(judge safety.Judge) error { return judge.May(safety.ChangeAll | safety.ShutDown) }

var noBackup = advice.Again("add --no-backup", "--no-backup")

func (j *destroyJob) planBackup(ctx context.Context, env *frame.Env, p *frame.Plan, all []installed) error {
	skip := advice.Whenf("to destroy it without a last backup, %s", noBackup)
	judge, err := env.Look(ctx)
	if err := checkComplete(judge); err != nil {
		return err
	}
	j.warnOfRemoved(p, env.Inventory, judge, all)
	switch _, serves := judge.Serving(); {
	case j.noBackup && j.deleteData:
		p.Warnings = append(p.Warnings, "the data is DELETED, and no last backup is taken")
		return nil
	case j.noBackup:
		p.Warnings = append(p.Warnings, "no last backup is taken")
		return nil
	case env.Inventory.Backup.Archive == "":
		return verdict.No("the inventory has no archive", advice.Cases(advice.Action("set backup.archive"), skip))
	case !serves && !j.deleteData && len(all)+len(j.gone) < len(env.Inventory.Members):
		return verdict.Refuse(advice.Stepsf("to remove the rest and keep the data on the hosts, %s", noBackup),
			"no backup can be taken: the cluster is down and partly removed")
	case !serves:
		return verdict.Refuse(advice.Cases(j.regainQuorum(judge), skip), "no backup can be taken: %v",
			cmp.Or(err, errors.New(survey.Troubles(judge.Views))))
	case j.deleteData:
		p.Warnings = append(p.Warnings, "the data is DELETED, so stop the clients first: the last backup lacks later writes")
	}
	archive := env.Inventory.Backup.Archive
	p.Add(frame.Step{Kind: kindBackup, Why: "take a last backup in " + archive, Recheck: true})
	return backupservice.CheckLastBackup(ctx, env, noBackup)
}

// warnOfRemoved warns of deleting the data of members that the inventory lists and the cluster does not.
func (j *destroyJob) warnOfRemoved(p *frame.Plan, inv *inventory.Inventory, judge safety.Judge, all []installed) {
	for _, m := range all {
		entry, _ := inv.Member(m.Name)
		if old := (formerMember{Entry: entry, Installed: m}); old.hasLeft(judge) {
			old.warnOfLostWrites(p, j.fate())
		}
	}
}

// Do implements frame.Job.
func (j *destroyJob) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	var all []installed
	if err := run.Plan.ReadData(&all); err != nil {
		return "", err
	}
	m := lists.First(all, func(m installed) bool { return m.Name == s.Member })
	switch s.Kind {
	case kindBackup:
		return lastBackup(ctx, run, j.deleteData)
	case kindStop:
		return "stopped", stopAll(ctx, run, all...)
	case kindService:
		if run.Inventory.BackupService == nil {
			return "already done", nil
		}
		result, err := backupservice.Remove(ctx, run, run.Inventory.BackupService)
		if err != nil {
			return "", err
		}
		return result, inventory.Apply(run.Inventory, run.File, backupservice.Unlist)
	case kindFormer, backupservice.KindRemoveStrays:
		return cleanFormer(ctx, run, s, j.fate())
	case kindUninstall:
		return m.uninstall(ctx, run, j.fate())
	}
	return j.undo.Do(ctx, run, s)
}

func lastBackup(ctx context.Context, run *frame.Run, deletes bool) (string, error) {
	inv := run.Inventory
	if run.Reached(kindStop) {
		judge, _ := run.Look(ctx) // the earlier backup stands, unless the cluster serves again
		if _, serves := judge.Serving(); !serves {
			return "taken before the stop", nil
		}
	}
	if w, ok := inventory.WorldFor(inv).(inventory.BackupTaker); ok {
		return w.TakeBackup(ctx)
	}
	o, err := backup.OptionsFor(inv)
	if err != nil {
		return "", err
	}
	m, err := backup.TakeFromBest(ctx, o, func(_ context.Context, endpoint string) (*clientv3.Client, error) {
		return inv.Client(endpoint)
	})
	if err != nil {
		return "", err
	}
	gaps, err := judgeLastBackup(&m, deletes, run.Command("abandon"), run.Again())
	for _, gap := range gaps {
		err = cmp.Or(err, run.SaveGap(gap))
	}
	return m.String(), err
}

// judgeLastBackup refuses to delete data that the last backup lacks. If the data stays, that is only a gap.
func judgeLastBackup(m *manifest.Manifest, deletes bool, abandon, again advice.Next) ([]outcome.Gap, error) {
	gaps := manifest.Last{Ends: true}.Gaps(m)
	if deletes && len(gaps) > 0 {
		next := advice.Or(advice.Steps(gaps[0].Next.As(advice.FixCause), advice.Retry),
			advice.Stepsf("to delete the data without it, run %s, then %s", abandon, again.With("--no-backup")))
		return nil, verdict.Refuse(next, "the last backup is incomplete: %s", gaps[0].Why)
	}
	for i := range gaps {
		gaps[i].Next = advice.Action("keep the members' data directories, which have what the backup lacks")
	}
	return gaps, nil
}

// Destructive implements frame.Guard.
func (*destroyJob) Destructive(k frame.Kind) bool {
	return k == kindStop || k == kindUninstall || k == kindFormer
}

// Prepares implements frame.Preparer.
func (*destroyJob) Prepares(k frame.Kind) bool { return k == kindBackup }

// Requires implements frame.Guard.
func (j *destroyJob) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	switch s.Kind {
	case kindStart:
		return []runner.Precondition{startstop.CanStart(run.Env, s.Member)}
	case kindFormer:
		return stillFormer(run, false)
	case kindStop, kindUninstall:
		check := func(ctx context.Context) error { return j.checkSame(ctx, run, s.Member) }
		return []runner.Precondition{{What: "the hosts have the members that the plan shows", Check: check}}
	}
	return nil
}

// checkSame examines the host of the named member. Without a name it examines all, and the member list.
func (j *destroyJob) checkSame(ctx context.Context, run *frame.Run, name string) error {
	var all []installed
	if err := run.Plan.ReadData(&all); err != nil {
		return err
	}
	if name != "" {
		all = lists.Filter(all, func(m installed) bool { return m.Name == name })
	} else if judge, _ := run.Look(ctx); checkComplete(judge) != nil { // a stopped cluster does not respond
		return checkComplete(judge)
	}
	return cmp.Or(wait.Collect(all, func(planned installed) error {
		entry, _ := run.Inventory.Member(planned.Name)
		now, err := find(ctx, run.Env, entry)
		if err == nil && now.Claim != "" && now.Claim != planned.Claim {
			return run.Replan("%s has been set up again since the plan was made", planned.Name)
		}
		return err
	})...)
}

// Outdated implements frame.Guard. The hosts are examined again before each step that changes them.
func (*destroyJob) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Undo implements frame.Guard. Until something has been removed, it starts the members again.
func (j *destroyJob) Undo(ctx context.Context, run *frame.Run, _ frame.Ending) ([]frame.Step, error) {
	if !run.Reached(kindStop) || run.Reached(kindService) || run.Reached(kindUninstall) {
		return nil, nil
	}
	var all []installed
	err := run.Plan.ReadData(&all)
	ran := lists.Filter(all, func(m installed) bool { return m.Running })
	_, served := run.LastJudged().Serving()
	return j.undo.Steps(ctx, run, lists.Map(ran, func(m installed) string { return m.Name }), served), err
}
