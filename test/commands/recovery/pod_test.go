package recovery_test

import (
	"os"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestPodRechecksARemoval has a forced member stop two running pods. They resume when it is switched off.
func TestPodRechecksARemoval(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Theseus(t), Env: []string{"THESEUS_POD=1"}})
	f := &forked{Cluster: c, t: t}
	for _, m := range c.Members {
		f.logs(m, "ready to serve client requests")
	}
	stray := c.Members[0]
	_, err := stray.Client().Put(t.Context(), "key", "kept")
	check(t, err)
	stray.Stop()
	check(t, os.WriteFile(filepath.Join(stray.Dir, ".theseus-force-once"), nil, 0o600))
	stray.Args = []string{"--force-new-cluster"}
	stray.Start()
	for _, m := range c.Members[1:] {
		f.logs(m, "it joins again if the pod restarts")
	}
	stray.Kill()
	for _, m := range c.Members[1:] {
		f.serves(m, "kept", 1)
	}
}
