package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"

	"theseus/internal/base/promtext"
	"theseus/test/harness/cluster"
)

const objects = 2000 // that nobody touches

// TestUnderAPIServer has each kube-apiserver that was built on three members of etcd 3.5, with
// kubeadm's flags. Under load they are killed, become Theseus one after the other, and etcd again.
func TestUnderAPIServer(t *testing.T) {
	names := strings.Fields(os.Getenv("APISERVERS"))
	if len(names) == 0 {
		t.Fatal("APISERVERS names no version: run make long AREA=kubernetes-apiserver")
	}
	for _, name := range names {
		program := filepath.Join(programsOf(name), "kube-apiserver")
		t.Run(name, func(t *testing.T) { newRun(t, program).all() })
	}
}

// programsOf returns the directory in which test/hosts/k8scluster/build.sh has built a Kubernetes version.
func programsOf(version string) string {
	return filepath.Join(cluster.Root(), "build", "kubernetes", version, "bin")
}

// run is one kube-apiserver's.
type run struct {
	t         *testing.T
	program   string
	c         *cluster.Cluster
	store     *clientv3.Client   // all members
	members   []*clientv3.Client // each alone
	api       *kubernetes.Clientset
	meter     *meter
	load      *load
	other     *kubernetes.Clientset // of the second API server
	ctx       context.Context       // of the watchers
	followers []*follower
}

func newRun(t *testing.T, program string) *run {
	r := &run{t: t, program: program, meter: &meter{}, ctx: t.Context()}
	r.c = cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5"), Args: []string{
		"--snapshot-count=10000", "--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s",
	}})
	r.store = r.c.Client()
	for i := range r.c.Members {
		r.members = append(r.members, r.c.Client(i))
	}
	r.meter.begin("starts")
	r.api = startServer(t, program, 1, r.c.Endpoints()).client(r.meter.wrap)
	return r
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *run) eventually(try func(ctx context.Context) error) {
	r.t.Helper()
	r.must(cluster.Eventually(r.t, try))
}

func (r *run) all() {
	r.fill()
	before := r.dump(r.api)
	start, err := r.api.CoreV1().ConfigMaps(busy).List(r.ctx, metav1.ListOptions{})
	r.must(err)
	from, err := strconv.ParseInt(start.ResourceVersion, 10, 64)
	r.must(err)
	stored := followStore(r.ctx, r.store, from)
	for i := range 4 {
		r.follow(r.api, fmt.Sprint("long ", i), 0)
		r.follow(r.api, fmt.Sprint("short ", i), int64(5+i))
	}
	end, stop := context.WithCancel(r.ctx)
	r.load = &load{api: r.api, ctx: r.ctx, end: end, acked: map[string]string{}}
	r.load.start()

	ours, etcd := cluster.Theseus(r.t), cluster.Etcd(r.t, "3.5")
	r.phase("etcd 3.5", func() {})
	r.phase("etcd 3.5, its leader killed", r.killLeader)
	r.phase("to Theseus, one by one", func() { r.replace(ours) })
	r.phase("Theseus", func() {})
	r.phase("Theseus, its leader killed", r.killLeader)
	r.phase("a second kube-apiserver, killed, and again", r.second)
	r.phase("back to etcd 3.5, one by one", func() { r.lower("3.5"); r.replace(etcd) })
	stop()
	r.load.wg.Wait()
	r.meter.begin("ends")
	r.judge(stored, before)
}

// phase does something under load, and goes on until the API server has compacted what was
// written since, at every member.
func (r *run) phase(name string, do func()) {
	r.t.Helper()
	r.meter.begin(name)
	begin, since := time.Now(), r.revision()
	do()
	r.eventually(func(ctx context.Context) error { return r.compaction(ctx, since) })
	r.c.WaitHealthy()
	r.hashes()
	r.follow(r.api, "since "+name, 0)
	r.t.Logf("%-45s %s", name, time.Since(begin).Round(100*time.Millisecond))
}

func (r *run) revision() (rev int64) {
	r.eventually(func(ctx context.Context) error {
		resp, err := r.store.Get(ctx, "x")
		if err == nil {
			rev = resp.Header.Revision
		}
		return err
	})
	return rev
}

// compaction fails until no member has that revision any more.
func (r *run) compaction(ctx context.Context, rev int64) error {
	for i, member := range r.members {
		if _, err := member.Get(ctx, registry, clientv3.WithRev(rev)); !errors.Is(err, rpctypes.ErrCompacted) {
			return fmt.Errorf("%s at revision %d, which is to be compacted: %v", r.c.Members[i].Name, rev, err)
		}
	}
	return nil
}

// hashes compares the members.
func (r *run) hashes() {
	r.eventually(func(ctx context.Context) error {
		rev := r.revision()
		var first string
		for _, m := range r.c.Members {
			h, err := m.HashKV(ctx, rev)
			if err != nil {
				return err
			}
			got := fmt.Sprintf("hash %d at %d, compacted at %d", h.Hash, rev, h.CompactRevision)
			if first == "" {
				first = got
			}
			if got != first {
				return fmt.Errorf("%s has %s, %s has %s", r.c.Members[0].Name, first, m.Name, got)
			}
		}
		return nil
	})
}

func (r *run) killLeader() {
	m := r.c.Members[r.c.Leader()]
	m.Kill()
	r.c.Leader()
	m.Start()
	m.WaitHealthy()
}

// replace puts another program on the same data, the leader's last.
func (r *run) replace(b cluster.Binary) {
	leader := r.c.Leader()
	for i := range r.c.Members {
		m := r.c.Members[(leader+1+i)%len(r.c.Members)]
		m.Stop()
		m.Binary = b
		m.Start()
		m.WaitHealthy()
	}
}

// lower brings the storage to an older version, so that its program takes it.
func (r *run) lower(version string) {
	r.eventually(func(ctx context.Context) error {
		_, err := r.store.Downgrade(ctx, clientv3.DowngradeEnable, version)
		return err
	})
	r.eventually(func(ctx context.Context) error {
		for _, m := range r.c.Members {
			st, err := m.Status(ctx)
			if err != nil || st.StorageVersion != version+".0" {
				return fmt.Errorf("%s has storage version %s: %v", m.Name, st.GetStorageVersion(), err)
			}
		}
		return nil
	})
}

// second starts another kube-apiserver beside the first, kills it, waits until its lease in
// etcd has run out, and starts it again, to stay.
func (r *run) second() {
	known := func(want ...string) {
		r.eventually(func(ctx context.Context) error {
			e, err := r.api.CoreV1().Endpoints("default").Get(ctx, "kubernetes", metav1.GetOptions{})
			if err != nil {
				return err
			}
			var got []string
			for _, s := range e.Subsets {
				for _, a := range s.Addresses {
					got = append(got, a.IP)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Errorf("API servers are %v, want %v", got, want)
			}
			return nil
		})
	}
	s := startServer(r.t, r.program, 2, r.c.Endpoints())
	known("192.0.2.1", "192.0.2.2")
	s.kill()
	known("192.0.2.1")
	r.other = startServer(r.t, r.program, 3, r.c.Endpoints()).client(r.meter.wrap)
	r.follow(r.other, "at the second", 0)
	r.load.read(r.other)
}

func (r *run) follow(api kubernetes.Interface, name string, seconds int64) {
	r.t.Helper()
	r.eventually(func(ctx context.Context) error {
		now, err := api.CoreV1().ConfigMaps(busy).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		f, err := follow(r.ctx, api, name, now.ResourceVersion, seconds)
		r.followers = append(r.followers, f)
		return err
	})
}

// fill writes the objects that nobody touches later.
func (r *run) fill() {
	for _, name := range []string{busy, fixed} {
		_, err := r.api.CoreV1().Namespaces().Create(r.ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
		r.must(err)
	}
	_, err := r.api.CoreV1().ConfigMaps(busy).Create(r.ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "counter"}}, metav1.CreateOptions{})
	r.must(err)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := w; i < objects && !r.t.Failed(); i += writers {
				if err := r.object(i); err != nil {
					r.t.Error(err)
				}
			}
		})
	}
	if wg.Wait(); r.t.Failed() {
		r.t.FailNow()
	}
	for i := range 20 { // addresses are given a little after the start
		r.eventually(func(ctx context.Context) error {
			_, err := r.api.CoreV1().Services(fixed).Create(ctx, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("s", i)}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}, metav1.CreateOptions{})
			return err
		})
	}
}

func (r *run) object(i int) error {
	o := metav1.ObjectMeta{Name: fmt.Sprintf("o%04d", i), Labels: map[string]string{"n": strconv.Itoa(i)}}
	if i%4 == 0 {
		_, err := r.api.CoreV1().Secrets(fixed).Create(r.ctx, &corev1.Secret{ObjectMeta: o, StringData: map[string]string{"k": o.Name}}, metav1.CreateOptions{})
		return err
	}
	_, err := r.api.CoreV1().ConfigMaps(fixed).Create(r.ctx, &corev1.ConfigMap{ObjectMeta: o, BinaryData: map[string][]byte{"b": bytes.Repeat([]byte{byte(i)}, 10*i)}}, metav1.CreateOptions{})
	return err
}

// dump returns what nobody touches, object by object as JSON.
func (r *run) dump(api *kubernetes.Clientset) map[string]string {
	all := map[string]string{}
	for _, path := range []string{
		"/api/v1/namespaces/fixed/configmaps", "/api/v1/namespaces/fixed/secrets", "/api/v1/namespaces/fixed/services",
		"/apis/rbac.authorization.k8s.io/v1/clusterroles", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
		"/apis/scheduling.k8s.io/v1/priorityclasses",
	} {
		b, err := api.Discovery().RESTClient().Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(r.ctx)
		r.must(err)
		var list struct{ Items []json.RawMessage }
		r.must(json.Unmarshal(b, &list))
		for _, o := range list.Items {
			var m metav1.PartialObjectMetadata
			r.must(json.Unmarshal(o, &m))
			all[path+"/"+m.Name] = string(o)
		}
	}
	return all
}

// judge says what the clients have seen, and what is wrong with it.
func (r *run) judge(stored *follower, before map[string]string) {
	// Everything is over once everybody has seen this one.
	_, err := r.api.CoreV1().ConfigMaps(busy).Create(r.ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "end"}}, metav1.CreateOptions{})
	r.must(err)
	r.eventually(func(context.Context) error { return stored.has("end") })
	seen, streams, all := 0, 0, stored.events()
	for _, f := range r.followers {
		if err := cluster.Eventually(r.t, func(context.Context) error { return f.has("end") }); err != nil {
			r.t.Error(err)
		}
		if v := f.judge(all); v != (verdict{}) {
			r.t.Errorf("watcher %s, of %d events: %+v", f.name, len(f.events()), v)
		}
		seen, streams = seen+len(f.events()), streams+f.streams
	}
	r.writes(all)
	differ := 0
	for _, api := range []*kubernetes.Clientset{r.api, r.other} {
		differ += r.compare(before, r.dump(api))
	}
	r.eventually(func(ctx context.Context) error {
		l, err := r.api.CoreV1().Events(busy).List(ctx, metav1.ListOptions{})
		if err == nil && len(l.Items) > 0 {
			err = fmt.Errorf("%d events outlive their lease", len(l.Items))
		}
		return err
	})
	r.report(seen, streams, len(before), differ)
}

func (r *run) compare(before, after map[string]string) (differ int) {
	for name, o := range before {
		if after[name] != o {
			differ++
			r.t.Errorf("%s\nwas    %s\nbecame %s", name, o, after[name])
		}
	}
	if len(after) != len(before) {
		r.t.Errorf("%d objects were there, and %d are", len(before), len(after))
	}
	return differ
}

// writes holds the answers to the writers against what was stored.
func (r *run) writes(stored []event) {
	l, left := r.load, map[string]string{}
	acked, deleted := 0, 0
	for _, e := range stored {
		rev := strconv.FormatInt(e.rev, 10)
		if l.acked[rev] == e.name {
			acked++
		}
		left[e.name] = rev
		if e.kind == watch.Deleted {
			deleted++
			delete(left, e.name)
		}
	}
	if acked != len(l.acked) || deleted < l.deleted || len(stored) > acked+l.deleted+l.unsure+1 {
		r.t.Errorf("%d writes were answered and %d are stored, of %d deletions %d; %d events, %d writes unsure", len(l.acked), acked, l.deleted, deleted, len(stored), l.unsure)
	}
	now, _, err := pages(r.ctx, r.api, busy)
	r.must(err)
	if !maps.Equal(now, left) {
		r.t.Errorf("the list has %v\nby the events it is %v", now, left)
	}
	c, err := r.api.CoreV1().ConfigMaps(busy).Get(r.ctx, "counter", metav1.GetOptions{})
	r.must(err)
	if n, _ := strconv.Atoi(c.Data["n"]); n < l.counted || n > l.counted+l.uncounted {
		r.t.Errorf("the counter stands at %d, after %d answered additions and %d unsure ones", n, l.counted, l.uncounted)
	}
	for _, w := range l.wrong {
		r.t.Error(w)
	}
}

func (r *run) report(seen, streams, untouched, differ int) {
	l := r.load
	for _, p := range r.meter.phases {
		r.t.Logf("%-45s %6d requests, %3d failed  %s", p.name, p.requests, p.failed, p.first)
	}
	r.t.Logf("%d writes answered, %d unsure, %d conflicts; %d events at %d watchers over %d streams", len(l.acked)+l.deleted, l.unsure, l.conflicts, seen, len(r.followers), streams)
	r.t.Logf("%d lists in pages equal the list at once, %d overtaken by a compaction; %d leaderships lost; %d objects expired by lease", l.lists, l.expired, l.lost, l.events)
	r.t.Logf("%d of %d untouched objects differ", differ, untouched)
	for name, api := range map[string]*kubernetes.Clientset{"the first": r.api, "the second": r.other} {
		all, streamed, failed := r.asked(api)
		r.t.Logf("%s kube-apiserver asked etcd %d times, for %d lists by RangeStream; %d failed", name, all, streamed, failed)
	}
}

// asked sums up an API server's own count of its requests to etcd.
func (r *run) asked(api *kubernetes.Clientset) (all, streamed, failed int) {
	b, err := api.Discovery().RESTClient().Get().AbsPath("/metrics").SetHeader("Accept", "text/plain").DoRaw(r.ctx)
	r.must(err)
	const requests, failures = "etcd_requests_total", "etcd_request_errors_total"
	page, err := promtext.Parse(b, requests, failures)
	r.must(err)
	all = int(page.Sum(requests))
	streamed = int(page.Sum(requests, promtext.Label{Name: "operation", Value: "listStream"}))
	failed = int(page.Sum(failures))
	return all, streamed, failed
}
