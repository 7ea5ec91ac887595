package executor

// This file has how a program is tried on the operator's machine. trial.sh does the same on a host.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const nobody = 65534

// VersionHere returns what a program of this machine prints for --version. Root lets the user nobody run it, or else
// its owner. Root itself is the last resort, and only if [RootMayRun].
func VersionHere(ctx context.Context, file string) (string, error) {
	file, err := LookPathHere(file)
	if err != nil {
		return "", err
	}
	if os.Geteuid() != 0 {
		return VersionAs(ctx, file, os.Geteuid())
	}
	out, err := VersionAs(ctx, file, nobody)
	if err == nil || ctx.Err() != nil {
		return out, err
	}
	refusal := RootMayRun(ctx, file)
	if refusal == nil {
		return VersionAs(ctx, file, 0)
	}
	if !errors.Is(err, os.ErrPermission) {
		return out, err
	}
	if info, err := os.Stat(file); err == nil {
		if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != 0 {
			return VersionAs(ctx, file, owner)
		}
	}
	return "", fmt.Errorf("%w, and %w", err, refusal)
}

// LookPathHere returns the absolute path of a program of this machine.
func LookPathHere(name string) (string, error) {
	file, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	return filepath.Abs(file)
}

// RootMayRun returns nil if no other user can change a program of this machine, and it lacks the sticky bit, which marks
// a copy of a program that may be another user's.
func RootMayRun(ctx context.Context, file string) error {
	here := NewHost(Spec{})
	defer func() { _ = here.Close() }() // only a shell
	exposed, err := here.ExposedPart(ctx, file)
	if exposed != "" {
		return fmt.Errorf("root does not run %s, because another user can change %s", file, exposed)
	}
	return err
}

// VersionAs runs a program of this machine with --version as a user, without the operator's variables and terminal.
// file is absolute. Only root can name another user than itself.
func VersionAs(ctx context.Context, file string, uid int) (string, error) {
	run := func(path string, inherited ...*os.File) (string, error) {
		cmd := exec.CommandContext(ctx, path, "--version")
		cmd.Args[0] = file // Theseus behaves according to its name
		cmd.Dir, cmd.Env, cmd.ExtraFiles = "/", []string{ArchHere}, inherited
		cmd.WaitDelay = time.Second // a child of it may keep the output open
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if uid != os.Geteuid() {
			cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}
		}
		out, err := cmd.Output()
		return string(out), err
	}
	out, err := run(file)
	if uid == os.Geteuid() || !errors.Is(err, os.ErrPermission) {
		return out, err
	}
	opened, err := os.Open(file) // an open file leads past closed directories, such as those of root's cache
	if err != nil {
		return "", err
	}
	defer func() { _ = opened.Close() }() // it was only read
	out, err = run("/proc/self/fd/3", opened)
	if failed, ok := errors.AsType[*os.PathError](err); ok {
		failed.Path = file
	}
	return out, err
}
