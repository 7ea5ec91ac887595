package members

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
)

// job is what the four commands share: the connections, and the steps.
type job struct {
	env   *frame.Env
	probe *survey.Probe
	// pending are the restarts, by member, whose changes the checks take into account.
	pending map[string]*MemberRestart

	installs bool // the command gives a member new data

	skipComparison *consent.Consent // of replace and remove

	votersCompared bool // by this process
	sourceChecked  bool // by this process
	kept           keptData
}

func (j *job) connect(env *frame.Env) (err error) {
	if j.probe == nil {
		j.env = env
		j.probe, err = survey.NewProbe(env.Inventory)
	}
	return err
}

// hosts reads the members' hosts. Only a command that installs data starts pods to reach it.
func (j *job) hosts() survey.Hosts {
	hosts := j.env.Hosts()
	hosts.CheckStart = j.canStart
	if j.installs {
		return hosts.ForRepair(executor.OneMember)
	}
	return hosts
}

// mayOn applies the rules that need no member list to a definition.
func (j *job) mayOn(ctx context.Context, action safety.Action, d definition) error {
	return j.env.Judge(ctx, survey.Cluster{}).MayOn(safety.Define|action, d)
}

// Close ends the connections to the members.
func (j *job) Close() error {
	if j.probe != nil {
		j.probe.Close()
	}
	return nil
}

// settledRoster returns the roster, after waiting out an election.
func (j *job) settledRoster(ctx context.Context) (roster, error) {
	r, err := newRoster(j.env.Judge(ctx, j.probe.Settled(ctx)))
	return r, cmp.Or(context.Cause(ctx), err)
}

// define reads a member's definition and the state of its data directory from its host.
func (j *job) define(ctx context.Context, name string) definition {
	return j.hosts().One(ctx, survey.Data, name)
}

// readSettings is define without the data directory.
func (j *job) readSettings(ctx context.Context, name string) definition {
	return j.disarmed(j.hosts().One(ctx, survey.Definition, name))
}

// running reports whether a member's host shows that it runs.
func (j *job) running(ctx context.Context, name string) (bool, error) {
	h := j.hosts().One(ctx, survey.Process, name)
	return h.Running, h.StateErr
}

// examine is define, and also finds out who else uses the data, and whether and which release would start.
func (j *job) examine(ctx context.Context, name string) definition {
	return j.disarmed(j.hosts().One(ctx, survey.Program, name))
}

// disarmed returns a definition without force-new-cluster if a pending edit removes that. A start is not checked
// with it, but with [job.define], which shows whether the edit was made.
func (j *job) disarmed(d definition) definition {
	if slices.ContainsFunc(j.restartOf(d.Name).Changes, setting.Change.Disarms) {
		d.Settings.ForceNewCluster = false
	}
	return d
}

// sameData reports whether all voters are known to have the same hash.
func (j *job) sameData(ctx context.Context, r roster) bool {
	views := safety.Answering(survey.ViewsOf(r.Voters()))
	c := &health.Checker{Probe: j.probe, Limits: j.env.Limits, Names: health.Names(views), Compared: probe.Compared{}}
	_, err := c.SameData(ctx, views, func(string) bool { return false })
	return err == nil && len(c.Compared) == len(views)
}

// changeJob is replace, add or remove.
type changeJob struct {
	job
	planner func(roster, definition) (frame.Plan, error)
	name    string

	replaces bool
	standby  bool // --standby
}

// Request implements frame.Job.
func (j *changeJob) Request(args []string) ([]string, error) {
	if len(args) != 1 || args[0] == "" {
		return nil, errors.New("give the name of one member")
	}
	j.name = args[0]
	return args, nil
}

// Plan implements frame.Job.
func (j *changeJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	if err := j.connect(env); err != nil {
		return p, err
	}
	if j.standby && !env.Inventory.IsStandby(j.name) {
		return p, refuse(
			advice.Actionf("add %s to its entry, which keeps later commands from making it a voter", standbyKey),
			"%s does not list %s as a standby", env.File, j.name)
	}
	d := j.examine(ctx, j.name)
	r, err := j.settledRoster(ctx)
	if err != nil {
		return p, err
	}
	r.Upgrading = upgrading(env)
	p, err = j.planner(r, d)
	// Members that were started empty stay at version 3.0 while one is missing, which a replacement refuses.
	replaces := j.replaces && (err == nil || r.Version.Less(version.V3_4))
	removes := err == nil && slices.ContainsFunc(p.Steps, ofKind(kindMoveAside))
	if old, ok := r.VoterNamed(j.name); ok && (replaces || removes) {
		if err := j.checkSource(ctx, r, old, d); err != nil {
			return p, err
		}
		if p.Accepts.Uncompared = j.skipComparison.Given(); p.Accepts.Uncompared {
			p.Warnings = append(p.Warnings, "the data of "+d.Name+" is not compared with that of the others")
		}
	}
	if err != nil || len(p.Steps) == 0 {
		return p, err
	}
	if err := j.precheck(ctx, r, d, p); err != nil {
		return p, err
	}
	if err := j.planJoinOnly(ctx, &p, d); err != nil {
		return p, err
	}
	if !j.installs {
		planDisable(env, &p, j.name)
	}
	auth, warnings := survey.KeptAuth(ctx, env.Inventory, r.Cluster)
	p.Result.Auth = auth
	p.Warnings = append(p.Warnings, warnings...)
	if upgrading, _ := journal.Unfinished(env.Inventory.FS(), env.Inventory.State); upgrading { // upgrade reports its own damaged journal
		p.Warnings = append(p.Warnings, "an upgrade is unfinished, and its plan and its rollback know only the members and hosts that it began with")
	}
	return p, nil
}

// precheck refuses a plan for what its steps would learn from the hosts.
func (j *changeJob) precheck(ctx context.Context, r roster, d definition, p frame.Plan) error {
	if slices.ContainsFunc(p.Steps, ofKind(kindAddLearner)) {
		if err := j.checkLearnerRoom(ctx, r, d, j.replaces); err != nil {
			return err
		}
		if err := j.acceptedAsNew(ctx, r, d); err != nil {
			return j.explainLoopback(ctx, r, d, err)
		}
	}
	old, _ := r.ByID(uint64(p.Result.Removed))
	return j.remain(ctx, r, old, j.env.Peers().RemainAfterRemoval)
}
