package viasnapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/data/swap"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wreck is a real cluster that is upgraded by hand, and then killed.
type wreck struct {
	*cluster.Cluster
	t *testing.T
}

func etcd(t *testing.T, minor int) cluster.Binary { return cluster.Etcd(t, fmt.Sprint("3.", minor)) }

func newWreck(t *testing.T, minor int) wreck {
	w := wreck{cluster.New(t, cluster.Options{Size: 3, Binary: etcd(t, minor), Args: []string{"--snapshot-count", "20"}}), t}
	w.awaitVersion(minor)
	w.write(25)
	return w
}

func (w wreck) awaitVersion(minor int) {
	for _, m := range w.Members {
		must(w.t, cluster.Eventually(w.t, func(context.Context) error {
			body, err := m.HTTP("/version")
			if want := fmt.Sprintf(`"etcdcluster":"3.%d.0"`, minor); err == nil && !strings.Contains(body, want) {
				err = fmt.Errorf("%s has %s", m.Name, body)
			}
			return err
		}))
	}
}

// write changes keys, one of which has a lease.
func (w wreck) write(count int) {
	c := w.Client(0)
	for i := range count {
		must(w.t, cluster.Eventually(w.t, func(ctx context.Context) error {
			var options []clientv3.OpOption
			if i == 0 {
				lease, err := c.Grant(ctx, 3000)
				if err != nil {
					return err
				}
				options = append(options, clientv3.WithLease(lease.ID))
			}
			_, err := c.Put(ctx, fmt.Sprint("key/", i), fmt.Sprint(count), options...)
			return err
		}))
	}
}

func (w wreck) keys(m *cluster.Member) (text string) {
	c := m.Client()
	must(w.t, cluster.Eventually(w.t, func(ctx context.Context) error {
		got, err := c.Get(ctx, "key/", clientv3.WithPrefix())
		if err == nil {
			text = fmt.Sprint(got.Header.ClusterId, got.Header.Revision, got.Kvs)
		}
		return err
	}))
	return text
}

// kill ends all members right after a write, which their databases then lack. It returns the keys.
func (w wreck) kill() string {
	w.write(5)
	keys := w.keys(w.Members[0])
	for _, m := range w.Members {
		m.Pause()
	}
	for _, m := range w.Members {
		m.Kill()
	}
	return keys
}

func (w wreck) startAll(minor int) {
	for _, m := range w.Members {
		m.Binary = etcd(w.t, minor)
		m.Start()
	}
	w.WaitHealthy()
}

// job knows the members' flags, and nothing of the programs that have run.
func (w wreck) job(minor int) Job {
	inv := &inventory.Inventory{Cluster: "c", State: w.t.TempDir()}
	hosts := map[string]executor.Executor{}
	for _, m := range w.Members {
		spec := host.Spec{Kind: "process", Dir: inv.State, PIDFile: filepath.Join(inv.State, m.Name),
			Command: append([]string{m.Binary.Path}, m.Flags()...)}
		x, err := host.New(spec)
		must(w.t, err)
		w.t.Cleanup(func() { must(w.t, x.Close()) })
		hosts[m.Name] = x
		inv.Members = append(inv.Members, inventory.Member{Name: m.Name, Endpoint: m.ClientURL(), Host: spec})
	}
	return Job{
		Control: control.Members{Hosts: survey.Opened(inv, hosts), Limits: inventory.DefaultLimits}, Label: "L", Etcd: version.V(3, minor, 0),
		RemovedV2: func() (*v2tree.Tree, error) { return nil, nil },
	}
}

// switchTo rebuilds the data for a release, and puts it in place.
func (w wreck) switchTo(minor int) (Job, Staged) {
	ctx, j := w.t.Context(), w.job(minor)
	_, err := j.Examine(ctx, nil)
	must(w.t, err)
	up, err := j.Stage(ctx, 0)
	must(w.t, err)
	must(w.t, j.MaySwitch(ctx, up))
	_, err = j.Switch(ctx, up)
	must(w.t, err)
	return j, up
}

func (w wreck) serves(minor int, keys string) {
	w.startAll(minor)
	for _, m := range w.Members {
		if diff := cmp.Diff(keys, w.keys(m)); diff != "" {
			w.t.Fatalf("%s: %s", m.Name, diff)
		}
	}
	w.awaitVersion(minor)
	w.write(1)
}

// The third member was last up before the upgrade. An old program has failed on the first, and one that skips a version
// on the third.
func TestHalfUpgradedDataGoesToEveryOlderEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	for from := 4; from <= 7; from++ {
		for to := range from {
			t.Run(fmt.Sprintf("3.%d to 3.%d", from, to), func(t *testing.T) {
				w := newWreck(t, from-1)
				w.kill()
				behind, saved := w.Members[2], filepath.Join(t.TempDir(), "saved")
				must(t, os.CopyFS(saved, os.DirFS(behind.Dir)))
				w.startAll(from)
				w.awaitVersion(from)
				w.write(30)
				keys := w.kill()
				must(t, errors.Join(os.RemoveAll(behind.Dir), os.Rename(saved, behind.Dir)))
				w.dies(w.Members[0], from-1)
				w.dies(behind, min(from+1, 7))

				w.switchTo(to)
				w.serves(to, keys)
			})
		}
	}
}

// dies starts a release that cannot run on a member's data, and ends it if it has got as far as waiting for a leader.
func (w wreck) dies(m *cluster.Member, minor int) {
	m.Binary = etcd(w.t, minor)
	earlier := m.Log()
	m.Start()
	must(w.t, cluster.Eventually(w.t, func(context.Context) error {
		if !m.Running() || strings.Contains(strings.TrimPrefix(m.Log(), earlier), "starting a new election") {
			return nil
		}
		return fmt.Errorf("it is still starting: %s", m.LogTail(5))
	}))
	m.Kill()
}

func TestOldDataReturnsUntilTheNewHasCommitted(t *testing.T) {
	tier.Need(t, tier.Long)
	ctx, w := t.Context(), newWreck(t, 5)
	keys := w.kill()
	if copies, err := w.job(4).CopyAside(ctx); err != nil || len(copies) != 3 {
		t.Fatalf("copies %q: %v", copies, err)
	}
	j, up := w.switchTo(4)
	w.dies(w.Members[0], 4) // alone, it commits nothing
	failed, err := j.Revert(ctx, up)
	must(t, errors.Join(append(slices.Collect(maps.Values(failed)), err)...))
	w.serves(5, keys)

	w.kill()
	j, up = w.switchTo(4)
	alone := w.Members[0]
	alone.Binary, alone.Args = etcd(t, 4), []string{"--force-new-cluster"}
	alone.Start()
	w.write(1)
	alone.Kill()
	if _, err := j.Revert(ctx, up); !errors.Is(err, swap.ErrInUse) {
		t.Errorf("after a write on one member: %v", err)
	}
}
