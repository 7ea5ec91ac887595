package catalogue

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// members are the members as one of them lists them: ID, whether a learner, peer URLs.
func members(t testing.TB, m *cluster.Member) string {
	t.Helper()
	var all []string
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := m.Client().MemberList(ctx, clientv3.WithSerializable())
		if err != nil {
			return err
		}
		all = nil
		for _, x := range r.Members {
			all = append(all, fmt.Sprintf("%x %v %v", x.ID, x.IsLearner, x.PeerURLs))
		}
		return nil
	}))
	sort.Strings(all)
	return strings.Join(all, "; ")
}

// sameMembers waits until all that run list the same members; learners list none.
func sameMembers(t testing.TB, c *cluster.Cluster) string {
	t.Helper()
	var want string
	must(t, cluster.Eventually(t, func(context.Context) error {
		want = ""
		for _, m := range c.Members {
			if st, err := m.Status(within(t, callTime)); !m.Running() || err != nil || st.IsLearner {
				continue
			}
			if now := members(t, m); want == "" {
				want = now
			} else if now != want {
				return fmt.Errorf("%s lists %s, another %s", m.Name, now, want)
			}
		}
		return nil
	}))
	return want
}

// TestBug27: members disagreed on who is a member: an update made a learner a voter, a
// removed member came back with an old store, a promotion was lost with a restart.
func TestBug27(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Args: lagging})
	cli := c.Client(0, 1, 2)
	learner := c.Join(cluster.Theseus(t), true)
	ctx := within(t, time.Minute)
	status := func() bool {
		return got[*clientv3.StatusResponse](t)(learner.Client().Status(ctx, learner.ClientURL())).IsLearner
	}
	must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := learner.Status(ctx); return err }))
	if !status() {
		t.Fatal("it is no learner")
	}
	got[*clientv3.MemberUpdateResponse](t)(cli.MemberUpdate(ctx, learner.ID(), []string{learner.PeerURL()}))
	if sameMembers(t, c); !status() {
		t.Fatal("an update of its URLs made the learner a voter")
	}
	for range 2 { // and it stays one over restarts, with a snapshot between
		fill(t, cli, "fill", 120)
		learner.Kill()
		learner.Start()
		must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := learner.Status(ctx); return err }))
		if !status() {
			t.Fatal("a restart made the learner a voter")
		}
	}
	must(t, cluster.Change(t, func(ctx context.Context) error { _, err := cli.MemberPromote(ctx, learner.ID()); return err }))
	must(t, cluster.Eventually(t, func(context.Context) error {
		if status() {
			return fmt.Errorf("promoted, and a learner")
		}
		return nil
	}))
	gone := c.Members[(leader(t, c)+1)%3]
	id := gone.ID()
	must(t, cluster.Change(t, func(ctx context.Context) error {
		_, err := c.Client().MemberRemove(ctx, id)
		return err
	}))
	if err := gone.WaitExit(); gone.Running() {
		t.Fatalf("a removed member runs on: %v", err)
	}
	fill(t, c.Client(), "more", 120) // a snapshot that does not know it
	for _, m := range c.Members {
		if m != gone {
			m.Kill()
			m.Start()
			m.WaitHealthy()
		}
	}
	if all := sameMembers(t, c); strings.Contains(all, fmt.Sprintf("%x ", id)) || strings.Contains(all, "true") || strings.Count(all, ";") != 2 {
		t.Errorf("the members after all that: %s", all)
	}
	gone.Start() // a zombie: it must not come back into the cluster
	if err := gone.WaitExit(); gone.Running() {
		t.Errorf("a removed member came back: %v", err)
	}
	if all := sameMembers(t, c); strings.Contains(all, fmt.Sprintf("%x ", id)) {
		t.Errorf("it is a member again: %s", all)
	}
	agree(t, c)
}

// TestBug28: --force-new-cluster left other members and learners in the configuration.
func TestBug28(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{Size: 3, Args: lagging})
	learner := c.Join(cluster.Theseus(t), true)
	must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := learner.Status(ctx); return err }))
	rev := put(t, c.Client(0, 1, 2), "k", "kept")
	for _, m := range c.Members {
		must(t, cluster.Eventually(t, func(ctx context.Context) error {
			now, err := revision(ctx, m)
			if err == nil && now < rev {
				err = fmt.Errorf("%s is at revision %d, want %d", m.Name, now, rev)
			}
			return err
		}))
	}
	for _, last := range []*cluster.Member{c.Members[0], learner} { // a learner may be all that is left
		for _, m := range c.Members {
			m.Kill()
		}
		last.Args = append(last.Args, "--force-new-cluster")
		last.Start()
		last.WaitHealthy()
		r := got[*clientv3.MemberListResponse](t)(last.Client().MemberList(within(t, callTime)))
		if len(r.Members) != 1 || r.Members[0].IsLearner || r.Members[0].ID != last.ID() {
			t.Errorf("members after --force-new-cluster of %s: %v", last.Name, r.Members)
		}
		g := got[*clientv3.GetResponse](t)(last.Client().Get(within(t, callTime), "k"))
		if g.Count != 1 || g.Kvs[0].ModRevision != rev {
			t.Errorf("the data after it: %v", g)
		}
		last.Kill()
		last.Args = nil
		last.Start() // and without the flag
		last.WaitHealthy()
		put(t, last.Client(), "after", "x")
	}
}

// TestBug29: a restored snapshot brought the members of its old cluster along.
func TestBug29(t *testing.T) {
	t.Parallel()
	old := start(t, cluster.Options{Size: 3})
	put(t, old.Client(), "k", "kept")
	learner := old.Join(cluster.Theseus(t), true)
	must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := learner.Status(ctx); return err }))
	file := filepath.Join(t.TempDir(), "snapshot.db")
	stream := got[*clientv3.SnapshotResponse](t)(old.Members[0].Client().SnapshotWithVersion(within(t, time.Minute)))
	out := got[*os.File](t)(os.Create(file))
	_ = got[int64](t)(out.ReadFrom(stream.Snapshot))
	must(t, out.Close())

	c := cluster.Prepare(t, cluster.Options{Size: 2, Token: "restored"})
	for _, m := range c.Members {
		restore := exec.Command(m.Binary.Path, "offline", "snapshot", "restore", file, "--name", m.Name, "--data-dir", m.Dir,
			"--initial-cluster", c.InitialCluster(), "--initial-cluster-token", "restored", "--initial-advertise-peer-urls", m.PeerURL())
		if b, err := restore.CombinedOutput(); err != nil {
			t.Fatalf("restore: %v\n%s", err, b)
		}
	}
	for _, m := range c.Members {
		m.Start()
	}
	c.WaitHealthy()
	if all := sameMembers(t, c); strings.Count(all, ";") != 1 || strings.Contains(all, fmt.Sprintf("%x ", old.Members[0].ID())) {
		t.Errorf("members of the restored cluster: %s", all)
	}
	if n := got[*clientv3.GetResponse](t)(c.Client().Get(within(t, callTime), "k")).Count; n != 1 {
		t.Error("the data was not restored")
	}
	agree(t, c)
}

// TestBug26: a member of 3.4 ended, for ever, at a request that it does not know.
func TestBug26(t *testing.T) {
	t.Parallel()
	real := cluster.Etcd(t, "3.4")
	c := start(t, cluster.Options{Binaries: []cluster.Binary{cluster.Theseus(t), cluster.Theseus(t), real}, Args: []string{"--snapshot-count=200"}})
	cli := c.Client()
	fill(t, cli, "k", 300)
	for i := range c.Members[:2] { // each of ours leads, publishes, and starts again
		m := c.Members[i]
		lead := leader(t, c)
		if lead != i {
			_, _ = c.Members[lead].Client().MoveLeader(within(t, callTime), m.ID())
		}
		got[*clientv3.LeaseGrantResponse](t)(m.Client().Grant(within(t, callTime), 600))
		_, _ = m.Client().Downgrade(within(t, callTime), clientv3.DowngradeEnable, "3.3")
		_, _ = m.Client().Downgrade(within(t, callTime), clientv3.DowngradeCancel, "")
		m.Kill()
		m.Start()
		m.WaitHealthy()
		fill(t, cli, "more", 50)
	}
	old := c.Members[2]
	if !old.Running() {
		t.Fatalf("etcd 3.4 ended: %s", old.LogTail(5))
	}
	old.Kill() // what it has in its log it must be able to apply again
	old.Start()
	old.WaitHealthy()
	agree(t, c)
}
