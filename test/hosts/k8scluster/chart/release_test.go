package chart

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"theseus/internal/base/wait"
	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

const (
	attemptTimeout = 3 * time.Second
	// retryLimit is how long a client retries one request before it counts as lost.
	retryLimit = 30 * time.Second
)

// release is one StatefulSet in a namespace of its own, and the directory of the user who runs it.
type release struct {
	c               *k8scluster.Cluster
	namespace, name string
	dir, image      string
	tls             *tls.Config
	password        string
	acked           atomic.Int64 // the keys load/0 and so on, up to this count, were acknowledged
}

func newRelease(t *testing.T, c *k8scluster.Cluster, name string) *release {
	t.Helper()
	r := &release{c: c, namespace: c.Namespace(t), name: name, dir: t.TempDir(), image: c.Image(t)}
	write(t, r.dir, "kubeconfig", read(t, c.Dir, "kubeconfig"))
	unpack := fmt.Sprintf("cp -r '%s' packaging/chart", filepath.Join(cluster.Root(), chartPath))
	if dist := os.Getenv("THESEUS_DIST"); dist != "" {
		unpack = fmt.Sprintf("tar -C packaging/chart -xf '%s'/theseus-*.tgz", dist)
	}
	r.sh(t, "mkdir -p packaging/chart; "+unpack+"; kubectl config set-context --current --namespace "+r.namespace)
	r.sh(t, "kubectl label namespace "+r.namespace+" pod-security.kubernetes.io/enforce=restricted")
	return r
}

// try runs a script as the user, and returns all its output.
func (r *release) try(ctx context.Context, script string) (string, error) {
	cmd := r.c.Command(ctx, "bash", "-euo", "pipefail", "-c", "export PATH=$PWD/bin:$PATH HELM_PLUGINS=$PWD/plugins\n"+script)
	cmd.Dir, cmd.Env = r.dir, append(cmd.Env, "KUBECONFIG="+filepath.Join(r.dir, "kubeconfig"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (r *release) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := r.try(t.Context(), script)
	must(t, err)
	return out
}

// refused runs a script that must fail with a message.
func (r *release) refused(t *testing.T, script, message string) {
	t.Helper()
	if out, err := r.try(t.Context(), script); err == nil || !strings.Contains(out, message) {
		t.Fatalf("%s: want a failure with %q:\n%s", script, message, out)
	}
}

// await waits until a script succeeds and prints text.
func (r *release) await(t *testing.T, script, text string) {
	t.Helper()
	r.c.Await(t, fmt.Sprintf("%q from %s", text, script), func() error {
		out, err := r.try(t.Context(), script)
		if err == nil && !strings.Contains(out, text) {
			return fmt.Errorf("it prints %s", out)
		}
		return err
	})
}

// guide returns the commands under a heading of the guide, for this cluster's image and its few cores.
func (r *release) guide(t *testing.T, heading string) string {
	t.Helper()
	_, section, _ := strings.Cut(read(t, cluster.Root(), "docs/operate/helm.md"), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 1 {
		t.Fatalf("the guide has %d blocks of commands under %q, want one", len(blocks), heading)
	}
	return strings.ReplaceAll(blocks[0][1], "image.repository=registry.example/theseus", r.values())
}

func (r *release) values() string {
	repository, tag, _ := strings.Cut(r.image, ":")
	return "image.repository=" + repository + ",image.tag=" + tag +
		",resources.requests.cpu=10m,backup.resources.requests.cpu=10m"
}

func (r *release) upgrade(set string) string {
	return "helm upgrade " + r.name + " " + chartPath + " --reset-then-reuse-values --wait --set " + set
}

func (r *release) pod(i int) string { return fmt.Sprint(r.name, "-", i) }

func (r *release) host(i int) string {
	return r.pod(i) + "." + r.name + "-peer." + r.namespace + ".svc"
}

func (r *release) dial(ctx context.Context, address string) (net.Conn, error) {
	return r.c.Dial(ctx, strings.Replace(address, ".svc:", ".svc.cluster.local.:", 1))
}

// client returns a stock etcd client of some pods. With a password, it logs in as root.
func (r *release) client(t *testing.T, password string, pods ...int) *clientv3.Client {
	t.Helper()
	cfg := clientv3.Config{
		TLS: r.tls, DialTimeout: 10 * time.Second, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(r.dial)},
	}
	if password != "" {
		cfg.Username, cfg.Password = "root", password
	}
	for _, i := range pods {
		cfg.Endpoints = append(cfg.Endpoints, r.host(i)+":2379")
	}
	c, err := clientv3.New(cfg)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// get returns the response from the metrics port of a host.
func (r *release) get(ctx context.Context, host, path string) (status int, body string, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+":2381"+path, nil)
	if err != nil {
		return 0, "", err
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return r.dial(ctx, address) }
	response, err := (&http.Transport{DisableKeepAlives: true, DialContext: dial}).RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}

// underLoad runs change while a client writes keys, and retries each until it is acknowledged.
func (r *release) underLoad(t *testing.T, change func()) {
	t.Helper()
	c, before := r.client(t, r.password, 0, 1, 2), r.acked.Load()
	running, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		var longest time.Duration
		for range wait.Every(running, 50*time.Millisecond, nil) {
			began := time.Now()
			if err := put(t.Context(), c, fmt.Sprint("load/", r.acked.Load())); err != nil {
				t.Errorf("a write failed for %v: %v", retryLimit, err)
				return
			}
			r.acked.Add(1)
			longest = max(longest, time.Since(began))
		}
		t.Logf("%d writes; the slowest took %v", r.acked.Load()-before, longest.Round(time.Millisecond))
	})
	change()
	r.c.Await(t, "a write", func() error { return errorIf(r.acked.Load() == before && !t.Failed(), "none yet") })
}

func put(ctx context.Context, c *clientv3.Client, key string) error {
	ctx, cancel := context.WithTimeout(ctx, retryLimit)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		_, err := c.Put(attempt, key, "value")
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		wait.Pause(ctx, 50*time.Millisecond)
	}
}

// verify checks that the first n pods are the only members, that all vote and have every acknowledged
// key, and that the kubelet has restarted none. It returns their member IDs by name.
func (r *release) verify(t *testing.T, n int) map[string]uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ids := map[string]uint64{}
	for i := range n {
		c := r.client(t, r.password, i)
		keys, err := c.Get(ctx, "load/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		must(t, err)
		listed, err := c.MemberList(ctx)
		must(t, err)
		for _, m := range listed.Members {
			if !m.IsLearner {
				ids[m.Name] = m.ID
			}
		}
		if keys.Count != r.acked.Load() || len(listed.Members) != n || ids[r.pod(i)] != keys.Header.MemberId {
			t.Fatalf("%s has %d of %d keys and the members %v, want %d voters",
				r.pod(i), keys.Count, r.acked.Load(), listed.Members, n)
		}
		must(t, c.Close())
		if got := r.status(t, i, "restartCount"); got != "0" {
			t.Errorf("%s was restarted %s times", r.pod(i), got)
		}
	}
	return ids
}

func (r *release) statusCommand(i int, field string) string {
	return "kubectl get pod " + r.pod(i) + " -o jsonpath={.status.containerStatuses[0]." + field + "}"
}

func (r *release) status(t *testing.T, i int, field string) string {
	t.Helper()
	return r.sh(t, r.statusCommand(i, field))
}

// whileStopped stops all pods, runs a line of shell in the volumes of some, and starts all again.
func (r *release) whileStopped(t *testing.T, line string, pods ...int) {
	t.Helper()
	replicas := r.sh(t, "kubectl get statefulset "+r.name+" -o jsonpath={.spec.replicas}")
	r.sh(t, "kubectl scale statefulset "+r.name+" --replicas 0; kubectl wait --for delete --timeout 5m pod -l app="+r.name)
	for _, i := range pods {
		r.c.Nodes[0].Run(t, "cd "+r.c.VolumeDir(t, r.namespace, "data-"+r.pod(i))+"; "+line)
	}
	r.sh(t, "kubectl scale statefulset "+r.name+" --replicas "+replicas)
}

// blocked waits until pods give a reason for not starting and have passed their startup probes. It
// checks that they are live, and have created no data.
func (r *release) blocked(t *testing.T, reason string, pods ...int) {
	t.Helper()
	for _, i := range pods {
		r.await(t, r.statusCommand(i, "started"), "true")
		r.c.Await(t, "the reason of "+r.pod(i), func() error {
			status, body, err := r.get(t.Context(), r.host(i), "/readyz")
			return errorIf(status != http.StatusServiceUnavailable || !strings.Contains(body, reason), "%d %s, %v", status, body, err)
		})
	}
	for _, i := range pods {
		if status, body, err := r.get(t.Context(), r.host(i), "/livez"); status != http.StatusOK {
			t.Errorf("%s is not live: %d %s, %v", r.pod(i), status, body, err)
		}
		if got := r.status(t, i, "ready") + " " + r.status(t, i, "restartCount"); got != "false 0" {
			t.Errorf("%s: ready and restarts are %s", r.pod(i), got)
		}
		r.c.Nodes[0].Run(t, "test ! -e "+r.c.VolumeDir(t, r.namespace, "data-"+r.pod(i))+"/data/member")
	}
}

func errorIf(wrong bool, format string, args ...any) error {
	if wrong {
		return fmt.Errorf(format, args...)
	}
	return nil
}
