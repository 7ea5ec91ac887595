package faults

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestLeaderCannotReplicate stalls each connection of the leader at its first large message.
func TestLeaderCannotReplicate(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Run("it gives way to Theseus", func(t *testing.T) { givesWay(t, cluster.Theseus(t)) })
	t.Run("it gives way to etcd", func(t *testing.T) { givesWay(t, cluster.Etcd(t, "3.7")) })
	t.Run("it says why", func(t *testing.T) {
		t.Parallel()
		c := cluster.New(t, cluster.Options{Size: 3, Proxied: true})
		c.Members[2].Kill()
		stallReplication(t, c)
		old := c.Members[0]
		shows(t, old, "/readyz", "etcdserver: replication is stalled: this leader's heartbeats reach a quorum")
		shows(t, old, "/metrics", "\ntheseus_server_replication_stalled 1\n")
		shows(t, old, "/livez", "ok")
		eventually(t, func(context.Context) error {
			out, err := exec.Command(old.Binary.Path, "top", "--once", "--endpoints", old.ClientURL()).Output()
			if !strings.Contains(string(out), old.Name+": replication stalled") {
				return fmt.Errorf("top does not name the fault: %w\n%s", err, out)
			}
			return nil
		})
		c.Heal()
		put(t, old.Client(), "after")
		shows(t, old, "/metrics", "\ntheseus_server_replication_stalled 0\n")
	})
}

func givesWay(t *testing.T, follower cluster.Binary) {
	t.Parallel()
	binaries := []cluster.Binary{cluster.Theseus(t), follower, follower}
	c := cluster.New(t, cluster.Options{Binaries: binaries, Proxied: true})
	old := c.Members[0].ID()
	stallReplication(t, c)
	awaitSuccessor(t, c.Members[1], old)
	put(t, c.Members[1].Client(), "during")
	c.Heal()
	put(t, c.Members[0].Client(), "after")
	sameHash(t, c, catchUp(t, c))
}

// stallReplication makes the first member the leader, and gives it an entry that it cannot send.
func stallReplication(t *testing.T, c *cluster.Cluster) {
	cli, ended := c.Members[0].Client(), make(chan struct{})
	put(t, cli, "before")
	makeLeader(t, c, 0)
	c.LoseLarge(0)
	go func() {
		defer close(ended)
		_, _ = cli.Put(t.Context(), "large", strings.Repeat("x", 8<<10)) // it may succeed once the link heals
	}()
	t.Cleanup(func() { <-ended })
}
