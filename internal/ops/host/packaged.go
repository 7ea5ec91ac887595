package host

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"theseus/internal/ops/host/executor"
)

// packaged is a member on a host whose package manager installs what the member is to run.
// The executor in it does everything else. A package is named by its file on that host or as
// NAME=VERSION, and known by the latter.
type packaged struct {
	executor.Executor
	executor.Keeper
	host    *executor.Host
	targets []string // as the inventory names them
}

// WithPackages lets x swap its member to packages, too: to targets, and back to the version of
// them that is installed now.
func WithPackages(x executor.Executor, spec Spec, targets []string) executor.Executor {
	if traits := spec.Traits(); len(targets) == 0 || traits.Images || traits.ByHand {
		return x
	}
	host := executor.NewHost(executor.Spec(spec))
	return &packaged{x, host, host, targets}
}

// packageScript asks apt or dnf: $1 is what, $2 of which package or file, and $3 where packages
// are fetched to, if that is not the usual place. It prints one line.
// What is fetched or unpacked is in a folder of its own; nothing is installed but by install,
// which leaves it to dpkg or rpm alone where nothing else is needed: that takes a third of the time.
const packageScript = `kept=${3:-/var/lib/theseus-upgrade}
if command -v dpkg-deb >/dev/null; then
	id() { dpkg-deb -W --showformat='${Package}=${Version}' "$1"; }
	installed() { dpkg-query -W -f='${db:Status-Status} ${Package}=${Version}' "$1" | sed -n 's/^installed //p'; }
	owner() { n=$(dpkg-query -S "$1" 2>/dev/null) && installed "${n%%[:,]*}"; }
	files() { dpkg-query -L "$1"; }
	unpack() { dpkg-deb -x "$1" "$2"; }
	fetch() { apt-get -q download "$1"; }
	export DEBIAN_FRONTEND=noninteractive
	apt() { apt-get -y -q --allow-downgrades -o DPkg::Lock::Timeout=60 -o Dpkg::Options::=--force-confold install "$@"; }
	needs() { said=$(apt --download-only "$1" 2>&1) || { echo "$said" | grep -E '^E:|Depends:|Conflicts:|Breaks:' >&2; return 1; }; }
	install() { dpkg --force-confold -i "$1" || apt "$1"; }
	there="$kept/*.deb /var/cache/apt/archives/${2%%=*}_*.deb"
elif command -v rpm >/dev/null; then
	id() { rpm -qp --qf '%{NAME}=%{VERSION}-%{RELEASE}' "$1" 2>/dev/null; }
	installed() { rpm -q --qf '%{NAME}=%{VERSION}-%{RELEASE}' "$1"; }
	owner() { rpm -qf --qf '%{NAME}=%{VERSION}-%{RELEASE}' "$1" 2>/dev/null; }
	files() { rpm -ql "$1"; }
	unpack() { cd "$2" && rpm2cpio "$1" | cpio -idm --quiet; }
	fetch() { dnf -q download "${1%%=*}-${1#*=}"; }
	needs() { dnf -y install --downloadonly "$1"; }
	install() { rpm -U --oldpackage "$1" || { i=$(id "$1") && dnf -y install "$1" && [ "$(installed "${i%%=*}")" = "$i" ] || dnf -y downgrade "$1"; }; }
	there="$kept/*.rpm"
else
	echo "neither dpkg nor rpm is here" >&2; exit 1
fi
program() { while read -r f; do case $f in */bin/etcd | */bin/theseus) [ -f "$f" ] && [ -x "$f" ] && echo "$f" && return ;; esac; done; return 1; }
file() {
	case $1 in /*) echo "$1"; return ;; esac
	for f in $there; do [ -f "$f" ] && [ "$(id "$f")" = "$1" ] && echo "$f" && return; done
	mkdir -p "$kept" && cd "$kept" && fetch "$1" >&2 || return
	for f in $there; do [ -f "$f" ] && [ "$(id "$f")" = "$1" ] && echo "$f" && return; done; return 1
}
scratch() {
	for base in "${TMPDIR:-/tmp}" /var/tmp /var/lib /opt "$HOME"; do
		d=$(mktemp -d "$base/theseus-trial.XXXXXX") || continue
		echo '#!/bin/sh' >"$d/probe" && chmod 700 "$d/probe" && "$d/probe" && echo "$d" && return
		rm -rf "$d"
	done 2>/dev/null
	echo "every temporary directory is noexec, full or read-only: set TMPDIR to one that allows programs" >&2; return 1
}
case $1 in
id) case $2 in /*) id "$2" ;; *) echo "$2" ;; esac ;;
owner) owner "$(readlink -f "$2")" || true ;;
installed) installed "${2%%=*}" ;;
program) files "${2%%=*}" | program ;;
keep) f=$(file "$2") && case $f in "$kept"/*) ;;
	*) make_dirs "$kept" && cp -p -- "$f" "$kept" && f=$kept/${f##*/} ;; esac && flush "$f" "$kept" ;;
unpack) f=$(file "$2") && mkdir "$kept/unpacked" && unpack "$f" "$kept/unpacked" >&2 && find "$kept/unpacked" -type f | program ;;
needs) f=$(file "$2") && needs "$f" >&2 ;;
trial) f=$(file "$2") && d=$(scratch) && trap 'rm -rf "$d"' EXIT && unpack "$f" "$d" &&
	p=$(find "$d" -type f | program) && mark_copy "$f" "$p" && shift 3 && (unset -f id && exec_trial root host "$p" "$@" 2>&1) ;;
install) f=$(file "$2") && install "$f" >&2 ;;
esac`

// ask runs packageScript.
func (x *packaged) ask(ctx context.Context, what, of string) (string, error) {
	out, err := x.host.Script(ctx, packageScript, what, of)
	return strings.TrimSpace(out), err
}

// ExtractPackage takes the program out of a package that is on this machine, or that its package
// manager finds, and returns its path below dir. Nothing is installed.
func ExtractPackage(ctx context.Context, name, dir string) (string, error) {
	s := executor.NewHost(executor.Spec{})
	out, err := s.Script(ctx, packageScript, "unpack", name, dir)
	if err != nil {
		return "", fmt.Errorf("extract the program from package %s: %w", name, err)
	}
	return strings.TrimSpace(out), nil
}

// Inspect names the package beside the program, and alone if it is one of the targets.
func (x *packaged) Inspect(ctx context.Context) (executor.State, error) {
	st, err := x.Executor.Inspect(ctx)
	if err != nil {
		return st, err
	}
	owner, err := x.ask(ctx, "owner", st.Program.Binary)
	if err != nil || owner == "" {
		return st, err
	}
	for _, p := range x.targets {
		if id, err := x.ask(ctx, "id", p); err == nil && id == owner {
			st.Program = executor.Program{Package: p}
			return st, nil
		}
	}
	st.Program.Package = owner
	return st, nil
}

// Stage asks the program in a package for its version without installing it, and fetches what
// it depends on, so that nothing is fetched while the member is stopped. Where that would
// replace the package that the member runs, that one must be there to go back to.
func (x *packaged) Stage(ctx context.Context, p executor.Program) (string, error) {
	if p.Package == "" || p.Binary != "" {
		return x.Executor.Stage(ctx, executor.Program{Binary: p.Binary, Image: p.Image})
	}
	out, err := x.try(ctx, p, []string{"--version"})
	if err != nil {
		return "", fmt.Errorf("inspect package %s: %w: copy it to the host, or make it available to the package manager", p.Package, err)
	}
	if _, err := x.ask(ctx, "needs", p.Package); err != nil {
		return "", fmt.Errorf("download the dependencies of package %s: %w: install them first", p.Package, err)
	}
	st, err := x.Inspect(ctx)
	if err != nil {
		return "", err
	}
	id, err := x.ask(ctx, "id", p.Package)
	if old := st.Program.Package; err == nil && st.Program.Binary != "" && nameOf(old) == nameOf(id) {
		if _, err = x.ask(ctx, "keep", old); err != nil {
			err = fmt.Errorf("%s would be replaced, but its package is no longer available: put the package file in /var/lib/theseus-upgrade, so that a rollback is possible", old)
		}
	}
	if inner, ok := x.Executor.(executor.SwapChecker); ok && err == nil {
		err = inner.CheckSwap(ctx, "/usr/bin/theseus", executor.Words(out)) // any plain path gives the same result
	}
	if err != nil {
		return "", err
	}
	return executor.Printed(p, out)
}

// nameOf is the name in NAME=VERSION.
func nameOf(id string) string {
	name, _, _ := strings.Cut(id, "=")
	return name
}

// Runs compares the packages, and the file that is installed with the one that runs.
func (x *packaged) Runs(ctx context.Context, p executor.Program) bool {
	if p.Package == "" {
		return x.Executor.Runs(ctx, p)
	}
	st, err := x.Inspect(ctx)
	if err != nil || !st.Running || st.Program != p {
		return err == nil && !st.Running
	}
	id, err := x.ask(ctx, "id", p.Package)
	if err != nil {
		return false
	}
	program, err := x.programOf(ctx, p, id)
	return err == nil && x.Executor.Runs(ctx, executor.Program{Binary: program})
}

// Swap installs the package, if it is not, while the member is stopped. What the package's own
// scripts start is stopped again.
func (x *packaged) Swap(ctx context.Context, p executor.Program) error {
	if p.Package == "" {
		return x.Executor.Swap(ctx, p)
	}
	st, err := x.Inspect(ctx)
	if err != nil || st.Program == p {
		return err
	}
	if st.Running {
		return fmt.Errorf("swap to %s: %w: stop it first", p, executor.ErrStillRunning)
	}
	id, err := x.ask(ctx, "id", p.Package)
	if err != nil {
		return fmt.Errorf("inspect package %s: %w", p.Package, err)
	}
	if there, _ := x.ask(ctx, "installed", id); there != id {
		if _, err := x.ask(ctx, "install", p.Package); err != nil {
			return fmt.Errorf("install %s: %w", p.Package, err)
		}
		if err := x.Executor.Stop(ctx); err != nil {
			return err
		}
	}
	program, err := x.programOf(ctx, p, id)
	if err != nil {
		return err
	}
	return x.Executor.Swap(ctx, executor.Program{Binary: program})
}

// try unpacks p's package into a temporary directory, and runs its program with args.
func (x *packaged) try(ctx context.Context, p executor.Program, args []string) (string, error) {
	return x.host.Script(ctx, executor.TrialFunctions+packageScript, append([]string{"trial", p.Package, ""}, args...)...)
}

// CheckStart tries the program in a package, unless that package is installed.
func (x *packaged) CheckStart(ctx context.Context, p executor.Program) error {
	if p.Package == "" {
		return x.Executor.CheckStart(ctx, p)
	}
	id, err := x.ask(ctx, "id", p.Package)
	if err != nil {
		return fmt.Errorf("inspect package %s: %w", p.Package, err)
	}
	if there, _ := x.ask(ctx, "installed", id); there == id { // it fails if no version is installed
		program, err := x.programOf(ctx, p, id)
		if err != nil {
			return err
		}
		return x.Executor.CheckStart(ctx, executor.Program{Binary: program})
	}
	c := executor.Candidate{Program: executor.Program{Package: p.Package}, Host: x.host}
	c.Try = func(ctx context.Context, args []string) (string, error) { return x.try(ctx, p, args) }
	c.Version = func(ctx context.Context) (string, error) {
		out, err := x.try(ctx, p, []string{"--version"})
		if err != nil {
			return "", fmt.Errorf("inspect package %s: %w: put its file in /var/lib/theseus-upgrade", p.Package, err)
		}
		return executor.Printed(p, out)
	}
	return c.CheckReadable(ctx, x)
}

// programOf returns the member's program in the installed package id, which is p's.
func (x *packaged) programOf(ctx context.Context, p executor.Program, id string) (string, error) {
	if p.Binary != "" {
		return p.Binary, nil
	}
	program, err := x.ask(ctx, "program", id)
	if err != nil {
		return "", fmt.Errorf("package %s contains neither bin/etcd nor bin/theseus: use a server package", p.Package)
	}
	return program, nil
}

// Close ends both connections.
func (x *packaged) Close() error { return errors.Join(x.Executor.Close(), x.host.Close()) }

// Remember implements [executor.Inheritor].
func (x *packaged) Remember(ctx context.Context) error { return executor.Remember(ctx, x.Executor) }

// StartNote implements [executor.Inheritor].
func (x *packaged) StartNote(ctx context.Context) string {
	if inner, ok := x.Executor.(executor.Inheritor); ok {
		return inner.StartNote(ctx)
	}
	return ""
}
