package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
	"sigs.k8s.io/yaml"

	"theseus/internal/base/filename"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/output/progress"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/pace"
	"theseus/internal/storage/storehash"
	"theseus/internal/storage/vfs"
)

const (
	scratchPrefix  = "theseus-rehearse-"
	scratchCatchup = 2 * time.Minute // what a copy on one machine may take to be level
	scratchServe   = time.Minute     // for the restored cluster to be healthy
	scratchVersion = 30 * time.Second
	scratchStop    = 12 * time.Second // then it is killed: it is ours, and holds a copy
	scratchLog     = 64 << 20         // bytes that a member's log takes beside the data, twice
)

// Member is the copy of one member.
type Member struct {
	Name    string   `json:"name"`
	Program string   `json:"program"` // that it starts with
	Flags   []string `json:"flags"`   // that came along
	LeftOut []string `json:"leftOut,omitempty"`
	env     []string
	words   []string // before the flags
	file    string   // the text of the real one's configuration file, if it has one
	addr    loopback
	tls     tlsEdit
}

func (m Member) client() string { return "https://" + m.addr.client() }
func (m Member) peer() string   { return "https://" + m.addr.peer() }

// scratch is a cluster of this machine's that has the real one's data.
type scratch struct {
	dir     string
	account account
	cluster string // its --initial-cluster
	members []Member
	inv     *inventory.Inventory
	hosts   map[string]executor.Executor
	loading time.Duration // added to the limits of a start: see loadTime
}

// copies describes the copy of each member, which starts with its entry of programs.
func copies(f plan.Facts, programs []program, s *sealed) (all []Member, err error) {
	for i, m := range f.Members {
		path := programs[i].file
		c := Member{Name: m.Name, Program: path, tls: s.edit(m.Name)}
		if programs[i].is.Theseus && filepath.Base(path) != "etcd" {
			c.words = []string{"serve"}
		}
		c.Flags, c.env, c.LeftOut = transfer(m.Args, m.Env, c.tls)
		if c.file = m.File; c.file != "" {
			if _, c.LeftOut, err = transferFile(c.file, nil, c.tls); err != nil {
				return nil, fmt.Errorf("%s: %w", m.Name, err)
			}
			c.Flags, c.env = nil, slices.DeleteFunc(c.env, func(kv string) bool { return strings.HasPrefix(kv, "ETCD_") })
		}
		c.env = withArchHere(c.env, m.Env)
		if len(c.Flags) == 0 {
			c.Flags = []string{}
		}
		all = append(all, c)
	}
	return all, nil
}

// withArchHere returns the variables of a copy with [executor.ArchVariable] for this machine, which may have another
// processor than the member's host. member has the variables of the original.
func withArchHere(env []string, member map[string]string) []string {
	env = slices.DeleteFunc(env, func(kv string) bool { return strings.HasPrefix(kv, executor.ArchVariable+"=") })
	if runtime.GOARCH == "amd64" && member[executor.ArchVariable] == "" {
		return env
	}
	return append(env, executor.ArchHere)
}

// makeScratch has every member's directory filled and writes the inventory of the copy.
// Nothing runs yet.
func (r *rehearsal) makeScratch(members []Member, t *sealed, fill func(*scratch) error) (*scratch, error) {
	s := &scratch{dir: r.dir, account: r.account, members: members, loading: loadTime(r.m.Size, len(members))}
	if err := roomFor(s.dir, Space(r.m.Size, len(members))); err != nil {
		return nil, err
	}
	hosts, err := loopbacks(len(members))
	if err != nil {
		return nil, err
	}
	var parts []string
	for i := range members {
		members[i].addr = hosts[i]
		parts = append(parts, members[i].initialName()+"="+members[i].peer())
	}
	s.cluster = strings.Join(parts, ",")
	certificates, err := t.write(s.dir, members)
	if err != nil {
		return nil, err
	}
	if err := s.inventory(r, certificates); err != nil {
		return nil, err
	}
	if err := fill(s); err != nil {
		return nil, err
	}
	return s, s.admit()
}

// token is of its own: no copy can ever join the real cluster.
func (s *scratch) token() string { return filepath.Base(s.dir) }

// restore fills the directories from a backup.
func (s *scratch) restore(ctx context.Context, archive, id string) error {
	progress.Note(ctx, "restoring a copy of each member")
	return cmp.Or(wait.Collect(s.members, func(c Member) error {
		err := backup.Restore(ctx, archive, id, offline.RestoreOptions{
			DataDir: s.dataDir(c), Name: c.initialName(), Cluster: s.cluster, PeerURLs: c.peer(), Token: s.token()})
		if err != nil {
			return fmt.Errorf("restore a copy of %s: %w", c.Name, err)
		}
		return nil
	})...)
}

// check gathers the facts of the copy. It takes large members for equal without reading them, because they were just
// made from the same data. They are compared at the end, also with the backup.
func (s *scratch) check(ctx context.Context) (plan.Facts, probe.Compared, error) {
	compared := probe.Compared{}
	f, err := gather.WithoutHashes(ctx, s.inv, s.hosts)
	if err != nil {
		return f, compared, err
	}
	if slices.ContainsFunc(f.Members, storehash.Stalls) {
		compared.Add(f.Members, time.Now())
		return f, compared, nil
	}
	return f, compared, gather.AddHashes(ctx, s.inv, f.Members)
}

// loopback is an address with a client port. The next port is for peers.
type loopback struct {
	ip   string
	port int
}

func (l loopback) client() string { return fmt.Sprintf("%s:%d", l.ip, l.port) }
func (l loopback) peer() string   { return fmt.Sprintf("%s:%d", l.ip, l.port+1) }

// loopbacks returns n loopback addresses with free ports. They are below the ephemeral ports, and are not etcd's
// own, which a member on this machine may have at all addresses.
func loopbacks(n int) (hosts []loopback, err error) {
	const firstPort, ports = 24000, 4000
	// A program that is started meanwhile would have copies of what is held here, and keep
	// the members from their ports until its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	var held []net.Listener
	defer func() {
		for _, l := range held {
			_ = l.Close()
		}
	}()
	for range 1000 * n {
		if len(hosts) == n {
			break
		}
		ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), 1+rand.IntN(250), 1+rand.IntN(250))
		addr := loopback{ip, firstPort + rand.IntN(ports)}
		a, err := net.Listen("tcp", addr.client())
		if err != nil {
			continue
		}
		held = append(held, a)
		b, err := net.Listen("tcp", addr.peer())
		if err != nil {
			continue
		}
		held, hosts = append(held, b), append(hosts, addr)
	}
	if len(hosts) < n {
		return nil, errors.New("no free loopback address in 1000 attempts: check that 127.0.0.0/8 is available on this machine")
	}
	return hosts, nil
}

// loadTime is how long the copies may take to read their databases. They all start at once on one
// machine, and etcd needs about 12 s of processor time for each GiB of 1 KiB values.
func loadTime(dbBytes int64, members int) time.Duration {
	const perMiB = time.Minute / 1024
	return time.Duration(dbBytes>>20) * time.Duration(members) * perMiB
}

func (s *scratch) dataDir(m Member) string { return filepath.Join(s.dir, filename.Of(m.Name)+".etcd") }

// initialName is the member's name in --initial-cluster, which cannot express every name. A member announces its real
// name when it starts.
func (m Member) initialName() string {
	if strings.ContainsAny(m.Name, ",=") {
		return filename.Of(m.Name)
	}
	return m.Name
}

// inventory makes the copy's own, and writes it beside the data for those who keep it.
func (s *scratch) inventory(r *rehearsal, t inventory.TLS) error {
	o := r.o
	limits := r.facts.Limits
	inv := &inventory.Inventory{Cluster: o.Inventory.Cluster + "-rehearsal", TLS: t, V2: o.Inventory.V2, State: filepath.Join(s.dir, "state")}
	if o.Inventory.Auth.PasswordFile != "" { // a password from the command line is not written down
		inv.Auth = o.Inventory.Auth
	}
	inv.Target = r.target
	inv.Hops = r.hops
	inv.Limits.Stall = r.stallLimit().String()
	inv.Limits.Stop = limits.Stop.String()
	inv.Limits.Catchup = min(limits.Catchup, scratchCatchup+s.loading).String()
	for _, m := range s.members {
		args := append([]string{m.Program}, m.words...)
		own := []string{"--name", m.Name, "--data-dir", s.dataDir(m),
			"--listen-client-urls", m.client(), "--advertise-client-urls", m.client(),
			"--listen-peer-urls", m.peer(), "--initial-advertise-peer-urls", m.peer(),
			"--initial-cluster", s.cluster, "--initial-cluster-token", s.token(), "--initial-cluster-state", "existing"}
		base := filepath.Join(s.dir, filename.Of(m.Name))
		if m.file != "" {
			text, _, err := transferFile(m.file, own, m.tls)
			if err == nil {
				err = os.WriteFile(base+".conf.yaml", text, 0o600)
			}
			if err != nil {
				return fmt.Errorf("write the configuration file of the copy of %s: %w", m.Name, err)
			}
			own = []string{"--config-file", base + ".conf.yaml"}
		} else {
			own = append(own, m.tls.flags()...)
		}
		args = append(args, own...)
		inv.Members = append(inv.Members, inventory.Member{Name: m.Name, Endpoint: m.client(), Host: host.Spec{
			Kind: string(executor.KindProcess), Command: append(args, m.Flags...), Env: m.env, Dir: s.dir, PIDFile: base + ".pid", Log: base + ".log"}})
	}
	text, err := yaml.Marshal(inv)
	if err == nil {
		err = os.WriteFile(s.file(), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write the temporary cluster's inventory: %w", err)
	}
	if s.inv, err = inventory.Load(s.file()); err != nil {
		return err
	}
	s.inv.SetLogin(o.Inventory.Connection().Login)
	s.hosts, err = s.inv.Hosts()
	return err
}

func (s *scratch) file() string { return filepath.Join(s.dir, "inventory.yaml") }

// start brings the copy up and waits until all members are well and the cluster version
// is what it is in production. A version that does not come is told, and is no error.
func (s *scratch) start(ctx context.Context, want version.Version) (unlike string, err error) {
	start := func(m Member) error { return remote.Bounded(ctx, probe.HostTimeout, s.hosts[m.Name].Start) }
	for i, err := range wait.Collect(s.members, start) {
		if err != nil {
			return "", fmt.Errorf("start the copy of %s: %w", s.members[i].Name, err)
		}
	}
	w, err := probe.Dial(s.inv)
	if err != nil {
		return "", err
	}
	defer w.Close()
	check := s.checker(w)
	err = health.Wait(ctx, scratchServe+s.loading, nil, func() error {
		if name, said := s.ended(ctx); name != "" {
			return health.Final(fmt.Errorf("the copy of %s exited: %s", name, said))
		}
		if bad := survey.Troubles(check.Observe(ctx)); bad != "" {
			return fmt.Errorf("the restored copy is still unhealthy: %s", bad)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	err = health.Poll(ctx, scratchVersion, nil, func() error {
		for _, v := range check.Observe(ctx) {
			if !v.Cluster.SameMinor(want) {
				return fmt.Errorf("the copy has cluster version %s", v.Cluster.MinorString())
			}
		}
		return nil
	})
	if err != nil {
		unlike = fmt.Sprintf("%v, the real cluster has %s", err, want.MinorString())
	}
	return unlike, s.alone(ctx)
}

func (s *scratch) checker(probe health.Probe) *health.Checker {
	limits := facts.Limits{Catchup: loadSettle}
	return &health.Checker{Probe: probe, Names: inventory.Names(s.inv), Hosts: s.hosts, Limits: limits}
}

// alone removes the learner that brought the log, which the log knows of.
func (s *scratch) alone(ctx context.Context) error {
	if probe.AtEtcd2(ctx, s.inv) {
		return nil
	}
	return probe.WithClient(ctx, s.inv, probe.MoveTimeout, func(ctx context.Context, c *clientv3.Client) error {
		_, err := removeLearner(ctx, c, (*pb.Member).GetIsLearner)
		return err
	})
}

// ended names a copy that does not run, and its last words.
func (s *scratch) ended(ctx context.Context) (name, said string) {
	for _, m := range s.members {
		if st, err := s.hosts[m.Name].Inspect(ctx); err == nil && !st.Running {
			return m.Name, st.Detail
		}
	}
	return "", ""
}

// close ends what runs.
func (s *scratch) close() error {
	defer inventory.CloseHosts(s.hosts)
	errs := wait.Collect(s.members, func(m Member) error { return stopCopy(s.hosts[m.Name]) })
	return errors.Join(errs...)
}

// removeDatabases frees their space in steps, because a real member may sync to the same disk.
func (s *scratch) removeDatabases() {
	for _, m := range s.members {
		_ = removeDatabase(s.dataDir(m)) // the guard removes what is left
	}
}

// removeDatabase first takes the file out of the account's reach, whose program may have put links on its path.
func removeDatabase(dataDir string) error {
	root, err := os.OpenRoot(filepath.Dir(dataDir))
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	name := filepath.Base(dataDir)
	if err := root.Rename(name+"/member/snap/db", name+".db"); err != nil {
		return err
	}
	if info, err := root.Lstat(name + ".db"); err != nil || !info.Mode().IsRegular() {
		return err
	}
	return pace.Remove(vfs.OS, dataDir+".db")
}

// stopCopy stops a copy or a learner, and kills one that does not end in time: its process is our own, by the
// pid that its executor found.
func stopCopy(x executor.Executor) error {
	if remote.Bounded(context.Background(), scratchStop, x.Stop) == nil {
		return nil
	}
	st, err := x.Inspect(context.Background())
	if err != nil || !st.Running {
		return err
	}
	if st.PID <= 1 {
		return fmt.Errorf("stop a temporary member: %s is still running: stop it manually", st.Detail)
	}
	return os.NewSyscallError("kill a temporary member", unix.Kill(st.PID, unix.SIGKILL))
}
