// Package create has the commands that set up new members: `theseus cluster create`, and the first plan of
// `add --host`, `replace --host` and `restore --hosts`. [WithSupply] installs what a member has lost.
// Package provision does the work on the hosts.
package create

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/filename"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/storage/vfs"
)

// Create is `theseus cluster create`.
var Create = frame.Command{
	Name:  "create",
	Args:  "[NAME]",
	Short: "create a cluster with TLS and authentication",
	Long: `Checks the hosts, makes CAs and certificates, installs this program, starts one member on
each host as a systemd unit or a Docker container, and enables authentication. With --local,
the members are processes on this machine. It refuses a host that has data.

The inventory, the CAs and root's login are written to the directory NAME, which is "main",
or "local" with --local. Peers and clients use mutual TLS with separate CAs. Members keep an
hour of history and have a quota of 8 GiB.

If an ADDRESS is on no interface of its host, as a public one in a cloud, it serves only for
SSH. The member then uses the host's own address, or INTERNAL.`,
	Example: `theseus cluster create --local 3
theseus cluster create prod --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --ssh root@`,
	Leftover: leftover,
	New:      newCreateJob,

	Diagnoses: frame.HostsWork,
}

// defaults are the settings of every new cluster.
var defaults = []pki.Flag{
	{Name: "auto-compaction-mode", Value: "periodic"},
	{Name: "auto-compaction-retention", Value: "1h"},
	{Name: "quota-backend-bytes", Value: strconv.Itoa(8 << 30)},
}

type createJob struct {
	job
	hostOptions
	hosts, image string
	local        int
	docker       bool

	name    string
	places  []place
	written bool
	draft   setup // what a new plan would set up
}

func newCreateJob(flags *pflag.FlagSet) frame.Job {
	j := &createJob{}
	flags.StringVar(&j.hosts, "hosts", "", "the members' hosts, as `[MEMBER=]ADDRESS[/INTERNAL],...`")
	flags.IntVar(&j.local, "local", 0, "run `N` members as processes on this machine")
	flags.BoolVar(&j.docker, "docker", false, "run the members in Docker, in an image built from the program")
	flags.StringVar(&j.image, "image", "", "run the members in Docker, in an `IMAGE` that the hosts have")
	flags.IntVar(&j.port, "port", provision.DefaultPort,
		"client `PORT`; the next two are for peers and metrics, and each further local member adds 10")
	j.register(flags, "this one")
	return j
}

// Request implements frame.Job.
func (j *createJob) Request(args []string) (words []string, err error) {
	if len(args) > 1 {
		return nil, errors.New("give at most one name; list the hosts as --hosts A,B,C")
	}
	if err := j.check(); err != nil {
		return nil, err
	}
	if j.name = "main"; j.flags.Changed("local") {
		j.name, err = "local", j.placeLocally()
	} else {
		err = j.placeOnHosts()
	}
	if len(args) == 1 {
		j.name = args[0]
	}
	if err := cmp.Or(err, checkClusterName(j.name)); err != nil {
		return nil, err
	}
	if err := j.checkPort(j.local); err != nil {
		return nil, err
	}
	return append([]string{j.name}, j.words("local", "hosts", "ssh", "ssh-key", "sudo", "docker", "image",
		"port", "data-root", "binary", "certs")...), nil
}

func (j *createJob) placeLocally() error {
	if flag := j.given("hosts", "ssh", "ssh-key", "sudo", "docker", "image", "data-root"); flag != "" {
		return fmt.Errorf("%s cannot be used with --local", flag)
	}
	if j.local < 1 || j.local > maxMembers {
		return fmt.Errorf("--local %d: use 1 to %d members, usually 3", j.local, maxMembers)
	}
	j.places = nil
	for i := range j.local {
		j.places = append(j.places, place{name: "m" + strconv.Itoa(i+1), address: loopback})
	}
	return nil
}

func (j *createJob) placeOnHosts() (err error) {
	if j.hosts == "" {
		return errors.New("give --hosts A,B,C, or --local 3 for a cluster on this machine")
	}
	j.dataRoot = path.Clean(j.dataRoot)
	_, err = j.home(j.name, j.kind())
	if err := cmp.Or(j.checkImage(j.image), err); err != nil {
		return err
	}
	j.places, err = parseHosts(j.hosts)
	return err
}

// hiddenFromUnit reports whether ProtectHome or PrivateTmp covers a directory.
func hiddenFromUnit(dir string) bool {
	return slices.ContainsFunc([]string{"/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"},
		func(hidden string) bool { return strings.HasPrefix(dir+"/", hidden) })
}

// Written implements frame.Founder.
func (j *createJob) Written() bool { return j.written }

// Inventory implements frame.Founder.
func (j *createJob) Inventory(w inventory.World, file string) (*inventory.Inventory, string, error) {
	file = cmp.Or(file, filepath.Join(j.name, "cluster.yaml"))
	disk := vfs.OS
	if w != nil {
		disk = w.FS()
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, "", err
	}
	if j.draft.Members, err = j.members(dir); err != nil {
		return nil, "", err
	}
	if _, err := disk.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		j.written = true
		inv, err := inventory.LoadIn(w, file)
		if err != nil {
			err = fmt.Errorf("%w; to write the new inventory elsewhere, use another NAME or -f", err)
		}
		return inv, file, err
	}
	j.draft.Certs = j.certs
	j.draft.Text = inventoryText(j.name, j.draft.Members, supplied{disk, j.certs})
	inv, err := inventory.Parse(w, file, []byte(j.draft.Text))
	return inv, file, err
}

func (j *createJob) kind() executor.Kind {
	if j.docker || j.image != "" {
		return executor.KindDocker
	}
	return executor.KindSystemd
}

// template describes what the members on the hosts of a new cluster share.
func (o *hostOptions) template(cluster string, kind executor.Kind, image string) (m provision.Member, err error) {
	m = provision.Member{Cluster: cluster, Kind: kind}
	if kind == executor.KindDocker {
		m.Image = cmp.Or(image, provision.OwnImage(cluster))
	}
	if m.Home, err = o.home(cluster, kind); err == nil && image == "" {
		m.Source, err = provision.Program(o.binary)
	}
	return m, err
}

// members describes the members of a cluster whose inventory is in dir.
func (j *createJob) members(dir string) (all []provision.Member, err error) {
	base, err := j.template(j.name, j.kind(), j.image)
	if err != nil {
		return nil, err
	}
	for i, p := range j.places {
		m := base
		m.Name, m.Address, m.Claim = p.name, p.memberAddress(), newClaim(p.name)
		if j.local > 0 {
			m.Kind, m.Port, m.Home = executor.KindProcess, j.port+i*localStride, filepath.Join(dir, "data-"+j.name, filename.Of(m.Name))
		} else {
			m.Login, m.Port = j.login(p.address), j.port
		}
		all = append(all, m)
	}
	setFounding(all, nil)
	return all, nil
}

func newClaim(name string) string { return rand.Text() + "-" + name }

// setFounding gives members the settings with which they found one cluster.
func setFounding(all []provision.Member, extra []pki.Flag) {
	initial := lists.Map(all, func(m provision.Member) string { return m.Name + "=" + m.PeerURL() })
	shared := []pki.Flag{
		{Name: "initial-cluster", Value: strings.Join(initial, ",")},
		{Name: "initial-cluster-token", Value: rand.Text()},
	}
	for i, m := range all {
		all[i].Settings = slices.Concat(m.OwnSettings(), defaults, extra, shared)
	}
}

// Plan implements frame.Job.
func (j *createJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	if j.written {
		return j.planExisting(ctx, env)
	}
	for _, file := range ownFiles(env) {
		if _, err := env.Inventory.FS().Stat(file); !errors.Is(err, fs.ErrNotExist) {
			return p, &frame.Refusal{
				Why:  file + " exists, and may belong to another cluster",
				Next: advice.Action("move it away, or use another NAME"),
			}
		}
	}
	s := j.draft
	certs := supplied{env.Inventory.FS(), s.Certs}
	if p.Warnings, err = s.examine(ctx, env, j.places); err != nil {
		return p, err
	}
	if err := certs.check(s.Members, true); err != nil {
		return p, err
	}
	setFounding(s.Members, certs.fencePeers(&p, !certs.hasLeaves(s.Members)))
	s.Text = inventoryText(j.name, s.Members, certs)
	p.Summary = append([]string{fmt.Sprintf("Create cluster %s, with mutual TLS and authentication:", j.name)},
		describe(s.Members)...)
	if n := len(s.Members); n%2 == 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%d members tolerate no more failures than %d", n, n-1))
	}
	p.Add(
		frame.Step{Kind: kindPrepare, Why: "write " + env.File + ", the certificates and root's login", Recheck: true},
		frame.Step{Kind: kindInstall, Why: installs(s.Members[0]), Recheck: true},
		frame.Step{Kind: kindStart, Why: "start the members", Recheck: true},
		frame.Step{Kind: kindSecure, Why: "add the user root, and enable authentication"},
		frame.Step{Kind: kindVerify, Why: "wait until every member is healthy"},
	)
	p.Result = safety.Result{Voters: len(s.Members), Auth: survey.AuthOn}
	for _, m := range s.Members {
		p.Result.Expect(safety.Expected{Name: m.Name, State: safety.Serving})
	}
	file, err := filepath.Abs(env.File)
	if err != nil {
		return p, err
	}
	backup := advice.Stepsf("%s installs a service that does",
		advice.Command("cluster", "backup", "--host", "ADDRESS", "--archive", "BUCKET"))
	if j.local > 0 {
		backup = advice.Stepsf("%s does", advice.Command("backup", "run"))
	}
	p.After = []advice.Next{
		advice.Action("export THESEUS_INVENTORY=" + shellquote.Word(file)),
		advice.Command("ctl", "put", "greeting", "hello"),
		advice.Stepsf("nothing backs this cluster up yet; %s", backup),
	}
	return p, p.SetData(s)
}

// planExisting has nothing to do for a cluster that this command line has created, and refuses any other.
func (j *createJob) planExisting(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	inv, other := env.Inventory, advice.Action("for a new cluster, use another NAME or -f")
	same := slices.EqualFunc(inv.Members, j.draft.Members, func(have inventory.Member, want provision.Member) bool {
		_, port := provision.AddressOf(have)
		return have.Name == want.Name && port == want.Port && place{address: want.Address}.holds(have)
	})
	if !same || inv.Cluster != j.name {
		return frame.Plan{}, &frame.Refusal{Why: env.File + " exists, and lists other members", Next: other}
	}
	if err := secured(ctx, inv); err != nil {
		return frame.Plan{},
			verdict.Refuse(advice.Cases(advice.Whenf("if the cluster is stopped, run %s", env.Command("start")), other),
				"%s exists, but %v", env.File, err)
	}
	return frame.Plan{Summary: []string{"Cluster " + j.name + " exists and serves: nothing to do."}, Result: env.AllServe()}, nil
}

// describe returns a line for each member.
func describe(members []provision.Member) (lines []string) {
	for _, m := range members {
		line := fmt.Sprintf("  %s  %s  %s, data in %s", m.Name, m.ClientURL(), m.Kind, m.Home)
		if m.Forward {
			line += "; this machine reaches it through SSH to " + m.Login.SSH
		}
		lines = append(lines, line)
	}
	return lines
}

// installs says what the step of that kind puts on the host of m.
func installs(m provision.Member) string {
	service := inventory.ServiceName(m.Cluster)
	switch m.Kind {
	case executor.KindSystemd:
		return "install the program, the certificates and the unit " + service
	case executor.KindDocker:
		return "install the certificates and the container " + service + " of " + m.Image
	}
	return "create a directory with the certificates of each member"
}
