package host

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/executor"
	"theseus/internal/lazy"
)

// Found is a program on a host that looks like a member, and how it is run there.
type Found struct {
	Spec Spec              // without a Kind it could not be told, and Note says why
	Note string            // one line for who reads the inventory
	PID  int               // on the host
	Boot string            // which start of which machine PID is of
	Args []string          // behind the program
	Env  map[string]string // as the process has it, without what is of the machine
	File string            // the text of its configuration file, if it reads one
}

// finder looks for members on one host.
type finder struct {
	*shell
	login Spec
	boot  string
}

// Find looks for members on the host that login reaches, or on this machine, and changes
// nothing. Where the login is not root's, it looks through sudo -n if that is allowed.
func Find(ctx context.Context, login Spec) ([]Found, error) {
	f := finder{shell: newShell(login), login: Spec{SSH: login.SSH, SSHKey: login.SSHKey}}
	defer func() { _ = f.Close() }()
	out, err := f.Script(ctx, `id -u && cat /proc/sys/kernel/random/boot_id`)
	if err != nil {
		return nil, fmt.Errorf("find members: %w", err)
	}
	who, boot, _ := strings.Cut(strings.TrimSpace(out), "\n")
	f.boot = boot
	if who != "0" {
		if _, err := f.Run(ctx, "sudo", "-n", "true"); err == nil {
			f.login.Sudo = true
			f.Prefix = newShell(f.login).Prefix
		}
	}
	out, err = f.Script(ctx, `grep -lE "etcd|theseus|initial-cluster" /proc/[0-9]*/cmdline 2>/dev/null || true`)
	if err != nil {
		return nil, fmt.Errorf("find members: %w", err)
	}
	var all []Found
	for name := range strings.FieldsSeq(out) {
		if p, ok := f.look(ctx, path.Base(path.Dir(name))); ok {
			all = append(all, f.judge(ctx, p))
		}
	}
	return all, ctx.Err()
}

// seen is a process as /proc tells it.
type seen struct {
	pid, exe, dir, log string
	parent, parentName string
	cgroup             string
	openrc             string   // the service of OpenRC that started it
	args               []string // the program's name first
	env                map[string]string
}

// lookScript prints what seen holds. Another user's process shows its command line alone.
const lookScript = `d=/proc/$1; e=$(readlink "$d/exe"); p=$(sed -n 's/^PPid:[^0-9]*//p' "$d/status")
a=$(tr '\0' '\n' <"$d/cmdline" | head -n 1); [ "$a" -ef "$d/exe" ] && case $a in /*) e=$a;; esac
printf '%s\0' "$e" "$(readlink "$d/cwd")" "$(readlink "$d/fd/1")" "$p" "$(cat "/proc/$p/comm" 2>/dev/null)" "$(cat "$d/cgroup")" && cat "$d/cmdline"`

// look returns a process if it is a member.
func (f finder) look(ctx context.Context, pid string) (seen, bool) {
	p, err := f.seen(ctx, pid)
	return p, err == nil && looksLikeMember(p.args)
}

// seen returns what /proc tells of a process that runs a program.
func (s *shell) seen(ctx context.Context, pid string) (seen, error) {
	out, err := s.Script(ctx, lookScript, pid)
	w := strings.Split(strings.TrimSuffix(out, "\x00"), "\x00")
	if err == nil && len(w) < 7 {
		err = fmt.Errorf("pid %s has no executable", pid)
	}
	if err != nil {
		return seen{}, err
	}
	p := seen{pid: pid, exe: strings.TrimSuffix(w[0], " (deleted)"), dir: w[1], log: w[2], parent: w[3], parentName: w[4], cgroup: w[5], args: w[6:]}
	raw, _ := s.ReadFile(ctx, "/proc/"+pid+"/environ") // refused for another user's process
	p.env = executor.Environment(strings.Split(string(raw), "\x00"))
	p.openrc = p.env["RC_SVCNAME"]
	maps.DeleteFunc(p.env, func(name, _ string) bool {
		return !strings.HasPrefix(name, "ETCD_") && !slices.Contains([]string{"GOGC", "GOMEMLIMIT", "GOMAXPROCS", "GODEBUG"}, name)
	})
	return p, nil
}

// memberArgs are the arguments without the program, and without the word that makes it a member.
func (p seen) memberArgs() []string {
	if len(p.args) > 1 && p.args[1] == "etcd" {
		return p.args[2:]
	}
	return executor.MemberArgs(p.args[1:])
}

// looksLikeMember tells a command line that starts a member from one of etcd's tools.
func looksLikeMember(args []string) bool {
	name, rest := path.Base(args[0]), args[1:]
	switch {
	case strings.HasPrefix(name, "theseus"):
		if len(rest) == 0 || rest[0] != executor.ServeWord && rest[0] != "etcd" {
			return false
		}
		rest = rest[1:]
	case strings.HasPrefix(name, "etcdctl"), strings.HasPrefix(name, "etcdutl"), name == "supervise-daemon": // of OpenRC
		return false
	case !strings.HasPrefix(name, "etcd"):
		return slices.ContainsFunc(rest, func(a string) bool {
			return strings.HasPrefix(strings.TrimLeft(a, "-"), "initial-cluster") && a[0] == '-'
		})
	}
	return len(rest) == 0 || strings.HasPrefix(rest[0], "-")
}

// judge tells how a member is run.
func (f finder) judge(ctx context.Context, p seen) Found {
	m := Found{Args: p.memberArgs(), Env: p.env, Boot: f.boot}
	m.PID, _ = strconv.Atoi(p.pid)
	if name := executor.ConfigFile(m.Args, m.Env); name != "" {
		if !path.IsAbs(name) {
			name = path.Join("/", p.dir, name)
		}
		text, err := f.ReadFile(ctx, "/proc/"+p.pid+"/root"+name) // as the member sees it, also in a container
		if m.File = string(text); err != nil {
			m.Note = "its configuration file could not be read"
		}
	}
	switch kind, name := keeper(p.cgroup); kind {
	case "pod":
		m.Spec, m.Note = f.pod(ctx, m.Args)
	case "docker":
		m.Spec, m.Note = f.container(ctx, name, "")
	case "podman":
		m.Spec, m.Note = f.container(ctx, name, podmanSocket)
	case "systemd":
		if f.mainOf(ctx, name, p) {
			m.Spec = f.login
			m.Spec.Kind, m.Spec.Unit = "systemd", strings.TrimSuffix(name, ".service")
			return m
		}
		m.Spec, m.Note = f.process(ctx, p, m)
	case "":
		m.Spec, m.Note = f.process(ctx, p, m)
	case "nerdctl":
		m.Spec, m.Note = f.nerdctl(ctx, p)
	default:
		m.Note = fmt.Sprintf("pid %s is managed by %s (%s), which this tool does not support", p.pid, kind, name)
	}
	return m
}

var containerID = lazy.Regexp(`[0-9a-f]{64}`)

// keeper reads from a process's control groups who keeps it running: a pod, an engine
// with the container's ID, or systemd with a service; none for a process of its own.
func keeper(cgroup string) (kind, name string) {
	id := containerID().FindString(cgroup)
	switch {
	case strings.Contains(cgroup, "kubepods"):
		return "pod", id
	case id != "" && strings.Contains(cgroup, "libpod"):
		return "podman", id
	case id != "" && (strings.Contains(cgroup, "nerdctl") || strings.Contains(cgroup, "/default/"+id)):
		return "nerdctl", id[:12]
	case id != "" && strings.Contains(cgroup, "docker"):
		return "docker", id
	}
	for line := range strings.Lines(cgroup) {
		part := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(part) < 3 || part[1] != "" && part[1] != "name=systemd" {
			continue
		}
		for _, unit := range slices.Backward(strings.Split(part[2], "/")) {
			if !strings.HasSuffix(unit, ".service") {
				continue
			}
			if strings.Contains(part[2], "/user@") {
				if strings.HasPrefix(unit, "user@") {
					return "", ""
				}
				return "a systemd user instance", unit
			}
			return "systemd", unit
		}
	}
	return "", ""
}

// mainOf tells whether a process is what a unit is about, and not something that was
// started from within it, as from a login.
func (f finder) mainOf(ctx context.Context, unit string, p seen) bool {
	out, err := f.Run(ctx, "systemctl", "show", "-p", "MainPID", "--", unit)
	main := parseShow(out)["MainPID"]
	return err == nil && (main == p.pid || main == p.parent && main != "1")
}

// podmanSocket is where podman speaks docker's API, once podman.socket is enabled.
const podmanSocket = "/run/podman/podman.sock"

// container asks the engine what a container is called.
func (f finder) container(ctx context.Context, id, socket string) (Spec, string) {
	spec := Spec{Kind: "docker", SSH: f.login.SSH, SSHKey: f.login.SSHKey, Container: id[:12], Socket: socket}
	x, err := dockerWith(spec)
	if err != nil {
		return spec, err.Error()
	}
	defer func() { _ = x.Close() }()
	got, ok, err := x.inspect(ctx, id)
	if err != nil || !ok {
		return spec, "the engine did not report the container's name: check that this user has access to it; for Podman, run systemctl enable --now podman.socket"
	}
	spec.Container = strings.TrimPrefix(got.Container.Name, "/")
	return spec, ""
}

// manifestScript prints the manifests that the kubelet watches, each behind its name.
const manifestScript = `d=$(sed -n 's/^staticPodPath: *"\{0,1\}\([^"]*\)"\{0,1\} *$/\1/p' /var/lib/kubelet/config.yaml 2>/dev/null)
for f in "${d:-/etc/kubernetes/manifests}"/*; do [ -f "$f" ] && printf '%s\0' "$f" && cat -- "$f" && printf '\0'; done; true`

// pod looks for the manifest of a member that a kubelet runs.
func (f finder) pod(ctx context.Context, args []string) (Spec, string) {
	out, err := f.Script(ctx, manifestScript)
	if err != nil {
		return Spec{}, err.Error()
	}
	for file := range slices.Chunk(strings.Split(out, "\x00"), 2) {
		if len(file) < 2 {
			break
		}
		if m, err := parseManifest([]byte(file[1])); err == nil && slices.Equal(m.memberArgs(), args) {
			spec := f.login
			spec.Kind, spec.Manifest = "staticpod", file[0]
			return spec, ""
		}
	}
	return Spec{}, "it is a Kubernetes pod but not a static pod: change the image in the object that created the pod"
}

// supervisors start a process again when it has ended.
var supervisors = []string{"supervisord", "monit", "pm2"}

// supervised returns the service that a member is, where a supervisor that can be asked runs it.
func (f finder) supervised(ctx context.Context, p seen) (Spec, bool) {
	spec := f.login
	switch {
	case p.parentName == "runsv":
		spec.Kind = "runit"
	case p.parentName == "s6-supervise":
		spec.Kind = "s6"
	case p.openrc != "":
		spec.Kind, spec.Service = "openrc", p.openrc
		return spec, true
	default:
		return spec, false
	}
	dir, err := f.Run(ctx, "readlink", "/proc/"+p.parent+"/cwd")
	spec.Service = strings.TrimSpace(dir)
	return spec, err == nil && spec.Service != ""
}

// process describes a member that has no unit. Without a PIDFile there is none yet.
func (f finder) process(ctx context.Context, p seen, m Found) (Spec, string) {
	if spec, ok := f.supervised(ctx, p); ok {
		return spec, ""
	}
	switch {
	case slices.Contains(supervisors, p.parentName):
		return Spec{}, fmt.Sprintf("%s restarts pid %s whenever it exits, which this tool cannot prevent: run the member in a systemd unit or a container", p.parentName, p.pid)
	case f.login.SSH != "":
		return Spec{}, "it is a process without a unit, pid " + p.pid + ": run this command on the member's host, or run the member in a systemd unit"
	case p.exe == "":
		return Spec{}, "pid " + p.pid + " belongs to another user: run this command as root"
	}
	spec := Spec{Kind: "process", Command: []string{p.exe}, Dir: p.dir}
	if len(p.args) > len(m.Args)+1 {
		spec.Command = append(spec.Command, executor.ServeWord)
	}
	spec.Command = append(spec.Command, m.Args...)
	for _, name := range slices.Sorted(maps.Keys(p.env)) {
		spec.Env = append(spec.Env, name+"="+p.env[name])
	}
	if path.IsAbs(p.log) && !strings.HasPrefix(p.log, "/dev/") && !strings.HasSuffix(p.log, " (deleted)") {
		spec.Log = p.log
	}
	out, _ := f.Script(ctx, `grep -lx -- "$1" /run/*.pid /run/*/*.pid "$2"/*.pid 2>/dev/null`, p.pid, p.dir)
	spec.PIDFile, _, _ = strings.Cut(out, "\n")
	return spec, ""
}

// nerdctl asks for the name of a container of containerd. Which one it is, and of what
// containerd, says the shim that started it.
func (f finder) nerdctl(ctx context.Context, p seen) (Spec, string) {
	spec := f.login
	spec.Kind = "nerdctl"
	shim, err := f.seen(ctx, p.parent)
	if err != nil {
		return Spec{}, err.Error()
	}
	if spec.Namespace = executor.Setting(shim.args, nil, "namespace", ""); spec.Namespace == "default" {
		spec.Namespace = ""
	}
	if at := executor.Setting(shim.args, nil, "address", ""); at != "/run/containerd/containerd.sock" {
		spec.Socket = at
	}
	spec.Container = executor.Setting(shim.args, nil, "id", "")
	x, err := newNerdctl(spec)
	if err != nil {
		return spec, err.Error()
	}
	defer func() { _ = x.Close() }()
	got, ok, err := x.(*nerdctl).inspect(ctx, spec.Container)
	if err != nil || !ok {
		return spec, "nerdctl did not report the container's name: check that nerdctl is installed and that this user can run it"
	}
	spec.Container = strings.TrimPrefix(got.Container.Name, "/")
	return spec, ""
}
