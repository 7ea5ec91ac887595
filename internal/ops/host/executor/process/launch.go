package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/process/profile"
	"theseus/internal/shared/secret"
)

// order returns how the child is to become the member.
func (x *process) order(argv []string) profile.Order {
	o := profile.Order{
		Profile: x.own.Profile, Untrusted: x.own.untrusted, Argv: argv,
		StartFile: x.spec.PIDFile + ".start", PIDFile: x.spec.PIDFile,
	}
	base := x.base()
	o.Dir, o.Env = base.Dir, nil
	for _, name := range slices.Sorted(maps.Keys(base.Env)) {
		o.Env = append(o.Env, name+"="+base.Env[name])
	}
	return o
}

// reproducible makes sure that this tool can start the member as it ran, and that its user can execute program.
func (x *process) reproducible(program string) error {
	if x.own.err != nil {
		return x.own.err
	}
	if x.own.Confinement != "" {
		return fmt.Errorf("the member has its own %s, which a restart from here would lose: "+
			"run the command in there, or set host.kind to manual", x.own.Confinement)
	}
	for _, word := range slices.Concat(x.spec.Command, x.spec.Env) {
		if secret.IsMasked(word) {
			return errors.New("host.command or host.env has a masked value: write the real one in the place of " + secret.Mask)
		}
	}
	o := x.order([]string{program})
	if o.Trial = true; len(x.launcher) > 0 {
		o.Argv = append(o.Argv, x.launcher[0])
	}
	if x.own.SwitchesUser { // the program is for another user
		o.Argv = o.Argv[1:]
	}
	return x.explain(profile.Start(o, nil, nil))
}

// explain adds advice to an error of the child.
func (x *process) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, profile.ErrNotExecutable):
		next := "install the program with mode 755 in a directory that this user can reach, such as /opt/theseus"
		return &executor.StartError{Cause: executor.ProgramMissing, Why: err.Error(), Next: next}
	}
	next := "run the command as root, or from a session like the member's"
	if os.Geteuid() == 0 {
		next = "run the command from a session with the member's limits and privileges"
	}
	if x.own.source == fromRecord {
		next += ", or remove " + x.recordFile() + " to start it with defaults"
	}
	return fmt.Errorf("cannot start the member with its own user, limits and priority: %w: %s", err, next)
}

// launch starts the child that becomes the member, and gives it a share of the lock:
// the same open file, so that it is free when both have closed it.
func (x *process) launch(n note, lock *os.File) error {
	if err := cmp.Or(x.checkLog(), x.reproducible(n.Program)); err != nil {
		return err
	}
	log, err := x.openLog()
	if err != nil {
		return fmt.Errorf("open the member's log: %w: set host.log to a writable file", err)
	}
	defer func() { _ = log.Close() }()
	err = profile.Start(x.order(x.argv(n)), log, lock)
	if errors.Is(err, profile.ErrNotExecutable) {
		return &executor.StartError{Cause: executor.Exited, Why: "start the member: " + err.Error(), Next: "correct host.command"}
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", n.Program, err)
	}
	started, err := x.record()
	if err != nil {
		return err
	}
	r := x.own.launchRecord
	r.Process, r.Dir = started.id(), x.base().Dir
	return x.writeRecord(r)
}

// checkLog refuses a log through which a third user would read the member's output, or the member's user would write
// to a file of root's. Whoever may write to the directory can plant one.
func (x *process) checkLog() error {
	link, err := os.Lstat(x.spec.Log)
	if err != nil {
		return nil //nolint:nilerr // openLog creates it, or says why not
	}
	planter := profile.OwnerOf(link).UID
	target, err := os.Stat(x.spec.Log)
	switch {
	case trusted(planter):
	case err != nil, target.Mode().IsRegular() && profile.OwnerOf(target).UID != planter:
		return fmt.Errorf("the log %s is user %d's link to a file that is not theirs: set host.log to the file itself", x.spec.Log, planter)
	case x.spec.Log == x.spec.PIDFile+".log" && planter != x.own.UID && !x.own.SwitchesUser:
		return fmt.Errorf("the log %s belongs to user %d, not to the member: move it, or set host.log", x.spec.Log, planter)
	}
	return nil
}

// openLog opens the log for appending. etcd logs its variables, so a log of our own is for the member's user alone.
func (x *process) openLog() (*os.File, error) {
	const flags = os.O_APPEND | os.O_WRONLY | os.O_CREATE
	_, missing := os.Stat(x.spec.Log)
	f, err := os.OpenFile(x.spec.Log, flags, 0o600)
	if err != nil {
		return nil, err
	}
	// The name is examined after the open, so that it cannot be exchanged in between.
	opened, err := f.Stat()
	named, namedErr := os.Lstat(x.spec.Log)
	now, nowErr := os.Stat(x.spec.Log)
	if err := cmp.Or(err, namedErr, nowErr, x.checkLog()); err != nil || !os.SameFile(opened, now) {
		return nil, errors.Join(cmp.Or(err, errors.New("it was replaced")), f.Close())
	}
	readable := x.spec.Log == x.spec.PIDFile+".log" && opened.Mode().Perm()&0o004 != 0
	if os.SameFile(opened, named) && opened.Mode().IsRegular() && (missing != nil || readable) {
		_ = errors.Join(x.own.Give(f), f.Chmod(0o600)) // some file systems have no owners
	}
	return f, nil
}

// StartNote implements [executor.Inheritor].
func (x *process) StartNote(context.Context) string {
	x, n, p, err := x.look()
	if err != nil || p.pid != 0 || x.own.source != fromNothing {
		return ""
	}
	dir, _ := x.data(n)
	_, noData := os.Stat(dir + "/member")
	if _, noPID := os.Stat(x.spec.PIDFile); noData != nil && noPID != nil && x.own.UID == os.Geteuid() {
		return "" // it is a new member
	}
	return fmt.Sprintf("as user %s, with a clean environment and host.env, because %s", x.own.Name(), x.own.whyNothing)
}
