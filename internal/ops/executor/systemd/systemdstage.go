package systemd

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"theseus/internal/ops/executor"
)

// unitFile is a unit's fragment or one of its drop-ins.
type unitFile struct{ path, text string }

// outranking returns a drop-in that sets ExecStart and that systemd applies after one of the given
// name, or "". systemd orders drop-ins by their base names, whatever their directories.
func outranking(dropIns []unitFile, name string) string {
	for _, f := range slices.Backward(dropIns) {
		if path.Base(f.path) > name && len(unitValues(f.text, "Service", "ExecStart")) > 0 {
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
		return "", err
	}
	return version, x.checkSandbox(ctx, p)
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
	if program != d.own.member() {
		if _, err := swapFile(d.dropIns); err != nil {
			return err
		}
		if _, err := d.own.with(program, words); err != nil {
			return err
		}
	}
	if d.drop == "" {
		script, _ := x.Script(ctx, engineScripts, d.own.member()) // without it, NotLauncher still refuses
		if runsContainer(script) {
			return fmt.Errorf("%s runs the member in a container that %s creates: set host.kind to docker, "+
				"and add host.container", x.unit, d.own.member())
		}
		if err := x.NotLauncher(ctx, d.own.member()); err != nil {
			return err
		}
	}
	return x.Writable(ctx, path.Dir(x.file(swapName)), path.Dir(x.file(patienceName)))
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
	"InaccessiblePaths", "NoExecPaths", "ExecPaths", "TemporaryFileSystem", "BindPaths", "BindReadOnlyPaths"}

// checkSandbox runs p with --version as the unit's user and in its view of the file system.
func (x *systemd) checkSandbox(ctx context.Context, p executor.Program) error {
	u, err := x.show(ctx)
	if err != nil {
		return err
	}
	if err := x.ExecutableBy(ctx, u.pid(), p.Binary); err != nil {
		return err
	}
	out, err := x.Run(ctx, "systemctl", "show", "--no-pager", "-p", strings.Join(sandboxProperties, ","), "--", x.unit)
	if err != nil {
		return fmt.Errorf("query systemd for %s: %w", x.unit, err)
	}
	var set []string
	run := []string{"systemd-run", "--quiet", "--wait", "--pipe", "--collect"}
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if _, value, _ := strings.Cut(line, "="); value != "" && value != "no" {
			set, run = append(set, line), append(run, "--property="+line)
		}
	}
	try := func(program string) bool {
		ctx, cancel := context.WithTimeout(ctx, executor.VersionTimeout)
		defer cancel()
		_, err := x.Run(ctx, append(slices.Clone(run), "--", program, "--version")...)
		return err == nil
	}
	if len(set) == 0 || try(p.Binary) {
		return nil
	}
	// If the current program fails too, the trial is at fault: systemd-run is too old, or has no D-Bus.
	if d, err := x.read(ctx, u); err != nil || !try(d.current.member()) {
		return err
	}
	return fmt.Errorf("%s cannot run under the settings of %s (%s): install it where the unit can execute it, such as beside the current program", p, x.unit, strings.Join(set, " "))
}
