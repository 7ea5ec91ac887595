package hostscan

import (
	"cmp"
	"context"
	_ "embed" // for candidates.sh
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/distro"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/launch"
)

//go:embed candidates.sh
var candidatesScript string

// Scan is everything on a host that is, or may be, a member.
type Scan struct {
	// Members has one entry for each process, and one without a PID for each further definition.
	Members []Found
	// Empty has the start scripts whose data is missing. One may be an example, so only a member list makes it a member.
	Empty []Found
	// Unread says why definitions that mention etcd could not be read.
	Unread []error
}

// FindAll is [Find] for members in any state. It also reads the units, services, containers and static pod manifests
// that have no process. It starts nothing. Call it within [hostshell.Share], because its results read files later.
func FindAll(ctx context.Context, login host.Spec) (s Scan, err error) {
	defer container.LookOnly()()
	running, err := Find(ctx, login)
	if errors.Is(err, ErrK3sWithoutEtcd) {
		s.Unread = append(s.Unread, err)
	} else if err != nil {
		return s, err
	}
	f := finder{Host: executor.NewHost(executor.Spec(login)), login: login}
	defer func() { _ = f.Close() }() // only a connection
	sudoErr := f.becomeRoot(ctx, running)
	s.Members = f.withoutEnded(ctx, running)
	out, err := f.Script(ctx, container.DormantScript+manifestDirScript+candidatesScript)
	if err != nil {
		return s, fmt.Errorf("find stopped members: %w", err)
	}
	lines := lists.AppendNew(nil, strings.Split(out, "\n")...)
	for _, line := range lines[:min(len(lines), maxTraces)] {
		f.addCandidate(ctx, &s, line)
	}
	if len(s.Members) == 0 && len(s.Unread) == 0 {
		s.Unread = f.removedProjects(ctx, projectDirs)
	}
	if sudoErr != nil {
		f.blameSudo(ctx, &s, sudoErr)
	}
	return s, ctx.Err()
}

// blameSudo puts the reason why the login is not root in the place of its consequences.
func (f finder) blameSudo(ctx context.Context, s *Scan, sudoErr error) {
	s.Unread = slices.DeleteFunc(s.Unread, func(err error) bool { return errors.Is(err, hostshell.ErrDenied) })
	s.Unread = append(s.Unread, fmt.Errorf("what only root may read, because %w", sudoErr))
	for i, m := range s.Members {
		if m.PID == 0 && f.needsRoot(ctx, m) {
			s.Members[i].SudoErr = sudoErr
		}
	}
}

// becomeRoot turns sudo on if the login needs and has it. It asks for no password that the running members did
// not need.
func (f *finder) becomeRoot(ctx context.Context, running []Found) error {
	if len(running) > 0 {
		f.login.Sudo = running[0].files.login.Sudo
		if err := running[0].SudoErr; err != nil {
			return err
		}
	} else if who, err := f.Run(ctx, "id", "-u"); err != nil || strings.TrimSpace(who) == "0" {
		return err
	} else if err := f.UnlockSudo(ctx); err != nil {
		return err
	} else {
		f.login.Sudo = true
	}
	if f.login.Sudo {
		f.UseSudo()
	}
	return nil
}

// runsScript fails if the process $1 is gone or a zombie.
const runsScript = `grep -q . "/proc/$1/cmdline"`

// withoutEnded prepares for processes of a crash loop. One that has ended while it was examined may have been
// misjudged, so it is left to its definition. A young one may end at any time, so its files are not read through it.
func (f finder) withoutEnded(ctx context.Context, running []Found) (alive []Found) {
	const ticksPerSecond, youngSeconds = 100, 30
	for _, m := range running {
		out, err := f.Script(ctx, runsScript+" && cut -d . -f 1 /proc/uptime", strconv.Itoa(m.PID))
		if hostshell.ExitCode(err) != 0 {
			continue
		}
		if m.Spec.Container != "" && f.login.Sudo { // its data may need root, even if its engine does not
			m.Spec.Sudo = true
			m.Spec.SudoForData = false
		}
		if m.distro != "" && m.Spec.Kind != "" { // for its log
			m.Spec.Unit = m.distro.Unit()
		}
		up, _ := strconv.ParseUint(strings.TrimSpace(out), 10, 64) // 0 makes the process young
		if up < m.Started/ticksPerSecond+youngSeconds && !m.Spec.Traits().ByHand {
			defined, _ := readDefined(ctx, m.Spec) // without a definition, the process has to do
			m.files.definition = defined.files.definition
		}
		alive = append(alive, m)
	}
	return alive
}

// addCandidate follows a line of candidates.sh.
func (f finder) addCandidate(ctx context.Context, s *Scan, line string) {
	kind, name, _ := strings.Cut(line, " ")
	known := func(name string) bool {
		return slices.ContainsFunc(s.Members, func(m Found) bool {
			return slices.Contains([]string{m.Spec.Unit, definedBy(m.Spec), m.Spec.DataDir}, name)
		})
	}
	if name == "" || known(name) {
		return
	}
	var m Found
	var err error
	switch kind {
	case "dormant":
		err = errors.New("Docker is not running, and may have a member: run `systemctl start docker` there")
	case string(distro.K3s), string(distro.RKE2), string(distro.K0s):
		m, err = f.stoppedDistribution(ctx, distro.Name(kind), name)
	default:
		m, err = readDefined(ctx, f.entryOf(ctx, kind, name))
	}
	switch {
	case err != nil:
		s.Unread = append(s.Unread, err)
	case startsMember(m) && !known(definedBy(m.Spec)):
		s.Members = append(s.Members, m)
	}
}

// entryOf returns the host entry for a candidate.
func (f finder) entryOf(ctx context.Context, kind, name string) host.Spec {
	spec := host.Spec{Kind: kind, Service: name}
	switch kind {
	case bySystemd:
		spec = host.Spec{Kind: kind, Unit: name}
		if spec.Container = container.CreatedBy(ctx, f.Host, name); spec.Container != "" {
			spec.Kind = byDocker
			const usesPodman = `! has docker || systemctl cat -- "$1" | grep -q '^Exec.*podman'`
			if _, err := f.Script(ctx, usesPodman, name); err == nil {
				spec.Socket = container.PodmanSocket
			}
		}
	case byKubelet, byDocker, byPodman, byNerdctl:
		spec = entriesFor(kind + " " + name)[0]
	}
	spec.SSH = f.login.SSH
	spec.SSHKey = f.login.SSHKey
	spec.Sudo = f.login.Sudo
	return spec
}

// startsMember tells a member's definition from that of a backup job, a proxy or a client.
func startsMember(m Found) bool {
	if len(m.Args) > 0 && !strings.HasPrefix(m.Args[0], "-") {
		return false
	}
	set := setting.ReadAll(m.Args, m.Env, m.File)
	if proxy := set.Value("proxy"); proxy != "" && proxy != "off" {
		return false
	}
	program, _, _ := strings.Cut(path.Base(m.files.program), ":")
	if program == "etcd" {
		return set.Value("endpoints") == ""
	}
	flags := []string{"initial-cluster", "listen-peer-urls", "listen-client-urls"}
	if strings.HasPrefix(program, "theseus") || m.Spec.Traits().Images {
		flags = append(flags, "data-dir")
	} else if m.distro == "" && !executor.LooksLikeMember(append([]string{program}, m.Args...)) {
		return false // it may share the member's environment file
	}
	return slices.ContainsFunc(flags, func(flag string) bool { return set.Value(flag) != "" })
}

// readDefined describes the member of a host entry by its definition. The result has no PID.
func readDefined(ctx context.Context, spec host.Spec) (Found, error) {
	x, err := host.New(spec)
	if err != nil {
		return Found{}, err
	}
	defer func() { _ = x.Close() }() // only connections, which the definition opens again
	st, err := x.Inspect(ctx)
	if err != nil {
		return Found{}, err
	}
	return describe(ctx, spec, x, st)
}

func describe(ctx context.Context, spec host.Spec, x executor.Executor, st executor.State) (Found, error) {
	d, err := x.Definition(ctx)
	if err != nil {
		return Found{}, err
	}
	m := definedAs(ctx, spec, d)
	m.files.program = cmp.Or(d.Call.Program, st.Program.String())
	if spec.Container == "" {
		return m, nil
	}
	network, err := container.DescribeStopped(ctx, executor.Spec(spec))
	m.Published = network.Published
	m.Addresses = network.Addresses
	return m, err
}

func definedAs(ctx context.Context, spec host.Spec, d executor.Definition) Found {
	m := Found{Spec: spec, Args: d.Args, Env: d.Env, files: fileAccess{definition: &d}}
	m.Boot = spec.SSH + " " + definedBy(spec) // for SameProcess
	m.readConfig(ctx)
	return m
}

// stoppedDistribution describes the etcd of a distribution by the files that its last run has left.
func (f finder) stoppedDistribution(ctx context.Context, name distro.Name, dataDir string) (Found, error) {
	spec := f.login
	spec.Kind = string(executor.KindManual)
	spec.Unit = name.Unit()
	spec.DataDir = dataDir
	l := launch.Launch{Args: distro.K3sArgs(dataDir)}
	if name == distro.K0s {
		hostname, err := f.Run(ctx, "uname", "-n")
		if err != nil {
			return Found{}, err
		}
		l.Args = distro.K0sArgs(dataDir, strings.TrimSpace(hostname))
	}
	m := definedAs(ctx, spec, executor.OnHost(l, f.ReadFile))
	m.distro = name
	return m, nil
}

// LacksSettings reports whether a file with the settings of a member is missing or broken, so that they cannot show
// which member it is.
func LacksSettings(ctx context.Context, m Found) bool {
	if !setting.ReadAll(m.Args, m.Env, m.File).Known() {
		return true
	}
	x, err := host.New(m.Spec)
	if err != nil {
		return false
	}
	defer func() { _ = x.Close() }() // only connections
	objector, ok := x.(executor.Objector)
	if !ok {
		return false
	}
	all, _ := objector.Objections(ctx) // an error is no evidence
	return slices.ContainsFunc(all, func(o executor.Objection) bool { return o.HidesSettings })
}

// Wanted reports whether a member runs, or its supervisor is trying to run it.
func Wanted(m Found) bool {
	return m.PID != 0 || (m.files.definition != nil && m.files.definition.Active)
}

// definitionIfEnded returns the definition of a member whose process has ended since it was found, or nil. Even an old
// process may be in a loop: systemd and the kubelet kill an etcd that does not become ready.
func (f Found) definitionIfEnded(ctx context.Context) *executor.Definition {
	if f.PID == 0 || f.Spec.Kind == "" || f.Spec.Traits().ByHand {
		return nil
	}
	h := executor.NewHost(executor.Spec(f.files.login))
	defer func() { _ = h.Close() }() // only a connection
	if _, err := h.Script(ctx, runsScript, strconv.Itoa(f.PID)); hostshell.ExitCode(err) == 0 {
		return nil
	}
	defined, _ := readDefined(ctx, f.Spec) // the caller then reports that the process is gone
	return defined.files.definition
}

// PathOf returns a path under which the host reaches a file of a member, or "" if there is none.
func PathOf(ctx context.Context, m Found, name string) string {
	d := m.files.definition
	if d == nil {
		d = m.definitionIfEnded(ctx)
	}
	if d != nil {
		if at, err := d.HostPath(ctx, name); err == nil && !strings.Contains(at, launch.Unknown) {
			return at
		}
	}
	switch {
	case m.PID == 0:
		return ""
	case path.IsAbs(name):
		return fmt.Sprintf("/proc/%d/root%s", m.PID, name)
	}
	return fmt.Sprintf("/proc/%d/cwd/%s", m.PID, name)
}
