package packages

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
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/ops/client/connect"
	"theseus/test/harness/cluster"
)

const (
	rootPassword = "a 'secret' $word"
	ours         = "" // in place of the path of an etcd binary
	maxPods      = 5
)

// variables are those of one container.
type variables map[string]string

func (v variables) list() (all []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		all = append(all, name+"="+v[name])
	}
	return all
}

// node runs the pods of a release, as processes or as containers. A pod keeps its volume until wipe.
type node interface {
	host(pod int) string    // as the other pods know it
	address(pod int) string // as the test reaches it; empty while the pod is stopped
	// adapt adds the variables that depend on the node, for a pod or, if pod is -1, for a job.
	adapt(pod int, env variables)
	start(pod int, program string, env variables)
	stop(pod int)
	wipe(pod int)
	log(pod int) string
	// exec runs a script's path in a running pod, and job runs it in a pod of its own.
	exec(pod int, script string) (string, error)
	job(script string, env variables) (string, error)
}

// release does what Helm and the StatefulSet controller do with Bitnami's chart. Its variables are
// written from the chart's behavior; neither Helm nor Bitnami's scripts run here.
type release struct {
	node
	t        *testing.T
	shared   string // a directory that all pods see under the same path
	replicas int
	extra    variables
	ca       *cluster.Authority // nil without TLS

	mu     sync.Mutex // guards the fields below
	client *clientv3.Client
	acked  int // the keys load/0 and so on, up to this count, were acknowledged
}

func newRelease(t *testing.T, newNode func(t *testing.T, shared string) node) *release {
	t.Helper()
	shared := t.TempDir()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	block := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	check(t, os.WriteFile(filepath.Join(shared, "jwt.pem"), pem.EncodeToMemory(block), 0o644))
	check(t, os.WriteFile(filepath.Join(shared, "password"), []byte(rootPassword+"\n"), 0o644))
	check(t, os.Chmod(shared, 0o777))
	r := &release{node: newNode(t, shared), t: t, shared: shared, replicas: 3, extra: variables{}}
	t.Cleanup(func() {
		for pod := range maxPods {
			log := r.log(pod)
			if strings.Contains(log, "theseus-") && strings.Contains(log, rootPassword) {
				t.Errorf("the log of pod %d has the password", pod)
			}
			if t.Failed() {
				t.Logf("log of pod %d:\n%s", pod, log[max(0, len(log)-5000):])
			}
		}
		if r.client != nil {
			_ = r.client.Close()
		}
	})
	return r
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func podName(pod int) string { return fmt.Sprint("etcd-", pod) }

// initialCluster lists the first n pods with a port.
func (r *release) initialCluster(n, port int) string {
	var all []string
	for pod := range n {
		all = append(all, fmt.Sprintf("%s=http://%s:%d", podName(pod), r.host(pod), port))
	}
	return strings.Join(all, ",")
}

// up starts pods without waiting for them.
func (r *release) up(program string, pods ...int) {
	for _, pod := range pods {
		env := variables{
			"BITNAMI_DEBUG": "false", "ETCD_ON_K8S": "yes", "MY_POD_NAME": podName(pod), "MY_STS_NAME": "etcd",
			"ETCD_START_FROM_SNAPSHOT": "no", "ETCD_DISASTER_RECOVERY": "no", "ALLOW_NONE_AUTHENTICATION": "no",
			"ETCD_NAME": podName(pod), "ETCD_ROOT_PASSWORD_FILE": filepath.Join(r.shared, "password"),
			"ETCD_AUTH_TOKEN":                  "jwt,priv-key=" + r.shared + "/jwt.pem,sign-method=RS256,ttl=10m",
			"ETCD_ADVERTISE_CLIENT_URLS":       "http://" + r.host(pod) + ":2379",
			"ETCD_INITIAL_ADVERTISE_PEER_URLS": "http://" + r.host(pod) + ":2380",
			"ETCD_INITIAL_CLUSTER_TOKEN":       "etcd-cluster-k8s",
			"ETCD_INITIAL_CLUSTER":             r.initialCluster(r.replicas, 2380),
			"ETCD_BCRYPT_COST":                 "4",
		}
		r.adapt(pod, env)
		r.secure(env)
		maps.Copy(env, r.extra)
		r.start(pod, program, env)
	}
}

// secure turns TLS on in env if the release has a CA. Clients and peers must present a certificate.
func (r *release) secure(env variables) {
	if r.ca == nil {
		return
	}
	for name, value := range env {
		env[name] = strings.ReplaceAll(value, "http://", "https://")
	}
	for _, side := range []string{"ETCD_", "ETCD_PEER_"} {
		env[side+"CERT_FILE"], env[side+"KEY_FILE"] = r.ca.Path("pod.pem"), r.ca.Path("pod.key")
		env[side+"TRUSTED_CA_FILE"], env[side+"CLIENT_CERT_AUTH"] = r.ca.Path("ca.pem"), "true"
	}
}

func (r *release) endpoint(pod int) string {
	if r.ca != nil {
		return "https://" + r.address(pod) + ":2379"
	}
	return "http://" + r.address(pod) + ":2379"
}

// options connect to the running pods as user, or without a login.
func (r *release) options(user string) connect.Options {
	o := connect.Options{Endpoints: r.endpoints(), Login: connect.Login{User: user, Password: rootPassword}}
	if r.ca != nil {
		o.TLS.CertFile, o.TLS.KeyFile, o.TLS.TrustedCAFile = r.ca.Path("pod.pem"), r.ca.Path("pod.key"), r.ca.Path("ca.pem")
	}
	return o
}

// runJob runs a script as the chart's jobs do.
func (r *release) runJob(script string, env variables) (string, error) {
	env["ETCD_ON_K8S"], env["ETCD_ROOT_PASSWORD"] = "yes", rootPassword
	r.adapt(-1, env)
	r.secure(env)
	return r.job(script, env)
}

func (r *release) eventually(what string, try func(context.Context) error) {
	r.t.Helper()
	if err := cluster.Eventually(r.t, func(ctx context.Context) error {
		err := try(ctx)
		if err != nil {
			wait.Pause(ctx, 200*time.Millisecond) // some attempts start a process
		}
		return err
	}); err != nil {
		r.t.Fatalf("%s: %v", what, err)
	}
}

// ready waits for the readiness probe of pods that run program.
func (r *release) ready(program string, pods ...int) {
	r.t.Helper()
	for _, pod := range pods {
		r.eventually("readiness of "+podName(pod), func(ctx context.Context) error {
			if program != ours {
				return r.get(ctx, pod, "/health", &struct{}{})
			}
			if out, err := r.exec(pod, "healthcheck.sh"); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client != nil {
		r.client.SetEndpoints(r.endpoints()...)
	}
}

// roll restarts pods one at a time, as a rolling update does.
func (r *release) roll(program string, pods ...int) {
	r.t.Helper()
	for _, pod := range pods {
		r.stop(pod)
		r.up(program, pod)
		r.ready(program, pod)
	}
}

func (r *release) get(ctx context.Context, pod int, path string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.endpoint(pod)+path, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	if into == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(into)
}

func (r *release) endpoints() (all []string) {
	for pod := range maxPods {
		if r.address(pod) != "" {
			all = append(all, r.endpoint(pod))
		}
	}
	return all
}

// root returns the client that is logged in as root.
func (r *release) root() *clientv3.Client {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client == nil {
		r.eventually("log in", func(context.Context) (err error) {
			r.client, err = r.options("root").Client()
			return err
		})
	}
	return r.client
}

func (r *release) anonymous(pod int) *clientv3.Client {
	r.t.Helper()
	c, err := r.options("").Client(r.endpoint(pod))
	check(r.t, err)
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// write adds keys until the returned function is called, which waits for one more to be acknowledged.
func (r *release) write() (stop func()) {
	c := r.root()
	ctx, cancel := context.WithCancel(r.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for range wait.Every(ctx, 20*time.Millisecond, nil) {
			attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
			if _, err := c.Put(attempt, fmt.Sprint("load/", r.written()), "value"); err == nil {
				r.mu.Lock()
				r.acked++
				r.mu.Unlock()
			}
			cancel()
		}
	})
	r.t.Cleanup(wg.Wait)
	return func() {
		r.t.Helper()
		before := r.written()
		r.eventually("a write", func(context.Context) error { return errorIf(r.written() == before, "none succeeds") })
		cancel()
		wg.Wait()
	}
}

func (r *release) written() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.acked
}

func errorIf(wrong bool, format string, args ...any) error {
	if wrong {
		return fmt.Errorf(format, args...)
	}
	return nil
}

// verify checks that the first n pods are the cluster's only members, that all vote, and that each has
// every acknowledged key and demands a login. It returns their member IDs by name.
func (r *release) verify(n int) map[string]uint64 {
	r.t.Helper()
	ids := map[string]uint64{}
	c := r.root()
	r.eventually("the membership", func(ctx context.Context) error {
		listed, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		clear(ids)
		for _, m := range listed.Members {
			if !m.IsLearner && m.Name != "" {
				ids[m.Name] = m.ID
			}
		}
		return errorIf(len(ids) != n || len(listed.Members) != n, "%v, want %d voters", listed.Members, n)
	})
	for pod := range n {
		r.eventually("the keys of "+podName(pod), func(ctx context.Context) error { return r.hasKeys(ctx, pod) })
		if _, err := r.anonymous(pod).Get(r.t.Context(), "load/0"); err == nil || ids[podName(pod)] == 0 {
			r.t.Fatalf("%s is not among %v, or serves a client without a login: %v", podName(pod), ids, err)
		}
	}
	return ids
}

func (r *release) hasKeys(ctx context.Context, pod int) error {
	c, err := r.options("root").Client(r.endpoint(pod))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	got, err := c.Get(ctx, "load/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	// The keys have no gaps, and the last write may have succeeded without an acknowledgment.
	return errorIf(int(got.Count) < r.written(), "%d keys, and %d were acknowledged", got.Count, r.written())
}

// logged waits until a pod's log has text.
func (r *release) logged(pod int, text string) {
	r.t.Helper()
	r.eventually("the log of "+podName(pod), func(context.Context) error {
		return errorIf(!strings.Contains(r.log(pod), text), "it lacks %q", text)
	})
}
