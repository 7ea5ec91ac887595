package reattach

import (
	"cmp"
	"context"
	_ "embed" // for volume.sh
	"path"
	"strconv"

	"theseus/internal/base/advice"
	"theseus/internal/base/filename"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/startstop"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/dbpeek"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/runner"
)

//go:embed volume.sh
var volumeScript string

func movesOf(run *frame.Run) (moves []move, err error) {
	err = run.Plan.ReadData(&moves)
	return moves, err
}

// Do implements frame.Job.
func (job) Do(ctx context.Context, run *frame.Run, s frame.Step) (string, error) {
	moves, err := movesOf(run)
	if err != nil {
		return "", err
	}
	if s.Kind == kindVerify {
		names := lists.Map(lists.Filter(moves, move.returns), func(m move) string { return m.Name })
		return startstop.AwaitHealthy(ctx, run, names, run.Limits.Catchup)
	}
	switch m, _ := find(moves, s.Member); s.Kind {
	case kindTry:
		return m.tryVolume(ctx, run)
	case kindStop:
		return run.Control().Stop(ctx, s.Member)
	case kindAside:
		return m.setAside(ctx, run)
	case kindAttach:
		return m.attach(ctx, run)
	case kindStart:
		return run.Control().Start(ctx, s.Member)
	}
	return "", frame.UnknownKind(s.Kind)
}

func (m move) onVolume(ctx context.Context, run *frame.Run, op string, args ...string) (string, error) {
	entry, _ := run.Inventory.Member(m.Name)
	h := executor.NewHost(executor.Spec(entry.Host))
	defer func() { _ = h.Close() }() // only a connection
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	return h.Script(ctx, volumeScript, append([]string{op, m.Volume.Mount, m.Volume.Unit}, args...)...)
}

func (m move) tryVolume(ctx context.Context, run *frame.Run) (string, error) {
	head, err := m.onVolume(ctx, run, "try", m.From, strconv.Itoa(dbpeek.HeadBytes))
	next := advice.Steps(advice.Actionf("attach the volume that has its data as %s", m.Volume.Source).
		As(advice.FixCause, m.Name), advice.Retry)
	switch found := dbpeek.ReadLineage([]byte(head)); {
	case err != nil:
		return "", verdict.Refuse(next, "%s cannot mount %s: %s", m.Name, m.Volume.Mount, remote.OneLine(err))
	case found.Owner == 0, m.Young != 0 && found.FirstRequest == m.Young: // with nofail, a mount of nothing succeeds
		return "", verdict.Refuse(next, "mounting %s shows no earlier data of %s in %s", m.Volume.Mount, m.Name, m.From)
	}
	return "it has a member's data", nil
}

func asideName(run *frame.Run) string { return ".theseus-aside-" + run.Label() }

// besideMount is where the young store stays visible once the volume is mounted.
func (m move) besideMount(run *frame.Run) string {
	return m.Volume.Mount + asideName(run) + "-" + filename.Of(m.Name)
}

func (m move) setAside(ctx context.Context, run *frame.Run) (text string, err error) {
	err = run.Hosts().WithData(ctx, m.Name, func(dir hostdata.Dir) error {
		if dir.Settings().DataDir != m.From { // the operator has corrected the definition
			text = "its young store stays in " + m.From
			return nil
		}
		usage, err := dir.Usage(ctx)
		if text = "it has no store"; err != nil || !usage.Exists {
			return err
		}
		if text = "kept in " + dir.AsidePath(run.Label()); m.Volume != nil {
			text = "to be kept in " + m.besideMount(run)
		}
		return dir.MoveAside(ctx, run.Label(), usage.Fingerprint)
	})
	return text, err
}

// planEdit returns an edit of the member's --data-dir that can be written.
func (m move) planEdit(ctx context.Context, env *frame.Env) (*executor.Edit, error) {
	x, err := env.Host(m.Name)
	if err != nil {
		return nil, err
	}
	e, err := x.PlanEdit(ctx, []setting.Change{{Flag: "data-dir", Value: m.Setting}})
	if err != nil || len(e.Edits) == 0 {
		return e, err
	}
	if e.InInventory {
		file, err := inventory.EditCommand(env.File, m.Name, e.Edits)
		if err != nil {
			return nil, err
		}
		e.Files = append(e.Files, file)
	}
	return e, e.CheckWrite(ctx)
}

func (m move) attach(ctx context.Context, run *frame.Run) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, health.StageTimeout)
	defer cancel()
	if m.Volume != nil {
		if _, err := m.onVolume(ctx, run, "mount", path.Join(m.From, asideName(run)), m.besideMount(run)); err != nil {
			return "", err
		}
		revision := m.read(ctx, run).Stored.Revision
		return "mounted", run.Refine(func(r *safety.Result) { r.Revision = max(r.Revision, revision) })
	}
	e, err := m.planEdit(ctx, run.Env)
	if err != nil || len(e.Edits) == 0 {
		return "its definition has this directory", err
	}
	return "set --data-dir in " + e.Places["data-dir"], e.Apply(ctx)
}

func (m move) read(ctx context.Context, run *frame.Run) facts.OnHost {
	entry, _ := run.Inventory.Member(m.Name)
	h, _ := hostfacts.One(ctx, run.Inventory, entry, hostfacts.Look) // without a host, nothing is known
	return h
}

// stillYoung refuses to touch a store other than that of the plan, as after somebody has mounted the volume.
func (m move) stillYoung(ctx context.Context, run *frame.Run) error {
	h := m.read(ctx, run)
	same := h.Stored.FromEmpty && h.Stored.FirstRequest == m.Young
	corrected := m.To != "" && h.DataDir == m.To && !h.Running
	switch {
	case same, corrected, h.NoData:
		return nil
	case h.Stored.Owner == 0:
		return verdict.Unknown(m.Name+": "+cmp.Or(h.Err, "its WAL could not be read"), verdict.TryAgain)
	}
	return run.Replan("%s has other data in %s than when the plan was made", m.Name, h.DataDir)
}

// noneRunsYoung refuses while a member runs that has not got its data back, as after a boot of its host.
func noneRunsYoung(ctx context.Context, run *frame.Run, moves []move) error {
	for _, m := range moves {
		attach := lists.First(run.Plan.Steps, func(s frame.Step) bool { return s.Kind == kindAttach && s.Member == m.Name })
		if m.returns() && run.Done(attach) {
			continue
		}
		if h := run.Hosts().One(ctx, survey.Process, m.Name); h.StateErr != nil {
			return h.StateErr
		} else if h.Running {
			return run.Replan("%s has been started again", m.Name)
		}
	}
	return nil
}

// Destructive implements frame.Guard.
func (job) Destructive(k frame.Kind) bool { return k == kindStop || k == kindAside || k == kindAttach }

// Prepares implements frame.Preparer.
func (job) Prepares(k frame.Kind) bool { return k == kindTry }

// Requires implements frame.Guard.
func (job) Requires(run *frame.Run, s frame.Step) []runner.Precondition {
	moves, _ := movesOf(run) // Do reports a plan that cannot be read
	switch m, _ := find(moves, s.Member); s.Kind {
	case kindStop, kindAside:
		check := func(ctx context.Context) error { return m.stillYoung(ctx, run) }
		return []runner.Precondition{{What: m.Name + " still lacks its data", Check: check}}
	case kindAttach:
		check := func(ctx context.Context) error { return noneRunsYoung(ctx, run, moves) }
		return []runner.Precondition{{What: "no member runs on a young store", Check: check}}
	case kindStart:
		return []runner.Precondition{startstop.CanStart(run.Env, s.Member)}
	}
	return nil
}

// Outdated implements frame.Guard. Every step examines its member again.
func (job) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Undo implements frame.Guard. Once a young store is set aside, the way forward is the only safe one.
func (job) Undo(_ context.Context, run *frame.Run, _ frame.Ending) (steps []frame.Step, err error) {
	moves, err := movesOf(run)
	if err != nil || run.Reached(kindAside) {
		return nil, err
	}
	for _, s := range run.Plan.Steps {
		if m, _ := find(moves, s.Member); s.Kind == kindStop && run.Begun(s) && m.Ran {
			steps = append(steps, frame.Step{Kind: kindStart, Member: s.Member, Why: "start it again"})
		}
	}
	return steps, nil
}
