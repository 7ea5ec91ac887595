package profile

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// limits has each resource with its name in prlimit(1) and in /proc/PID/limits.
var limits = []struct {
	resource    int
	name, label string
}{
	{unix.RLIMIT_CPU, "cpu", "cpu time"}, {unix.RLIMIT_FSIZE, "fsize", "file size"},
	{unix.RLIMIT_STACK, "stack", "stack size"}, {unix.RLIMIT_CORE, "core", "core file size"},
	{unix.RLIMIT_RSS, "rss", "resident set"}, {unix.RLIMIT_NPROC, "nproc", "processes"},
	{unix.RLIMIT_NOFILE, "nofile", "open files"}, {unix.RLIMIT_MEMLOCK, "memlock", "locked memory"},
	{unix.RLIMIT_LOCKS, "locks", "file locks"}, {unix.RLIMIT_SIGPENDING, "sigpending", "pending signals"},
	{unix.RLIMIT_MSGQUEUE, "msgqueue", "msgqueue size"}, {unix.RLIMIT_NICE, "nice", "nice priority"},
	{unix.RLIMIT_RTPRIO, "rtprio", "realtime priority"}, {unix.RLIMIT_RTTIME, "rttime", "realtime timeout"},
	{unix.RLIMIT_DATA, "data", "data size"}, {unix.RLIMIT_AS, "as", "address space"},
}

// ioprioProcess is IOPRIO_WHO_PROCESS.
const ioprioProcess = 1

// Read returns the profile of a running process. That takes its user or root.
func Read(pid int) (Profile, error) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	environ, envErr := os.ReadFile(dir + "environ")
	status := readStatus(dir)
	resources, err := readResources(pid, dir, status)
	cwd, dirErr := os.Readlink(dir + "cwd") // last, because it fails if the process has ended meanwhile
	if err := cmp.Or(envErr, dirErr, err); err != nil {
		return Profile{}, err
	}
	uids, gids := numbers(status["Uid"]), numbers(status["Gid"])
	if len(uids) == 0 || len(gids) == 0 {
		return Profile{}, fmt.Errorf("%sstatus has no user", dir)
	}
	umask, err := strconv.ParseInt(status["Umask"], 8, 0)
	if err != nil { // Linux before 4.7
		umask = 0o077
	}
	notVariable := func(word string) bool { return !strings.Contains(word, "=") }
	return Profile{
		// The real IDs are the inherited ones. The others may come from the program's set-user-ID bit.
		User: newUser(uids[0], gids[0], numbers(status["Groups"])),
		Env:  slices.DeleteFunc(strings.Split(string(environ), "\x00"), notVariable),
		Dir:  strings.TrimSuffix(cwd, " (deleted)"), Umask: int(umask), Resources: resources,
	}, nil
}

func readStatus(dir string) map[string]string {
	status := map[string]string{}
	for line := range strings.Lines(readLine(dir + "status")) {
		name, value, _ := strings.Cut(line, ":")
		status[name] = strings.TrimSpace(value)
	}
	return status
}

func readResources(pid int, dir string, status map[string]string) (*Resources, error) {
	r := &Resources{NoNewPrivs: status["NoNewPrivs"] == "1", Cgroup: cgroupOf(dir)}
	r.Ambient, _ = strconv.ParseUint(status["CapAmb"], 16, 64) // old kernels have none
	var errs [5]error
	r.Bounding, errs[0] = strconv.ParseUint(status["CapBnd"], 16, 64)
	r.OOMScoreAdj, errs[1] = strconv.Atoi(readLine(dir + "oom_score_adj"))
	r.Limits, errs[2] = parseLimits(readLine(dir + "limits"))
	r.Nice, r.Priority, r.Policy, errs[3] = parseScheduling(readLine(dir + "stat"))
	r.IOPriority = ioPriorityOf(pid)
	if status["Cpus_allowed"] != readStatus("/proc/1/")["Cpus_allowed"] { // otherwise it also gets CPUs that are added later
		var set unix.CPUSet
		errs[4] = unix.SchedGetaffinity(pid, &set)
		for cpu := 0; len(r.CPUs) < set.Count(); cpu++ {
			if set.IsSet(cpu) {
				r.CPUs = append(r.CPUs, cpu)
			}
		}
	}
	return r, cmp.Or(errs[:]...)
}

// ioPriorityOf returns 0 for the class "none", and on a kernel without I/O priorities.
func ioPriorityOf(pid int) int {
	const classShift = 13
	priority, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, ioprioProcess, uintptr(pid), 0)
	if errno != 0 || priority>>classShift == 0 {
		return 0
	}
	return int(priority)
}

func cgroupOf(dir string) string {
	_, rest, _ := strings.Cut("\n"+readLine(dir+"cgroup"), "\n0::")
	group, _, _ := strings.Cut(rest, "\n")
	return group
}

// parseLimits reads /proc/PID/limits. Unlike prlimit(2), that needs no capability for another user's process.
func parseLimits(text string) (map[string]Limit, error) {
	all := map[string]Limit{}
	text = strings.ReplaceAll(text, "unlimited", strconv.FormatUint(unix.RLIM_INFINITY, 10))
	for _, l := range limits {
		var limit Limit
		_, values, _ := strings.Cut(text, "Max "+l.label)
		if _, err := fmt.Sscan(values, &limit.Soft, &limit.Hard); err != nil {
			return nil, fmt.Errorf("read the limit on %s: %w", l.label, err)
		}
		all[l.name] = limit
	}
	return all, nil
}

// parseScheduling reads the fields 19, 40 and 41 of /proc/PID/stat.
func parseScheduling(stat string) (nice int, priority, policy uint32, err error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // from field 3 on
	if len(fields) < 39 {
		return 0, 0, 0, errors.New("its scheduling policy cannot be read")
	}
	_, err = fmt.Sscan(fields[16]+" "+fields[37]+" "+fields[38], &nice, &priority, &policy)
	return nice, priority, policy, err
}

// Confinement names what separates a process from the children of this one, and is not part of a profile. It returns ""
// if there is nothing of that kind.
func Confinement(pid int) string {
	for _, part := range [][2]string{{"root", "root directory"}, {"ns/net", "network namespace"}, {"ns/user", "user namespace"}} {
		its, err := os.Stat(fmt.Sprintf("/proc/%d/%s", pid, part[0]))
		ours, ourErr := os.Stat("/proc/thread-self/" + part[0])
		if err == nil && ourErr == nil && !os.SameFile(its, ours) {
			return part[1]
		}
	}
	return ""
}
