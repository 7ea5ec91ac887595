package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Options say what cluster a test wants; the zero value is one Theseus member.
type Options struct {
	Size     int                  // members; 0 means 1
	Binary   Binary               // what every member runs; zero means Theseus of this tree
	Binaries []Binary             // per member, instead of Binary
	Args     []string             // further flags for every member
	Env      []string             // further environment for every member
	Proxied  bool                 // put a proxy in front of every peer port, so that links can be cut
	Token    string               // initial cluster token; empty means etcd's default
	Scheme   string               // http or https; empty means http
	MemberOf func(i int) []string // further flags for one member
}

// Cluster is a set of members on one machine.
type Cluster struct {
	t       testing.TB
	o       Options
	Members []*Member
	links   *links
}

// hosts numbers the loopback addresses that this process has taken.
var hosts atomic.Uint32

// New starts a cluster and waits until every member serves. It is stopped, and
// the members' logs are shown if the test failed, by the test's cleanup.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := Prepare(t, o)
	for _, m := range c.Members {
		m.Start()
	}
	c.WaitHealthy()
	c.waitVersion()
	return c
}

// Prepare makes the members of a cluster without starting them.
func Prepare(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Size == 0 {
		o.Size = max(1, len(o.Binaries))
	}
	if o.Binary.Path == "" && len(o.Binaries) == 0 {
		o.Binary = Theseus(t)
	}
	c := &Cluster{t: t, o: o, links: newLinks()}
	for range o.Size {
		c.add()
	}
	t.Cleanup(c.close)
	return c
}

// add makes one more member: it is in nobody's configuration yet.
func (c *Cluster) add() *Member {
	c.t.Helper()
	i := len(c.Members)
	host := FreeHost(c.t)
	m := &Member{
		t: c.t, c: c, Name: fmt.Sprintf("m%d", i+1), Binary: c.o.Binary, host: host,
		Dir: filepath.Join(c.t.TempDir(), fmt.Sprintf("m%d.etcd", i+1)), State: "new",
	}
	if i < len(c.o.Binaries) {
		m.Binary = c.o.Binaries[i]
	}
	if c.o.MemberOf != nil {
		m.Args = c.o.MemberOf(i)
	}
	if c.o.Proxied {
		m.proxy = newProxy(c.t, c.links, host+":2382", host+":2380")
	}
	c.Members = append(c.Members, m)
	return m
}

// FreeHost returns a loopback address that is nobody else's until t has ended: one for each
// member, so that etcd's own ports can be used, and are still free when the member starts
// again. A port of 127.0.0.1 that was let go may be anybody's by then. The address is held
// by a UDP port. A TCP port that was tried and closed would live on in the programs that
// this process was just starting, and be in use for who wants it next.
func FreeHost(t testing.TB) string {
	t.Helper()
	pid := os.Getpid()
	for range 1000 {
		host := fmt.Sprintf("127.%d.%d.%d", 1+(pid/250)%250, 1+pid%250, 1+hosts.Add(1)%250)
		if held, err := net.ListenPacket("udp", host+":2379"); err == nil {
			t.Cleanup(func() { _ = held.Close() })
			return host
		}
	}
	t.Fatal("no free loopback address")
	return ""
}

// FreePort returns an address with a port of host that is nobody else's until t has ended:
// none of those that the kernel gives to connections, and held as FreeHost does it.
func FreePort(t testing.TB, host string) string {
	t.Helper()
	for range 1000 {
		addr := fmt.Sprintf("%s:%d", host, 10000+rand.IntN(20000))
		if held, err := net.ListenPacket("udp", addr); err == nil {
			t.Cleanup(func() { _ = held.Close() })
			return addr
		}
	}
	t.Fatalf("no free port of %s", host)
	return ""
}

// Released waits, at most a minute, until nobody has a TCP address that this process has
// let go: a program that it was just starting has a copy of each open socket until its exec.
func Released(addr string) {
	for until := time.Now().Add(time.Minute); time.Now().Before(until); pause(time.Millisecond) {
		syscall.ForkLock.RLock() // no program is started between the two calls
		l, err := net.Listen("tcp", addr)
		if err == nil {
			_ = l.Close()
		}
		syscall.ForkLock.RUnlock()
		if !errors.Is(err, syscall.EADDRINUSE) {
			return
		}
	}
}

func (c *Cluster) scheme() string {
	if c.o.Scheme != "" {
		return c.o.Scheme
	}
	return "http"
}

// InitialCluster returns the --initial-cluster text of the members there are.
func (c *Cluster) InitialCluster() string {
	var parts []string
	for _, m := range c.Members {
		parts = append(parts, m.Name+"="+m.PeerURL())
	}
	return strings.Join(parts, ",")
}

// Join adds a member through the API of the first, and starts it with the
// state "existing". The binary is the cluster's when b is zero.
func (c *Cluster) Join(b Binary, learner bool) *Member {
	c.t.Helper()
	m := c.add()
	m.State = "existing"
	if b.Path != "" {
		m.Binary = b
	}
	cli := c.Client(0)
	defer func() { _ = cli.Close() }()
	err := Change(c.t, func(ctx context.Context) error {
		if learner {
			_, err := cli.MemberAddAsLearner(ctx, []string{m.PeerURL()})
			return err
		}
		_, err := cli.MemberAdd(ctx, []string{m.PeerURL()})
		return err
	})
	if err != nil {
		c.t.Fatalf("add member %s: %v", m.Name, err)
	}
	m.Start()
	return m
}

// WaitHealthy waits until every running member answers a linearizable read.
func (c *Cluster) WaitHealthy() {
	c.t.Helper()
	for _, m := range c.Members {
		if m.Running() {
			m.WaitHealthy()
		}
	}
}

// waitVersion waits until every member knows the version of the cluster. They serve before
// it is decided, and etcd's is 3.0 for five seconds if a member came later than the leader.
// With 3.0 that interim version is 2.3, and with 2.3 it is 2.2.
func (c *Cluster) waitVersion() {
	c.t.Helper()
	interim := "3.0.0"
	if slices.ContainsFunc(c.Members, func(m *Member) bool { return m.Binary.Minor() <= 0 }) {
		interim = "2.2.0"
		if !slices.ContainsFunc(c.Members, func(m *Member) bool { return m.Binary.Minor() < 0 }) {
			interim = "2.3.0"
		}
	}
	for _, m := range c.Members {
		err := Eventually(c.t, func(context.Context) error {
			v, err := m.HTTP("/version")
			if err == nil && (strings.Contains(v, `"not_decided"`) || strings.Contains(v, `"etcdcluster":"`+interim+`"`)) {
				err = errors.New(v)
			}
			return err
		})
		if err != nil {
			c.t.Fatalf("%s knows no version of its cluster: %v", m.Name, err)
		}
	}
}

// Endpoints returns the client URLs of the members with these numbers, all
// when none is given.
func (c *Cluster) Endpoints(numbers ...int) []string {
	var eps []string
	for i, m := range c.Members {
		if len(numbers) == 0 || contains(numbers, i) {
			eps = append(eps, m.ClientURL())
		}
	}
	return eps
}

func contains(all []int, n int) bool {
	for _, v := range all {
		if v == n {
			return true
		}
	}
	return false
}

// Client connects to the members with these numbers, all when none is given.
func (c *Cluster) Client(numbers ...int) *clientv3.Client {
	c.t.Helper()
	cli, err := clientv3.New(clientv3.Config{
		Endpoints: c.Endpoints(numbers...), DialTimeout: 5 * time.Second, Logger: zap.NewNop(),
	})
	if err != nil {
		c.t.Fatalf("connect: %v", err)
	}
	c.t.Cleanup(func() { _ = cli.Close() })
	return cli
}

// Leader returns the number of the member that leads, waiting for one.
func (c *Cluster) Leader() int {
	c.t.Helper()
	leader := -1
	err := Eventually(c.t, func(ctx context.Context) error {
		for i, m := range c.Members {
			if !m.Running() || m.paused {
				continue
			}
			st, err := m.Status(ctx)
			if err == nil && st.Leader != 0 && st.Leader == st.Header.MemberId {
				leader = i
				return nil
			}
		}
		return fmt.Errorf("no member leads")
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return leader
}

// Cut breaks the link between two members in both directions; Heal mends all.
// Both need Options.Proxied.
func (c *Cluster) Cut(a, b int) {
	for _, m := range c.Members {
		c.links.own(m.host+":2382", m.ID())
	}
	c.links.cut(c.Members[a].ID(), c.Members[b].ID())
}

// Isolate cuts one member off from all others.
func (c *Cluster) Isolate(i int) {
	for j := range c.Members {
		if j != i {
			c.Cut(i, j)
		}
	}
}

// Delay has whatever goes between a member and the others arrive later.
func (c *Cluster) Delay(i int, by time.Duration) {
	for _, m := range c.Members {
		c.links.own(m.host+":2382", m.ID())
	}
	c.links.delay(c.Members[i].ID(), by)
}

// Heal mends every link.
func (c *Cluster) Heal() { c.links.heal() }

func (c *Cluster) close() {
	for _, m := range c.Members {
		m.Kill()
		if c.t.Failed() {
			c.t.Logf("--- log of %s (%s)\n%s", m.Name, m.Binary.Name, m.LogTail(40))
		}
		if m.proxy != nil {
			m.proxy.close()
		}
	}
}

// Eventually repeats try until it returns nil, and gives its last error after
// two minutes. Each try has five seconds.
func Eventually(t testing.TB, try func(ctx context.Context) error) error {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		err := try(ctx)
		cancel()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		pause(20 * time.Millisecond)
	}
}

// Change repeats a change of members until it is made. A try may have made it though its
// answer did not come; then the next one hears that nothing is left to be done.
func Change(t testing.TB, try func(ctx context.Context) error) error {
	t.Helper()
	again := false
	return Eventually(t, func(ctx context.Context) error {
		err := try(ctx)
		if again && (errors.Is(err, rpctypes.ErrMemberNotFound) || errors.Is(err, rpctypes.ErrPeerURLExist) || errors.Is(err, rpctypes.ErrMemberNotLearner)) {
			return nil
		}
		again = true
		return err
	})
}

// pause yields between two looks at something in another process, which cannot
// tell us when it changes.
func pause(d time.Duration) {
	timer := time.NewTimer(d)
	<-timer.C
}
