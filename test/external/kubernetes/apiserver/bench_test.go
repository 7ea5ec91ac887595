package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"

	clients "theseus/internal/ops/client/traffic"
	"theseus/test/harness/cluster"
)

const (
	benchClients = 32
	updateRate   = 100 // a second; far below what either store sustains
	// paddingBytes bring a stored pod to about 4,000 bytes.
	paddingBytes = 3000
)

// BenchmarkPods creates and updates pods through an API server with its default caches and intervals, and then
// restarts that server. The store is one member with mutual TLS: Theseus and etcd 3.7 in turn.
func BenchmarkPods(b *testing.B) {
	name, _, _ := strings.Cut(os.Getenv("APISERVERS"), " ")
	program := filepath.Join(programsOf(name), "kube-apiserver")
	count := positive(b, "THESEUS_PODS", "50000")
	binaries := []cluster.Binary{cluster.Theseus(b), cluster.Etcd(b, "3.7")}
	for range positive(b, "THESEUS_ROUNDS", "3") {
		for _, binary := range binaries {
			b.Run(binary.Name, func(b *testing.B) {
				p := &podBench{B: b, count: count}
				p.start(binary, program)
				p.phase("create", p.create)
				p.phase("update", p.update)
				p.phase("restart", p.restart)
				b.ReportMetric(p.storeMiB("VmHWM"), "store-peak-MiB")
				b.ReportMetric(0, "ns/op")
			})
		}
		slices.Reverse(binaries)
	}
}

func positive(b *testing.B, variable, otherwise string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), otherwise))
	if err != nil || n < 1 {
		b.Fatalf("%s must be a positive number", variable)
	}
	return n
}

// podBench is one round on one store.
type podBench struct {
	*testing.B
	count  int
	store  *cluster.Member
	server *server
	pods   typed.PodInterface
}

func (p *podBench) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *podBench) start(binary cluster.Binary, program string) {
	p.store = cluster.Prepare(p, cluster.Options{Binary: binary, Scheme: "https"}).Members[0]
	endpoints := []string{p.store.ClientURL()}
	address, err := url.Parse(endpoints[0])
	p.must(err)
	ca := cluster.NewAuthority(p)
	ca.Issue("store", "store", 2, address.Hostname())
	for _, prefix := range []string{"--", "--peer-"} {
		p.store.Args = append(p.store.Args, prefix+"cert-file="+ca.Path("store.pem"), prefix+"key-file="+ca.Path("store.key"),
			prefix+"trusted-ca-file="+ca.Path("ca.pem"), prefix+"client-cert-auth")
	}
	p.store.Args = append(p.store.Args, "--watch-progress-notify-interval=5s") // as kubeadm does
	if !binary.Ours() {
		// On a shared port, etcd serves gRPC through Go's slower HTTP server.
		p.store.Args = append(p.store.Args, "--listen-client-http-urls=https://"+address.Hostname()+":2382")
	}
	p.store.Start()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: ca.Client("store")})
	p.must(err)
	defer client.Close()
	p.must(cluster.Eventually(p, func(ctx context.Context) error {
		_, err := client.Get(ctx, "ready")
		return err
	}))
	p.server = startServer(p, program, 1, endpoints, "--etcd-compaction-interval=5m", "--event-ttl=1h",
		"--etcd-cafile="+ca.Path("ca.pem"), "--etcd-certfile="+ca.Path("store.pem"), "--etcd-keyfile="+ca.Path("store.key"))
	api := p.server.client(nil).CoreV1()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "bench"}}
	_, err = api.Namespaces().Create(p.Context(), namespace, metav1.CreateOptions{})
	p.must(err)
	p.pods = api.Pods(namespace.Name)
}

// phase reports the store's CPU time during run, and its anonymous memory afterwards.
func (p *podBench) phase(name string, run func()) {
	before := p.store.CPU()
	run()
	p.ReportMetric((p.store.CPU() - before).Seconds(), name+"-store-cpu-s")
	p.ReportMetric(p.storeMiB("RssAnon"), name+"-store-MiB")
}

func (p *podBench) create() {
	var next atomic.Int64
	padding := map[string]string{"padding": strings.Repeat("~", paddingBytes)}
	felt := clients.Loop(benchClients, clients.Counted(int64(p.count)), func(int, int) error {
		_, err := p.pods.Create(p.Context(), &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("pod-", next.Add(1)), Annotations: padding},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app", Image: "app:1"}}},
		}, metav1.CreateOptions{})
		return err
	})
	p.must(felt.Err)
	p.ReportMetric(float64(p.count)/felt.Took.Seconds(), "creates/s")
}

// update labels every 25th pod at a fixed rate. Latency counts from when a request was due.
func (p *podBench) update() {
	const stride = 25
	patch := []byte(`{"metadata":{"labels":{"updated":"yes"}}}`)
	took := make([]time.Duration, max(1, p.count/stride))
	var next atomic.Int64
	began := time.Now()
	felt := clients.Loop(benchClients, clients.Counted(int64(len(took))), func(int, int) error {
		i := next.Add(1) - 1
		due := began.Add(time.Duration(i) * time.Second / updateRate)
		time.Sleep(time.Until(due))
		_, err := p.pods.Patch(p.Context(), fmt.Sprint("pod-", 1+i*stride), types.MergePatchType, patch, metav1.PatchOptions{})
		took[i] = time.Since(due)
		return err
	})
	p.must(felt.Err)
	slices.Sort(took)
	p.ReportMetric(float64(len(took))/felt.Took.Seconds(), "updates/s")
	p.ReportMetric(took[len(took)/2].Seconds()*1e3, "update-p50-ms")
	p.ReportMetric(took[len(took)*99/100].Seconds()*1e3, "update-p99-ms")
}

// restart reports the time until a new process is ready and serves pods from its cache. /readyz alone does not
// wait for the cache in every release, but a list with a selector does.
func (p *podBench) restart() {
	p.server.kill()
	began := time.Now()
	p.server.start()
	p.server.waitReady()
	p.must(cluster.Eventually(p, func(ctx context.Context) error {
		_, err := p.pods.List(ctx, metav1.ListOptions{ResourceVersion: "0", LabelSelector: "absent"})
		return err
	}))
	p.ReportMetric(time.Since(began).Seconds(), "restart-s")
	cached, err := p.pods.List(p.Context(), metav1.ListOptions{ResourceVersion: "0"})
	p.must(err)
	if len(cached.Items) != p.count {
		p.Fatalf("the cache has %d of %d pods", len(cached.Items), p.count)
	}
	p.ReportMetric(float64(cached.Items[0].Size()), "B/pod")
}

// storeMiB returns a size in the status of the store's process.
func (p *podBench) storeMiB(field string) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.store.PID()))
	p.must(err)
	kib, err := strconv.ParseFloat(string(regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	p.must(err)
	return kib / 1024
}
