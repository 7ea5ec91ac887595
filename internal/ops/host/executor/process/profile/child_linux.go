package profile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// init runs on the main thread. That matters, because many attributes belong to a thread, and exec keeps the caller's.
func init() {
	if len(os.Args) != 1 || os.Args[0] != ChildName {
		return
	}
	var o Order
	err := json.NewDecoder(os.NewFile(orderFD, "order")).Decode(&o)
	if err == nil {
		err = o.carryOut()
	}
	if err == nil {
		syscall.Exit(0) // a trial; os.Exit would run the hooks of test builds
	}
	report := failure{Text: err.Error(), Program: errors.Is(err, ErrNotExecutable)}
	_ = json.NewEncoder(os.NewFile(reportFD, "report")).Encode(report) // the parent may be gone
	syscall.Exit(126)
}

// carryOut returns only from a trial, or with an error.
func (o Order) carryOut() error {
	steps := []func() error{closeOnExec, o.announce, o.enter, o.Resources.apply, o.changeUser, o.Resources.confine}
	if o.Untrusted {
		steps = []func() error{closeOnExec, o.announce, o.changeUser, o.enter, o.Resources.apply, o.Resources.confine}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	if o.Trial {
		return o.tryPrograms()
	}
	program, err := o.find(o.Argv[0])
	if err == nil {
		err = syscall.Exec(program, o.Argv, o.Env)
	}
	if errors.Is(err, unix.ENOEXEC) { // a script without "#!", as execvp runs it
		err = syscall.Exec("/bin/sh", append([]string{"sh", program}, o.Argv[1:]...), o.Env)
	}
	return fmt.Errorf("user %s %w %s: %w", o.Name(), ErrNotExecutable, o.Argv[0], err)
}

// closeOnExec keeps our descriptors from the program, and also those that the operator's shell has left open.
func closeOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	for _, entry := range open {
		if fd, _ := strconv.Atoi(entry.Name()); fd > 2 {
			syscall.CloseOnExec(fd)
		}
	}
	return err
}

// announce writes which process this is, so that the program never runs unrecorded. A pid file keeps its owner and
// its mode, because the site's start script may write it too.
func (o Order) announce() error {
	if o.Trial {
		return nil
	}
	owner, mode := o.User, fs.FileMode(0o644)
	if info, err := os.Lstat(o.PIDFile); err == nil && info.Mode().IsRegular() {
		owner, mode = OwnerOf(info), info.Mode().Perm()
	}
	if err := WriteFile(o.StartFile, []byte(BootID()+"\n"+readLine("/proc/self/stat")+"\n"), 0o644, Self()); err != nil {
		return err
	}
	return WriteFile(o.PIDFile, fmt.Appendln(nil, os.Getpid()), mode, owner)
}

func (o Order) enter() error {
	unix.Umask(o.Umask)
	if r := o.Resources; r != nil && r.Cgroup != "" && !o.Trial && r.Cgroup != cgroupOf("/proc/self/") {
		// The group of a login session ends with its last process, and only root may cross sessions.
		if f, err := os.OpenFile(filepath.Join("/sys/fs/cgroup", r.Cgroup, "cgroup.procs"), os.O_WRONLY, 0); err == nil {
			_, _ = f.WriteString("0")
			_ = f.Close()
		}
	}
	return os.Chdir(o.Dir)
}

func (o Order) changeUser() error {
	self := Self()
	if o.Resources != nil && o.Resources.Ambient != 0 && !o.Untrusted {
		if err := unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0); err != nil {
			return fmt.Errorf("keep the capabilities: %w", err)
		}
	}
	// Only root may set the groups, even to what they are.
	if err := syscall.Setgroups(o.Groups); err != nil && !slices.Equal(self.AllGroups(), o.AllGroups()) {
		return fmt.Errorf("change to user %s with the groups %v: %w", o.Name(), o.AllGroups(), err)
	}
	if err := errors.Join(syscall.Setresgid(o.GID, o.GID, o.GID), syscall.Setresuid(o.UID, o.UID, o.UID)); err != nil {
		return fmt.Errorf("change to user %s: %w", o.Name(), err)
	}
	return nil
}

// apply sets what may take root. It changes only what differs, because a sandbox may refuse the call itself.
func (r *Resources) apply() error {
	if r == nil {
		return nil
	}
	now, err := readResources(0, "/proc/self/", readStatus("/proc/self/"))
	if err != nil {
		return err
	}
	for _, attribute := range []struct {
		what    string
		differs bool
		set     func() error
	}{
		{fmt.Sprint("the scheduling policy ", r.Policy), r.Policy != now.Policy || r.Priority != now.Priority, func() error {
			return unix.SchedSetAttr(0, &unix.SchedAttr{Policy: r.Policy, Priority: r.Priority, Nice: int32(now.Nice)}, 0)
		}},
		{fmt.Sprint("the nice value ", r.Nice), r.Nice != now.Nice, func() error {
			return unix.Setpriority(unix.PRIO_PROCESS, 0, r.Nice)
		}},
		{"the I/O priority", r.IOPriority != now.IOPriority, r.setIOPriority},
		{fmt.Sprint("the OOM score adjustment ", r.OOMScoreAdj), r.OOMScoreAdj != now.OOMScoreAdj, r.setOOMScore},
		{"the CPU affinity", !slices.Equal(r.CPUs, now.CPUs), r.setAffinity},
	} {
		if !attribute.differs {
			continue
		}
		if err := attribute.set(); err != nil {
			return fmt.Errorf("set %s: %w", attribute.what, err)
		}
	}
	for capability := range 64 {
		if (now.Bounding&^r.Bounding)>>capability&1 != 0 {
			// Only root may do this, and only root would have the capability after exec.
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, uintptr(capability), 0, 0, 0); err != nil && os.Geteuid() == 0 {
				return fmt.Errorf("drop capability %d: %w", capability, err)
			}
		}
	}
	return r.setLimits(now.Limits)
}

func (r *Resources) setIOPriority() error {
	if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioprioProcess, 0, uintptr(r.IOPriority)); errno != 0 {
		return errno
	}
	return nil
}

func (r *Resources) setOOMScore() error {
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0) // a change of user has given this process's files to root
	return os.WriteFile("/proc/self/oom_score_adj", []byte(strconv.Itoa(r.OOMScoreAdj)), 0)
}

func (r *Resources) setAffinity() error {
	var set unix.CPUSet
	if len(r.CPUs) == 0 {
		set.Fill()
	}
	for _, cpu := range r.CPUs {
		set.Set(cpu)
	}
	return unix.SchedSetaffinity(0, &set)
}

// setLimits also sets the unchanged ones: otherwise Go's exec would restore the operator's limit on open files.
func (r *Resources) setLimits(now map[string]Limit) error {
	for _, l := range limits {
		limit, ok := r.Limits[l.name]
		if !ok {
			continue
		}
		if err := syscall.Setrlimit(l.resource, &syscall.Rlimit{Cur: limit.Soft, Max: limit.Hard}); err != nil {
			want := strings.Replace(fmt.Sprint(limit.Hard), fmt.Sprint(uint64(unix.RLIM_INFINITY)), "unlimited", 1)
			return fmt.Errorf("raise the hard limit on %s from %d to %s: %w", l.label, now[l.name].Hard, want, err)
		}
	}
	return nil
}

// confine sets what a change of user would undo or be hindered by.
func (r *Resources) confine() error {
	_ = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) // old kernels have none
	if r == nil {
		return nil
	}
	if r.Ambient != 0 {
		if err := raiseAmbient(r.Ambient); err != nil {
			return fmt.Errorf("set the ambient capabilities %#x: %w", r.Ambient, err)
		}
	}
	if r.NoNewPrivs {
		return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	}
	return nil
}

func raiseAmbient(mask uint64) error {
	low, high := uint32(mask), uint32(mask>>32)
	sets := [2]unix.CapUserData{
		{Effective: low, Permitted: low, Inheritable: low}, {Effective: high, Permitted: high, Inheritable: high},
	}
	err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	for capability := 0; capability < 64 && err == nil; capability++ {
		if mask>>capability&1 != 0 {
			err = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, uintptr(capability), 0, 0)
		}
	}
	return err
}

// find searches the profile's PATH.
func (o Order) find(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	path := defaultPath
	for _, variable := range o.Env {
		if value, ok := strings.CutPrefix(variable, "PATH="); ok {
			path = value
		}
	}
	if err := os.Setenv("PATH", path); err != nil {
		return "", err
	}
	return exec.LookPath(name)
}

// tryPrograms accepts a program that does not exist, because it may be installed later.
func (o Order) tryPrograms() error {
	for _, name := range o.Argv {
		program, err := o.find(name)
		if err == nil {
			err = unix.Access(program, unix.X_OK)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("user %s %w %s: %w", o.Name(), ErrNotExecutable, name, err)
		}
	}
	return nil
}
