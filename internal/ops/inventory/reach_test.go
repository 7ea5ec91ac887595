package inventory

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/ask"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/cluster"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// versionPage returns a member's /version, or the error.
func versionPage(ctx context.Context, m Member) string {
	client, err := (&Inventory{Members: []Member{m}}).HTTP()
	if err != nil {
		return err.Error()
	}
	page, _, err := ask.Get(ctx, client, m.Endpoint+"/version")
	return fmt.Sprint(string(page), err)
}

func TestHTTPPathsOffTheEndpoint(t *testing.T) {
	free := httptest.NewServer(nil)
	free.Close()
	var port Port
	if _, err := fmt.Sscanf(free.URL, "http://127.0.0.1:%d", &port); err != nil {
		t.Fatal(err)
	}
	for flag, value := range map[string]string{"--listen-client-http-urls": free.URL, "--host-whitelist": "etcd.test"} {
		t.Run(flag, func(t *testing.T) {
			c := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Args: []string{flag, value}})
			etcd := c.Members[0]
			etcd.Start()
			client := c.Client()
			if err := cluster.Eventually(t, func(ctx context.Context) error {
				_, err := client.Get(ctx, "k")
				return err
			}); err != nil {
				t.Fatal(err)
			}
			m := Member{Endpoint: etcd.ClientURL()}
			if got := versionPage(t.Context(), m); !strings.Contains(got, flag) {
				t.Errorf("without a host, the error must name the flag: %s", got)
			}
			pid := filepath.Join(t.TempDir(), "pid")
			if err := os.WriteFile(pid, fmt.Append(nil, etcd.PID()), 0o600); err != nil {
				t.Fatal(err)
			}
			m.Host = host.Spec{Kind: "process", PIDFile: pid, Command: append([]string{etcd.Binary.Path}, etcd.Flags()...)}
			if got := versionPage(t.Context(), m); !strings.Contains(got, "etcdcluster") {
				t.Errorf("with a host: %s", got)
			}
			m = Member{Endpoint: "http://127.0.0.1:1", HTTPPort: port}
			if value == free.URL && !strings.Contains(versionPage(t.Context(), m), "etcdcluster") {
				t.Error("httpPort was not used")
			}
		})
	}
}

func TestWaysToAListener(t *testing.T) {
	far := Member{Endpoint: "https://node:2379", Host: host.Spec{SSH: "node"}}
	forwarded := far
	forwarded.Forward = true
	for _, c := range []struct {
		m    Member
		at   listenAddress
		want string // each address, and whether it is forwarded
	}{
		{far, listenAddress{"0.0.0.0", "1", false}, "[node:1 false 127.0.0.1:1 true]"},
		{far, listenAddress{"10.0.0.1", "1", false}, "[10.0.0.1:1 false 10.0.0.1:1 true]"},
		{far, listenAddress{"localhost", "1", false}, "[localhost:1 true]"},
		{far, listenAddress{"172.17.0.2", "1", true}, "[172.17.0.2:1 true]"},
		{forwarded, listenAddress{"::", "1", false}, "[127.0.0.1:1 true]"},
		{Member{}, listenAddress{"::1", "1", false}, "[[::1]:1 false]"},
	} {
		ways := lists.Map(waysTo(c.m, c.at), func(m Member) string { return fmt.Sprint(m.ForwardTo, " ", m.Forward) })
		if got := fmt.Sprint(ways); got != c.want {
			t.Errorf("%v: got %s, want %s", c.at, got, c.want)
		}
	}
}

// behindSSH returns the entry of a web server that is reached through server.
func behindSSH(t *testing.T, server *sshd.Server) Member {
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	t.Cleanup(hostshell.Share()) // it ends the forward
	return Member{
		Endpoint: "http://member.invalid:2379", Forward: true, ForwardTo: address(web.URL),
		Host: host.Spec{SSH: server.Target, SSHKey: server.Dir + "/id"},
	}
}

func TestSlowLoginPrecedesRequests(t *testing.T) {
	tier.Need(t, tier.Long)
	server := sshd.Start(t)
	// ssh reads its configuration twice, so the login takes 8 s.
	if err := os.WriteFile(server.Dir+"/home/.ssh/config", []byte("Match exec \"sleep 4\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := behindSSH(t, server)
	if _, err := (&Inventory{Members: []Member{m}}).HTTP(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
	defer cancel()
	if got := versionPage(ctx, m); !strings.HasPrefix(got, "404") {
		t.Error(got)
	}
}

func TestForwardingTurnedOff(t *testing.T) {
	m := behindSSH(t, sshd.Start(t, func(*sshd.Server) string { return "AllowTcpForwarding no\n" }))
	client, err := (&Inventory{Members: []Member{m}}).HTTP()
	if err != nil {
		t.Fatal(err)
	}
	f := remote.Connect(t.Context(), client, m.Endpoint)
	if f == nil || f.Kind != facts.ForwardBroken || !strings.Contains(f.Next, "AllowTcpForwarding") {
		t.Errorf("got %v", f)
	}
}

func TestAForwardedConnectionIsTraced(t *testing.T) {
	m := behindSSH(t, sshd.Start(t))
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{ConnectDone: func(_, to string, err error) {
		connected.Store(err == nil && to == cmp.Or(m.ForwardTo, address(m.Endpoint)))
	}}
	if got := versionPage(httptrace.WithClientTrace(t.Context(), trace), m); !connected.Load() {
		t.Errorf("the trace lacks the connection: %s", got)
	}
}
