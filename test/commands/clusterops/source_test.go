package clusterops

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestReplaceOnlyCopy stops m1, and starts the others empty under their old IDs. Each case then follows
// one half of the refusal's advice.
func TestReplaceOnlyCopy(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	t.Run("recover", func(t *testing.T) {
		t.Parallel()
		c := refusedOnlyCopy(t, Options{Args: []string{"--birth-wait", "2s"}})
		c.Member("m2").Stop()
		c.Member("m3").Stop()
		c.Exits(3, "recover", "--from", "m1", "--yes")
		c.Expect(3, "incomplete: ", "recover", "--from", "m1", "--exact", "--yes")
		c.holds(5, 0)
	})
	t.Run("keep the live data", func(t *testing.T) {
		t.Parallel()
		c := refusedOnlyCopy(t, Options{Binary: cluster.Etcd(t, "3.5")})
		m1 := c.Member("m1")
		refusal := c.Exits(3, "remove", "m1", "--yes")
		byID := regexp.MustCompile(`cluster remove ([0-9a-f]+) `).FindStringSubmatch(refusal.Stdout + refusal.Stderr)
		if byID == nil {
			t.Fatalf("no removal by ID is advised:\n%s%s", refusal.Stdout, refusal.Stderr)
		}
		c.MustRun("remove", byID[1], "--yes")
		c.Forget("m1")
		c.awaitVersion()
		c.Members = append(c.Members, m1)
		c.WriteInventory()
		c.MustRun("add", "m1", "--yes")
		c.holds(0, 40)
	})
}

// TestReplaceUncompared replaces an etcd member with an inventory that reaches no other member's files. The member
// must then be unable to start an empty cluster.
func TestReplaceUncompared(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5")})
	m1 := c.Members[0]
	c.putKeys(m1, "real", 5)
	m1.Stop()
	for _, m := range c.Members[1:] {
		text, err := os.ReadFile(c.File)
		c.must(err)
		host := regexp.MustCompile(`(name: ` + m.Name + `, endpoint: "[^"]*"), host: .*`)
		c.must(os.WriteFile(c.File, host.ReplaceAll(text, []byte("$1}")), 0o600))
	}
	c.refuses("add --skip-comparison", "replace", "m1")
	c.refuses("add --skip-comparison", "remove", "m1")
	c.MustRun("replace", "m1", "--skip-comparison", "--yes")
	c.holds(5, 0)
}

func refusedOnlyCopy(t *testing.T, o Options) *Cluster {
	c := New(t, o)
	m1, others := c.Members[0], c.Members[1:]
	c.putKeys(m1, "real", 5)
	m1.Stop()
	c.MustRun("replace", "m1", "--dry-run")
	for _, m := range others {
		m.Wipe()
		c.must(os.RemoveAll(m.DataDir + ".birth")) // it was on the same disk
	}
	for _, m := range others {
		m.Start()
	}
	c.Leader()
	c.putKeys(others[0], "stray", 40)
	for _, m := range others {
		c.must(cluster.Eventually(t, func(ctx context.Context) error {
			_, err := c.Client(m).Get(ctx, "stray0")
			return err
		}))
	}
	c.refuses("stop m2, m3 and run theseus cluster recover --from m1", "replace", "m1")
	return c
}

func (c *Cluster) putKeys(m *Member, prefix string, n int) {
	c.t.Helper()
	client := c.Client(m)
	for i := range n {
		c.must(cluster.Eventually(c.t, func(ctx context.Context) error {
			_, err := client.Put(ctx, fmt.Sprint(prefix, i), "v")
			return err
		}))
	}
}

// holds checks that the cluster is whole, and has this many keys of each history.
func (c *Cluster) holds(original, stray int64) {
	c.t.Helper()
	c.Healthy("m1", "m2", "m3")
	for prefix, want := range map[string]int64{"real": original, "stray": stray} {
		got, err := c.Client().Get(c.t.Context(), prefix, clientv3.WithPrefix())
		if c.must(err); got.Count != want {
			c.t.Errorf("%d keys begin with %q, want %d", got.Count, prefix, want)
		}
	}
}
