package backup_test

import (
	"context"
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/test/harness/cluster"
)

// TestMetricsAfterRestart restarts Run while the cluster is down. The age of the last backup
// must come from the archive.
func TestMetricsAfterRestart(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	url := "dir:" + t.TempDir()
	told, stop := start(t, url, c)
	hear(t, told, "full backup prod")
	_ = stop()
	want, err := backup.Latest(t.Context(), url, "prod")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]backup.Freshness{"prod": want, "other": {}} {
		metrics := prometheus.NewRegistry()
		ctx, cancel := context.WithCancel(t.Context())
		_ = backup.Run(ctx, backup.RunOptions{Archive: url, Cluster: name, Endpoints: c.Endpoints(), Care: backup.Care{Metrics: metrics}, Tell: func(string) {},
			Connect: func(string) (*clientv3.Client, error) {
				cancel()
				return nil, errors.New("the cluster is down")
			}})
		cancel()
		if got := value(t, metrics, "theseus_backup_full_timestamp_seconds"); int64(got) != max(want.Full.Unix(), 0) {
			t.Errorf("%s: the last full backup is at %v, want %s", name, got, want.Full)
		}
		if got := value(t, metrics, "theseus_backup_changes_timestamp_seconds"); int64(got) != max(want.Changes.Unix(), 0) {
			t.Errorf("%s: the changes are archived up to %v, want %s", name, got, want.Changes)
		}
	}
}
