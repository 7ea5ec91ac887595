package takeover

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/ask"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/remote"
	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

const (
	chart          = "testdata/chart"
	rootPassword   = "a 'secret' $word"
	replicas       = 3
	requestTimeout = 10 * time.Second
)

// release is a release of the test's chart, which starts with etcd and with authentication on.
type release struct {
	*k8scluster.Cluster
	t                  *testing.T
	namespace, dir     string
	oldImage, newImage string
	ca                 *cluster.Authority // nil without TLS
	ids                map[string]uint64  // the members at the start
	env                []string           // added for theseus

	mu      sync.Mutex // guards the fields below
	acked   int        // the keys below this number were acknowledged
	longest time.Duration
}

func install(t *testing.T, c *k8scluster.Cluster, tls bool, flags ...string) *release {
	r := &release{Cluster: c, t: t, namespace: c.Namespace(t), dir: t.TempDir(), oldImage: oldImage(t, c), newImage: c.Image(t)}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	token := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	r.kubectl("create", "secret", "generic", "store-token", "--from-literal=key.pem="+string(token))
	r.kubectl("create", "secret", "generic", "store", "--from-literal=root-password="+rootPassword)
	if tls {
		r.ca = cluster.NewAuthority(t)
		r.ca.Issue("pod", "store", 2, "*."+r.domain(), "127.0.0.1")
		r.kubectl("create", "secret", "generic", "store-tls",
			"--from-file", r.ca.Path("ca.pem"), "--from-file", r.ca.Path("pod.pem"), "--from-file", r.ca.Path("pod.key"))
	}
	values := fmt.Sprintf("image=%s,tls=%v", r.oldImage, tls)
	r.helm(append([]string{"install", "store", chart, "--set", values}, flags...)...)
	r.rolledOut(r.oldImage)

	r.ask("", r.endpoints(), "authentication", func(ctx context.Context, c *clientv3.Client) error {
		_, _ = c.UserAdd(ctx, "root", rootPassword) // AuthEnable fails if either has had no effect
		_, _ = c.UserGrantRole(ctx, "root", "root")
		_, err := c.AuthEnable(ctx)
		return err
	})
	r.ids = r.members()
	return r
}

func oldImage(t *testing.T, c *k8scluster.Cluster) string {
	startup := filepath.Join(t.TempDir(), "startup")
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", startup, "./testdata/startup")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the old image's start-up: %v\n%s", err, out)
	}
	const scripts, programs = "/opt/bitnami/scripts/etcd/", "/opt/bitnami/etcd/bin/"
	return c.ImportFiles(t, "registry.example/takeover/etcd:3.5", map[string]string{
		scripts + "entrypoint.sh": startup, scripts + "healthcheck.sh": startup, scripts + "prestop.sh": startup,
		programs + "etcd": cluster.Peer(t, "3.5", "etcd"), programs + "etcdctl": cluster.Peer(t, "3.5", "etcdctl"),
	}, scripts+"entrypoint.sh")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *release) kubectl(args ...string) string {
	r.t.Helper()
	return r.Kubectl(r.t, append([]string{"-n", r.namespace}, args...)...)
}

func (r *release) helm(args ...string) {
	r.t.Helper()
	r.Helm(r.t, append([]string{"-n", r.namespace}, args...)...)
}

// try runs theseus in the directory of the inventory, where the pods' names do not resolve.
func (r *release) try(args ...string) (string, error) {
	r.t.Helper()
	cmd := r.Command(r.t.Context(), cluster.Theseus(r.t).Path, args...)
	cmd.Dir, cmd.Env = r.dir, append(cmd.Env, r.env...)
	out, err := cmd.CombinedOutput()
	r.t.Logf("theseus %s\n%s", strings.Join(args, " "), out)
	if strings.Contains(string(out), rootPassword) || strings.Contains(string(out), "PRIVATE KEY") {
		r.t.Error("theseus has printed a secret")
	}
	return string(out), err
}

func (r *release) theseus(args ...string) string {
	r.t.Helper()
	out, err := r.try(args...)
	must(r.t, err)
	return out
}

// rolledOut waits until all pods are Ready with an image. None may have crashed.
func (r *release) rolledOut(image string) {
	r.t.Helper()
	const format = `jsonpath={range .items[*]}{.spec.containers[0].image} {.status.conditions[?(@.type=="Ready")].status}` +
		`{.metadata.deletionTimestamp} {end}`
	r.Await(r.t, "the pods", func() error {
		got := r.kubectl("get", "pods", "-l", "app=store", "-o", format)
		return errorIf(got+" " != strings.Repeat(image+" True ", replicas), "they are %s", got)
	})
	restarts := r.kubectl("get", "pods", "-l", "app=store", "-o", "jsonpath={.items[*].status.containerStatuses[0].restartCount}")
	if r.ids != nil && restarts != "0 0 0" { // at its first start etcd exits if its name is not in the DNS yet
		r.t.Errorf("the pods with %s were restarted %s times", image, restarts)
	}
	r.t.Logf("all pods run %s", image)
}

func errorIf(failed bool, format string, args ...any) error {
	if failed {
		return fmt.Errorf(format, args...)
	}
	return nil
}

func (r *release) domain() string { return "store-headless." + r.namespace + ".svc.cluster.local" }

func (r *release) endpoints() (all []string) {
	scheme := "http"
	if r.ca != nil {
		scheme = "https"
	}
	for i := range replicas {
		all = append(all, fmt.Sprintf("%s://store-%d.%s:2379", scheme, i, r.domain()))
	}
	return all
}

// podNetwork reaches the pods as an application in the cluster does, without a port forward.
type podNetwork struct{ c *k8scluster.Cluster }

func (podNetwork) Start() error { return nil }

func (n podNetwork) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	return n.c.Dial(ctx, address)
}

func (r *release) options(user string) connect.Options {
	o := connect.Options{Endpoints: r.endpoints(), Forwarder: podNetwork{r.Cluster}}
	if user != "" {
		o.Login = connect.Login{User: user, Password: rootPassword}
	}
	if r.ca != nil {
		o.TLS.TrustedCAFile, o.TLS.CertFile, o.TLS.KeyFile = r.ca.Path("ca.pem"), r.ca.Path("pod.pem"), r.ca.Path("pod.key")
	}
	return o
}

// ask calls f with a new client until it succeeds.
func (r *release) ask(user string, endpoints []string, what string, f func(context.Context, *clientv3.Client) error) {
	r.t.Helper()
	r.Await(r.t, what, func() error {
		c, err := r.options(user).Client(endpoints...)
		if err != nil {
			return err
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(r.t.Context(), requestTimeout)
		defer cancel()
		return f(ctx, c)
	})
}

func (r *release) members() map[string]uint64 {
	ids := map[string]uint64{}
	r.ask("root", r.endpoints(), "the member list", func(ctx context.Context, c *clientv3.Client) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			ids[m.Name] = m.ID
		}
		return nil
	})
	return ids
}

func loadKey(n int) string { return fmt.Sprintf("load/%07d", n) }

// write writes one key after the other with one client, which retries, until the test ends.
func (r *release) write() {
	c, err := r.options("root").Client()
	must(r.t, err)
	ctx := r.t.Context()
	var writer sync.WaitGroup
	writer.Go(func() {
		for n, began := 0, time.Now(); ctx.Err() == nil; wait.Pause(ctx, 50*time.Millisecond) {
			attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, err := c.Put(attempt, loadKey(n), fmt.Sprint(n))
			cancel()
			if err == nil {
				n++
				r.mu.Lock()
				r.acked, r.longest, began = n, max(r.longest, time.Since(began)), time.Now()
				r.mu.Unlock()
			}
		}
	})
	r.t.Cleanup(func() {
		writer.Wait()
		c.Close()
		r.t.Logf("%d writes were acknowledged, with at most %v between two", r.acked, r.longest.Round(time.Millisecond))
	})
}

func (r *release) acknowledged() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acked
}

// verify checks that the writer still gets through, that each member has every acknowledged write and refuses a
// client without a login, and that the members are those of the start.
func (r *release) verify() {
	r.t.Helper()
	before := r.acknowledged()
	r.Await(r.t, "another write", func() error { return errorIf(r.acknowledged() == before, "none after %d", before) })
	want := r.acknowledged()
	for _, endpoint := range r.endpoints() {
		var got *clientv3.GetResponse
		r.ask("root", []string{endpoint}, "the keys", func(ctx context.Context, c *clientv3.Client) (err error) {
			got, err = c.Get(ctx, loadKey(0), clientv3.WithRange(loadKey(want)))
			return err
		})
		if len(got.Kvs) != want {
			r.t.Fatalf("%s has %d of %d acknowledged writes", endpoint, len(got.Kvs), want)
		}
		for n, kv := range got.Kvs {
			if string(kv.Value) != fmt.Sprint(n) {
				r.t.Fatalf("%s has %s=%s", endpoint, kv.Key, kv.Value)
			}
		}
		r.ask("", []string{endpoint}, "a refusal", func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.Get(ctx, loadKey(0))
			if err == nil {
				r.t.Fatalf("%s serves a client without a login", endpoint)
			}
			return errorIf(!remote.Denied(err), "%w", err)
		})
	}
	if now := r.members(); !maps.Equal(now, r.ids) {
		r.t.Fatalf("the members were %v, and are %v", r.ids, now)
	}
}

// wantVersion waits for a cluster version, and for the pin to be in place or not.
func (r *release) wantVersion(want string, pinned bool) {
	r.t.Helper()
	web, err := r.options("").HTTP()
	must(r.t, err)
	r.ask("root", r.endpoints(), "the cluster version", func(ctx context.Context, c *clientv3.Client) error {
		pin, err := c.TimeToLive(ctx, clientv3.LeaseID(version.HoldLease))
		if err != nil {
			return err
		}
		body, _, err := ask.Get(ctx, web, r.endpoints()[0]+"/version")
		var got struct{ EtcdCluster string }
		if err := errors.Join(err, json.Unmarshal(body, &got)); err != nil {
			return err
		}
		return errorIf(got.EtcdCluster != want || (pin.TTL > 0) != pinned, "it is %s, and the pin's TTL %d", got.EtcdCluster, pin.TTL)
	})
}
