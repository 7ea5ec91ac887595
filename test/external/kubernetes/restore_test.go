package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/apis/example/install"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3/testserver"
	"k8s.io/apiserver/pkg/storage/storagebackend"
	"k8s.io/apiserver/pkg/storage/storagebackend/factory"
	"k8s.io/client-go/tools/cache"
)

const patience = 2 * time.Minute // for one thing to happen on a busy machine

// TestInformerAfterRestore restores a backup under an informer that has seen more: client-go's, on
// the API server's own storage. With --keep-revisions, the informer holds what is gone and misses what
// came; by default it reads all anew.
func TestInformerAfterRestore(t *testing.T) {
	for flag, right := range map[string]bool{"": true, "--keep-revisions": false} {
		t.Run("restore "+flag, func(t *testing.T) {
			c := testserver.NewTestConfig(t)
			member := start(t, c)
			pods := open(t, c.AdvertiseClientUrls[0].String())
			pods.create("kept")
			archive := t.TempDir()
			run(t, "take", "--archive", archive, "--cluster", "k8s", "--endpoints", c.AdvertiseClientUrls[0].String())
			seen, held := pods.inform()
			last := 0
			for _, name := range []string{"lost-1", "lost-2", "lost-3"} {
				last = pods.create(name)
			}
			hear(t, seen, "lost-3")

			member.Close()
			c.Dir += "/restored"
			run(t, slices.DeleteFunc([]string{"restore", "--archive", archive, "--data-dir", c.Dir, "--initial-cluster", c.InitialCluster, flag}, func(s string) bool { return s == "" })...)
			start(t, c)
			want, name := []string{"kept"}, ""
			for n, rev := 0, 0; n < 2 || rev <= last; n++ { // until there is one that the informer has to hear of either way
				name = fmt.Sprint("new-", n)
				rev = pods.create(name)
				want = append(want, name)
			}
			hear(t, seen, name)
			if got := held(); slices.Equal(got, want) != right {
				t.Errorf("the informer holds %s, stored are %s", got, want)
			}
		})
	}
}

// start runs a member until the end of the test.
func start(t *testing.T, c *embed.Config) *embed.Etcd {
	t.Helper()
	e, err := embed.StartEtcd(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case err := <-e.Err():
		t.Fatal(err)
	case <-time.After(patience):
		t.Fatal("the member does not start")
	}
	return e
}

func run(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(os.Getenv("THESEUS"), append([]string{"backup"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("backup %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func hear(t *testing.T, seen <-chan string, name string) {
	t.Helper()
	for late := time.After(patience); ; {
		select {
		case got := <-seen:
			if got == name {
				return
			}
		case <-late:
			t.Fatalf("the informer does not hear of %s", name)
		}
	}
}

// pods are objects as an API server stores them.
type pods struct {
	t  *testing.T
	in storage.Interface
}

func open(t *testing.T, endpoint string) *pods {
	t.Helper()
	scheme := runtime.NewScheme()
	install.Install(scheme)
	c := storagebackend.NewDefaultConfig("/registry", serializer.NewCodecFactory(scheme).LegacyCodec(examplev1.SchemeGroupVersion))
	c.Transport.ServerList = []string{endpoint}
	c.CompactionInterval = 0 // it would write, too
	in, stop, err := factory.Create(*c.ForResource(schema.GroupResource{Resource: "pods"}),
		func() runtime.Object { return &example.Pod{} }, func() runtime.Object { return &example.PodList{} }, "/pods")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return &pods{t, in}
}

// create stores a pod, and returns its revision.
func (p *pods) create(name string) int {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	out := &example.Pod{}
	if err := p.in.Create(ctx, "/pods/x/"+name, &example.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "x", Name: name}}, out, 0); err != nil {
		p.t.Fatal(err)
	}
	rev, err := strconv.Atoi(out.ResourceVersion)
	if err != nil {
		p.t.Fatal(err)
	}
	return rev
}

// listWatch is one that lists, and does not stream what is there.
type listWatch struct{ cache.ListWatch }

func (*listWatch) IsWatchListSemanticsUnSupported() bool { return true }

// inform starts an informer. It tells of each pod that it adds; held are the names of all that it has.
func (p *pods) inform() (seen <-chan string, held func() []string) {
	options := func(o metav1.ListOptions) storage.ListOptions {
		return storage.ListOptions{ResourceVersion: o.ResourceVersion, Recursive: true, Predicate: storage.Everything}
	}
	lw := &listWatch{cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			all := &example.PodList{}
			return all, p.in.GetList(ctx, "/pods/", options(o), all)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return p.in.Watch(ctx, "/pods/", options(o))
		},
	}}
	added := make(chan string, 100)
	store, informer := cache.NewInformerWithOptions(cache.InformerOptions{ListerWatcher: lw, ObjectType: &example.Pod{}, Handler: cache.ResourceEventHandlerFuncs{
		AddFunc: func(o any) { added <- o.(*example.Pod).Name },
	}})
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		informer.RunWithContext(ctx)
	}()
	p.t.Cleanup(func() { stop(); <-ended })
	return added, func() (names []string) {
		for _, o := range store.List() {
			names = append(names, o.(*example.Pod).Name)
		}
		slices.Sort(names)
		return names
	}
}
