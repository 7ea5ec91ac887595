package discovery_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/consensus/startup/discovery"
	"theseus/test/harness/cluster"
)

func TestRecords(t *testing.T) {
	names := cluster.Names{
		SRV: map[string][]*net.SRV{
			"_etcd-server._tcp.example.com.":       {{Target: "a.example.com.", Port: 2380}, {Target: "b.example.com.", Port: 2380}},
			"_etcd-server-ssl-x._tcp.example.com.": {{Target: "b.example.com.", Port: 2381}},
		},
		A: map[string][4]byte{"a.example.com.": {127, 0, 0, 1}, "b.example.com.": {127, 0, 0, 2}},
	}
	names.Resolve(t)
	for _, c := range []struct {
		name, urls, suffix string
		want               discovery.Cluster
		err                string
	}{
		{name: "by address", urls: "http://127.0.0.2:2380", want: discovery.Cluster{"me": {"http://b.example.com:2380"}, "0": {"http://a.example.com:2380"}}},
		{name: "by name", urls: "http://a.example.com:2380", want: discovery.Cluster{"me": {"http://a.example.com:2380"}, "0": {"http://b.example.com:2380"}}},
		{name: "with TLS, of a suffix", urls: "https://b.example.com:2381", suffix: "x", want: discovery.Cluster{"me": {"https://b.example.com:2381"}}},
		{name: "not among them", urls: "http://127.0.0.3:2380", err: `cannot find local etcd member "me" in SRV records`},
		{name: "none", urls: "http://127.0.0.1:2380", suffix: "y", err: "error querying DNS SRV records for _etcd-server-y"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := discovery.Records(discovery.Self{Name: "me", PeerURLs: []string{c.urls}}, "example.com", c.suffix)
			if c.err == "" && err != nil || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
				t.Errorf("error %v, want %q", err, c.err)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestRegistry: the first who come are the cluster, and all of them hear of the same one.
func TestRegistry(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	r := discovery.Registry{Token: "tok", Client: clientv3.Config{Endpoints: c.Endpoints(), Logger: zap.NewNop()}, Log: zap.NewNop()}
	join := func(n int) (discovery.Cluster, error) {
		return r.Join(t.Context(), discovery.Self{Name: fmt.Sprint("m", n), PeerURLs: []string{fmt.Sprintf("http://127.0.0.%d:2380", n), fmt.Sprintf("http://127.0.0.%d:2381", n)}})
	}
	if _, err := join(1); !errors.Is(err, discovery.ErrNoSize) {
		t.Fatalf("without a size: %v", err)
	}
	put := func(value string) {
		if _, err := c.Client().Put(t.Context(), "/_etcd/registry/tok/_config/size", value); err != nil {
			t.Fatal(err)
		}
	}
	put("three")
	if _, err := join(1); !errors.Is(err, discovery.ErrBadSize) {
		t.Fatalf("with a bad size: %v", err)
	}
	put("3")
	type answer struct {
		c   discovery.Cluster
		err error
	}
	answers := make(chan answer)
	for n := range 5 {
		go func() {
			c, err := join(n + 1)
			answers <- answer{c, err}
		}()
	}
	var found discovery.Cluster
	full := 0
	for range 5 {
		switch a := <-answers; {
		case errors.Is(a.err, discovery.ErrFull):
			full++
		case a.err != nil:
			t.Error(a.err)
		case found == nil:
			found = a.c
		default:
			if diff := cmp.Diff(found, a.c); diff != "" {
				t.Error(diff)
			}
		}
	}
	if full != 2 || len(found) != 3 {
		t.Errorf("%d were too late for %v", full, found)
	}
	for name, urls := range found {
		var n int
		_, _ = fmt.Sscanf(name, "m%d", &n)
		if again, err := join(n); err != nil || len(again) != 3 || len(urls) != 2 {
			t.Errorf("%s again: %v, %v", name, again, err)
		}
		break
	}
}
