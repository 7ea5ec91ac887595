package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostdata"
	"theseus/internal/ops/journal"
	"theseus/internal/ops/peercheck"
	"theseus/version"
)

// electionWait is how long planning waits for the members that respond to agree on a leader.
const electionWait = 10 * time.Second

// job is what the four commands share: the connections, and the steps.
type job struct {
	env   *frame.Env
	probe *probe
	// pending are the restarts, by member, whose changes the checks take into account.
	pending map[string]MemberRestart

	installs bool // the command gives a member new data

	votersCompared bool // by this process
	sourceChecked  bool // by this process
}

func (j *job) connect(env *frame.Env) (err error) {
	if j.probe == nil {
		j.env = env
		j.probe, err = newProbe(env.Inventory)
	}
	return err
}

// host returns a member's executor. Only a command that installs data starts pods to reach it.
func (j *job) host(name string) (executor.Executor, error) {
	x, err := j.env.Host(name)
	if j.installs {
		x = executor.ForRepair(x, executor.OneMember)
	}
	return x, err
}

// patiently bounds a short operation on a member's data or program.
func (j *job) patiently(ctx context.Context, name string) (context.Context, context.CancelFunc) {
	x, _ := j.host(name) // the operation reports the error
	return context.WithTimeout(ctx, executor.Patience(x, health.HostTimeout))
}

// Close ends the connections to the members.
func (j *job) Close() error {
	if j.probe != nil {
		j.probe.close()
	}
	return nil
}

// settledRoster returns the roster, after waiting out an election.
func (j *job) settledRoster(ctx context.Context) (roster, error) {
	for began, first := time.Now(), true; ; first = false {
		listed, found := j.probe.survey(ctx)
		r, err := newRoster(j.env.File, listed, found)
		leaderless := errors.As(err, new(noLeaderError))
		electing := (err == nil || leaderless) && slices.ContainsFunc(listed, func(v facts.Member) bool {
			// A login needs a leader, so during an election it fails with a server's error or times out.
			loginFails := v.Cause == facts.NoLeader || v.Cause == facts.ServerError || v.Cause == facts.LoginRequired
			return loginFails || (v.Err == "" && (leaderless || v.Leader != r.Leader.ID))
		})
		if again := first && leaderless || electing && time.Since(began) < electionWait; !again {
			return r, err
		}
		if err := health.Pause(ctx, health.PollEvery); err != nil {
			return r, err
		}
	}
}

// define reads a member's definition and the state of its data directory from its host.
func (j *job) define(ctx context.Context, name string) definition {
	d := j.readSettings(ctx, name)
	if d.HostErr == nil {
		ctx, cancel := j.patiently(ctx, name)
		defer cancel()
		d.DataErr = j.withData(ctx, name, func(dir hostdata.Dir) (err error) {
			d.Usage, err = dir.Usage(ctx)
			return err
		})
	}
	return d
}

// readSettings is define without the data directory.
func (j *job) readSettings(ctx context.Context, name string) definition {
	ctx, cancel := context.WithTimeout(ctx, health.HostTimeout)
	defer cancel()
	entry, _ := j.env.Inventory.Member(name)
	d := definition{Name: name, Endpoint: entry.Endpoint, Standby: entry.Standby}
	x, err := j.host(name)
	if err != nil {
		d.HostErr = err
		return d
	}
	state, err := x.Inspect(ctx)
	if err == nil {
		d.Running, d.State = state.Running, state
		d.Settings, err = hostdata.ReadSettings(ctx, x)
	}
	d.HostErr = err
	return d
}

// examine is define, and also finds out who else uses the data, and whether and which release would start.
func (j *job) examine(ctx context.Context, name string) definition {
	d := j.define(ctx, name)
	if d.HostErr != nil {
		return d
	}
	d.Release, d.StartErr = j.release(ctx, name), j.canStart(ctx, name)
	if d.DataErr != nil {
		return d
	}
	if !d.Running && d.Usage.Exists {
		d.Locked, d.DataErr = j.locked(ctx, name)
	}
	entry, _ := j.env.Inventory.Member(name)
	for _, other := range j.env.Inventory.Members {
		// A member on this host under another address is found by its locks, if it runs.
		sameHost := other.Name != name && other.Host.SSH == entry.Host.SSH && other.Host.Pod == entry.Host.Pod
		if sameHost && d.Usage.Shares(j.define(ctx, other.Name).Usage) {
			d.Sharers = append(d.Sharers, other.Name)
		}
	}
	return d
}

// release returns what a member's next start would run, or zero.
func (j *job) release(ctx context.Context, name string) (r peercheck.Release) {
	ctx, cancel := j.patiently(ctx, name)
	defer cancel()
	if x, err := j.host(name); err == nil {
		text, _ := executor.DefinedVersion(ctx, x) // canStart reports a program that does not run
		r.Version, _, r.Theseus = facts.ReadVersion(text)
	}
	return r
}

// locked reports whether another process has the database or the WAL of a stopped member open.
func (j *job) locked(ctx context.Context, name string) (bool, error) {
	ctx, cancel := j.patiently(ctx, name)
	defer cancel()
	unused := func() error { return j.withData(ctx, name, func(dir hostdata.Dir) error { return dir.Unused(ctx) }) }
	err := unused()
	if errors.Is(err, hostdata.ErrRunning) { // it may be the member itself, in a crash loop
		if j.readSettings(ctx, name).Running {
			return false, nil
		}
		err = unused()
	}
	if errors.Is(err, hostdata.ErrRunning) {
		return !j.readSettings(ctx, name).Running, nil
	}
	return false, err
}

// sameData reports whether all voters are known to have the same hash.
func (j *job) sameData(ctx context.Context, r roster) bool {
	views := slices.DeleteFunc(viewsOf(r.voters()), func(v facts.Member) bool { return v.Err != "" })
	c := &health.Checker{Probe: j.probe, Limits: j.env.Limits, Compared: health.Compared{}}
	for _, v := range views {
		c.Names = append(c.Names, v.Name)
	}
	_, err := c.SameData(ctx, views, func(string) bool { return false })
	return err == nil && len(c.Compared) == len(views)
}

// withData calls f with a member's data directory.
func (j *job) withData(ctx context.Context, name string, f func(hostdata.Dir) error) error {
	x, err := j.host(name)
	if err != nil {
		return err
	}
	entry, _ := j.env.Inventory.Member(name)
	dir, err := hostdata.Open(ctx, entry.Host, x)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // only a connection
	return f(dir)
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
		return p, refuse("add "+standbyKey+" to its entry, which keeps later commands from making it a voter",
			"%s does not list %s as a standby", env.File, j.name)
	}
	d := j.examine(ctx, j.name)
	r, err := j.settledRoster(ctx)
	if err != nil {
		return p, err
	}
	p, err = j.planner(r, d)
	// Members that were started empty stay at version 3.0 while one is missing, which a replacement refuses.
	replaces := j.replaces && (err == nil || r.Version.Less(version.V3_4))
	removes := err == nil && slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return s.Kind == kindMoveAside })
	if old, ok := r.voterNamed(j.name); ok && (replaces || removes) {
		warning, err := j.checkSource(ctx, r, old, d)
		if err != nil {
			return p, err
		}
		if warning != "" {
			p.Warnings = append(p.Warnings, warning)
		}
	}
	if err != nil || len(p.Steps) == 0 {
		return p, err
	}
	if err := j.precheck(ctx, r, d, p); err != nil {
		return p, err
	}
	if upgrading, _ := journal.Unfinished(env.Inventory.FS(), env.Inventory.State); upgrading { // upgrade reports its own damaged journal
		p.Warnings = append(p.Warnings, "an upgrade is unfinished, and its plan and its rollback know only the members and hosts that it began with")
	}
	return p, nil
}

// precheck refuses a plan for what its steps would learn from the hosts.
func (j *changeJob) precheck(ctx context.Context, r roster, d definition, p frame.Plan) error {
	if slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return s.Kind == kindAddLearner }) {
		if err := j.checkLearnerRoom(ctx, r, d, j.replaces); err != nil {
			return err
		}
		if err := j.acceptedAsNew(ctx, r, d); err != nil {
			return err
		}
	}
	var c change
	if err := p.ReadData(&c); err != nil {
		return err
	}
	old, _ := r.byID(uint64(c.Old))
	return j.remain(ctx, r, old, j.peers().RemainAfterRemoval)
}

// restartJob is restart.
type restartJob struct {
	job
	names         []string
	withoutQuorum bool
	flags         []string // its --set and --unset
}

// Request implements frame.Job.
func (j *restartJob) Request(args []string) ([]string, error) {
	j.names = slices.Compact(slices.Sorted(slices.Values(args)))
	if j.withoutQuorum {
		return append(slices.Clone(j.names), "--without-quorum"), nil
	}
	return j.names, nil
}

// Plan implements frame.Job.
func (j *restartJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	if err := j.connect(env); err != nil {
		return p, err
	}
	for _, name := range j.names {
		if _, ok := env.Inventory.Member(name); !ok {
			return p, refuse("use the names in "+env.File, "%s is not in the inventory", name)
		}
	}
	r, err := j.settledRoster(ctx)
	if none := (noLeaderError{}); errors.As(err, &none) {
		if err = nil; !j.withoutQuorum {
			return p, refuse(j.withoutLeader(), "%s", none.Why)
		}
	}
	if err != nil {
		return p, err
	}
	defs, leftOut := j.definitions(ctx, r)
	if j.withoutQuorum {
		p, err = planBlindRestart(r, defs)
	} else {
		r.SameData = r.hasLastSoundCopy() && j.sameData(ctx, r)
		p, err = planRestart(r, defs)
	}
	if err != nil {
		return p, err
	}
	p.Warnings = append(p.Warnings, leftOut...)
	return p, j.precheck(ctx, r, defs, p)
}

// withoutLeader is the advice when no quorum is visible.
func (j *restartJob) withoutLeader() string {
	again := slices.Concat([]string{"restart"}, j.names, j.flags)
	start := j.env.Command("start")
	if len(j.flags) > 0 {
		start += ", then " + j.env.Command(again...)
	}
	return fmt.Sprintf("if the members are stopped, run %s; if their certificates have expired, run %s; "+
		"if their data is lost, run %s",
		start, j.env.Command(append(again, "--without-quorum")...), j.env.Command("recover"))
}

// definitions reads the members to restart, and returns a warning for each that is left out.
func (j *restartJob) definitions(ctx context.Context, r roster) (defs []definition, leftOut []string) {
	for _, m := range j.env.Inventory.Members {
		if slices.Contains(j.names, m.Name) || (len(j.names) == 0 && !slices.Contains(r.Outside, m.Name)) {
			defs = append(defs, j.examine(ctx, m.Name))
		}
	}
	if len(j.names) > 0 {
		return defs, nil
	}
	return r.restartSet(defs)
}

// precheck refuses a plan for what its steps would learn from the hosts: now, for the first restart,
// and after the last. A learner that was not named is checked when the voters have been restarted.
func (j *restartJob) precheck(ctx context.Context, r roster, defs []definition, p frame.Plan) error {
	defs = slices.DeleteFunc(slices.Clone(defs), func(d definition) bool {
		m, _ := r.definedBy(d)
		return m.Learner && len(j.names) == 0
	})
	first := slices.IndexFunc(defs, func(d definition) bool { return d.Name == p.Steps[0].Member })
	if j.withoutQuorum || first < 0 {
		return nil
	}
	if err := j.acceptedAgain(ctx, r, defs...); err != nil {
		return err
	}
	if err := j.acceptedAgain(ctx, r, defs[first]); err != nil {
		return err
	}
	m, _ := r.definedBy(defs[first])
	return j.remain(ctx, r, m, j.peers().Remain)
}
