package explain

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/spacescan"
	"theseus/internal/ops/run/display"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// TestNamesTheBottleneck brings one trouble after the other into a real cluster, and waits
// until the first line names it. In the long tier the cluster is each real etcd too, and the
// disk of a member is slow; without, that is judged by what etcd once showed (TestRecorded).
func TestNamesTheBottleneck(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Run("theseus", func(t *testing.T) { troubles(t, cluster.Theseus(t)) })
	if !tier.Runs(tier.Long) {
		return
	}
	for _, minor := range []string{"3.4", "3.5", "3.6", "3.7"} {
		t.Run(minor, func(t *testing.T) { troubles(t, cluster.Etcd(t, minor)) })
	}
}

func troubles(t *testing.T, b cluster.Binary) {
	c := cluster.New(t, cluster.Options{Size: 3, Binary: b, Proxied: true})
	lead := c.Leader()
	far := c.Members[(lead+1)%3]
	t.Run("slow peer", func(t *testing.T) {
		c.Delay((lead+1)%3, 100*time.Millisecond)
		defer c.Heal()
		names(t, c, "network of "+far.Name)
	})
	t.Run("no processor", func(t *testing.T) {
		defer throttle(far)()
		names(t, c, "processor of "+far.Name)
	})
	t.Run("heavy prefix", func(t *testing.T) {
		defer load(t, c, "/shop/carts/")()
		names(t, c, "load of /shop/carts/")
	})
	if tier.Runs(tier.Long) {
		t.Run("slow disk", func(t *testing.T) {
			defer slowDisk(t, far)()
			defer load(t, c, "/shop/carts/")()
			names(t, c, "disk of "+far.Name)
		})
	}
	t.Run("deaf watcher", func(t *testing.T) {
		stream, err := pb.NewWatchClient(far.Client().ActiveConnection()).Watch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		all := &pb.WatchCreateRequest{Key: []byte("\x00"), RangeEnd: []byte("\x00")}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}}); err != nil {
			t.Fatal(err)
		}
		cli, value := c.Client(lead), strings.Repeat("x", 2000)
		must(t, cluster.Eventually(t, func(ctx context.Context) error { // how much it takes depends on the version
			for n := range 1000 {
				if _, err := cli.Put(ctx, "/news", value+strconv.Itoa(n)); err != nil {
					break // for now
				}
			}
			if b.Ours() {
				return named(t, c, "are not reading their events, such as 127.0.0.1:")
			}
			return named(t, c, "watchers of "+far.Name)
		}))
	})
}

// TestScan reads a store as a small one, whole, and as a large one, by samples: both count
// every key. Who may not read is told what to do.
func TestScan(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	cli := c.Client()
	want := map[string]int64{"/registry/pods/": 300, "/registry/": 2, "/registry/secrets/": 40, "key": 50, "user:": 90}
	for prefix, n := range want {
		for i := range n {
			key := prefix + strconv.FormatInt(i, 10)
			if prefix == "/registry/pods/" {
				key += "/" + strings.Repeat("x", 100)
			}
			if _, err := cli.Put(t.Context(), key, strings.Repeat("v", int(i))); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, inUse := range []int64{1, 1 << 30} {
		m := top.Member{Row: display.Row{Version: "Theseus"}, DBInUse: inUse}
		k := keysOf(spacescan.Scan(t.Context(), cli, spacescan.Options{Member: scanned(m), Span: time.Minute}))
		got := map[string]int64{}
		for name, s := range k.Prefixes {
			got[name] = s.Keys
		}
		if keys, read := k.seen(); k.Err != "" || k.Total != 482 || keys != 482 || read != 482 || !maps.Equal(got, want) {
			t.Errorf("in use %d: %d keys, %d read: %+v", inUse, keys, read, k)
		}
	}
	for _, err := range []error{
		func() error { _, err := cli.UserAdd(t.Context(), "root", "secret"); return err }(),
		func() error { _, err := cli.UserGrantRole(t.Context(), "root", "root"); return err }(),
		func() error { _, err := cli.AuthEnable(t.Context()); return err }(),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for user, said := range map[string]string{"": "login required", "root:secret": "/registry/pods/"} {
		if err := cluster.Eventually(t, func(context.Context) error { // a second may be too short for a busy machine
			var out, errs bytes.Buffer
			code := command.Main(Command(), []string{"--endpoints", c.Endpoints()[0], "--for", "1s", "--user", user}, &out, &errs)
			if !strings.Contains(out.String()+errs.String(), said) {
				return fmt.Errorf("as %q: code %d\n%s%s", user, code, out.String(), errs.String())
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	}
}

// TestWrongPassword uses etcd 3.4, which gives its status to a client that has not logged in.
func TestWrongPassword(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	cli := c.Client()
	_, err := cli.UserAdd(t.Context(), "root", "secret")
	must(t, err)
	_, err = cli.UserGrantRole(t.Context(), "root", "root")
	must(t, err)
	_, err = cli.AuthEnable(t.Context())
	must(t, err)
	must(t, cluster.Eventually(t, func(context.Context) error {
		var out bytes.Buffer
		code := command.Main(Command(), []string{"--endpoints", c.Endpoints()[0], "--for", "1s", "--user", "root:wrong"}, &out, &out)
		if code != 1 || !strings.Contains(out.String(), "login as root failed") {
			return fmt.Errorf("code %d\n%s", code, &out)
		}
		return nil
	}))
}

// names waits until the first line has one of the texts.
func names(t *testing.T, c *cluster.Cluster, texts ...string) {
	t.Helper()
	must(t, cluster.Eventually(t, func(context.Context) error { return named(t, c, texts...) }))
}

// named looks once.
func named(t *testing.T, c *cluster.Cluster, texts ...string) error {
	facts, err := Gather(t.Context(), Options{Reach: inventory.Reach{Endpoints: c.Endpoints(0)}, Span: time.Second})
	if err != nil {
		return err
	}
	r := Explain(facts)
	for _, text := range texts {
		if strings.Contains(r.Verdict, text) {
			t.Log(r.Verdict)
			return nil
		}
	}
	t.Log("not yet: " + r.Verdict)
	return fmt.Errorf("the first line does not name %q:\n%s", texts, r.Text())
}

// throttle lets a member run a tenth of the time, as a control group's quota does.
func throttle(m *cluster.Member) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		slice := time.NewTicker(20 * time.Millisecond)
		defer slice.Stop()
		defer m.Resume()
		for n := 0; ; n++ {
			switch n % 10 {
			case 0:
				m.Resume()
			case 1:
				m.Pause()
			}
			select {
			case <-slice.C:
			case <-done:
				return
			}
		}
	})
	return func() { close(done); wg.Wait() }
}

// load has several clients put keys below a prefix until it is stopped.
func load(t *testing.T, c *cluster.Cluster, prefix string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	cli := c.Client(c.Leader())
	for w := range 16 {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_, _ = cli.Put(ctx, prefix+strconv.Itoa(w)+"/"+strconv.Itoa(n%50), "1") // what fails is written again
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// slowDisk delays each sync of a member's process.
func slowDisk(t *testing.T, m *cluster.Member) (stop func()) {
	cmd := exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=200000", "-p", strconv.Itoa(m.PID()))
	if err := cmd.Start(); err != nil {
		cluster.Missing(t, "this test needs strace: %v", err)
	}
	return func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
