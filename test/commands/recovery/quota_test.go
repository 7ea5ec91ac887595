package recovery_test

import (
	"strings"
	"testing"

	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestRestoreAboveTheQuota(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, binary := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		t.Run(binary.Name, func(t *testing.T) {
			large := clusterops.New(t, clusterops.Options{Size: 1, Binary: binary})
			value := strings.Repeat("v", 1<<20)
			for range 8 {
				put(t, large.Client(), "a", value)
			}
			saveSnapshot(t, large, "history.zip")
			for _, key := range []string{"b", "c", "d", "e"} {
				put(t, large.Client(), key, value)
			}
			takeBackup(t, large)

			c := clusterops.New(t, clusterops.Options{
				Size: 1, Binary: binary, Args: []string{"--quota-backend-bytes", "4000000"},
			})
			c.MustRun("restore", "--snapshot", large.Dir+"/history.zip", "--yes")
			put(t, c.Client(), "fits", "")

			c.MustRun("restore", "--archive", large.Dir+"/archive", "--dry-run")
			const raise = "--set=quota-backend-bytes=2147483648"
			c.Expect(1, raise, "restore", "--archive", large.Dir+"/archive", "--yes")
			c.MustRun("abandon", "--yes")
			c.MustRun("restart", raise, "--yes")
			put(t, c.Client(), "fits", "")
			want(t, c.Client(), "e", value)
		})
	}
}
