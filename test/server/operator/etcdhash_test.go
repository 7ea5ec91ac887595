package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/promtext"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/storehash"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// largeEtcd is three etcd 3.5 members whose stores are too large to be asked for a hash.
type largeEtcd struct {
	*cluster.Cluster
	t   *testing.T
	inv *inventory.Inventory
}

// newThreeEtcd returns the members while they have only one key.
func newThreeEtcd(t *testing.T) largeEtcd {
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	l := largeEtcd{c, t, &inventory.Inventory{Cluster: "large"}}
	l.inv.Backup.Archive = "dir:" + t.TempDir()
	for _, m := range c.Members {
		l.inv.Members = append(l.inv.Members, inventory.Member{Name: m.Name, Endpoint: m.ClientURL()})
	}
	l.put("right", rightValue)
	return l
}

func newLargeEtcd(t *testing.T) largeEtcd {
	l := newThreeEtcd(t)
	for i := range storehash.SmallBytes>>20 + 2 {
		l.put(fmt.Sprint("filler", i), strings.Repeat("x", 1<<20))
	}
	for _, m := range l.Members {
		l.await(func(ctx context.Context) error {
			if st, err := m.Status(ctx); err != nil || st.DbSizeInUse <= storehash.SmallBytes {
				return fmt.Errorf("%s is still small: %w", m.Name, err)
			}
			return nil
		})
	}
	return l
}

func (l largeEtcd) await(try func(ctx context.Context) error) {
	l.t.Helper()
	if err := cluster.Eventually(l.t, try); err != nil {
		l.t.Fatal(err)
	}
}

func (l largeEtcd) put(key, value string) (rev int64) {
	l.await(func(ctx context.Context) error {
		r, err := l.Members[2].Client().Put(ctx, key, value)
		if err == nil {
			rev = r.Header.Revision
		}
		return err
	})
	return rev
}

// count returns the sum of a metric's series that have the labels.
func (l largeEtcd) count(m *cluster.Member, name string, labels ...promtext.Label) int {
	l.t.Helper()
	text, err := m.HTTP("/metrics")
	if err != nil {
		l.t.Fatal(err)
	}
	page, err := promtext.Parse([]byte(text), name)
	if _, found := page.Value(name, labels...); err != nil || !found {
		l.t.Fatalf("%s has no metric %s %v: %v", m.Name, name, labels, err)
	}
	return int(page.Sum(name, labels...))
}

// cost checks that no etcd member has computed a hash, and returns how many snapshots they have begun.
func (l largeEtcd) cost() (snapshots int) {
	l.t.Helper()
	for _, m := range l.Members {
		if m.Binary.Ours() {
			continue
		}
		if n := l.count(m, "etcd_mvcc_hash_rev_duration_seconds_count"); n > 0 {
			l.t.Errorf("%s has computed %d hashes", m.Name, n)
		}
		snapshots += l.count(m, "grpc_server_started_total", promtext.Label{Name: "grpc_method", Value: "Snapshot"})
	}
	return snapshots
}

// restart starts the first member again with a binary, and optionally with one wrong value.
func (l largeEtcd) restart(b cluster.Binary, damaged bool, args ...string) *cluster.Member {
	m := l.Members[0]
	m.Kill()
	if damaged {
		flip(l.t, m)
	}
	m.Binary, m.Args = b, args
	m.Start()
	l.WaitHealthy()
	return m
}

// hashFindings returns what 'upgrade check' says about hashes.
func (l largeEtcd) hashFindings() (all []string) {
	f, err := gather.Gather(l.t.Context(), l.inv, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, r := range plan.Check(f) {
		if code := r.Code; code == finding.HashDiffers.String() || code == finding.HashUnknown.String() {
			all = append(all, code+" "+r.Member)
		}
	}
	return all
}

// TestLargeEtcdIsNotAskedToHash_tools: check and backup compare all members by their snapshots, and
// find one that differs.
func TestLargeEtcdIsNotAskedToHash_tools(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := newLargeEtcd(t)
	if found := l.hashFindings(); len(found) > 0 || l.cost() != 3 {
		t.Errorf("check found %q with %d snapshots", found, l.cost())
	}
	if m, err := rollout.TakeBackup(t.Context(), l.inv, nil, nil); err != nil || m.Proven() != 3 || l.cost() != 6 {
		t.Errorf("backup %+v, %v, after %d snapshots", m.Witnesses, err, l.cost())
	}
	bad := l.restart(l.Members[0].Binary, true)
	if found := l.hashFindings(); !slices.Equal(found, []string{"HASH-DIFFERS " + bad.Name}) {
		t.Errorf("check found %q", found)
	}
	if _, err := rollout.TakeBackup(t.Context(), l.inv, nil, nil); !errors.Is(err, backup.ErrDiffers) {
		t.Errorf("backup: %v", err)
	}
	l.cost()
}

// TestLargeEtcdIsNotAskedToHash_gates: the checks between the steps of an upgrade read each member
// once, and one more for a swapped member, which is found if it differs.
func TestLargeEtcdIsNotAskedToHash_gates(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		l := newLargeEtcd(t)
		client, err := probe.Dial(l.inv)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		checker := health.Checker{Probe: client, Names: []string{"m1", "m2", "m3"}, Compared: probe.Compared{}}
		compare := func() (string, error) {
			var views []health.View
			l.await(func(ctx context.Context) error {
				views = checker.Observe(ctx)
				if slices.ContainsFunc(views, func(v health.View) bool { return v.Err != "" || v.Cluster.IsZero() }) {
					return errors.New("a member does not answer")
				}
				return nil
			})
			return checker.SameData(t.Context(), views, func(string) bool { return false })
		}
		expect := func(want string, snapshots int) {
			t.Helper()
			if got, err := compare(); err != nil || got != want || l.cost() != snapshots {
				t.Errorf("%q, %v after %d snapshots; want %q after %d", got, err, l.cost(), want, snapshots)
			}
		}
		expect("hashes equal", 3)
		expect("data of m1, m2, m3 compared earlier and not read again", 3)
		delete(checker.Compared, l.restart(cluster.Theseus(t), damaged).Name)
		if !damaged {
			expect("hashes equal (m1, m2), data of m3 compared earlier and not read again", 3) // without m1's
			expect("data of m1, m2, m3 compared earlier and not read again", 3)
		} else if _, err := compare(); err == nil || !strings.Contains(err.Error(), "m1 has hash") {
			t.Errorf("a swapped member with a wrong value: %v", err)
		}
		l.cost()
	}
}

// compactAll writes a key and compacts every member up to it.
func (l largeEtcd) compactAll() {
	rev := l.put("key", "value")
	if _, err := l.Members[2].Client().Compact(l.t.Context(), rev); err != nil {
		l.t.Error(err)
	}
	for _, m := range l.Members {
		l.await(func(ctx context.Context) error { _, err := m.Client().Get(ctx, "key"); return err })
	}
}

// compacting compacts the cluster whenever no snapshot is being read any more.
type compacting struct {
	health.Probe
	l       largeEtcd
	reading *atomic.Int32
}

func (c compacting) Digest(ctx context.Context, name string) (*storehash.Digest, error) {
	c.reading.Add(1)
	d, err := c.Probe.Digest(ctx, name)
	if c.reading.Add(-1) == 0 {
		c.l.compactAll()
	}
	return d, err
}

// TestLargeEtcd_compactions: a compaction between two snapshots does not hide a member that differs.
func TestLargeEtcd_compactions(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := newLargeEtcd(t)
	l.restart(l.Members[0].Binary, true)
	client, err := probe.Dial(l.inv)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	checker := health.Checker{Probe: compacting{client, l, new(atomic.Int32)}, Names: []string{"m1", "m2", "m3"}}
	l.await(func(ctx context.Context) error {
		if slices.ContainsFunc(checker.Observe(ctx), func(v health.View) bool { return v.Err != "" || v.Cluster.IsZero() }) {
			return errors.New("a member does not answer")
		}
		return nil
	})
	same, err := checker.SameData(t.Context(), checker.Observe(t.Context()), func(string) bool { return false })
	if err == nil || !strings.Contains(err.Error(), "m1 has hash") {
		t.Errorf("the comparison ended with %q, %v", same, err)
	}
	m, err := rollout.TakeBackup(t.Context(), l.inv, nil, func(p backup.Progress) {
		if p.Stage == backup.Restoring {
			l.compactAll()
		}
	})
	if err == nil {
		t.Errorf("a backup was verified by nothing but itself: %+v", m.Witnesses)
	}
	l.cost()
}

// TestLargeEtcdIsNotAskedToHash_member: a Theseus member leaves its etcd peers alone when it starts,
// also with the initial check that kubeadm enables. It still finds its own damage, by the hashes
// of compactions or by the periodic check, and repairs it.
func TestLargeEtcdIsNotAskedToHash_member(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Run("compactions", func(t *testing.T) {
		t.Parallel()
		l := newLargeEtcd(t)
		m := l.restart(cluster.Theseus(t), true, "--feature-gates=InitialCorruptCheck=true", "--compact-hash-check-time=200ms")
		l.await(func(context.Context) error {
			if l.count(m, "theseus_server_corruption_checks_total", promtext.Label{Name: "result", Value: "unknown"}) == 0 {
				return errors.New("no comparison yet")
			}
			return nil
		})
		if n := l.cost(); n > 0 || l.count(m, "theseus_server_corruption_checks_total", promtext.Label{Name: "result", Value: "agrees"}) > 0 {
			t.Errorf("the start cost %d snapshots, or passed for a comparison", n)
		}
		for range 2 {
			rev := l.put("key", "value")
			if _, err := m.Client().Compact(t.Context(), rev, clientv3.WithCompactPhysical()); err != nil {
				t.Fatal(err)
			}
			l.awaitCompaction(rev)
		}
		l.put("key", "later")
		repaired(t, m)
		l.cost()
	})
	t.Run("periodic check", func(t *testing.T) {
		t.Parallel()
		l := newLargeEtcd(t)
		m := l.Members[0]
		m.Kill()
		flip(t, m)
		m.Binary, m.Args = cluster.Theseus(t), []string{"--corrupt-check-time=1s"}
		m.Start()
		repaired(t, m)
		l.cost()
	})
}

// awaitCompaction waits until the etcd members have kept the hash of a compaction.
func (l largeEtcd) awaitCompaction(rev int64) {
	l.await(func(context.Context) error {
		for _, m := range l.Members[1:] {
			if !strings.Contains(m.Log(), fmt.Sprintf(`"finished scheduled compaction","compact-revision":%d,`, rev)) {
				return fmt.Errorf("%s has not finished compaction %d", m.Name, rev)
			}
		}
		return nil
	})
}
