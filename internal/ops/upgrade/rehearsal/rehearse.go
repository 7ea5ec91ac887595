package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/base/platform"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/etcd/secret"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/storehash"
	"theseus/internal/storage/vfs"
)

// Options say what is rehearsed. The zero value of all but Inventory works.
type Options struct {
	Inventory *inventory.Inventory
	Backup    string        // ID of one in the archive; empty: one is taken and proven now
	From      string        // the program that the copies start with; empty: the members' own
	To        string        // the target's program on this machine; empty: the inventory's
	Dir       string        // where the scratch cluster's directory is made; empty: the system's place for such
	WithLog   bool          // a learner joins the cluster for a while, so that the copies have its log
	Peer      inventory.TLS // what that learner shows the members; empty: the files of a member on this machine
	TakeOver  bool          // that learner joins even if another run has the cluster's lock
	Joining   func()        // called before that learner joins; may be nil
	Keep      bool          // leave the scratch cluster's files for a person to look at
	Out       io.Writer
	Format    string // text (default), live or json
}

// Rehearsal is what came of one.
type Rehearsal struct {
	Cluster     string           `json:"cluster"`
	From        string           `json:"from"`
	To          string           `json:"to"`
	Backup      string           `json:"backup,omitempty"`
	Steps       int              `json:"steps"`
	Members     []Member         `json:"members,omitempty"`
	Log         *offline.Log     `json:"log,omitempty"`     // the cluster's own, that the copies began with
	Unlike      []string         `json:"unlike,omitempty"`  // in what the copy is not like the cluster
	Felt        []string         `json:"clients,omitempty"` // by clients, as must be expected
	Remarks     []plan.Remark    `json:"findings"`          // of check, on the real cluster
	Predictions []Prediction     `json:"predictions"`
	Run         *rollout.Summary `json:"run,omitempty"`
	Back        string           `json:"back,omitempty"` // the member that was taken back and forth, or why none was
	Load        *LoadResult      `json:"load,omitempty"`
	V2          string           `json:"v2,omitempty"` // what was verified of the v2 API
	Wall        float64          `json:"wall"`         // seconds
	Kept        string           `json:"kept,omitempty"`
	Untried     []string         `json:"-"` // the part of NotChecked that depends on the cluster and the plan
	Passed      bool             `json:"passed"`
	outcome.Report
}

// Prediction is a failure that the copy met and the real cluster would.
type Prediction struct {
	Step  string   `json:"step"`
	Seen  string   `json:"seen"`
	Log   []string `json:"log,omitempty"`
	Means string   `json:"means"` // for production

	unknown bool // the check could not be made, so production may be fine
}

// rehearsal is one under way.
type rehearsal struct {
	o     Options
	res   Rehearsal
	facts plan.Facts
	steps []plan.Step // of the copy's plan
	dir   string      // for all of its files
	s     *scratch
	m     manifest.Manifest

	account account
	target  inventory.Program   // on this machine
	hops    []inventory.Program // likewise
	local   []string            // files that may be hops

	brief bool // see [BeforeRun]
}

// Rehearse carries the plan out on a copy of the cluster: made from a backup, on
// loopback addresses of this machine, with the same number of members, names, programs
// and flags as far as those transfer, and under load. The real cluster is read and
// nothing else. An error means that there was no rehearsal; what the copy met is in the
// predictions. Whatever was made is gone when it returns, unless it was to be kept.
func Rehearse(ctx context.Context, o Options) (Rehearsal, error) {
	if err := Possible(); err != nil {
		return newResult(o), err
	}
	hosted := !slices.ContainsFunc(o.Inventory.Members, func(m inventory.Member) bool { return m.Host.Kind == "" })
	f, err := gather.All(ctx, o.Inventory, hosted)
	if err != nil {
		return newResult(o), err
	}
	f.GarbleV2 = true // only the copy's keys are at stake
	return (&rehearsal{o: o, facts: f}).run(ctx)
}

// Possible returns an [ErrSkipped] if this operating system cannot run a rehearsal.
func Possible() error {
	if platform.Linux {
		return nil
	}
	return fmt.Errorf("%w: it runs the members' programs here, and %w: run it on a Linux machine",
		ErrSkipped, platform.ErrNotLinux)
}

func newResult(o Options) Rehearsal {
	return Rehearsal{Cluster: o.Inventory.Cluster, Predictions: []Prediction{}, Remarks: []plan.Remark{}}
}

// BeforeRun is the rehearsal that precedes an upgrade. It uses the facts and the backup that the caller has, and tries
// only what can differ: one copy may stand for all members (see [Copies]), and a rollback is tried only if it needs no
// downgrade. programs are files on this machine that may serve as hops.
func BeforeRun(ctx context.Context, o Options, f plan.Facts, taken manifest.Manifest, programs ...string) (Rehearsal, error) {
	return (&rehearsal{o: o, facts: f, m: taken, local: programs, brief: true}).run(ctx)
}

func (r *rehearsal) run(ctx context.Context) (_ Rehearsal, err error) {
	o := r.o
	r.res = newResult(o)
	if err := Possible(); err != nil {
		return r.res, err
	}
	if r.facts.Target == (plan.Target{}) {
		return r.res, errors.New("there is no target to rehearse: set target in the inventory")
	}
	if r.o.Out == nil {
		r.o.Out = io.Discard
	}
	began := time.Now()
	pinned := r.facts
	pinned.Hold = true // the default of apply
	p, findings := rollout.Evaluate(pinned)
	r.res.From, r.res.To, r.res.Steps = p.From, p.To, len(p.Steps)
	r.res.Remarks = append(r.res.Remarks, findings...)
	if len(p.Steps) == 0 { // blocked, or nothing to do
		return concluded(r.res), nil
	}
	if o.WithLog {
		if err := MayLearn(r.facts); err != nil {
			return r.res, err
		}
	}
	if r.dir, err = os.MkdirTemp(cmp.Or(o.Dir, TempDir(r.facts.Members)), scratchPrefix); err != nil {
		return r.res, fmt.Errorf("create a directory for the temporary cluster: %w", err)
	}
	guard, err := watch(r.dir, o.Keep)
	if err != nil {
		return r.res, errors.Join(err, os.Remove(r.dir))
	}
	defer func() { err = cmp.Or(err, guard.dismiss(r.res.Kept != "")) }()
	if err := r.open(ctx); err != nil {
		return r.res, err
	}
	if !o.Keep {
		defer r.s.removeDatabases()
	}
	defer func() { err = cmp.Or(err, r.s.close()) }()
	if o.Keep {
		r.res.Kept = r.s.dir
	}
	if err := r.perform(ctx); err != nil {
		return r.res, err
	}
	r.res.Wall = time.Since(began).Seconds()
	return concluded(r.res), nil
}

// say writes one line of progress.
func (r *rehearsal) say(format string, args ...any) {
	if r.o.Format != "json" {
		_, _ = fmt.Fprintf(r.o.Out, format+"\n", args...)
	}
}

// open takes the backup and makes the copy.
func (r *rehearsal) open(ctx context.Context) error {
	old, err := r.findPrograms(ctx)
	if err != nil {
		return err
	}
	tls, err := seal(ctx, r.o.Inventory, r.facts)
	if text := tls.difference(err); text != "" {
		r.unlike("%s", text)
	}
	members, err := copies(r.facts, old, tls)
	if err != nil {
		return err
	}
	if r.brief && Copies(r.facts.Members, r.dir) < len(members) {
		members = members[:1]
		r.unlike("one copy stands for all members, which have the same release and settings")
		r.res.Untried = append(r.res.Untried, "connections between members")
		if tls.members[members[0].Name]["cert-file"] != nil {
			r.res.Untried = append(r.res.Untried, "the other members' certificates")
		}
	}
	if r.m, err = r.backup(ctx); err != nil {
		return err
	}
	r.res.Backup = r.m.ID
	r.res.Members = lists.Map(members, func(m Member) Member {
		m.Flags = secret.Args(m.Flags)
		return m
	})
	r.say("backup      %s", r.m.String())
	fill := func(s *scratch) error { return s.restore(ctx, r.o.Inventory.ArchiveURL(), r.m.ID) }
	if r.o.WithLog {
		fill = func(s *scratch) error { return r.learn(ctx, s) }
	}
	if r.s, err = r.makeScratch(members, tls, fill); err != nil {
		return err
	}
	for i, m := range r.s.members {
		r.say("copy        %s: %s on %s%s", m.Name, m.Program, m.addr.ip, withFlags(m))
		for _, l := range m.LeftOut {
			if i == 0 || !slices.Equal(m.LeftOut, r.s.members[0].LeftOut) {
				r.say("            omitted %s", l)
			}
		}
	}
	for _, m := range r.facts.Members {
		if m.Err != "" {
			r.unlike("%s is down in production but running in the copy", m.Name)
		}
		if err := tls.strange(r.facts, m); err != nil {
			r.predict("certificates", m.Name+": "+remote.OneLine(err), nil, "upgraded members would refuse to connect to "+m.Name+": add the host of its peer URL to its peer certificate")
		}
		if m.Learner {
			r.unlike("%s is a learner in production but a voter in the copy", m.Name)
		}
	}
	return nil
}

func withFlags(m Member) string {
	if m.file != "" {
		return ", with its configuration file"
	}
	if len(m.Flags)+len(m.env) == 0 {
		return ""
	}
	return ", with " + strings.Join(secret.Args(slices.Concat(m.env, m.Flags)), " ")
}

func (r *rehearsal) unlike(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.res.Unlike = append(r.res.Unlike, text)
	r.say("differs     %s", text)
}

// backup takes one, or looks at the one that was named, unless the caller has just taken one.
func (r *rehearsal) backup(ctx context.Context) (manifest.Manifest, error) {
	if r.m.ID != "" {
		return r.m, nil
	}
	archive := r.o.Inventory.ArchiveURL()
	if r.o.Backup == "" || archive == "" { // TakeBackup says how to add an archive
		return rollout.TakeBackup(ctx, r.o.Inventory, nil, nil)
	}
	return backup.Verify(ctx, archive, r.o.Backup)
}

// perform brings the copy up, walks the plan under load, and looks at what became of
// the data. An error is an interruption, or a fault of the rehearsal itself.
func (r *rehearsal) perform(ctx context.Context) error {
	progress.Note(ctx, "starting the copy")
	unlike, err := r.s.start(ctx, health.ClusterVersion(r.facts.Members))
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		name, _ := r.s.ended(ctx)
		step, means := "restore", "a cluster restored from this backup does not start, so the backup is no rollback path; check the log first"
		if r.o.WithLog {
			step, means = "log", "the members' current version cannot start from their own Raft log: do not restart any member until you know why"
		}
		report := r.predict
		if name == "" {
			report, means = r.doubt, "no member of the copy has exited, so this machine may be too busy; if it is not, "+means
		}
		report(step, remote.OneLine(err), r.s.checker(nil).LastLines(cmp.Or(name, r.s.members[0].Name)), means)
		return nil
	}
	if unlike != "" {
		r.unlike("%s", unlike)
	}
	if r.facts.Target.DropsV2() && probe.AtEtcd2(ctx, r.s.inv) { // v2 clients would block the removal of the keys
		r.unlike("the copy had no load: etcd 2 has only the v2 API, which the target lacks")
		if r.walk(ctx) && ctx.Err() == nil {
			r.judgeData(ctx)
		}
		return context.Cause(ctx)
	}
	end, err := r.startClients(ctx)
	if err != nil {
		return err
	}
	healthy := r.walk(ctx)
	if ctx.Err() != nil {
		_, _ = end(ctx) // it only stops the clients now
		return context.Cause(ctx)
	}
	r.judgeLoad(ctx, end)
	if healthy {
		r.judgeData(ctx)
		r.judgeV2(ctx)
	}
	return nil
}

// walk is the plan, and one member back and forth. It tells whether the copy is whole.
func (r *rehearsal) walk(ctx context.Context) bool {
	f, compared, err := r.s.check(ctx)
	if err != nil {
		r.predict("check", remote.OneLine(err), nil, "the same check would fail in production, before any change")
		return true
	}
	f.Scratch, f.Hold = true, true
	f.ViaTheseus = r.facts.ViaTheseus
	f.RemoveV2 = r.facts.RemoveV2
	p, remarks := plan.Make(f)
	if plan.Blocked(remarks) {
		for _, m := range remarks {
			if m.Severity == finding.Block {
				r.blocked(m)
			}
		}
		return true
	}
	if len(p.Steps) == 0 { // as when only the end of a hold is left to do: no restored cluster is held
		r.res.Back = "nothing is left to do on the copy"
		r.say("%s", r.res.Back)
		return true
	}
	p = rollout.WithFinish(p)
	r.steps = p.Steps
	r.say("")
	o := rollout.RunOptions{Inventory: r.s.inv, Hosts: r.s.hosts, Plan: p, Dir: r.s.inv.State, File: r.s.file(), Limits: f.Limits,
		Out: r.o.Out, Format: r.o.Format, Yes: true, Compared: compared, Scratch: true}
	progress.Note(ctx, "upgrading the copy")
	sum, err := rollout.Run(ctx, o)
	r.res.Run = &sum
	if !r.went(ctx, p, err) {
		return false
	}
	if !r.backAndForth(ctx, p, o) {
		return false
	}
	if sum.Held == nil {
		return true
	}
	progress.Note(ctx, "removing the copy's version pin, and comparing its data with the backup")
	r.say("\nremoving the version pin")
	o.Finish = true
	end, err := rollout.Run(ctx, o)
	sum.Result, sum.Held, sum.Stop = end.Result, end.Held, end.Stop // the figures stay those of the upgrade
	return r.went(ctx, p, err)
}

// blocked reports a finding that blocks the copy's plan, although production's own plan is not blocked.
func (r *rehearsal) blocked(m plan.Remark) {
	seen := m.Code + ": " + m.Why
	if m.Code == finding.TargetUnknown.String() {
		r.doubt("plan", seen, nil, "the target does not print its version on this machine, which may be too busy or unable to run it")
		return
	}
	r.predict("plan", seen, nil, "the plan for the copy is blocked: "+m.Mend)
}

// backAndForth takes the member that was moved first back and moves it again, if there
// is a rollback path other than the backup at the step where apply stops.
func (r *rehearsal) backAndForth(ctx context.Context, p plan.Plan, o rollout.RunOptions) bool {
	first := slices.IndexFunc(p.Steps, func(s plan.Step) bool { return s.Kind == plan.Swap })
	last := len(p.Steps) - 1
	if r.res.Run.Held != nil {
		last = slices.IndexFunc(p.Steps, func(s plan.Step) bool { return s.Kind == plan.Release }) - 1
	}
	switch end := p.Steps[last].WayBack; {
	case first < 0:
		r.res.Back = "the plan replaces no member"
		return true
	case len(r.s.members) == 1 && p.Steps[first].Target.Theseus && !r.facts.Target.Theseus:
		r.skipRollback("not tested: the only member would go back to Theseus, which raises the cluster version")
		return true
	case r.brief && end == plan.LowerFirst:
		r.skipRollback("not tested, because it needs a downgrade; 'theseus upgrade rehearse' tests it")
		return true
	case end != plan.SwapBack && end != plan.LowerFirst:
		r.skipRollback("not tested, because after this plan the rollback path is: " + rollout.WayText(p.Steps, end))
		return true
	}
	name := p.Steps[first].Member
	progress.Note(ctx, "rolling one member of the copy back, and upgrading it again")
	r.say("\nrolling %s back, then upgrading it again", name)
	_, err := rollout.Rollback(ctx, o, name)
	if !r.went(ctx, p, err) {
		return false
	}
	o.Plan = plan.Plan{}
	_, err = rollout.Run(ctx, o)
	if !r.went(ctx, p, err) {
		return false
	}
	r.res.Back = name
	return true
}

func (r *rehearsal) skipRollback(why string) {
	r.res.Back = why
	r.res.Untried = append(r.res.Untried, "the rollback")
	r.say("%s", why)
}

// went turns the end of a run into a prediction. It tells whether the run went well.
func (r *rehearsal) went(ctx context.Context, p plan.Plan, err error) bool {
	var stop *runner.Stop
	switch {
	case err == nil || ctx.Err() != nil:
		return err == nil
	case !errors.As(err, &stop):
		r.predict("run", remote.OneLine(err), nil, "the upgrade would fail at the same point in production")
		return false
	}
	step := rollout.ByID(p.Steps, nil)[stop.Step]
	name := cmp.Or(stop.Step, "run")
	if step.ID != "" {
		name += " (" + step.Text() + ")"
	}
	r.predict(name, stop.What, stop.Seen, meaning(step, stop))
	return false
}

// meaning is what a failed step would be in production.
func meaning(s plan.Step, stop *runner.Stop) string {
	switch s.Kind {
	case plan.Stage:
		return "the target does not run; nothing would have been changed"
	case plan.Gate, plan.MoveLeader:
		return "the upgrade would stop before changing " + s.Member + ", with all members running"
	case plan.Stop:
		return "the upgrade would end without having stopped " + s.Member + "; the tool never kills a member"
	case plan.Swap, plan.Start, plan.Ready:
		undone := "it could not be rolled back automatically"
		if stop.Undid != "" {
			undone = "undone: " + stop.Undid
		}
		return fmt.Sprintf("%s would be down while the other members keep quorum; %s", s.Member, undone)
	case plan.AwaitVersion, plan.Lower:
		return "all members would be running, between two versions, with this rollback path: " + rollout.Ways[s.WayBack]
	}
	return "the upgrade would stop at this step; " + cmp.Or(stop.Undid, "nothing would be undone")
}

func (r *rehearsal) predict(step, seen string, log []string, means string) {
	r.res.Predictions = append(r.res.Predictions, Prediction{Step: step, Seen: seen, Log: log, Means: means})
}

// doubt records a failure that may lie in this machine rather than in the upgrade.
func (r *rehearsal) doubt(step, seen string, log []string, why string) {
	p := Prediction{Step: step, Seen: seen, Log: log, Means: "unknown: " + why, unknown: true}
	r.res.Predictions = append(r.res.Predictions, p)
}

// judgeLoad ends the clients and says what they felt.
func (r *rehearsal) judgeLoad(ctx context.Context, end func(context.Context) (LoadResult, error)) {
	res, err := end(ctx)
	r.res.Load = &res
	if recs, err := journal.Read[plan.Step](vfs.OS, r.s.inv.State); err == nil {
		res.during(recs, rollout.ByID(r.steps, recs))
	}
	if err != nil {
		r.predict("load", remote.OneLine(err), nil, "client requests would fail after the upgrade")
	}
	if res.Lost > 0 {
		r.predict("load", fmt.Sprintf("%d of %d acknowledged writes are missing at the end", res.Lost, res.Acked), nil, "writes would be lost: do not upgrade")
	}
	if res.Missed > 0 {
		r.predict("load", fmt.Sprintf("a watcher missed %d of %d acknowledged writes", res.Missed, res.Acked), nil, "controllers that rely on watches would miss changes")
	}
	r.judgeFailures(res)
}

// busyStall is the longest stall that is put down to this machine, where all copies share processors and a disk.
const busyStall = 30 * time.Second

// strict reports whether the operator has set a limit for stalls, which then applies to the copy too.
func (r *rehearsal) strict() bool { return r.o.Inventory.Limits.Stall != "" }

func (r *rehearsal) stallLimit() time.Duration {
	if r.strict() {
		return r.facts.Limits.Stall
	}
	return busyStall
}

// judgeStall reports a gap in the writes to a cluster that keeps its quorum during a restart.
func (r *rehearsal) judgeStall(gap float64) {
	text := fmt.Sprintf("writes stalled for %s (limit: %s)", rollout.Seconds(gap), r.facts.Limits.Stall)
	if gap > r.stallLimit().Seconds() {
		r.predict("load", text, nil, "clients would see the same stall")
	} else if gap > r.facts.Limits.Stall.Seconds() {
		r.res.Unlike = append(r.res.Unlike, text+": this machine may be busy; apply stops if that happens in production")
	}
}

// excuse returns why a failed request predicts nothing, or "".
func (r *rehearsal) excuse(f LoadFailed) string {
	switch {
	case f.felt:
		return "etcd drops in-flight requests when it stops or transfers leadership"
	case f.down && len(r.s.members) <= 2:
		return "a cluster of one or two members is unavailable while one restarts"
	case r.stallLimit() >= busyStall && Dropped(plan.MoveLeader, f.Text): // timeouts, and the elections that they cause
		return "all copies share this machine, which may be busy"
	}
	return ""
}

// judgeFailures reports stalls and the requests that failed.
func (r *rehearsal) judgeFailures(res LoadResult) {
	if len(r.s.members) > 2 {
		r.judgeStall(res.LongestGap)
	}
	first := -1
	for i, f := range res.Failures {
		if why := r.excuse(f); why != "" {
			r.res.Felt = lists.AppendNew(r.res.Felt, f.Step+": "+f.Text+" ("+why+")")
		} else if first < 0 {
			first = i
		}
	}
	if first >= 0 {
		f := res.Failures[first]
		r.predict(cmp.Or(f.Step, "load"), fmt.Sprintf("%d requests, %d failed; first failure that an etcd shutdown or leadership transfer does not explain: %s", res.Requests, res.Failed, f.Text), nil,
			"clients that do not retry would see these errors")
	}
}

// judgeData compares the members with each other and, at the backup's revision, with
// the cluster that the backup is of.
func (r *rehearsal) judgeData(ctx context.Context) {
	ctx = storehash.Direct(ctx) // the load has ended
	w, err := probe.Dial(r.s.inv)
	if err != nil {
		r.doubt("hashes", remote.OneLine(err), nil, "data consistency could not be checked")
		return
	}
	defer w.Close()
	check := r.s.checker(w)
	same, err := check.VerifyData(ctx, check.Observe(ctx), func(string) bool { return false })
	switch {
	case errors.Is(err, health.ErrDiffer):
		r.predict("hashes", remote.OneLine(err), nil, "members would have different data: do not upgrade")
	case err != nil:
		r.doubt("hashes", remote.OneLine(err), nil, "the members' data could not be verified")
	default:
		r.say("data        %s", same)
	}
	for _, m := range r.s.members {
		// What was compacted since the backup cannot be compared any more.
		h, err := w.Hash(ctx, m.Name, r.m.Revision)
		if errors.Is(err, remote.ErrSilent) || errors.Is(err, context.DeadlineExceeded) {
			r.doubt("hashes", m.Name+": "+remote.OneLine(err), nil, "the data could not be compared with the backup")
		}
		original := facts.Hash{Revision: r.m.Revision, Compacted: r.m.Compacted, Hash: r.m.HashKV}
		if err == nil && samedata.Hashes(h, original) == samedata.Different {
			r.predict("hashes", fmt.Sprintf("%s has hash %d at the backup's revision %d, but the real cluster has %d", m.Name, h.Hash, r.m.Revision, r.m.HashKV), nil, "the upgrade would change data: do not upgrade")
		}
	}
}
