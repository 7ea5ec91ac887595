package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
)

// ErrSkipped means that this machine cannot run a copy of the cluster. It says nothing about the upgrade, which a
// caller may go on with.
var ErrSkipped = errors.New("the rehearsal is skipped, so the upgrade and its rollback were not tried on a copy")

var errForeign = errors.New("it does not run on this machine")

// A source returns a program on this machine. It may use the empty directory dir. A nil source does not apply.
type source func(ctx context.Context, dir string) (file string, err error)

// program is a file that runs here.
type program struct {
	file   string
	origin string // file, or what that is a copy of
	is     facts.Release
}

func fromFile(file string) source {
	if _, err := exec.LookPath(file); err != nil {
		return nil
	}
	return func(context.Context, string) (string, error) { return file, nil }
}

// fromImage uses this machine's engine, whose image may be built for another processor than the host's.
func fromImage(of host.Spec, image string) source {
	if image == "" {
		return nil
	}
	return func(ctx context.Context, dir string) (string, error) {
		return container.Extract(ctx, executor.Spec(of), image, dir)
	}
}

func fromPackage(name string) source {
	if name == "" {
		return nil
	}
	return func(ctx context.Context, dir string) (string, error) { return host.ExtractPackage(ctx, name, dir) }
}

// findPrograms chooses the account, sets the target and the hops, and returns what the copies start with. Root is the
// last resort, as on a machine that lets no other user run them.
func (r *rehearsal) findPrograms(ctx context.Context) (old []program, err error) {
	find := func() (err error) {
		if old, err = r.oldPrograms(ctx); err == nil {
			r.target, r.hops, err = r.newPrograms(ctx)
		}
		return err
	}
	if r.account = pickAccount(); r.account != 0 && r.account.share(r.dir) == nil && r.account.reads(r.dir) {
		if err = find(); err == nil || ctx.Err() != nil {
			return old, err
		}
	}
	r.account = 0
	if again := find(); again != nil {
		return nil, cmp.Or(err, again)
	}
	return old, nil
}

// oldPrograms returns what the copy of each member starts with. Each release is fetched once.
func (r *rehearsal) oldPrograms(ctx context.Context) ([]program, error) {
	found := map[facts.Release]program{}
	all := make([]program, len(r.facts.Members))
	for i, m := range r.facts.Members {
		want := r.releaseOf(m)
		if _, ok := found[want]; !ok {
			p, err := r.oldProgram(ctx, m.Name, want)
			if err != nil {
				return nil, err
			}
			found[want] = p
		}
		all[i] = found[want]
	}
	return all, nil
}

// releaseOf returns what a member runs. One that is down is taken to run what most others do.
func (r *rehearsal) releaseOf(m facts.Member) (release facts.Release) {
	if !m.Server.IsZero() {
		return facts.ReleaseOf(m)
	}
	count := map[facts.Release]int{}
	for _, other := range r.facts.Members {
		runs := facts.ReleaseOf(other)
		if other.Server.IsZero() {
			continue
		}
		if count[runs]++; count[runs] > count[release] {
			release = runs
		}
	}
	return release
}

func (r *rehearsal) oldProgram(ctx context.Context, member string, want facts.Release) (program, error) {
	if r.o.From != "" {
		return r.named(ctx, "--from-binary", r.o.From, want)
	}
	var sources []source
	for i, m := range r.facts.Members {
		entry := r.o.Inventory.Members[i]
		if facts.ReleaseOf(m) != want {
			continue
		}
		if entry.Host.SSH == "" && m.Image == "" {
			sources = append(sources, fromFile(m.Binary))
		}
		if m.HostErr == "" {
			sources = append(sources, fromMember(r.o.Inventory, entry, fileName(want.Theseus)),
				fromImage(entry.Host, m.Image), fromPackage(m.Package))
			break
		}
	}
	p, err := r.first(ctx, want.Is, sources...)
	if err != nil {
		return p, skipped(ctx, "the program of %s (%s): %w: pass a program that runs here to 'upgrade rehearse --from-binary'",
			member, want, err)
	}
	return p, nil
}

// newPrograms returns the target and the hops as files on this machine.
func (r *rehearsal) newPrograms(ctx context.Context) (target inventory.Program, hops []inventory.Program, err error) {
	for _, hop := range r.facts.Hops {
		p, err := r.newProgram(ctx, hop)
		if err != nil {
			return target, nil, skipped(ctx, "the hop to %s: %w: name a binary that runs here in hops", hop, err)
		}
		hops = append(hops, inventory.Program{Binary: p.file})
	}
	var p program
	if r.o.To != "" {
		p, err = r.named(ctx, "--to-binary", r.o.To, releaseOfTarget(r.facts.Target))
	} else if p, err = r.newProgram(ctx, r.facts.Target); err != nil {
		err = skipped(ctx, "the target (%s): %w: pass a program that runs here to 'upgrade rehearse --to-binary'",
			r.facts.Target, err)
	}
	return inventory.Program{Binary: p.file}, hops, err
}

func releaseOfTarget(t plan.Target) facts.Release {
	return facts.Release{Version: t.Version, Product: t.Product, Theseus: t.Theseus}
}

func (r *rehearsal) newProgram(ctx context.Context, t plan.Target) (program, error) {
	want := releaseOfTarget(t)
	fits := func(is facts.Release) bool {
		return compatible(is, want) && is.Product == cmp.Or(want.Product, is.Product)
	}
	for _, file := range r.local {
		if p, err := r.examine(ctx, file); err == nil && p.is == want {
			return p, nil
		}
	}
	entry := r.o.Inventory.Members[0]
	own := ""
	if t.Theseus {
		own = gather.RunningProgram()
	}
	p, err := r.first(ctx, fits, fromFile(t.Binary), fromImage(entry.Host, t.Image), fromPackage(t.Package),
		fromFile(own), fromHostFile(entry, t.Binary, fileName(t.Theseus)))
	if err == nil && p.origin == own && own != t.Binary {
		r.say("target      this program, which has the target's version")
	}
	return p, err
}

func compatible(is, want facts.Release) bool {
	return is.Theseus == want.Theseus && (is.Theseus || is.Version.SameMinor(want.Version))
}

// named checks a program that the operator has given.
func (r *rehearsal) named(ctx context.Context, flag, name string, want facts.Release) (program, error) {
	if _, err := exec.LookPath(name); err != nil && !strings.Contains(name, "/") {
		name = "./" + name
	}
	file, err := executor.LookPathHere(r.runnable(name))
	if err != nil && onNoexec(name) {
		return program{}, skipped(ctx, "%s is on a file system that is mounted noexec: set TMPDIR to a directory that "+
			"allows programs and has room for a copy", name)
	}
	if err != nil {
		return program{}, fmt.Errorf("%s: %w: name an executable file", flag, err)
	}
	p, err := r.examine(ctx, file)
	switch {
	case errors.Is(err, errForeign):
		return p, skipped(ctx, "%s: %w: pass another build to 'upgrade rehearse %s'", name, err, flag)
	case err != nil:
		return p, fmt.Errorf("%s: %w", flag, err)
	case !compatible(p.is, want):
		return p, fmt.Errorf("%s: %s is %s, but the copy needs %s: use the same version", flag, name, p.is, want)
	}
	return p, nil
}

// first returns the first program that runs here and fits, or why the first source has none.
func (r *rehearsal) first(ctx context.Context, fits func(facts.Release) bool, sources ...source) (program, error) {
	var why error
	for _, get := range sources {
		if get == nil {
			continue
		}
		dir, err := os.MkdirTemp(r.dir, "program-")
		if err != nil {
			return program{}, err
		}
		var p program
		file, err := get(ctx, dir)
		if err == nil && strings.HasPrefix(file, dir+"/") {
			err = markCopy(dir, file)
		}
		if err == nil {
			p, err = r.examine(ctx, file)
		}
		if err == nil && fits(p.is) {
			return p, nil
		}
		why = cmp.Or(why, err, fmt.Errorf("%s is %s", p.origin, p.is))
	}
	return program{}, cmp.Or(why, errors.New("it is not on this machine"))
}

// busyRetry is the pause while a child that was forked during a download still has the file open.
const busyRetry = 10 * time.Millisecond

// examine runs an existing file for its version, as the user who would run the copies.
func (r *rehearsal) examine(ctx context.Context, origin string) (program, error) {
	file := r.runnable(origin)
	if r.account.uid() == 0 {
		if err := executor.RootMayRun(ctx, file); err != nil {
			return program{}, fmt.Errorf("%w as an unprivileged user, and %w", errForeign, err)
		}
	}
	var out string
	err := remote.Bounded(ctx, probe.HostTimeout, func(ctx context.Context) (err error) {
		for range wait.Every(ctx, busyRetry, nil) {
			out, err = executor.VersionAs(ctx, file, r.account.uid())
			if !errors.Is(err, syscall.ETXTBSY) {
				return err
			}
		}
		return context.Cause(ctx)
	})
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case errors.Is(err, syscall.ENOEXEC):
		err = fmt.Errorf("%w, because it is built for another processor", errForeign)
	case errors.Is(err, os.ErrNotExist):
		err = fmt.Errorf("%w, because it needs another C library", errForeign)
	case errors.Is(err, os.ErrPermission):
		err = fmt.Errorf("%w (%w); if the temporary directory is mounted noexec, set TMPDIR", errForeign, err)
	case exited:
		err = fmt.Errorf("%w (%w, %q)", errForeign, err, hostshell.Clip(strings.TrimSpace(string(exit.Stderr))))
	}
	return program{file, origin, facts.ParseRelease(out)}, err
}

// skipped returns an [ErrSkipped], unless the rehearsal was interrupted.
func skipped(ctx context.Context, format string, args ...any) error {
	return cmp.Or(context.Cause(ctx), fmt.Errorf("%w: %w", ErrSkipped, fmt.Errorf(format, args...)))
}
