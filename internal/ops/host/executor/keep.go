package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
)

// KeptSuffix ends the name of a directory with kept programs.
const KeptSuffix = ".theseus-kept"

// ErrOnlyInRegistry comes from Keep together with a valid name, which the host may have to pull again.
var ErrOnlyInRegistry = errors.New("the kubelet may delete the old image, and a rollback then needs its registry")

// keepRoom is the free space that a copy needs, in bytes. Its disk may be the member's data disk.
const keepRoom = 512 << 20

// KeptDirs returns the directories for the copies of the member's binary, the best first. They are beside the
// member's state files, unless those are in memory or among the host's configuration.
func KeptDirs(spec Spec) []string {
	if data := path.Clean(spec.DataDir); spec.DataDir != "" { // the login may be the member's user
		return []string{"/opt/theseus-upgrade/kept-" + strings.ReplaceAll(data, "/", "_"), data + KeptSuffix}
	}
	own := cmp.Or(spec.PIDFile, spec.Service, spec.Unit)
	within := func(dir string) bool { return strings.HasPrefix(own, dir) }
	dir := "/theseus-upgrade/kept-" + strings.NewReplacer("/", "_", "@", "_").Replace(own)
	switch {
	case !path.IsAbs(own), slices.ContainsFunc([]string{"/run/", "/var/run/", "/dev/", "/etc/"}, within):
		// SELinux starts no service from /var/lib, which releases up to 0.5.0 used. But /opt may be read-only.
		return []string{"/opt" + dir, "/var/lib" + dir}
	case spec.PIDFile != "": // it may be in a directory of the operator's, which the member's user cannot enter
		return []string{own + KeptSuffix, "/opt" + dir}
	}
	return []string{path.Join(own, "program"+KeptSuffix)}
}

// keepScript copies $1 to $2. Everybody may run the copy, so it gets file capabilities only from a program that everybody
// may run. A copy without them is still of use: checkCapabilities says how to complete it.
const keepScript = `umask 022; make_dirs "${2%/*}" && cat -- "$1" >"$2.new" && chmod 755 "$2.new" && mark_copy "$1" "$2.new" &&
	case $(stat -L -c %A -- "$1") in *[xt]) copy_capabilities "$1" "$2.new" || true ;; esac &&
	flush "$2.new" && mv -f -- "$2.new" "$2" && flush "${2%/*}" && exit
	rm -f -- "$2.new"; exit 1`

// Keep copies the binary out of the running process, which still has it after its file was replaced. If that process
// ends first, as one that crashes at each start does, Keep copies the file as for a stopped member.
func (s *Host) Keep(ctx context.Context, st State, label string) (Program, error) {
	kept, err := s.keep(ctx, st, label)
	if err == nil || st.PID == 0 || st.Program.Binary == "" {
		return kept, err
	}
	if _, gone := s.Process(ctx, strconv.Itoa(st.PID)); hostshell.ExitCode(gone) == 0 {
		return Program{}, err
	}
	st.PID = 0
	return s.keep(ctx, st, label)
}

func (s *Host) keep(ctx context.Context, st State, label string) (Program, error) {
	from, name, pid := st.Program.Binary, st.Program.Binary, ""
	if st.PID != 0 {
		pid = strconv.Itoa(st.PID)
		p, err := s.Process(ctx, pid)
		if err != nil {
			return Program{}, err
		}
		if !launch.IsShell(p.Exe) {
			from, name = "/proc/"+pid+"/exe", cmp.Or(name, p.Exe)
		}
	}
	var failures []error
	for _, dir := range KeptDirs(s.Spec) {
		// Theseus behaves according to the name that it is started under.
		kept := Program{Binary: path.Join(dir, label, path.Base(name))}
		err := s.keepAs(ctx, from, kept, pid)
		if err == nil {
			return kept, nil
		}
		failures = append(failures, err)
	}
	return Program{}, errors.Join(failures...)
}

// keepAs copies a file to kept, and makes sure that the user of process pid can run it there.
func (s *Host) keepAs(ctx context.Context, from string, kept Program, pid string) error {
	if dir := path.Dir(kept.Binary); s.FreeBytes(ctx, dir) < keepRoom {
		return fmt.Errorf("%s%s needs %d MiB of free space", path.Dir(dir), s.Where(), keepRoom>>20)
	}
	if _, err := s.Script(ctx, TrialFunctions+capabilityFunctions+keepScript, from, kept.Binary); err != nil {
		return fmt.Errorf("copy it to %s: %w", kept, err)
	}
	if err := s.ExecutableBy(ctx, pid, kept.Binary); err != nil { // a rollback must not find it
		_, _ = s.Script(ctx, `rm -f -- "$1"; rmdir -- "${1%/*}" "${1%/*/*}"`, kept.Binary) // they may hold other copies
		return err
	}
	_, err := s.TellVersion(ctx, kept)
	return err
}

// Unchanged compares the files.
func (s *Host) Unchanged(ctx context.Context, p, kept Program) (bool, error) {
	if p.Binary == "" {
		return false, errors.ErrUnsupported
	}
	out, err := s.Script(ctx, `[ -f "$2" ] || exit 1; [ -x "$1" ] || exit 0; `+sameScript, p.Binary, kept.Binary)
	return strings.TrimSpace(out) == "same", err
}

// sameScript prints "same" if the files $1 and $2 have the same contents, and fails if it cannot read them.
const sameScript = `if [ "$1" -ef "$2" ]; then echo same
elif has cmp; then if cmp -s -- "$1" "$2"; then echo same; else [ $? = 1 ]; fi
else a=$(sha256sum <"$1") && b=$(sha256sum <"$2") && { [ "$a" != "$b" ] || echo same; }; fi`

// DiscardKept removes copies of binaries. It follows no link to or in their directory, which the member's user may have made.
func (s *Host) DiscardKept(ctx context.Context, except ...Program) error {
	const script = `d=$1; shift; [ ! -L "$d" ] || exit 0; for dir in "$d"/*; do (
		{ cd -P -- "${d%/*}/" && real=${PWD%/}/${d##*/}/${dir##*/} && cd -P -- "$real" && [ "$PWD" = "$real" ]; } 2>/dev/null || exit 0
		for f in ./*; do
			for used; do [ ! "$f" -ef "$used" ] || continue 2; done; [ -d "$f" ] || rm -f -- "$f" || exit 1
		done
	) || exit 1; done; rmdir -- "$d"/* "$d" 2>/dev/null
	case $d in /opt/theseus-upgrade/*) rmdir /opt/theseus-upgrade 2>/dev/null ;; esac; true`
	used := lists.Map(except, func(p Program) string { return p.Binary })
	for _, dir := range KeptDirs(s.Spec) {
		if _, err := s.Script(ctx, script, append([]string{dir}, used...)...); err != nil {
			return err
		}
	}
	return nil
}
