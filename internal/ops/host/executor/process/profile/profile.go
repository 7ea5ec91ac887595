// Package profile reads the attributes that a process has inherited, and starts a program with the same ones.
//
// Most of them can be set only between fork and exec, where Go runs no code of ours. So [Start] runs this binary again
// under another name. That child applies the profile to itself before main, and then executes the program.
package profile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// User is a process's credentials.
type User struct {
	UID    int   `json:"uid"`
	GID    int   `json:"gid"`
	Groups []int `json:"groups,omitempty"` // supplementary, and sorted
}

// Limit is a resource limit.
type Limit struct {
	Soft uint64 `json:"soft"`
	Hard uint64 `json:"hard"`
}

// Profile is what a process inherits from whoever starts it.
type Profile struct {
	User
	Env   []string `json:"env"`
	Dir   string   `json:"dir,omitempty"`
	Umask int      `json:"umask"`
	// Resources is nil if they are not known. The process then inherits this one's.
	Resources *Resources `json:"resources,omitempty"`
}

// Resources are a process's limits, priorities and privileges.
type Resources struct {
	Limits      map[string]Limit `json:"limits"` // by their names in prlimit(1)
	Nice        int              `json:"nice"`
	Policy      uint32           `json:"policy,omitempty"`   // of the scheduler
	Priority    uint32           `json:"priority,omitempty"` // under a real-time policy
	IOPriority  int              `json:"ioPriority,omitempty"`
	OOMScoreAdj int              `json:"oomScoreAdj,omitempty"`
	CPUs        []int            `json:"cpus,omitempty"`   // none means all
	Cgroup      string           `json:"cgroup,omitempty"` // of version 2; joined only if that is possible
	NoNewPrivs  bool             `json:"noNewPrivs,omitempty"`
	Bounding    uint64           `json:"boundingCapabilities"`
	Ambient     uint64           `json:"ambientCapabilities,omitempty"`
}

// Order is what the child is to do.
type Order struct {
	Profile
	// Untrusted has the child change its user first, so that it gains nothing that this user could not get.
	Untrusted bool
	Argv      []string
	// StartFile gets the boot ID and the child's line of /proc, and PIDFile its pid, before the program runs.
	StartFile, PIDFile string
	// Trial ends the child before it writes or executes anything. Argv then lists programs to check.
	Trial bool
}

// ErrNotExecutable matches the error for a program that the profile's user cannot execute.
var ErrNotExecutable = errors.New("cannot execute")

// failure is the child's report.
type failure struct {
	Text    string
	Program bool
}

func (f *failure) Error() string        { return f.Text }
func (f *failure) Is(target error) bool { return f.Program && target == ErrNotExecutable }

// ChildName is the child's only argument until it executes the program. The order may hold secrets, so it
// goes through a pipe.
const ChildName = "theseus-launcher"

// The child's descriptors.
const (
	orderFD = 3 + iota
	reportFD
)

// Start carries out o in a new session, and returns when the program runs. Its output goes to log. The child keeps lock
// open until then, even if this process dies. Both are nil in a trial.
func Start(o Order, log, lock *os.File) error {
	orderR, orderW, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = orderW.Close() }()
	reportR, reportW, err := os.Pipe()
	if err != nil {
		return errors.Join(err, orderR.Close())
	}
	defer func() { _ = reportR.Close() }()
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{ChildName}, Env: []string{"GOMAXPROCS=1"},
		ExtraFiles: []*os.File{orderR, reportW}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if !o.Trial {
		cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = log, log, append(cmd.ExtraFiles, lock)
	}
	if err := errors.Join(cmd.Start(), orderR.Close(), reportW.Close()); err != nil {
		return err
	}
	sent := errors.Join(json.NewEncoder(orderW).Encode(o), orderW.Close())
	report, err := io.ReadAll(reportR)
	if err = errors.Join(sent, err); err == nil && len(report) == 0 && !o.Trial {
		return cmd.Process.Release()
	}
	ended := cmd.Wait()
	if f := new(failure); json.Unmarshal(report, f) == nil {
		return f
	}
	if err = errors.Join(err, ended); err != nil {
		return fmt.Errorf("run the launcher: %w", err)
	}
	return nil
}

// AfterReboot drops what held only for the boot in which r was read: the control group, and the limits that the
// kernel derives from the size of the memory, if they have shrunk.
func (r *Resources) AfterReboot() {
	r.Cgroup = ""
	now, err := Read(os.Getpid())
	for _, name := range []string{"nproc", "sigpending"} {
		if limit, ok := r.Limits[name]; ok && err == nil && limit.Hard > now.Resources.Limits[name].Hard {
			hard := now.Resources.Limits[name].Hard
			r.Limits[name] = Limit{min(limit.Soft, hard), hard}
		}
	}
}
