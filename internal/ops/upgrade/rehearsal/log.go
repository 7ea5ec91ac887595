package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"theseus/internal/base/textfile"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/run/display"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

// learnerFlags are the settings of a member that its learner has too: what shapes the log, and
// what the members' peers ask of each other. No quota: who has less than the others would have
// the whole cluster stop its writes.
const learnerFlags = "snapshot-count heartbeat-interval election-timeout cipher-suites tls-min-version tls-max-version"

// MayLearn says why no learner may join the cluster now.
func MayLearn(f plan.Facts) error {
	j := safety.Judge{Cluster: survey.Match(f.Members, nil)}
	err := j.May(safety.Join)
	switch bad := survey.Troubles(f.Members); {
	case bad != "":
		err = errors.New(bad)
	case len(j.Standbys("")) > 0:
		err = errors.New("the cluster already has one, as a standby")
	case err == nil:
		return nil
	}
	return fmt.Errorf("cannot add a learner: %w: fix that first, or rehearse without --with-log", err)
}

// learn fills the copies' directories with the cluster's own log: a learner joins, catches up
// and leaves, and each copy has what it has brought.
func (r *rehearsal) learn(ctx context.Context, s *scratch) (err error) {
	inv := r.o.Inventory
	if err := journal.MakeDir(vfs.OS, inv.State); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	lock, err := journal.Lock(vfs.OS, inv.State) // no upgrade begins meanwhile
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := rollout.ClusterIdle(vfs.OS, inv.State); err != nil {
		return err
	}
	turn := clusterlock.New(inv, clusterlock.Options{Command: "theseus upgrade rehearse", TakeOver: r.o.TakeOver})
	defer turn.Close()
	if err := turn.Hold(ctx); err != nil {
		return err
	}
	defer turn.Release(ctx)
	l, err := r.newLearner(ctx, s)
	if err != nil {
		return err
	}
	defer l.gate.close()                        // after the learner's removal
	defer func() { _ = os.RemoveAll(l.lent) }() // also with --keep; otherwise the guard removes it
	if err := l.prepare(); err != nil {
		return fmt.Errorf("prepare the learner: %w", err)
	}
	if r.o.Joining != nil {
		r.o.Joining()
	}
	began := time.Now()
	err = l.visit(ctx)
	// It goes whatever has happened, also when the operator has had enough.
	if _, gone := DropLearner(context.WithoutCancel(ctx), inv); gone != nil || err != nil {
		return errors.Join(err, gone)
	}
	id, peers := rand.Uint64(), l.addresses()
	for i, c := range s.members {
		log, err := offline.Twin(l.dir, s.dataDir(c), offline.TwinOptions{Member: r.facts.Members[i].ID, Cluster: id, Peer: peers})
		if err != nil {
			return fmt.Errorf("create the data directory for the copy of %s: %w", c.Name, err)
		}
		r.res.Log = &log
	}
	r.say("log         %s, fetched by a learner that was in the cluster for %s", describe(*r.res.Log), display.Short(time.Since(began)))
	return nil
}

func describe(l offline.Log) string {
	if l.Snapshot == 0 {
		return fmt.Sprintf("all %d entries", l.Last)
	}
	return fmt.Sprintf("the snapshot at entry %d and the following entries up to %d", l.Snapshot, l.Last)
}

// learner is a process of the members' version that is a member for a while.
type learner struct {
	r       *rehearsal
	s       *scratch
	dir     string
	sockets string // its working directory
	lent    string // has copies of the peer certificates and keys that the account cannot read
	peer    string // its peer URL
	listen  string // the same by its address, or its socket behind the gate
	gate    *gate  // nil if the learner authenticates its peers
	program Member
	set     map[string]string // the settings of that program's member
	flags   []string
	joined  string // what --initial-cluster is, once it is added
}

// The learner's sockets in its working directory. etcd requires the form HOST:PORT.
const (
	learnerClients = "localhost:1"
	learnerPeers   = "localhost:2"
	learnerMetrics = "localhost:3"
)

func scheme(plain string, secure bool) string {
	if secure {
		return plain + "s://"
	}
	return plain + "://"
}

// newLearner finds out how a learner would be run, and whether the members reach it.
func (r *rehearsal) newLearner(ctx context.Context, s *scratch) (*learner, error) {
	ip, members, err := outward(ctx, r.facts)
	if err != nil {
		return nil, err
	}
	base := filepath.Join(s.dir, plan.Learner)
	l := &learner{r: r, s: s, dir: base + ".etcd", sockets: base + ".sockets", lent: base + ".lent"}
	// The oldest program is one that the cluster takes.
	i, secure := 0, false
	for j, m := range r.facts.Members {
		if m.Server.Less(r.facts.Members[i].Server) {
			i = j
		}
		secure = secure || speaksTLS(peerURLs(r.facts, m)...)
	}
	set, err := r.papersOf(i, secure)
	if err != nil {
		return nil, err
	}
	l.program = s.members[i]
	l.set = set
	name, err := certified(set["peer-cert-file"], ip)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(ip.String(), "0"))
	if err != nil {
		return nil, fmt.Errorf("find a port for a learner: %w", err)
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	l.peer = scheme("http", secure) + net.JoinHostPort(name, port)
	if secure && set["peer-cert-file"] != "" && set["peer-trusted-ca-file"] != "" { // 3.4 and later then require a certificate
		l.listen = "https://" + listener.Addr().String()
		return l, listener.Close()
	}
	l.listen = scheme("unix", secure) + learnerPeers
	l.gate = openGate(listener, members, func(ctx context.Context) (net.Conn, error) {
		return dialSocket(ctx, l.sockets, learnerPeers)
	})
	return l, nil
}

// prepare creates the learner's directories, and chooses its flags.
func (l *learner) prepare() error {
	a := l.s.account
	if err := cmp.Or(a.give(l.dir), a.give(l.sockets), os.Mkdir(l.lent, 0o700), a.share(l.lent)); err != nil {
		return err
	}
	for name := range strings.FieldsSeq(learnerFlags + " " + peerPort.flags) {
		value := l.set[name]
		if value == "" || strings.HasPrefix(name, "experimental-") {
			continue
		}
		if strings.HasSuffix(name, "-file") && unix.Access(value, unix.R_OK) == nil {
			var err error
			if value, err = a.lend(value, filepath.Join(l.lent, name)); err != nil {
				return err
			}
		}
		l.flags = append(l.flags, "--"+name+"="+value)
	}
	return nil
}

// certified is this machine's address, or the name that a certificate has for it instead.
func certified(file string, ip net.IP) (string, error) {
	if file == "" {
		return ip.String(), nil
	}
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return "", fmt.Errorf("the learner's certificate: %w", err)
	}
	certs, err := new(twins).parse(text)
	if err != nil {
		return "", fmt.Errorf("the learner's certificate %s: %w", file, err)
	}
	if certs[0].VerifyHostname(ip.String()) == nil || len(certs[0].DNSNames) == 0 {
		return ip.String(), nil
	}
	return certs[0].DNSNames[0], nil
}

// papersOf returns the settings of member i, with files that a learner here can show to the
// members: those that the operator names, or else of a member on this machine.
func (r *rehearsal) papersOf(i int, secure bool) (map[string]string, error) {
	members := r.facts.Members
	set := setting.ReadAll(members[i].Args, members[i].Env, members[i].File).Values()
	if !secure || set["peer-auto-tls"] == "true" {
		return set, nil
	}
	if given := r.o.Peer; given.Cert != "" {
		set["peer-cert-file"], set["peer-key-file"], set["peer-trusted-ca-file"] = given.Cert, given.Key, given.CACert
		return set, nil
	}
	for j, m := range members {
		h, has := r.o.Inventory.Members[j].Host, setting.ReadAll(m.Args, m.Env, m.File).Values()
		if h.SSH != "" || m.Image != "" || has["peer-cert-file"] == "" {
			continue
		}
		here := true
		for _, flag := range []string{"peer-cert-file", "peer-key-file", "peer-trusted-ca-file"} {
			if has[flag] != "" && !filepath.IsAbs(has[flag]) {
				has[flag] = filepath.Join(h.Dir, has[flag])
			}
			set[flag] = has[flag]
			here = here && (has[flag] == "" || unix.Access(has[flag], unix.R_OK) == nil)
		}
		if here {
			return set, nil
		}
	}
	return nil, errors.New("the learner needs a peer certificate, and this machine has none: pass one with --peer-cert, --peer-key and --peer-cacert, or rehearse on a member's host")
}

// outward returns the address at which members reach this machine, and how their connections are recognized.
func outward(ctx context.Context, f plan.Facts) (ip net.IP, members callers, err error) {
	members.users = []int{0, os.Geteuid()}
	visit := func(ctx context.Context, address string) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		if at, ok := c.LocalAddr().(*net.TCPAddr); ok && (ip == nil || ip.IsLoopback()) {
			ip = at.IP
		}
		who := farEnd(c)
		// The socket has no owner until the member accepts it, and none here if the port leads into a container.
		for began := time.Now(); who.local && who.user < 0 && time.Since(began) < acceptTime && ctx.Err() == nil; {
			wait.Pause(ctx, acceptTime/20)
			who = farEnd(c)
		}
		if who.user >= 0 {
			members.users = append(members.users, who.user)
		}
		members.hosts = append(members.hosts, who.addr)
		return c.Close()
	}
	for _, m := range f.Members {
		for _, raw := range peerURLs(f, m) {
			u, err := url.Parse(raw)
			if err != nil {
				return nil, members, err
			}
			err = remote.Bounded(ctx, probe.AskTimeout, func(ctx context.Context) error { return visit(ctx, u.Host) })
			if err != nil {
				return nil, members, fmt.Errorf("cannot add a learner: this machine cannot reach %s at its peer URL %s: %s: rehearse on a member's host, or without --with-log", m.Name, raw, remote.OneLine(err))
			}
		}
	}
	return ip, members, nil
}

// acceptTime is how long a member on this machine may take to accept a connection.
const acceptTime = time.Second

// visit is all that happens between the learner's addition and its removal.
func (l *learner) visit(ctx context.Context) error {
	err := l.wait(ctx, func() error {
		err := probe.WithClient(ctx, l.r.o.Inventory, probe.MoveTimeout, l.join)
		if errors.Is(rpctypes.Error(err), rpctypes.ErrUnhealthy) { // as a member says that was started just now
			return err
		}
		return health.Final(err)
	})
	if err != nil {
		return fmt.Errorf("add a learner: %w", err)
	}
	l.r.say("learner     %s joins the cluster to fetch the Raft log", l.peer)
	x, err := host.New(l.spec())
	if err != nil {
		return err
	}
	err = l.known(ctx)
	// At each start a member tells the cluster its name. The second time that is an entry which
	// no snapshot has yet, and the log is known to be one that the old program starts with.
	for range 2 {
		if err == nil {
			err = l.run(ctx, x)
		}
	}
	return err
}

// run starts the learner, and ends it when it is level.
func (l *learner) run(ctx context.Context, x executor.Executor) error {
	c, err := survey.Look(ctx, l.r.o.Inventory)
	if err != nil || c.Leader.ID == 0 {
		return cmp.Or(err, errors.New("the cluster has no leader"))
	}
	for _, socket := range []string{learnerClients, learnerPeers, learnerMetrics} {
		_ = os.Remove(filepath.Join(l.sockets, socket)) // etcd leaves them if it is stopped before it is ready
	}
	if err = remote.Bounded(ctx, probe.HostTimeout, x.Start); err == nil {
		err = l.level(ctx, x, c.Leader.View.Index+1)
	}
	return errors.Join(err, stopCopy(x))
}

// join adds the learner, once it is noted.
func (l *learner) join(ctx context.Context, c *clientv3.Client) error {
	if err := gather.WriteLearner(vfs.OS, l.r.o.Inventory.State, l.peer); err != nil {
		return err
	}
	added, err := c.MemberAddAsLearner(ctx, []string{l.peer})
	if err != nil {
		return err
	}
	var all []string
	for _, m := range added.Members {
		name := fmt.Sprintf("%x", m.ID) // names may be the same, and are not looked at
		if m.ID == added.Member.ID {
			name = plan.Learner
		}
		for _, u := range m.PeerURLs {
			all = append(all, name+"="+u)
		}
	}
	l.joined = strings.Join(all, ",")
	return nil
}

// spec is how the learner is run. Clients have no way to it: what it advertises is where nobody
// listens, and its own port is a socket in the copy's directory.
func (l *learner) spec() host.Spec {
	base := filepath.Join(l.s.dir, plan.Learner)
	args := append([]string{l.program.Program}, l.program.words...)
	args = append(args, "--name", plan.Learner, "--data-dir", l.dir, "--initial-cluster", l.joined, "--initial-cluster-state", "existing",
		"--listen-peer-urls", l.listen, "--initial-advertise-peer-urls", l.peer,
		"--listen-client-urls", "unix://"+learnerClients,
		"--advertise-client-urls", scheme("http", speaksTLS(l.r.facts.Members[0].Endpoint))+"127.0.0.1:1",
		"--listen-metrics-urls", "unix://"+learnerMetrics, "--quota-backend-bytes", "-1")
	env := slices.DeleteFunc(slices.Clone(l.program.env), func(kv string) bool {
		return strings.HasPrefix(kv, "ETCD_") && kv != executor.ArchHere
	})
	return host.Spec{Kind: string(executor.KindProcess), Command: append(args, l.flags...), Env: env, Dir: l.sockets, PIDFile: base + ".pid", Log: base + ".log"}
}

// known waits until all members have the learner in their list: one that starts before is
// refused by who has not, and ends.
func (l *learner) known(ctx context.Context) error {
	return l.wait(ctx, func() error {
		c, err := survey.Look(ctx, l.r.o.Inventory)
		for _, v := range c.Views {
			if !slices.ContainsFunc(v.Sees, func(p facts.Peer) bool { return slices.Contains(p.Peers, l.peer) }) {
				return fmt.Errorf("%s does not list the learner yet %s", v.Name, v.Err)
			}
		}
		return err
	})
}

// level waits until the learner has applied so many entries.
func (l *learner) level(ctx context.Context, x executor.Executor, want uint64) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialSocket(ctx, l.sockets, learnerMetrics)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return l.wait(ctx, func() error {
		if st, err := x.Inspect(ctx); err == nil && !st.Running {
			return health.Final(fmt.Errorf("the learner exited: %s", st.Detail))
		}
		m := facts.Member{Endpoint: "http://" + learnerMetrics}
		if err := remote.Bounded(ctx, probe.AskTimeout, func(ctx context.Context) error { return gather.Metrics(ctx, client, &m) }); err != nil {
			return fmt.Errorf("the learner does not respond yet: %w", err)
		}
		if m.Applied >= want {
			return nil
		}
		return fmt.Errorf("the learner has %d of %d entries: check that the members can reach this machine at %s%s",
			m.Applied, want, l.peer, l.gate.explain())
	})
}

// wait gives try the time that a member may take to catch up.
func (l *learner) wait(ctx context.Context, try func() error) error {
	return health.Wait(ctx, l.r.facts.Limits.Catchup, nil, try)
}

// addresses returns what stands in the copies for peer URLs of the real cluster: the copies'
// own, and for every other, of members that are gone or have moved, one where nobody listens.
func (l *learner) addresses() func(string) string {
	at := map[string]string{}
	for i, m := range l.r.facts.Members {
		at[peerURLs(l.r.facts, m)[0]] = l.s.members[i].peer()
	}
	return func(u string) string {
		if at[u] == "" {
			n := len(at)
			at[u] = fmt.Sprintf("https://127.255.%d.%d:1", n>>8&255, n&255)
		}
		return at[u]
	}
}
