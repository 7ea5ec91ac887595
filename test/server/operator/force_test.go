package operator

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const forceFlag = "--force-new-cluster"

// wantVoters waits until m lists exactly n members, all of them started voters, and has the key.
func wantVoters(t *testing.T, m *cluster.Member, n int, key string) (all *clientv3.MemberListResponse) {
	t.Helper()
	cli := m.Client()
	noError(t, cluster.Eventually(t, func(ctx context.Context) (err error) {
		if all, err = cli.MemberList(ctx); err != nil {
			return err
		}
		for _, x := range all.Members {
			if x.IsLearner || x.Name == "" || len(all.Members) != n {
				return fmt.Errorf("members: %v", all.Members)
			}
		}
		r, err := cli.Get(ctx, key)
		if err == nil && r.Count != 1 {
			err = fmt.Errorf("%s does not have %s", m.Name, key)
		}
		return err
	}))
	return all
}

func restartWith(m *cluster.Member, args ...string) {
	m.Kill()
	m.Args = args
	m.Start()
}

// TestForceIsRefused restarts a member of a healthy cluster with the flag.
func TestForceIsRefused(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	eachMix(t, func(t *testing.T, c *cluster.Cluster) {
		m := c.Members[0]
		m.Stop()
		put(t, c, "acknowledged", 1, 2)
		restartWith(m, forceFlag)
		waitHeld(t, m, "--force-new-cluster is refused", "remove --force-new-cluster", "theseus cluster recover")
		put(t, c, "later", 1, 2)

		for _, x := range c.Members { // a power failure, with the flag still in the unit
			x.Kill()
		}
		m.Start()
		waitHeld(t, m, "--force-new-cluster is refused", "still set from the previous start")
		c.Members[1].Start()
		c.Members[2].Start()
		restartWith(m)
		wantVoters(t, m, 3, "acknowledged")
	})
}

// TestForceInEveryUnit is a rolling restart that goes on although no member becomes ready, over
// peer TLS. Then the flag comes from the environment, and from a file.
func TestForceInEveryUnit(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Size: 3, Args: []string{"--peer-auto-tls"}})
	var initial []string
	secure := func(m *cluster.Member) string { return strings.Replace(m.PeerURL(), "http:", "https:", 1) }
	for _, m := range c.Members {
		initial = append(initial, m.Name+"="+secure(m))
	}
	restart := func(m *cluster.Member, more ...string) {
		restartWith(m, append(more, "--listen-peer-urls", secure(m), "--initial-advertise-peer-urls", secure(m), "--initial-cluster", strings.Join(initial, ","))...)
	}
	for _, m := range c.Members {
		restart(m)
	}
	put(t, c, "k")
	published(t, c)
	for _, m := range c.Members {
		restart(m, forceFlag)
		waitHeld(t, m, "--force-new-cluster is refused")
	}

	m := c.Members[0]
	theseus := m.Binary
	m.Binary = cluster.Binary{Name: theseus.Name, Path: "/usr/bin/env", Args: append([]string{"ETCD_FORCE_NEW_CLUSTER=true", theseus.Path}, theseus.Args...)}
	restart(m)
	waitHeld(t, m, "--force-new-cluster is refused")
	m.Binary = theseus
	restartWith(m, "--config-file", writeInput(t, "etcd.yaml", fmt.Sprintf(
		"name: %s\ndata-dir: %s\nforce-new-cluster: true\nlisten-client-urls: %[3]s\nadvertise-client-urls: %[3]s\n"+
			"listen-peer-urls: %[4]s\ninitial-advertise-peer-urls: %[4]s\npeer-transport-security: {auto-tls: true}\n", m.Name, m.Dir, m.ClientURL(), secure(m))))
	waitHeld(t, m, "--force-new-cluster is refused")

	for _, m := range c.Members {
		restart(m)
	}
	wantVoters(t, m, 3, "k")
}

// TestRecoveryByForce recovers from one survivor at a new peer URL. Both other members rejoin at
// once: one was wiped while it was down, the other after it had learned of its removal.
func TestRecoveryByForce(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3})
	published(t, c)
	put(t, c, "k", 0)
	survivor, wiped, kept := c.Members[0], c.Members[1], c.Members[2]
	survivor.Stop()
	wipe(t, wiped)
	kept.Kill()
	moved := strings.Replace(survivor.PeerURL(), ":2380", ":2390", 1)
	forced := []string{forceFlag, "--listen-peer-urls", survivor.PeerURL() + "," + moved, "--initial-advertise-peer-urls", moved}
	restartWith(survivor, forced...)
	if urls := wantVoters(t, survivor, 1, "k").Members[0].PeerURLs; !slices.Equal(urls, []string{moved}) {
		t.Errorf("peer URLs %v, want %s", urls, moved)
	}
	awaitLog(t, survivor, "remove the flag now", 1)

	restartWith(kept, "--on-data-loss=replace")
	wantRemoved(t, kept)
	wantVoters(t, survivor, 1, "k")

	wipe(t, kept)
	restartWith(kept, "--on-data-loss=replace")
	restartWith(wiped, "--on-data-loss=replace")
	for _, m := range c.Members {
		wantVoters(t, m, 3, "k")
	}
	hashesAgree(t, c)

	for _, m := range c.Members { // a power failure, with the flag still in the unit
		m.Kill()
	}
	restartWith(survivor, forced...)
	waitHeld(t, survivor, "--force-new-cluster is refused", "still set from the previous start")
}

// wantRemoved reads from a member that has just been started until it exits, and wants no response.
func wantRemoved(t *testing.T, m *cluster.Member) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan bool)
	cli := m.Client()
	go func() {
		ok := false
		for !ok && ctx.Err() == nil {
			_, err := cli.Get(ctx, "k", clientv3.WithSerializable())
			ok = err == nil
		}
		served <- ok
	}()
	noError(t, m.WaitExit())
	cancel()
	if <-served {
		t.Error("a removed member served a read")
	}
	if !strings.Contains(m.LogTail(50), "theseus cluster add "+m.Name) {
		t.Errorf("the log does not name the next step: %s", m.LogTail(50))
	}
}

// TestRemovedMemberAsksEtcd: etcd peers report a removal too, and take a wiped member back.
func TestRemovedMemberAsksEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := cluster.Etcd(t, "3.5")
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{cluster.Theseus(t), e, e}})
	published(t, c)
	put(t, c, "k", 0)
	m, cli := c.Members[0], c.Client(1, 2)
	id := m.ID()
	m.Stop()
	noError(t, cluster.Change(t, func(ctx context.Context) error { _, err := cli.MemberRemove(ctx, id); return err }))
	m.Start()
	wantRemoved(t, m)
	wipe(t, m)
	noError(t, os.Remove(m.Dir+".birth.removed"))
	restartWith(m, "--on-data-loss=replace")
	wantVoters(t, m, 3, "k")
}

// TestForcedCopy starts a copy of a data directory beside the running cluster.
func TestForcedCopy(t *testing.T) {
	t.Parallel()
	c, other := cluster.New(t, cluster.Options{Size: 3}), cluster.Prepare(t, cluster.Options{})
	published(t, c)
	put(t, c, "k", 0)
	original, copied := c.Members[0], other.Members[0]
	original.Stop()
	noError(t, os.CopyFS(copied.Dir, os.DirFS(original.Dir)))
	original.Start()
	original.WaitHealthy()
	restartWith(copied, forceFlag)
	wantVoters(t, copied, 1, "k")
	put(t, c, "later")
	wantVoters(t, original, 3, "later")
}

// TestForceOnWipedMember: the flag does not turn off the check for lost data.
func TestForceOnWipedMember(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 2})
	published(t, c)
	for _, m := range c.Members {
		wipe(t, m)
	}
	restartWith(c.Members[0], forceFlag)
	waitHeld(t, c.Members[0], "has already been bootstrapped")
}

// TestPeersOfAnotherCluster restores two of three members as a new cluster, over their old birth
// records. The third neither serves its old data nor, once wiped, joins them.
func TestPeersOfAnotherCluster(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3})
	published(t, c)
	put(t, c, "k", 0)
	file, old, restored := filepath.Join(t.TempDir(), "db"), c.Members[0], c.Members[1:]
	etcdctl(t, old, "snapshot", "save", file)
	var initial []string
	for _, m := range restored {
		wipe(t, m)
		initial = append(initial, m.Name+"="+m.PeerURL())
	}
	for _, m := range restored {
		etcdctl(t, m, "snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name, "--initial-advertise-peer-urls", m.PeerURL(), "--initial-cluster", strings.Join(initial, ","))
		m.Start()
	}
	wantVoters(t, restored[0], 2, "k")
	if err := old.WaitExit(); err == nil || !strings.Contains(old.LogTail(50), "belong to another cluster") {
		t.Errorf("the running member ended with %v: %s", err, old.LogTail(50))
	}
	old.Start()
	waitHeld(t, old, "belong to another cluster", "theseus cluster replace "+old.Name)

	wipe(t, old)
	restartWith(old, "--on-data-loss=replace")
	waitHeld(t, old, "has already been bootstrapped", "no other member responds")
	old.Kill()
	noError(t, os.Remove(old.Dir+".birth"))
	old.Start()
	waitHeld(t, old, "already belongs to cluster")
	wantVoters(t, restored[0], 2, "k")
}

// TestOnlyPeerIsOfAnotherCluster: a cluster at the URL of a member that never joined, as after a
// mistake in `member add`, does not stop the member that has the data. One that takes the place of
// a member that did join does.
func TestOnlyPeerIsOfAnotherCluster(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	t.Run("never joined", func(t *testing.T) {
		c, other := cluster.New(t, cluster.Options{}), cluster.New(t, cluster.Options{})
		published(t, c)
		put(t, c, "k")
		m := c.Members[0]
		noError(t, cluster.Change(t, func(ctx context.Context) error {
			_, err := c.Client().MemberAdd(ctx, []string{other.Members[0].PeerURL()})
			return err
		}))
		m.Stop()
		m.Start()
		cli := m.Client()
		noError(t, cluster.Eventually(t, func(ctx context.Context) error {
			_, err := cli.Get(ctx, "k", clientv3.WithSerializable())
			return err
		}))
	})
	t.Run("joined", func(t *testing.T) {
		c := cluster.New(t, cluster.Options{})
		m := c.Members[0]
		put(t, c, "k")
		second := c.Join(m.Binary, false)
		wantVoters(t, m, 2, "k")
		m.Stop()
		wipe(t, second)
		restartWith(second, "--birth-record=", "--initial-cluster-state=new", "--initial-cluster", second.Name+"="+second.PeerURL())
		second.WaitHealthy()
		m.Start()
		waitHeld(t, m, "belong to another cluster")
	})
}

// TestRemovedMemberWithOwnQuorum: the only voter of the old cluster elects itself at once, before a
// distant peer can tell it that it was removed.
func TestRemovedMemberWithOwnQuorum(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Proxied: true})
	old := c.Members[0]
	put(t, c, "k")
	learner := c.Join(old.Binary, true)
	awaitLog(t, learner, "ready to serve client requests", 1)
	old.Kill()
	learner.Stop()
	restartWith(learner, forceFlag)
	wantVoters(t, learner, 1, "k")
	c.Delay(1, 200*time.Millisecond)
	served := strings.Count(old.Log(), "ready to serve client requests")
	restartWith(old, "--election-timeout", "10000")
	wantRemoved(t, old)
	if strings.Count(old.Log(), "ready to serve client requests") != served {
		t.Error("the removed member became ready")
	}
}
