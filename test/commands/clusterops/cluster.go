// Package clusterops tests `theseus cluster` end to end: the shipped binary against members that
// run as real processes or Docker containers, under load, and killed at every step.
//
// [New] starts a cluster and writes its inventory. [Cluster.Run] and [Cluster.RunKilled] run a
// command, [Cluster.Load] records acknowledged writes, and [Cluster.Healthy] checks the outcome.
package clusterops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/test/harness/cluster"
)

const rootPassword = "secret"

// Options describe a cluster. The zero value is three Theseus processes.
type Options struct {
	Size      int
	Binary    cluster.Binary
	Docker    bool     // run the members as containers
	TLS       bool     // on the client and peer ports, with client certificates
	Auth      bool     // with a password for root
	Args      []string // more flags for every member
	Inventory string   // more YAML for the inventory
	Link      *Link    // between two sites, or nil
}

// Cluster is a set of members with an inventory. Its methods are for the test's goroutine.
type Cluster struct {
	Members []*Member          // those in the inventory
	Dir     string             // holds the inventory and the state directory
	File    string             // the inventory
	CA      *cluster.Authority // nil without TLS

	t       testing.TB
	o       Options
	image   string
	initial string // --initial-cluster of the first members
	login   bool   // authentication is enabled
}

// New starts the members m1 to mN, and waits until they are healthy.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Size == 0 {
		o.Size = 3
	}
	if o.Binary.Path == "" {
		o.Binary = cluster.Theseus(t)
	}
	c := &Cluster{t: t, o: o, Dir: t.TempDir()}
	c.File = filepath.Join(c.Dir, "cluster.yaml")
	if o.Docker {
		c.image = image(t, o.Binary)
	}
	if o.TLS {
		c.CA = cluster.NewAuthority(t)
		c.CA.Issue("client", "root", 2)
	}
	var names, initial []string
	for i := range o.Size {
		m := c.newMember(fmt.Sprintf("m%d", i+1))
		c.Members, names, initial = append(c.Members, m), append(names, m.Name), append(initial, m.Name+"="+m.PeerURL())
	}
	c.initial = strings.Join(initial, ",")
	for _, m := range c.Members {
		m.define(c.initial)
		m.Start()
	}
	c.Healthy(names...)
	c.awaitVersion()
	if o.Auth {
		c.enableAuth()
	}
	c.WriteInventory()
	return c
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// awaitVersion waits until the cluster has left its interim version.
func (c *Cluster) awaitVersion() {
	if c.o.Binary.Name == "3.0" { // every cluster begins at that version
		return
	}
	c.t.Helper()
	for _, m := range c.Members {
		c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
			body, err := m.get(ctx, "/version")
			if err == nil && (strings.Contains(body, "not_decided") || strings.Contains(body, `"etcdcluster":"3.0.0"`)) {
				err = errors.New(body)
			}
			return err
		}))
	}
}

func (c *Cluster) enableAuth() {
	c.t.Helper()
	client, ctx := c.Client(), c.t.Context()
	_, err := client.UserAdd(ctx, "root", rootPassword)
	c.must(err)
	_, err = client.UserGrantRole(ctx, "root", "root")
	c.must(err)
	_, err = client.AuthEnable(ctx)
	c.must(err)
	c.must(os.WriteFile(filepath.Join(c.Dir, "password"), []byte(rootPassword), 0o600))
	c.login = true
}

// Member returns the member of that name in the inventory.
func (c *Cluster) Member(name string) *Member {
	c.t.Helper()
	i := slices.IndexFunc(c.Members, func(m *Member) bool { return m.Name == name })
	if i < 0 {
		c.t.Fatalf("%s is not in the inventory", name)
	}
	return c.Members[i]
}

// Define defines a stopped member at a new address, and puts it in the inventory in place of any
// member of that name. Its --initial-* flags describe a cluster of its own, as defaults would.
func (c *Cluster) Define(name string) *Member {
	c.t.Helper()
	m := c.newMember(name)
	m.define(name + "=" + m.PeerURL())
	c.Forget(name)
	c.Members = append(c.Members, m)
	c.WriteInventory()
	return m
}

// Forget deletes a member's entry from the inventory.
func (c *Cluster) Forget(name string) {
	c.t.Helper()
	c.Members = slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m.Name == name })
	c.WriteInventory()
}

// WriteInventory writes the inventory of Members.
func (c *Cluster) WriteInventory() {
	c.t.Helper()
	text := "cluster: test\nlimits: {catchup: 2m}\nmembers:\n"
	for _, m := range c.Members {
		spec, err := json.Marshal(m.Spec)
		c.must(err)
		mark := ""
		if m.Standby {
			mark = ", standby: true"
		}
		text += fmt.Sprintf("  - {name: %s, endpoint: %q, host: %s%s}\n", m.Name, m.ClientURL(), spec, mark)
	}
	if c.CA != nil {
		text += fmt.Sprintf("tls: {cacert: %q, cert: %q, key: %q}\n", c.CA.Path("ca.pem"), c.CA.Path("client.pem"), c.CA.Path("client.key"))
	}
	if c.login {
		text += "auth: {user: root, passwordFile: password}\n"
	}
	c.must(os.WriteFile(c.File, []byte(text+c.o.Inventory), 0o600))
}

// dial connects to the given members. With authentication, it fails unless one of them serves.
func (c *Cluster) dial(members ...*Member) (*clientv3.Client, error) {
	config := clientv3.Config{DialTimeout: 5 * time.Second, Logger: zap.NewNop()}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.ClientURL())
	}
	if c.CA != nil {
		config.TLS = c.CA.Client("client")
	}
	if c.login {
		config.Username, config.Password = "root", rootPassword
	}
	return clientv3.New(config)
}

// Client connects to the given members, or to all. The test's cleanup closes it.
func (c *Cluster) Client(members ...*Member) (client *clientv3.Client) {
	c.t.Helper()
	if len(members) == 0 {
		members = c.Members
	}
	c.must(cluster.Eventually(c.t, func(context.Context) (err error) {
		client, err = c.dial(members...)
		return err
	}))
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// with calls f with a new client of one member.
func (c *Cluster) with(m *Member, f func(*clientv3.Client) error) error {
	client, err := c.dial(m)
	if err == nil {
		err = f(client)
		_ = client.Close()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	return nil
}

// Leader waits for a leader among the running members.
func (c *Cluster) Leader() (leader *Member) {
	c.t.Helper()
	c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
		for _, leader = range c.Members {
			if !leader.Running() {
				continue
			}
			if status, err := leader.status(ctx); err == nil && status.Leader == status.Header.MemberId {
				return nil
			}
		}
		return errors.New("there is no leader")
	}))
	return leader
}

// Healthy waits until the cluster has exactly these voters, no learner and no alarm, and until
// each of them serves linearizable reads and has the same hash.
func (c *Cluster) Healthy(names ...string) {
	c.t.Helper()
	c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
		var revision int64
		hashes := map[uint32]bool{}
		for _, name := range names {
			m := c.Member(name)
			if !m.Running() {
				c.t.Fatalf("%s is not running", name)
			}
			if err := c.with(m, func(client *clientv3.Client) error {
				got, err := client.Get(ctx, "health")
				if err != nil {
					return err
				}
				if revision == 0 {
					revision = got.Header.Revision
				}
				hash, err := client.HashKV(ctx, m.ClientURL(), revision)
				switch {
				case status.Code(err) == codes.Unimplemented: // etcd before 3.3
					hashes[0] = true
				case err != nil:
					return err
				default:
					hashes[hash.Hash] = true
				}
				return onlyVoters(ctx, client, names)
			}); err != nil {
				return err
			}
		}
		if len(hashes) != 1 {
			return fmt.Errorf("the hashes at revision %d differ: %v", revision, hashes)
		}
		return nil
	}))
}

func onlyVoters(ctx context.Context, client *clientv3.Client, want []string) error {
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	var got []string
	for _, m := range list.Members {
		if m.IsLearner {
			return fmt.Errorf("%x is a learner", m.ID)
		}
		got = append(got, m.Name)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		return fmt.Errorf("the members are %q, want %q", got, want)
	}
	alarms, err := client.AlarmList(ctx)
	if err == nil && len(alarms.Alarms) > 0 {
		err = fmt.Errorf("alarms are active: %v", alarms.Alarms)
	}
	return err
}
