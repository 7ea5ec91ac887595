package recovery_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/offline"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// forked is a running cluster whose key is "newest", and a snapshot in which it is "saved".
type forked struct {
	*cluster.Cluster
	t        *testing.T
	snapshot string
	term     uint64
	order    []*cluster.Member // the leader is last
	whole    bool              // the members that serve are all those of one cluster
}

func fork(t *testing.T, b cluster.Binary) *forked {
	f := &forked{Cluster: cluster.New(t, cluster.Options{Size: 3, Binary: b}), t: t}
	leader := f.Leader()
	for i := range 3 {
		f.order = append(f.order, f.Members[(leader+1+i)%3])
	}
	client := f.order[2].Client()
	_, err := client.Put(t.Context(), "key", "saved")
	check(t, err)
	stream, err := client.Snapshot(t.Context())
	check(t, err)
	image, err := io.ReadAll(stream)
	f.snapshot = filepath.Join(t.TempDir(), "snapshot.db")
	check(t, errors.Join(err, stream.Close(), os.WriteFile(f.snapshot, image, 0o600)))
	put, err := client.Put(t.Context(), "key", "newest")
	check(t, err)
	f.term = put.Header.RaftTerm
	return f
}

// restore kills a member and replaces its data, with etcdutl of that minor version or else with our tool.
func (f *forked) restore(m *cluster.Member, etcdutl string) {
	m.Kill()
	check(f.t, os.RemoveAll(m.Dir))
	if etcdutl == "" {
		o := offline.RestoreOptions{DataDir: m.Dir, Name: m.Name, Cluster: f.InitialCluster(), PeerURLs: m.PeerURL()}
		check(f.t, offline.Restore(f.snapshot, o))
		return
	}
	check(f.t, exec.Command(cluster.Peer(f.t, etcdutl, "etcdutl"), "snapshot", "restore", f.snapshot, "--data-dir", m.Dir,
		"--name", m.Name, "--initial-cluster", f.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL()).Run())
}

// serves checks the key and its version, which a replayed log would raise, and returns the term.
func (f *forked) serves(m *cluster.Member, value string, version int64) uint64 {
	f.t.Helper()
	m.WaitHealthy()
	got, err := m.Client().Get(f.t.Context(), "key")
	check(f.t, err)
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value || got.Kvs[0].Version != version {
		f.t.Fatalf("%s serves %v, want version %d, %q", m.Name, got.Kvs, version, value)
	}
	return got.Header.RaftTerm
}

func (f *forked) logs(m *cluster.Member, text string) {
	f.t.Helper()
	check(f.t, cluster.Eventually(f.t, func(context.Context) error {
		if !strings.Contains(m.Log(), text) {
			return errors.New(m.Name + " has not logged: " + text)
		}
		return nil
	}))
}

func TestRestoreOneMemberAtATime(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for name, c := range map[string]struct{ old, etcdutl string }{
		"Theseus": {}, "beside etcd": {old: "3.5"}, "by etcdutl": {etcdutl: "3.7"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "Theseus" {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			old := cluster.Theseus(t)
			if c.old != "" {
				old = cluster.Etcd(t, c.old)
			}
			f := fork(t, old)
			restore := func(i int) {
				f.restore(f.order[i], c.etcdutl)
				f.order[i].Binary = cluster.Theseus(t)
				f.order[i].Start()
			}
			restore(0)
			f.logs(f.order[0], "restore them from the same file")
			if term := f.serves(f.order[2], "newest", 2); term > f.term+100 {
				t.Errorf("the old cluster has taken term %d from the restored member", term)
			}
			restore(1)
			f.serves(f.order[0], "saved", 1)
			if old.Ours() {
				f.logs(f.order[2], "this member's history differs")
			}
			restore(2)
			for _, m := range f.Members {
				if term := f.serves(m, "saved", 1); term < f.term+100 {
					t.Errorf("%s is in term %d after term %d", m.Name, term, f.term)
				}
			}
			if c.etcdutl == "" {
				return
			}
			added := f.Join(cluster.Theseus(t), false) // it has no record of the restore
			f.serves(added, "saved", 1)
			for _, m := range []*cluster.Member{added, f.order[0]} {
				m.Kill()
				m.Start()
				f.serves(m, "saved", 1)
			}
		})
	}
}

func TestEtcdOnARestoredDirectory(t *testing.T) {
	t.Parallel()
	f := fork(t, cluster.Etcd(t, "3.5"))
	first := f.order[0]
	f.restore(first, "")
	first.Start()
	f.logs(first, "is out of range") // as after etcdutl
	f.serves(f.order[2], "newest", 2)

	// Members of one restore accept each other, whichever tool restored them and whichever server they run.
	f.restore(first, "")
	f.restore(f.order[1], "3.5")
	f.restore(f.order[2], "")
	f.order[1].Binary = cluster.Theseus(t)
	first.Start()
	f.order[1].Start()
	f.serves(first, "saved", 1)
	f.order[2].Start()
	for _, m := range f.Members {
		f.serves(m, "saved", 1)
	}
}

// TestRestoreByEtcdKeepsThePinnedVersion starts one member late, which would otherwise give cluster version 3.0.
func TestRestoreByEtcdKeepsThePinnedVersion(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4")})
	pin := &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: version.HoldTTL(time.Now(), 0)}
	_, err := clientv3.RetryLeaseClient(c.Client(0)).LeaseGrant(t.Context(), pin)
	check(t, err)
	etcdctl := cluster.Peer(t, "3.4", "etcdctl")
	snapshot := filepath.Join(t.TempDir(), "snapshot.db")
	check(t, exec.Command(etcdctl, "--endpoints", c.Members[0].ClientURL(), "snapshot", "save", snapshot).Run())
	for _, m := range c.Members {
		m.Kill()
		check(t, os.RemoveAll(m.Dir))
		check(t, exec.Command(etcdctl, "snapshot", "restore", snapshot, "--data-dir", m.Dir, "--name", m.Name,
			"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL()).Run())
	}
	for _, m := range c.Members[:2] {
		m.Binary = cluster.Theseus(t)
		m.Start()
	}
	var versions string
	check(t, cluster.Eventually(t, func(context.Context) (err error) {
		if versions, err = c.Members[0].HTTP("/version"); strings.Contains(versions, "not_decided") {
			return errors.New(versions)
		}
		return err
	}))
	if !strings.Contains(versions, `"etcdcluster":"3.4.0"`) {
		t.Fatalf("after the restore: %s", versions)
	}
	c.Members[2].Start() // it still has etcd
	c.Members[2].WaitHealthy()
}
