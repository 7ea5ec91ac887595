package create

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/memberurl"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/members"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/survey"
	"theseus/internal/yamledit"
)

// WithHost returns `theseus cluster add` with the flag --host.
func WithHost(add frame.Command) frame.Command {
	add.Long += `

In a cluster from 'theseus cluster create', --host does the preparation: it sets the member
up like the others, with their program and settings, and lists it in the inventory. For a
local cluster, give --host 127.0.0.1.`
	add.Example += "\ntheseus cluster add m4 --host 10.0.0.4 -f prod/cluster.yaml"
	add.Prelude = func(flags *pflag.FlagSet) frame.Prelude {
		j := &hostJob{}
		flags.StringVar(&j.address, "host", "", "first set the member up on the host at `ADDRESS`")
		j.register(flags, "the other members'")
		return j
	}
	return add
}

// hostJob defines a member like the others, and lists it in the inventory.
type hostJob struct {
	job
	hostOptions
	name, address string
}

var hostFlags = []string{"host", "ssh", "ssh-key", "sudo", "binary", "certs"}

// Wanted implements frame.Prelude.
func (j *hostJob) Wanted() bool { return j.given(hostFlags...) != "" }

// standby reports whether the command's own job has --standby.
func (j *hostJob) standby() bool { return slices.Contains(j.words("standby"), "--standby") }

// Request implements frame.Job.
func (j *hostJob) Request(args []string) (words []string, err error) {
	if j.address == "" || len(args) == 0 {
		return nil, fmt.Errorf("%s needs a member's name and --host ADDRESS", j.given(hostFlags...))
	}
	j.name = args[0]
	if j.address, err = parseAddress(j.address); err != nil {
		return nil, fmt.Errorf("--host %w", err)
	}
	if err := cmp.Or(j.check(), checkName("member", j.name)); err != nil {
		return nil, err
	}
	return slices.Concat([]string{j.name}, j.words("standby"), j.words(hostFlags...)), nil
}

// Plan implements frame.Job.
func (j *hostJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	if entry, listed := env.Inventory.Member(j.name); listed {
		address, _ := addressOf(entry)
		if !memberurl.Equal(address, j.address) && !(isLoopback(address) && isLoopback(j.address)) {
			return p, runner.Refuse("give the new member another name",
				"%s already lists %s, at %s", env.File, j.name, address)
		}
		return p, nil
	}
	model, state, err := readModel(ctx, env)
	if err != nil {
		return p, err
	}
	m, err := j.member(env.Inventory, model, state)
	if err != nil {
		return p, &frame.Refusal{Why: err.Error(), Next: "see 'theseus cluster add --help'"}
	}
	if err := members.CheckRoomAhead(ctx, env, m.Name, j.standby()); err != nil {
		return p, err
	}
	s := setup{Members: []provision.Member{m}, Certs: j.certs, Text: entryText(m, j.standby(), ", ")}
	if err := s.checkCertificates(env.Inventory); err != nil {
		return p, err
	}
	if _, err := s.addEntry(env); err != nil {
		return p, err
	}
	if p.Warnings, err = s.checkHosts(ctx, env); err != nil {
		return p, err
	}
	p.Summary = slices.Concat([]string{fmt.Sprintf("Set up %s like %s, without starting it:", m.Name, model.Name)},
		describe(s.Members), []string{"A second plan then adds it to the cluster, and is confirmed separately."})
	p.Add(frame.Step{Kind: kindInstall, Why: installs(m), Recheck: true},
		frame.Step{Kind: kindList, Why: "add " + m.Name + " to " + env.File})
	return p, p.SetData(s)
}

// readModel returns the first member that create has set up and whose host responds, as it is defined now.
func readModel(ctx context.Context, env *frame.Env) (inventory.Member, executor.State, error) {
	refusal := &frame.Refusal{
		Why:  "--host needs a cluster that 'theseus cluster create' has set up",
		Next: "define the member on its host and in the inventory, and leave out --host",
	}
	service := provision.ServiceName(env.Inventory.Cluster)
	for _, m := range env.Inventory.Members {
		local := filepath.Base(filepath.Dir(m.Host.Dir)) == "data-"+env.Inventory.Cluster
		if !local && m.Host.Unit != service && m.Host.Container != service {
			continue
		}
		h := env.Hosts().One(ctx, survey.Process, m.Name)
		if flags := h.State.Settings(); h.StateErr == nil && flags.ConfigFile() == "" && len(flags.Values()) > 0 {
			return m, h.State, nil
		}
		if h.StateErr != nil {
			refusal.Why = fmt.Sprintf("cannot read the settings of %s: %s", m.Name, remote.OneLine(h.StateErr))
			refusal.Next = runner.TryAgain
		}
	}
	return inventory.Member{}, executor.State{}, refusal
}

// member describes the new member, by the entry and the state of an existing one.
func (j *hostJob) member(inv *inventory.Inventory, model inventory.Member, state executor.State) (provision.Member, error) {
	m := provision.Member{
		Cluster: inv.Cluster, Name: j.name, Kind: executor.Kind(model.Host.Kind), Address: j.address,
		Home: path.Dir(state.Settings().DataDir()), Claim: rand.Text() + "-" + j.name,
	}
	from := provision.Login{SSH: model.Host.SSH, SSHKey: model.Host.SSHKey, Sudo: model.Host.Sudo}
	m.Source = provision.Source{Login: from, File: state.Program.Binary}
	address, port := addressOf(model)
	if isLoopback(address) != isLoopback(j.address) {
		return m, fmt.Errorf("%s at %s and a member at %s could not reach each other", model.Name, address, j.address)
	}
	switch m.Port, m.Login = port, j.loginLike(from); m.Kind {
	case executor.KindProcess:
		if flag := j.given("ssh", "ssh-key", "sudo"); flag != "" {
			return m, fmt.Errorf("%s does not apply to a local cluster", flag)
		}
		if j.binary == "" && strings.Contains(m.Source.File, executor.KeptSuffix) {
			return m, fmt.Errorf("%s runs a copy of its program that a later upgrade removes: pass --binary", model.Name)
		}
		m.Login, m.Address, m.Home = provision.Login{}, loopback, filepath.Join(filepath.Dir(model.Host.Dir), m.Name)
		for _, other := range inv.Members {
			_, port := addressOf(other)
			m.Port = max(m.Port, port+localStride)
		}
	case executor.KindDocker:
		m.Image, m.Source.File = state.Program.Image, provision.BinaryPath(m.Cluster)
		if m.Image != provision.OwnImage(m.Cluster) {
			m.Source = provision.Source{}
		}
	}
	switch {
	case j.binary != "" && m.Source.File == "":
		return m, fmt.Errorf("--binary does not apply, because the members run the image %s", m.Image)
	case j.binary != "":
		m.Source = provision.Source{File: j.binary}
	}
	if m.Kind != executor.KindProcess && path.Base(m.Home) != provision.ServiceName(m.Cluster) {
		return m, fmt.Errorf("the data of %s has been moved to %s", model.Name, state.Settings().DataDir())
	}
	m.Settings = inherit(m, state.Settings().Values())
	if j.standby() { // it would rejoin as a voter
		m.Settings = slices.DeleteFunc(m.Settings, func(f pki.Flag) bool {
			return f == pki.Flag{Name: "on-data-loss", Value: "replace"}
		})
	}
	return m, nil
}

// loginLike returns the login at the new host. What the flags leave open is as for another member.
func (j *hostJob) loginLike(other provision.Login) provision.Login {
	o := j.hostOptions
	if !j.flags.Changed("ssh") {
		at := strings.LastIndex(other.SSH, "@") + 1
		o.ssh, o.sudo = other.SSH[:at], other.Sudo
		if u, err := url.Parse("ssh://" + other.SSH[at:]); err == nil && u.Port() != "" {
			o.ssh += ":" + u.Port()
		}
	}
	if o.sshKey = cmp.Or(o.sshKey, other.SSHKey); j.flags.Changed("sudo") {
		o.sudo = j.sudo
	}
	return o.login(j.address)
}

// notInherited are settings that describe one member, or one of its starts.
var notInherited = []string{
	"initial-cluster", "initial-cluster-state", "force-new-cluster", "wal-dir", "birth-record", "leader-priority",
	"listen-client-http-urls", "client-cert-file", "client-key-file", "peer-client-cert-file", "peer-client-key-file",
}

// inherit returns the settings of a new member, with all others taken from an existing one.
func inherit(m provision.Member, model map[string]string) []pki.Flag {
	all := append(m.OwnSettings(),
		pki.Flag{Name: "initial-cluster", Value: m.Name + "=" + m.PeerURL()},
		pki.Flag{Name: "initial-cluster-state", Value: "existing"})
	for _, name := range slices.Sorted(maps.Keys(model)) {
		own := slices.ContainsFunc(all, func(f pki.Flag) bool { return f.Name == name })
		discovers := strings.HasPrefix(name, "discovery") // these can hold a password
		if !own && !discovers && !slices.Contains(notInherited, name) {
			all = append(all, pki.Flag{Name: name, Value: model[name]})
		}
	}
	return all
}

func addressOf(m inventory.Member) (address string, port int) {
	u, err := url.Parse(m.Endpoint)
	if err != nil { // the inventory has validated it
		return "", 0
	}
	port, _ = strconv.Atoi(u.Port())
	return u.Hostname(), port
}

// checkCertificates refuses to add a member for which there are no certificates.
func (s setup) checkCertificates(inv *inventory.Inventory) error {
	certs := supplied{inv.FS(), s.Certs}
	if certs.hasLeaves(s.Members) {
		return certs.check(s.Members, false)
	}
	err := canIssue(inv)
	if s.Certs != "" {
		err = certs.checkLeaves(s.Members)
	}
	if err != nil {
		return runner.Refuse("set pki in the inventory, or supply the member's certificates with --certs",
			"no certificates for %s: %v", s.Members[0].Name, err)
	}
	return nil
}

// addEntry prepares the inventory with the new entry, and returns the function that writes it.
func (s setup) addEntry(env *frame.Env) (write func() error, err error) {
	world, m := inventory.WorldFor(env.Inventory), s.Members[0]
	return inventory.Rewrite(env.Inventory, env.File, func(text []byte) ([]byte, error) {
		now, err := inventory.Parse(world, env.File, text)
		if err != nil {
			return nil, err
		}
		if entry, ok := now.Member(m.Name); ok && memberurl.Equal(entry.Endpoint, m.ClientURL()) {
			return text, nil
		}
		text, err = yamledit.Set(text, yamledit.Path{"members", yamledit.Append}, yamledit.Literal(s.Text))
		if err == nil {
			_, err = inventory.Parse(world, env.File, text)
		}
		if err != nil {
			return nil, fmt.Errorf("add %s to the inventory: %w", m.Name, err)
		}
		return text, nil
	})
}

func (s setup) list(_ context.Context, run *frame.Run) (string, error) {
	write, err := s.addEntry(run.Env)
	if err != nil {
		return "", err
	}
	return "added", write()
}

// Undo implements frame.Guard. A member that the inventory lists stays, ready to be added.
func (j *hostJob) Undo(_ context.Context, run *frame.Run, after frame.Ending) ([]frame.Step, error) {
	_, listed := run.Inventory.Member(j.name)
	if after != frame.Abandoned || listed || !run.Reached(kindInstall) {
		return nil, nil
	}
	return []frame.Step{{Kind: kindUninstall, Why: "remove " + j.name + " from its host"}}, nil
}
