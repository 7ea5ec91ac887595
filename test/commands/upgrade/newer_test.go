package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// newerEtcd is one minor version above the one that Theseus implements. CI does not build it.
const newerEtcd = "3.8.0-alpha.0"

func TestNewerEtcd_isTakenOverAfterADowngrade(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, newerEtcd), cluster.Theseus(t), nil, "--snapshot-count", "50")
	l.awaitClusterVersion("3.8")
	x := l.load()
	_, out := l.run("check", "-f", l.file)
	says(t, out, "APPLY-UNKNOWN")
	l.must("apply", "--yes")
	l.versions("Theseus")
	l.awaitClusterVersion("3.7")
	l.must("rollback", "--yes")
	l.versions("3.8")
	l.awaitClusterVersion("3.8")
	x.end(2 * handover)
}

func TestNewerEtcd_dataIsRefusedUntilADowngrade(t *testing.T) {
	tier.Need(t, tier.Long)
	newer, ours := cluster.Etcd(t, newerEtcd), cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Binary: newer, Args: []string{"--snapshot-count", "2"}})
	m := c.Members[0]
	_, err := m.Client().Put(t.Context(), "key", "value")
	noError(t, err)
	awaitStorageVersion(t, m, "3.8.0")
	restartAs := func(b cluster.Binary) {
		m.Stop()
		m.Binary = b
		m.Start()
	}

	restartAs(ours)
	if m.WaitExit() == nil {
		t.Error("Theseus exited with 0")
	}
	says(t, m.Log(), "format of etcd 3.8", "downgrade enable 3.7")

	restartAs(newer)
	m.WaitHealthy()
	_, err = m.Client().Downgrade(t.Context(), clientv3.DowngradeEnable, "3.7")
	noError(t, err)
	awaitStorageVersion(t, m, "3.7.0")
	m.Stop()
	// This alpha still writes .snap files, but Theseus must not depend on them.
	files, _ := filepath.Glob(filepath.Join(m.Dir, "member", "snap", "*.snap"))
	for _, file := range files {
		noError(t, os.Remove(file))
	}
	restartAs(ours)
	m.WaitHealthy()
	if got, err := m.Client().Get(t.Context(), "key"); err != nil || got.Count != 1 {
		t.Errorf("got %v, %v", got, err)
	}
}

func awaitStorageVersion(t *testing.T, m *cluster.Member, want string) {
	t.Helper()
	noError(t, cluster.Eventually(t, func(ctx context.Context) error {
		status, err := m.Status(ctx)
		if err == nil && status.StorageVersion != want {
			err = fmt.Errorf("the storage version is %q, want %s", status.StorageVersion, want)
		}
		return err
	}))
}
