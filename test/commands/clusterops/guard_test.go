package clusterops

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// starts returns the ID of each member's current start.
func (c *Cluster) starts() (ids []string) {
	for _, m := range c.Members {
		ids = append(ids, m.State().ID)
	}
	return ids
}

// refuses expects a refusal that stops no member.
func (c *Cluster) refuses(text string, args ...string) {
	c.t.Helper()
	before := c.starts()
	c.Expect(3, text, append(args, "--yes")...)
	if after := c.starts(); !slices.Equal(before, after) {
		c.t.Fatalf("the members' starts were %q and are %q", before, after)
	}
}

// addFlags changes a member's definition, but not its process.
func (m *Member) addFlags(flags ...string) {
	m.Spec.Command = slices.Concat(m.Spec.Command, flags)
	m.c.WriteInventory()
}

// switchTo restarts a member that runs etcd with another program.
func (m *Member) switchTo(b cluster.Binary) {
	m.Stop()
	m.Spec.Command = slices.Concat([]string{b.Path}, b.Args, m.Spec.Command[1:])
	m.c.WriteInventory()
	m.Start()
}

func (c *Cluster) pinned() bool {
	c.t.Helper()
	lease, err := c.Client(c.Leader()).TimeToLive(c.t.Context(), version.HoldLease)
	c.must(err)
	return lease.TTL > 0
}

func TestSharedWAL(t *testing.T) {
	t.Parallel()
	wal := filepath.Join(t.TempDir(), "wal")
	c := New(t, Options{Size: 1, Args: []string{"--wal-dir", wal}})
	c.Define("m2")
	c.refuses("another process uses its data", "add", "m2")
	if files, _ := filepath.Glob(filepath.Join(wal, "*.wal")); len(files) == 0 {
		t.Error("the WAL of m1 has been moved")
	}
}

// TestLastEtcdMember replaces and then removes the member that keeps the cluster version at 3.5.
func TestLastEtcdMember(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 2, Binary: cluster.Etcd(t, "3.5")})
	m1 := c.Member("m1")
	m1.switchTo(cluster.Theseus(t))
	c.Healthy("m1", "m2")

	c.KillAfter("-remove", "replace", "m2")
	if !c.pinned() {
		t.Fatal("the version is not pinned while the last etcd member is away")
	}
	c.MustRun("replace", "m2", "--yes")
	c.Healthy("m1", "m2")
	if c.pinned() {
		t.Error("the pin has outlived the replacement")
	}

	c.MustRun("remove", "m2", "--yes")
	if body, err := m1.get(t.Context(), "/version"); !c.pinned() || !strings.Contains(body, `"etcdcluster":"3.5.0"`) {
		t.Errorf("m1 reports %s, %v; want a pin at 3.5", body, err)
	}
}

// TestLearnerWithOtherData has keys that `etcdctl migrate` wrote to the database, and not to the log.
func TestLearnerWithOtherData(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Etcd(t, "3.4")
	c := New(t, Options{Size: 1, Binary: etcd, Args: []string{"--enable-v2"}})
	m1 := c.Member("m1")
	for _, key := range []string{"old", "commits-old"} {
		url := m1.ClientURL() + "/v2/keys/" + key + "?value=v"
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, nil)
		c.must(err)
		response, err := http.DefaultClient.Do(request)
		c.must(err)
		c.must(response.Body.Close())
	}
	m1.Stop()
	migrate := exec.Command(filepath.Join(filepath.Dir(etcd.Path), "etcdctl"), "migrate", "--data-dir", m1.DataDir)
	migrate.Env = append(os.Environ(), "ETCDCTL_API=3")
	if out, err := migrate.CombinedOutput(); err != nil {
		t.Fatalf("migrate: %v\n%s", err, out)
	}
	m1.Start()
	c.Healthy("m1")

	c.Define("m2")
	c.Exits(3, "add", "m2", "--yes")
	c.Exits(3, "add", "m2", "--yes")
	list, err := c.Client(m1).MemberList(t.Context())
	c.must(err)
	for _, m := range list.Members {
		if m.Name != "m1" && !m.IsLearner {
			t.Fatalf("%s is a voter", m.Name)
		}
	}
	c.MustRun("abandon", "--yes")
	c.MustRun("remove", "m2", "--yes")
	c.Healthy("m1")

	// The manual's remedy.
	m1.addFlags("--snapshot-count", "2")
	c.MustRun("restart", "m1", "--yes")
	c.MustRun("restart", "m1", "--yes")
	c.MustRun("add", "m2", "--yes")
	c.Healthy("m1", "m2")
}

// TestLastEtcdMemberCorrupt needs a pin during an alarm, when no lease is granted.
func TestLastEtcdMemberCorrupt(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5")})
	for _, m := range c.Members[:2] {
		m.switchTo(cluster.Theseus(t))
		c.Healthy(three...)
	}
	alarm := &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: c.Member("m3").ID(), Alarm: pb.AlarmType_CORRUPT,
	}
	_, err := pb.NewMaintenanceClient(c.Client(c.Leader()).ActiveConnection()).Alarm(t.Context(), alarm)
	c.must(err)
	c.KillAfter("-pin", "replace", "m3")
	c.MustRun("replace", "m3", "--yes")
	c.Healthy(three...)
	if c.pinned() {
		t.Error("the pin has outlived the replacement")
	}
}

// TestPeerTLS turns peer TLS on in the definitions of running members, and then follows the advice.
func TestPeerTLS(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	ca := cluster.NewAuthority(t)
	plain, secure := map[*Member][]string{}, map[*Member][]string{}
	url := func(m *Member) string { return strings.Replace(m.PeerURL(), "http:", "https:", 1) }
	for _, m := range c.Members {
		ca.Issue(m.Name, m.Name, 3, m.address, "127.0.0.1")
		plain[m] = slices.Concat(m.Spec.Command, []string{"--peer-cert-file", ca.Path(m.Name + ".pem"),
			"--peer-key-file", ca.Path(m.Name + ".key"), "--peer-trusted-ca-file", ca.Path("ca.pem"), "--peer-client-cert-auth"})
		secure[m] = slices.Concat(plain[m], []string{"--listen-peer-urls", url(m), "--initial-advertise-peer-urls", url(m)})
		m.Spec.Command = secure[m]
	}
	c.WriteInventory()
	c.refuses("use theseus cluster tls enable", "restart")
	c.refuses("", "replace", "m1")

	for _, m := range c.Members {
		m.Spec.Command = plain[m]
	}
	c.WriteInventory()
	c.MustRun("restart", "--yes")
	for _, m := range c.Members {
		m.Spec.Command = secure[m]
		c.WriteInventory()
		c.MustRun("replace", m.Name, "--yes")
	}
	c.Healthy(three...)
}

// TestStoppedMemberComesBack ends runs in different ways after they have stopped a member.
func TestStoppedMemberComesBack(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	m2 := c.Member("m2")
	id, good := m2.ID(), m2.Spec.Command
	for _, command := range []string{"restart", "replace", "remove"} {
		c.KillAfter("m2-stop", command, "m2")
		c.MustRun("abandon", "--yes")
		c.Healthy(three...)
	}

	c.KillAfter("m2-stop", "replace", "m2")
	m2.addFlags("--initial-advertise-peer-urls", "http://"+m2.address+":2390")
	c.Exits(3, "replace", "m2", "--yes")
	c.Healthy(three...)
	if m2.ID() != id {
		t.Error("m2 was replaced")
	}

	m2.Spec.Command = good
	m2.addFlags("--no-such-flag")
	c.refuses("no-such-flag", "replace", "m2")
}

// The copy has new file times, so only the revision shows that it is old.
func TestStartStopsAMemberThatServesAnOlderCopy(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 1})
	m, early := c.Member("m1"), t.TempDir()
	m.Stop()
	c.must(os.CopyFS(early, os.DirFS(m.DataDir)))
	m.Start()
	c.Healthy("m1")
	c.putKeys(m, "late", 3)
	c.MustRun("stop", "--yes")
	c.must(os.Rename(m.DataDir, m.DataDir+".right"))
	c.must(os.CopyFS(m.DataDir, os.DirFS(early)))
	c.Expect(1, "the members are stopped again", "start", "--yes")
	if m.Running() {
		t.Fatal("m1 still serves the copy")
	}
	c.must(os.RemoveAll(m.DataDir))
	c.must(os.Rename(m.DataDir+".right", m.DataDir))
	c.Expect(0, "verified", "start", "--yes")
}

// TestPlanOutOfDate resumes the removal of a dead member that has come back.
func TestPlanOutOfDate(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	m3 := c.Member("m3")
	m3.Kill()
	c.KillAfter("check", "remove", "m3")
	m3.Start()
	c.Healthy(three...)
	c.Exits(3, "remove", "m3")
	c.Healthy(three...)
	c.Expect(0, "move-leader", "remove", "m3", "--yes")
	c.Healthy("m1", "m2")
}

// TestAddComparesPages has more keys than one page, and a learner that needs a token.
func TestAddComparesPages(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{
		{name: "theseus with a login", Options: Options{Auth: true}, tier: tier.Long},
		{name: "etcd 3.4 with a login", etcd: "3.4", Options: Options{Auth: true}, tier: tier.Long},
		{name: "etcd 3.7 with a login", etcd: "3.7", Options: Options{Auth: true}, tier: tier.Long},
	}, func(t *testing.T, o Options) {
		o.Size = 1
		c := New(t, o)
		client := c.Client()
		for i := range 20 {
			var puts []clientv3.Op
			for k := range 100 {
				puts = append(puts, clientv3.OpPut(fmt.Sprint("key", i, "/", k), "v"))
			}
			r, err := client.Txn(t.Context()).Then(puts...).Commit()
			c.must(err)
			_, err = client.Compact(t.Context(), r.Header.Revision)
			c.must(err)
		}
		c.Define("m2")
		c.MustRun("add", "m2", "--yes")
		_, err := client.Put(t.Context(), "next", "v") // etcd 3.4 gives Healthy no hash of the compacted revision
		c.must(err)
		c.Healthy("m1", "m2")
	})
}
