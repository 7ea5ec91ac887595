package clusterops

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func (c *Cluster) enableTLS() []string {
	return []string{"tls", "enable", "--cert-dir", filepath.Join(c.Dir, "certs")}
}

func (c *Cluster) inventory() *inventory.Inventory {
	c.t.Helper()
	inv, err := inventory.Load(c.File)
	c.must(err)
	return inv
}

// versionStatus returns the HTTP status of /version at a URL, or 0 if the request fails.
func versionStatus(ctx context.Context, url string) int {
	anonymous := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+"/version", nil)
	response, err := anonymous.RoundTrip(request)
	if err != nil {
		return 0
	}
	_ = response.Body.Close()
	return response.StatusCode
}

// secured checks that no peer port and no endpoint serves without TLS or without a certificate.
func (c *Cluster) secured() []*pb.Member {
	c.t.Helper()
	inv := c.inventory()
	client, err := inv.Client(inv.Members[0].Endpoint)
	c.must(err)
	defer func() { _ = client.Close() }()
	list, err := client.MemberList(c.t.Context())
	c.must(err)
	for _, m := range list.Members {
		address := c.Member(m.Name).address
		if want := []string{"https://" + address + ":2380"}; !slices.Equal(m.PeerURLs, want) {
			c.t.Errorf("the peer URLs of %s are %q, want %q", m.Name, m.PeerURLs, want)
		}
		if entry, _ := inv.Member(m.Name); entry.Endpoint != "https://"+address+":2479" {
			c.t.Errorf("the endpoint of %s is %s", m.Name, entry.Endpoint)
		}
		for _, form := range []string{"http://%s:2380", "https://%s:2380", "http://%s:2479", "https://%s:2479"} {
			if url := fmt.Sprintf(form, address); versionStatus(c.t.Context(), url) == http.StatusOK {
				c.t.Errorf("%s serves a caller without a certificate", url)
			}
		}
	}
	return list.Members
}

// pinnedLoad sends writes, and lease requests that go on to the leader's peer URL, to each member. It
// fails the test for an error from a process that later serves again, except where etcd has changed its leader, because
// etcd drops requests during a transfer. stop returns the acknowledged keys.
func (c *Cluster) pinnedLoad(dial func(*Member) *clientv3.Client) (stop func() []string) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	type failure struct {
		err  error
		term uint64 // of the latest write that was acknowledged before it
	}
	acked := make([][]string, len(c.Members))
	for i, m := range c.Members {
		client := dial(m)
		lease, err := client.Grant(ctx, 3600)
		c.must(err)
		process := func() string { pid, _ := os.ReadFile(m.Spec.PIDFile); return string(pid) }
		wg.Go(func() {
			defer func() { _ = client.Close() }()
			failed := map[string]failure{} // by process
			term := lease.GetRaftTerm()
			for range wait.Every(ctx, memberLoadEvery, nil) {
				key, before := fmt.Sprintf("pinned/%s/%d", m.Name, time.Now().UnixNano()), process()
				put, err := client.Put(ctx, key, key)
				if err == nil {
					acked[i], term = append(acked[i], key), put.Header.GetRaftTerm()
					_, err = client.TimeToLive(ctx, lease.ID)
				}
				if now := process(); err != nil {
					failed[before] = failure{err, term}
				} else if f, ok := failed[now]; ok {
					if c.o.Binary.Ours() || f.term == term {
						c.t.Errorf("a request failed at %s while it was up: %v", m.Name, f.err)
					}
					delete(failed, now)
				}
			}
		})
	}
	stop = func() []string { cancel(); wg.Wait(); return slices.Concat(acked...) }
	c.t.Cleanup(func() { stop() })
	return stop
}

func (c *Cluster) secureClient(m *Member) *clientv3.Client {
	c.t.Helper()
	inv := c.inventory()
	entry, _ := inv.Member(m.Name)
	client, err := inv.Client(entry.Endpoint)
	c.must(err)
	return client
}

func (c *Cluster) hasKeys(keys []string) {
	c.t.Helper()
	for _, m := range c.Members {
		client := c.secureClient(m)
		got, err := client.Get(c.t.Context(), "pinned/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
		c.must(errors.Join(err, client.Close()))
		stored := map[string]bool{}
		for _, kv := range got.Kvs {
			stored[string(kv.Key)] = true
		}
		if i := slices.IndexFunc(keys, func(key string) bool { return !stored[key] }); i >= 0 || len(keys) == 0 {
			c.t.Fatalf("%s lacks write %d of the %d that were acknowledged", m.Name, i, len(keys))
		}
	}
	c.t.Logf("%d acknowledged writes are on all members", len(keys))
}

// TestEnableTLS converts a cluster under load, and then closes its plain port.
func TestEnableTLS(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "one theseus", Options: Options{Size: 1}},
		{name: "etcd 3.5", etcd: "3.5", tier: tier.Long},
		{name: "theseus with a login", Options: Options{Auth: true}, tier: tier.Long},
	}, func(t *testing.T, o Options) {
		c := New(t, o)
		stop := c.pinnedLoad(func(m *Member) *clientv3.Client { return c.Client(m) })
		c.Exits(3, "tls", "close-plain", "--yes")
		c.MustRun(append(c.enableTLS(), "--yes")...)
		c.secured()
		c.MustRun(c.enableTLS()...)
		c.Exits(3, "tls", "close-plain", "--yes", "--watch=0s")
		keys := stop()

		stop = c.pinnedLoad(c.secureClient)
		c.MustRun("tls", "close-plain", "--yes", "--watch=0s", "--ignore-clients")
		c.hasKeys(append(keys, stop()...))
		for _, m := range c.secured() {
			if versionStatus(t.Context(), c.Member(m.Name).ClientURL()) != 0 || len(m.ClientURLs) != 1 {
				t.Errorf("%s still serves or advertises its plain port: %q", m.Name, m.ClientURLs)
			}
		}
	})
}

func TestEnableTLSKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "theseus"},
		{name: "two of etcd 3.5 with a login", etcd: "3.5", Options: Options{Size: 2, Auth: true}},
	}, func(t *testing.T, o Options) {
		c := New(t, o)
		load := c.Load()
		c.RunKilled(c.enableTLS()...)
		c.secured()
		load.Verify()
	})
}

// TestEnableTLSAbandoned gives up with one member stopped, one converted and one plain.
func TestEnableTLSAbandoned(t *testing.T) {
	tier.Need(t, tier.Long)
	c := New(t, Options{})
	load, edits := c.Load(), 0
	if _, killed := c.runUntil(c.enableTLS(), func(e event) bool {
		if e.Event == "done" && strings.HasSuffix(e.Step, "-edit") {
			edits++
		}
		return edits == 5
	}); !killed {
		t.Fatal("the command has made fewer than five edits")
	}
	c.MustRun("abandon", "--yes")
	c.Healthy(three...)
	list, err := c.Client().MemberList(t.Context())
	c.must(err)
	var schemes []string
	for _, m := range list.Members {
		for _, url := range m.PeerURLs {
			scheme, _, _ := strings.Cut(url, ":")
			schemes = append(schemes, scheme)
		}
	}
	if slices.Sort(schemes); !slices.Equal(schemes, []string{"http", "http", "https"}) {
		t.Errorf("the member list is %v", list.Members)
	}
	c.MustRun("tls", "enable", "--yes") // it finds the directory in the definitions
	c.secured()
	load.Verify()
}

// TestClosePlainWithoutClients has etcd's gateway, which is connected to the plain port itself.
func TestClosePlainWithoutClients(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	listener, err := net.Listen("tcp", c.Members[0].address+":2479")
	c.must(err)
	c.Exits(3, append(c.enableTLS(), "--yes")...)
	c.must(listener.Close())
	c.MustRun(append(c.enableTLS(), "--yes")...)
	closePlain := []string{"tls", "close-plain", "--yes", "--watch=0s"}
	r := c.Exits(3, closePlain...)
	for range wait.Every(t.Context(), 5*time.Second, nil) { // until the kernel forgets the closed connections
		if r = c.Run(closePlain...); !strings.Contains(r.Stdout+r.Stderr, "within the last minute") {
			break
		}
	}
	if r.Code != 0 || versionStatus(t.Context(), c.Members[0].ClientURL()) != 0 {
		t.Errorf("exit code %d, or the plain port is still open", r.Code)
	}
}

func TestEnableTLSWithLearner(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "theseus with a login", Options: Options{Auth: true}},
		{name: "etcd 3.4", etcd: "3.4"}, {name: "etcd 3.5", etcd: "3.5"},
		{name: "etcd 3.6", etcd: "3.6"}, {name: "etcd 3.7", etcd: "3.7"},
	}, func(t *testing.T, o Options) {
		o.Size = 1
		c := New(t, o)
		client, learner := c.Client(), c.Define("m2")
		_, err := client.MemberAddAsLearner(t.Context(), []string{learner.PeerURL()})
		c.must(err)
		learner.define(c.initial + ",m2=" + learner.PeerURL())
		learner.Spec.Command = append(learner.Spec.Command, "--initial-cluster-state", "existing")
		c.WriteInventory()
		learner.Start()
		if strings.HasSuffix(t.Name(), "3.4") {
			c.Exits(3, append(c.enableTLS(), "--yes")...)
			return
		}
		c.MustRun(append(c.enableTLS(), "--yes")...)
		if !slices.ContainsFunc(c.secured(), func(m *pb.Member) bool { return m.IsLearner }) {
			t.Error("m2 is no longer a learner")
		}
	})
}

func TestEnableTLSInContainers(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Docker: true, Size: 1, Binary: cluster.Etcd(t, "3.5")})
	c.Exits(3, "tls", "enable", "--yes")
	c.MustRun("tls", "enable", "--yes", "--cert-dir", filepath.Join(c.Members[0].dir, "certs"))
	c.secured()
}
