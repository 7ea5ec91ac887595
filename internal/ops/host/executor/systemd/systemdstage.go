package systemd

import (
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
)

// unitFile is a unit's fragment or one of its drop-ins.
type unitFile struct{ path, text string }

// outranking returns a drop-in that sets ExecStart and that systemd applies after one of the given
// name, or "". systemd orders drop-ins by their base names, whatever their directories.
func outranking(dropIns []unitFile, name string) string {
	for _, f := range slices.Backward(dropIns) {
		if path.Base(f.path) > name && len(launch.Directives(f.text, "Service", "ExecStart")) > 0 {
			return f.path
		}
	}
	return ""
}

// swapFile returns the name under which our drop-in decides ExecStart. It prefers the earlier name,
// which a later "systemctl edit" can still override.
func swapFile(dropIns []unitFile) (string, error) {
	if outranking(dropIns, swapName) == "" {
		return swapName, nil
	}
	if last := outranking(dropIns, lateSwapName); last != "" {
		return "", fmt.Errorf("%s sets ExecStart and sorts after %s, so systemd would still start the old program: rename it to sort earlier, and run systemctl daemon-reload", last, lateSwapName)
	}
	return lateSwapName, nil
}

// Stage makes sure that the unit can be stopped, changed and started with p, and returns p's version.
func (x *systemd) Stage(ctx context.Context, p executor.Program) (string, error) {
	version, err := x.StageBinary(ctx, x, p)
	if err != nil {
		return version, err
	}
	return version, x.checkSandbox(ctx, p)
}

// CheckEditable implements [executor.EditChecker].
func (x *systemd) CheckEditable(ctx context.Context) error {
	return x.CheckSwap(ctx, executor.Probe, []string{launch.ServeWord})
}

func (x *systemd) CheckSwap(ctx context.Context, program string, words []string) error {
	u, err := x.show(ctx)
	if err != nil {
		return err
	}
	if err := u.controllable(x.unit); err != nil {
		return err
	}
	if u["NeedDaemonReload"] == "yes" { // a new drop-in is not among DropInPaths yet
		return fmt.Errorf("the files of %s changed after systemd loaded them, so its effective ExecStart is unknown: review the change, and run systemctl daemon-reload", x.unit)
	}
	d, err := x.read(ctx, u)
	if err != nil {
		return err
	}
	s, unreadable := x.readScript(ctx, u, d)
	if s != nil && unreadable == nil {
		return s.check(ctx, program, words)
	}
	if program != d.own.member() && unreadable == nil {
		if _, err := swapFile(d.dropIns); err != nil {
			return err
		}
		if _, err := x.dropInWith(ctx, u, d, program, words); err != nil {
			return err
		}
	}
	if d.drop == "" {
		script, _ := x.Script(ctx, engineScripts, d.own.member()) // without it, NotLauncher still refuses
		if runsContainer(script) {
			return fmt.Errorf("%s runs the member in a container that %s creates: set host.kind to docker, "+
				"and add host.container", x.unit, d.own.member())
		}
		if unreadable != nil {
			return unreadable
		}
		if err := x.checkShell(ctx, u, d.own); err != nil {
			return err
		}
		if err := x.NotLauncher(ctx, d.own.member()); err != nil {
			return err
		}
	}
	return x.Editable(ctx, path.Dir(x.file(swapName)), path.Dir(x.file(patienceName)))
}

// controllable refuses a unit that systemctl could not stop gracefully, or could not start again.
func (u loaded) controllable(unit string) error {
	if strings.Contains(u["ExecStop"], "KILL") || strings.Contains(u["ExecStop"], " -9") {
		return fmt.Errorf("stop %s: its ExecStop kills the member: remove that line, run systemctl daemon-reload, then run the command again", unit)
	}
	for _, key := range []string{"RefuseManualStop", "RefuseManualStart"} {
		if u[key] == "yes" {
			return fmt.Errorf("%s has %s=yes, so it cannot be restarted: remove that line, and run systemctl daemon-reload", unit, key)
		}
	}
	return nil
}

// sandboxProperties are the settings of a unit that can hide a program or forbid its execution.
var sandboxProperties = []string{"User", "Group", "SupplementaryGroups", "DynamicUser", "ProtectHome", "PrivateTmp", "RootDirectory", "RootImage",
	"InaccessiblePaths", "InaccessibleDirectories", "NoExecPaths", "ExecPaths", "TemporaryFileSystem", "BindPaths", "BindReadOnlyPaths"}

// checkSandbox lets systemd run p with --version as the unit's user and in its view of the file system.
func (x *systemd) checkSandbox(ctx context.Context, p executor.Program) error {
	u, err := x.show(ctx)
	if err != nil {
		return err
	}
	pid, err := x.memberPID(ctx, u)
	if err != nil {
		return err
	}
	if err := x.ExecutableBy(ctx, pid, p.Binary); err != nil {
		return err
	}
	out, err := x.Run(ctx, "systemctl", "show", "--no-pager", "-p", strings.Join(sandboxProperties, ","), "--", x.unit)
	if err != nil {
		return fmt.Errorf("query systemd for %s: %w", x.unit, err)
	}
	var set []string
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if _, value, _ := strings.Cut(line, "="); value != "" && value != "no" {
			set = append(set, line)
		}
	}
	if len(userSettings(set)) == 0 && !slices.Contains(set, "DynamicUser=yes") { // a launcher may switch the user
		if user, _, _ := strings.Cut(x.Runner(ctx).User, ":"); user != "" && user != "0" {
			set = append(set, "User="+user)
		}
	}
	if runs, err := x.tryAsUnit(ctx, p.Binary, set); runs || err != nil {
		return err
	}
	return x.explainTrial(ctx, u, p, set)
}

// userSettings returns those settings that only select a user. A dynamic user comes with a sandbox.
func userSettings(settings []string) []string {
	if slices.Contains(settings, "DynamicUser=yes") {
		return nil
	}
	return lists.Filter(settings, func(line string) bool {
		key, _, _ := strings.Cut(line, "=")
		return key == "User" || key == "Group" || key == "SupplementaryGroups"
	})
}

// explainTrial finds out why p does not run with the given settings of the unit. It returns nil if the current
// program does not either: the sandbox then needs something that only the real unit sets up.
func (x *systemd) explainTrial(ctx context.Context, u loaded, p executor.Program, settings []string) error {
	switch runs, err := x.tryAsUnit(ctx, p.Binary, userSettings(settings)); {
	case err != nil:
		return err
	case !runs:
		return fmt.Errorf("systemd%s cannot run %s, although this login can: install it below /opt or "+
			"/usr/local/bin, and under SELinux run restorecon on it", x.Where(), p)
	}
	d, err := x.read(ctx, u)
	if err != nil {
		return err
	}
	current := d.current.member()
	switch s, err := x.readScript(ctx, u, d); {
	case err != nil:
		return err
	case s != nil:
		current = s.Call.Program // the script itself could start a second member
	}
	if runs, err := x.tryAsUnit(ctx, current, settings); !runs {
		return err
	}
	return fmt.Errorf("%s cannot run under the settings of %s (%s): install it where the unit can execute it, "+
		"such as beside the current program", p, x.unit, strings.Join(settings, " "))
}

// trialScript runs the text $2 as the unit $1, which systemd loads without a daemon-reload. $3 is the processor's name.
// systemd-run cannot wait before version 232, and needs D-Bus.
const trialScript = `file=/run/systemd/system/$1
trap 'rm -f -- "$file"' EXIT
arch=$3; [ "$arch" != host ] || arch=$(host_arch)
umask 022 && printf '%sEnvironment=ETCD_UNSUPPORTED_ARCH=%s\n' "$2" "$arch" >"$file" || exit 1
systemctl start -- "$1" && exit
systemctl is-failed --quiet -- "$1" || exit 1
systemctl reset-failed -- "$1"; exit 45`

// runsAsRoot reports whether a unit with these settings does.
func runsAsRoot(settings []string) bool {
	return !slices.ContainsFunc(settings, func(line string) bool {
		user, isUser := strings.CutPrefix(line, "User=")
		return line == "DynamicUser=yes" || isUser && user != "0" && user != "root"
	})
}

// trialCommand returns the ExecStart of a trial. Root only tests its access to a program that another user can change.
func (x *systemd) trialCommand(ctx context.Context, program string, settings []string) (string, error) {
	if runsAsRoot(settings) {
		if exposed, err := x.ExposedPart(ctx, program); exposed != "" || err != nil {
			return "/usr/bin/env test -x " + unitQuote(program), err
		}
	}
	return unitQuote(program) + " --version", nil
}

// tryAsUnit reports whether systemd can run a program with --version, in a unit with the given settings.
func (x *systemd) tryAsUnit(ctx context.Context, program string, settings []string) (bool, error) {
	const unitFailed = 45
	command, err := x.trialCommand(ctx, program, settings)
	if err != nil {
		return false, err
	}
	text := fmt.Sprintf("[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nStandardOutput=null\n"+
		"TimeoutStartSec=%.0f\nExecStart=%s\n%s\n",
		executor.VersionTimeout.Seconds(), command, strings.ReplaceAll(strings.Join(settings, "\n"), "%", "%%"))
	name := "theseus-trial-" + rand.Text()[:10] + ".service"
	_, err = x.Script(ctx, executor.TrialFunctions+trialScript, name, text, x.Runner(ctx).Arch)
	if err != nil && hostshell.ExitCode(err) != unitFailed {
		return false, fmt.Errorf("try %s under systemd: %w", program, err)
	}
	return err == nil, nil
}
