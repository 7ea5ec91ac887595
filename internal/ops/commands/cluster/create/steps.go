package create

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/commands/cluster/startstop"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/storage/vfs"
)

// The kinds of steps. They are stored in plan.json.
const (
	kindPrepare frame.Kind = "prepare"
	kindInstall frame.Kind = "install"
	kindStart   frame.Kind = "start"
	kindSecure  frame.Kind = "secure"
	kindVerify  frame.Kind = "verify"
	kindList    frame.Kind = "list"
	kindKeys    frame.Kind = "keys"

	// These only undo a run.
	kindUninstall  frame.Kind = "uninstall"
	kindDiscard    frame.Kind = "discard"
	kindStartAgain frame.Kind = "start-again"
)

var actions = map[frame.Kind]func(setup, context.Context, *frame.Run) (string, error){
	kindPrepare:    setup.prepare,
	kindInstall:    setup.install,
	kindStart:      setup.start,
	kindSecure:     setup.secure,
	kindVerify:     setup.verify,
	kindList:       setup.list,
	kindKeys:       setup.retireKeys,
	kindDiscard:    setup.discard,
	kindStartAgain: setup.startAgain,
	kindUninstall:  setup.uninstall,
}

// job runs the steps of all plans of this package.
type job struct{}

func setupOf(run *frame.Run) (s setup, err error) {
	err = run.Plan.ReadData(&s)
	return s, err
}

// Do implements frame.Job.
func (job) Do(ctx context.Context, run *frame.Run, at frame.Step) (string, error) {
	s, err := setupOf(run)
	if err != nil {
		return "", err
	}
	act := actions[at.Kind]
	if act == nil {
		return "", frame.UnknownKind(at.Kind)
	}
	return act(s, ctx, run)
}

// Destructive implements frame.Guard.
func (job) Destructive(k frame.Kind) bool {
	return slices.Contains([]frame.Kind{kindInstall, kindStart, kindUninstall, kindDiscard}, k)
}

// Prepares implements frame.Preparer.
func (job) Prepares(k frame.Kind) bool { return k == kindPrepare }

// Outdated implements frame.Guard. The hosts are checked again before each step that changes them.
func (job) Outdated(context.Context, *frame.Run) (string, error) { return "", nil }

// Requires implements frame.Guard.
func (job) Requires(run *frame.Run, at frame.Step) []runner.Precondition {
	require := func(what string, check func(setup, context.Context, *frame.Run) error) []runner.Precondition {
		return []runner.Precondition{{What: what, Check: func(ctx context.Context) error {
			s, err := setupOf(run)
			if err != nil {
				return err
			}
			return check(s, ctx, run)
		}}}
	}
	switch at.Kind {
	case kindInstall:
		return require("the hosts are free", func(s setup, ctx context.Context, run *frame.Run) error {
			_, err := s.checkHosts(ctx, run.Env)
			return err
		})
	case kindStart:
		return require("the members can start", setup.checkStart)
	case kindUninstall, kindDiscard:
		return require("no member has data", setup.checkEmpty)
	}
	return nil
}

// Undo implements frame.Guard. A run that has only stopped stays unfinished, so that it can resume.
func (*createJob) Undo(ctx context.Context, run *frame.Run, after frame.Ending) ([]frame.Step, error) {
	if after != frame.Abandoned || !run.Reached(kindPrepare) {
		return nil, nil
	}
	s, err := setupOf(run)
	if err != nil {
		return nil, err
	}
	if err := s.checkEmpty(ctx, run); errors.Is(err, errHasData) {
		if !run.Saved(keyStopping) {
			return nil, nil
		}
		// An earlier undo was interrupted.
		return []frame.Step{{Kind: kindStartAgain, Why: "start the members that have data"}}, nil
	} else if err != nil {
		return nil, err
	}
	why := "remove the members, which have no data, and then the inventory, the certificates and the login"
	return []frame.Step{{Kind: kindDiscard, Why: why}}, nil
}

// leftover warns of a cluster that may be running without authentication.
func leftover(run *frame.Run) string {
	if !run.Reached(kindStart) || run.Reached(kindVerify) {
		return ""
	}
	return "members that have data keep running, perhaps without authentication: see docs/operate/security.md"
}

// prepare writes the inventory, and then the secrets beside it. It keeps the files that exist.
func (s setup) prepare(_ context.Context, run *frame.Run) (string, error) {
	disk := run.Inventory.FS()
	if err := journal.MakeDir(disk, filepath.Dir(run.File)); err != nil {
		return "", err
	}
	if err := writeNew(disk, run.File, s.Text); err != nil {
		return "", err
	}
	// A run that was killed before it wrote the file resumes with a draft that has another token.
	written, err := inventory.LoadBeside(run.Inventory, run.File)
	if err != nil {
		return "", err
	}
	if !slices.EqualFunc(written.Members, s.Members, describes) {
		return "",
			&frame.Refusal{Why: run.File + " lists other members than the plan", Next: advice.Action("move it away")}
	}
	run.Inventory.Members = written.Members
	if err := makeAuthorities(run.Env, supplied{disk, s.Certs}); err != nil {
		return "", err
	}
	return "written", writeNew(disk, passwordFile(run.Env), rand.Text()+"\n")
}

func writeNew(disk vfs.FS, file, text string) error {
	if _, err := disk.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := vfs.WriteFileAtomic(disk, file, []byte(text), 0o600); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return nil
}

func (s setup) checkStart(ctx context.Context, run *frame.Run) error {
	return onEach(s.Members, func(m provision.Member) error { return startable(ctx, run.Env, m) })
}

func (s setup) start(ctx context.Context, run *frame.Run) (string, error) {
	for _, h := range run.Hosts().Some(ctx, survey.Process, s.names()) {
		if h.Running {
			continue
		}
		e := safety.Expected{Name: h.Name, State: safety.Serving}
		e.Release, _ = run.Hosts().Release(ctx, h.Name) // it was not installed when the plan was made
		if err := run.Refine(func(r *safety.Result) { r.Expect(e) }); err != nil {
			return "", err
		}
	}
	return "started", control.Each(s.names(), func(name string) error {
		_, err := run.Control().Start(ctx, name)
		return err
	})
}

func (s setup) verify(ctx context.Context, run *frame.Run) (string, error) {
	// A host may have rebooted since an interrupted run started its member.
	if run.Control().Exited(ctx, s.names()...) != nil {
		err := s.checkStart(ctx, run)
		if err == nil {
			_, err = s.start(ctx, run)
		}
		if err != nil {
			return "", err
		}
	}
	text, err := startstop.AwaitHealthy(ctx, run, s.names(), min(health.SettleLimit, run.Limits.Catchup))
	return text, s.withPortAdvice(err)
}

// withPortAdvice adds the usual cause to the error of a wait.
func (s setup) withPortAdvice(err error) error {
	if !errors.Is(err, health.ErrTimedOut) {
		return err
	}
	port := s.Members[0].Port
	return fmt.Errorf("%w; check that the hosts reach each other on port %d, and this machine reaches them on port %d",
		err, port+1, port)
}

// discard removes everything that the run has made. The inventory goes last, because abandon needs it.
func (s setup) discard(ctx context.Context, run *frame.Run) (string, error) {
	if run.Reached(kindInstall) {
		if _, err := s.uninstall(ctx, run); err != nil {
			return "", err
		}
	}
	for _, file := range append(ownFiles(run.Env), run.File) {
		if err := run.Inventory.FS().RemoveAll(file); err != nil {
			return "", err
		}
	}
	return "removed", nil
}
