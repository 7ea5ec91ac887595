package backup_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/status"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestSupersededClusterReturns(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	o := cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")}
	old := cluster.New(t, o)
	successor := cluster.New(t, o)
	dir := t.TempDir()
	archive := " --archive " + dir + " --cluster prod"
	expect(t, "take --endpoints "+old.Endpoints()[0]+archive, 0, "1 live member\n")
	fill(t, successor.Client())
	expect(t, "take --replace-cluster --endpoints "+successor.Endpoints()[0]+archive, 0, "40 keys")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var health status.Health
	ended := backup.Run(ctx, backup.RunOptions{
		Archive: "dir:" + dir, Cluster: "prod", Endpoints: old.Endpoints(), Connect: connect, Health: &health,
		Tell: func(line string) {
			if strings.HasPrefix(line, "full backup") {
				cancel()
			}
		},
	})
	if err := health.Err(); err == nil || !strings.Contains(err.Error(), "superseded") {
		t.Errorf("the health check says %v, and the run ended with %v", err, ended)
	}
	if f, err := backup.Latest(t.Context(), "dir:"+dir, "prod"); err != nil || f.Superseded.IsZero() {
		t.Errorf("the archive does not tell that the old cluster runs: %+v, %v", f, err)
	}
	expect(t, "prune --keep daily=1"+archive, 0, "removed: 0 of 3")
	expect(t, "get last"+archive, 0, "one\n")
	expect(t, "take --replace-cluster --endpoints "+old.Endpoints()[0]+archive, 0, "1 live member\n")
}
