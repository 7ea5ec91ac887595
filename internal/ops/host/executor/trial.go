package executor

import (
	"cmp"
	"context"
	_ "embed" // for trial.sh
	"fmt"
	"runtime"
	"strconv"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
)

// ArchVariable must name the processor before etcd 3.2 to 3.4 do anything on arm64, even print their version. It is
// the only variable of a member that a trial gets, because the others may be secret.
const ArchVariable = "ETCD_UNSUPPORTED_ARCH"

// ArchHere is [ArchVariable] for a program that runs on this machine.
const ArchHere = ArchVariable + "=" + runtime.GOARCH

var archName = lazy.Regexp(`^[a-z0-9]{1,16}$`)

// ArchOf returns [ArchVariable] as NAME=value, if a member with the variables env has it.
func ArchOf(env map[string]string) []string {
	if arch := env[ArchVariable]; archName().MatchString(arch) {
		return []string{ArchVariable + "=" + arch}
	}
	return nil
}

// TrialFunctions is the start of a script that runs a program with exec_trial.
//
//go:embed trial.sh
var TrialFunctions string

const (
	hostArch          = "host" // see exec_trial
	codeExposed       = 47
	codeCannotExecute = 126 // of a shell, and of env
)

// Runner is what a trial takes from the member.
type Runner struct {
	User string // as chown takes it; empty if it is not known
	Arch string // the value of ArchVariable, or "host"
}

// Runner returns how the host's member runs its program. What has been learned is kept, because a member that is
// stopped may no longer show it.
func (s *Host) Runner(ctx context.Context) Runner {
	if known := s.runner.Load(); known != nil {
		return *known
	}
	r := Runner{Arch: hostArch}
	if s.Member == nil {
		return r
	}
	d, unread := s.Member.Definition(ctx)
	if r.User = d.Owner; r.User == "" || unread != nil {
		st, err := s.Member.Inspect(ctx)
		switch {
		case err != nil:
			return r
		case st.PID != 0:
			r.User = s.userOf(ctx, st.PID)
		case unread == nil:
			r.User = "0"
		}
		if unread != nil {
			d.Env = st.Env
		}
	}
	if ArchOf(d.Env) != nil {
		r.Arch = d.Env[ArchVariable]
	}
	if r.User != "" {
		s.runner.Store(&r)
	}
	return r
}

// userOf returns the effective user and group of a process, or "" if it has ended.
func (s *Host) userOf(ctx context.Context, pid int) string {
	const script = `awk '$1 == "Uid:" { user = $3 } $1 == "Gid:" { print user ":" $3 }' "/proc/$1/status"`
	out, err := s.Script(ctx, script, strconv.Itoa(pid))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(out)
}

// try runs a program of the host as r, and returns its output even if it fails.
func (s *Host) try(ctx context.Context, r Runner, program string, args ...string) (string, error) {
	ctx, cancel := withVersionTimeout(ctx)
	defer cancel()
	out, err := s.Script(ctx, TrialFunctions+`exec_trial "$@" 2>&1`, append([]string{r.User, r.Arch, program}, args...)...)
	if hostshell.ExitCode(err) == codeExposed {
		why := fmt.Sprintf("try %s%s: %s", program, s.Where(), strings.TrimSpace(out))
		return "", &StartError{ProgramMissing, why, "install the program with mode 755 in a directory such as /opt/theseus"}
	}
	return out, err
}

// TellVersion runs p with --version and nothing else.
func (s *Host) TellVersion(ctx context.Context, p Program) (string, error) {
	r := s.Runner(ctx)
	ctx, cancel := withVersionTimeout(ctx)
	defer cancel()
	if err := s.executable(ctx, p); err != nil {
		return "", err
	}
	out, err := s.try(ctx, r, p.Binary, "--version")
	if hostshell.ExitCode(err) != 0 {
		return "", s.failedTrial(p, out, err)
	}
	if err != nil {
		return "", fmt.Errorf("get the version of %s: %w", p, err)
	}
	return Printed(p, out)
}

// failedTrial explains why p has exited with err. out is the output of the trial.
func (s *Host) failedTrial(p Program, out string, err error) *StartError {
	why, next := fmt.Sprintf("get the version of %s: %v", p, err), "check that it is built for that host's architecture"
	switch {
	case strings.Contains(out, "\x7fELF"): // the shell has taken it for a script
		why = fmt.Sprintf("get the version of %s%s: exec format error", p, s.Where())
	case hostshell.ExitCode(err) == codeCannotExecute && strings.Contains(out, "Operation not permitted"):
		why = fmt.Sprintf("get the version of %s%s: the host's policy denies its execution", p, s.Where())
		next = "if the host runs fapolicyd, run fapolicyd-cli --file add " + shellquote.Word(p.Binary) +
			" and fapolicyd-cli --update there; otherwise see its audit log"
	}
	return &StartError{ProgramMissing, why, next}
}

// ExposedPart returns a file, directory or link through which a user other than root can change a program, or "".
// Root must not run a program that has one.
func (s *Host) ExposedPart(ctx context.Context, program string) (string, error) {
	out, err := s.Script(ctx, TrialFunctions+`exposed_part "$1"`, program)
	if err != nil {
		return "", fmt.Errorf("check who can change %s: %w", program, err)
	}
	return strings.TrimSpace(out), nil
}

var printedArch = lazy.Regexp(`(?m)^Go OS/Arch: \w+/(\w+)$`)

// checkArch refuses a program that runs only with [ArchVariable], if the definition d lacks that. printed is its version.
func (s *Host) checkArch(ctx context.Context, p Program, printed string, d Definition) error {
	arch := printedArch().FindStringSubmatch(printed)
	value := d.Env[ArchVariable]
	if arch == nil || arch[1] == "amd64" || arch[1] == value || launch.Computed(value) || d.HidesSettings() {
		return nil
	}
	_, err := s.try(ctx, Runner{User: s.Runner(ctx).User}, p.Binary, "--version")
	if hostshell.ExitCode(err) == 0 {
		return cmp.Or(context.Cause(ctx), err)
	}
	why := fmt.Sprintf("%s runs only with the variable %s=%s", p, ArchVariable, arch[1])
	return &StartError{SettingRejected, why, "add it to the member's definition, then run the command again"}
}
