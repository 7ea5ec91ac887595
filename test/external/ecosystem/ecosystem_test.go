// Package ecosystem runs the etcd client code of other programs against a live Theseus
// member. Run it with `make long AREA=other-programs`.
package ecosystem

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coredns/coredns/plugin/etcd"
	"github.com/coredns/coredns/plugin/pkg/dnstest"
	"github.com/coredns/coredns/plugin/pkg/upstream"
	"github.com/coredns/coredns/plugin/test"
	"github.com/hashicorp/go-hclog"
	vault "github.com/hashicorp/vault/physical/etcd"
	"github.com/hashicorp/vault/sdk/physical"
	"github.com/kvtools/etcdv3"
	"github.com/kvtools/valkeyrie/store"
	"github.com/miekg/dns"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// member starts the program that THESEUS names, and returns its address.
func member(t *testing.T) string {
	t.Helper()
	if os.Getenv("THESEUS") == "" {
		t.Skip("THESEUS names no program: use `make long AREA=other-programs`")
	}
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), 1+rand.IntN(250), 1+rand.IntN(250)) // nobody else's
	free := [2]string{host + ":2379", host + ":2380"}
	cmd := exec.CommandContext(t.Context(), os.Getenv("THESEUS"), "serve", "--name", "m", "--data-dir", t.TempDir()+"/m",
		"--listen-client-urls", "http://"+free[0], "--advertise-client-urls", "http://"+free[0],
		"--listen-peer-urls", "http://"+free[1], "--initial-advertise-peer-urls", "http://"+free[1], "--initial-cluster", "m=http://"+free[1])
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return free[0]
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func client(t *testing.T, address string) *clientv3.Client {
	t.Helper()
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	must(t, err)
	t.Cleanup(func() { _ = cli.Close() })
	for {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err = cli.Get(ctx, "a")
		cancel()
		if err == nil {
			return cli
		}
		must(t, t.Context().Err())
	}
}

// TestCoreDNS: names that are kept in etcd are answered, and their changes.
func TestCoreDNS(t *testing.T) {
	cli := client(t, member(t))
	e := &etcd.Etcd{Next: test.ErrorHandler(), PathPrefix: "skydns", Upstream: upstream.New(), Client: cli, Zones: []string{"example.org."}}
	ask := func(name string, kind uint16) string {
		w := dnstest.NewRecorder(&test.ResponseWriter{})
		_, err := e.ServeDNS(t.Context(), w, new(dns.Msg).SetQuestion(name, kind))
		must(t, err)
		var answers []string
		for _, rr := range w.Msg.Answer {
			answers = append(answers, strings.ReplaceAll(rr.String(), "\t", " "))
		}
		return dns.RcodeToString[w.Msg.Rcode] + " " + strings.Join(answers, ", ")
	}
	for _, step := range []struct{ key, value, name, want string }{
		{"x1", `{"host":"10.0.0.1","ttl":60}`, "x1.web.example.org.", "NOERROR x1.web.example.org. 60 IN A 10.0.0.1"},
		{"x1", `{"host":"10.0.0.2","ttl":60}`, "web.example.org.", "NOERROR web.example.org. 60 IN A 10.0.0.2"},
		{"x2", `{"host":"10.0.0.3","ttl":60}`, "nosuch.example.org.", "NXDOMAIN "},
	} {
		_, err := cli.Put(t.Context(), "/skydns/org/example/web/"+step.key, step.value)
		must(t, err)
		if got := ask(step.name, dns.TypeA); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

// TestTraefik: the store through which Traefik reads its configuration, which it watches,
// and keeps its certificates, which it locks.
func TestTraefik(t *testing.T) {
	address := member(t)
	client(t, address)
	kv, err := etcdv3.New(t.Context(), []string{address}, &etcdv3.Config{ConnectionTimeout: 10 * time.Second})
	must(t, err)
	defer func() { _ = kv.Close() }()
	const key = "traefik/http/routers/r/rule"
	must(t, kv.Put(t.Context(), key, []byte("Host(`old`)"), nil)) // what is not there is not watched
	tree, err := kv.WatchTree(t.Context(), "traefik", nil)
	must(t, err)
	must(t, kv.Put(t.Context(), key, []byte("Host(`a`)"), nil))
	for pairs := range tree {
		if len(pairs) == 1 && string(pairs[0].Value) == "Host(`a`)" {
			break
		}
	}
	was, err := kv.Get(t.Context(), key, nil)
	must(t, err)
	done, now, err := kv.AtomicPut(t.Context(), key, []byte("Host(`b`)"), was, nil)
	if err != nil || !done || now.LastIndex <= was.LastIndex {
		t.Errorf("changed %v: %v", done, err)
	}
	if _, _, err = kv.AtomicPut(t.Context(), key, []byte("Host(`c`)"), was, nil); err == nil {
		t.Error("changed what had changed")
	}
	lock, err := kv.NewLock(t.Context(), "traefik/acme", &store.LockOptions{TTL: 20 * time.Second})
	must(t, err)
	_, err = lock.Lock(t.Context())
	must(t, err)
	must(t, lock.Unlock(t.Context()))
	must(t, kv.DeleteTree(t.Context(), "traefik"))
	if _, err = kv.List(t.Context(), "traefik", nil); err != store.ErrKeyNotFound { //nolint:errorlint // it is given as it is
		t.Errorf("after all was deleted: %v", err)
	}
}

// TestVault: Vault's own tests of a place for its secrets, and for the lock of who is active.
func TestVault(t *testing.T) {
	address := member(t)
	client(t, address)
	var backends [2]physical.Backend
	for i := range backends {
		var err error
		backends[i], err = vault.NewEtcdBackend(map[string]string{"address": "http://" + address, "path": "/vault", "etcd_api": "3", "ha_enabled": "true"}, hclog.NewNullLogger())
		must(t, err)
	}
	physical.ExerciseBackend(t, backends[0])
	physical.ExerciseBackend_ListPrefix(t, backends[0])
	physical.ExerciseHABackend(t, backends[0].(physical.HABackend), backends[1].(physical.HABackend))
}
