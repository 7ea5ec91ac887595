package clusterops

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/top"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const betweenSites = 100 * time.Millisecond

// twoSites starts the main site of a cluster that has room for some standbys.
func twoSites(t testing.TB, o Options, standbys int) (*Cluster, *Link) {
	t.Helper()
	o.Link, o.Args = NewLink(betweenSites), []string{"--max-learners", strconv.Itoa(standbys + 1)}
	return New(t, o), o.Link
}

func (c *Cluster) defineStandby(name string) *Member {
	m := c.Define(name)
	m.Standby = true
	c.WriteInventory()
	return m
}

// row returns what top shows of a member.
func (c *Cluster) row(name string) (row top.Member) {
	c.t.Helper()
	var status top.Cluster
	c.must(json.Unmarshal([]byte(c.Theseus("top", "--once", "-o", "json").Stdout), &status))
	if i := slices.IndexFunc(status.Members, func(m top.Member) bool { return m.Name == name }); i >= 0 {
		row = status.Members[i]
	}
	return row
}

// expectLearners checks the member list of m1.
func (c *Cluster) expectLearners(want ...string) {
	c.t.Helper()
	list, err := c.Client(c.Member("m1")).MemberList(c.t.Context())
	c.must(err)
	var got []string
	for _, m := range list.Members {
		if m.IsLearner {
			got = append(got, m.Name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) || len(list.Members) != len(c.Members) {
		c.t.Fatalf("the learners are %q of %d members, want %q of %d", got, len(list.Members), want, len(c.Members))
	}
}

// awaitWrites waits for n more acknowledged writes.
func (l *Load) awaitWrites(n int) {
	l.c.t.Helper()
	want := l.Acknowledged() + n
	l.c.must(cluster.Eventually(l.c.t, func(context.Context) error {
		if got := l.Acknowledged(); got < want {
			return fmt.Errorf("%d writes were acknowledged, want %d", got, want)
		}
		return nil
	}))
}

// awaitCopy stops the load, and waits until a standby has all its writes.
func (l *Load) awaitCopy(standby string) {
	l.c.t.Helper()
	l.Stop()
	l.c.must(cluster.Eventually(l.c.t, func(context.Context) error {
		if row := l.c.row(standby); row.Lag != 0 {
			return fmt.Errorf("%s has a lag of %d", standby, row.Lag)
		}
		return nil
	}))
}

// loseMainSite kills the voters, and takes them out of the inventory.
func (c *Cluster) loseMainSite() {
	for _, name := range three {
		c.Member(name).Kill()
		c.Forget(name)
	}
}

// TestStandby follows a standby from its addition until it has become the cluster.
func TestStandby(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, link := twoSites(t, Options{}, 1)
	load := c.Load()
	c.Define("s1")
	c.Exits(command.CodeBlocked, "add", "s1", "--standby", "--yes")
	c.Member("s1").Standby = true
	c.WriteInventory()
	c.MustRun("add", "s1", "--standby", "--yes")
	c.MustRun("add", "s1", "--yes")
	c.expectLearners("s1")
	load.awaitCopy("s1")

	link.Hold() // for good
	copied, err := c.Member("s1").status(t.Context())
	c.must(err)
	unreplicated := c.mainSiteLoad()
	unreplicated.awaitWrites(20)
	unreplicated.Stop()
	if row := c.row("s1"); !row.Standby || row.Lag < 20 {
		t.Errorf("top shows %+v, want a standby that lacks 20 writes", row)
	}

	c.loseMainSite()
	loss := fmt.Sprintf("writes after revision %d,", copied.Header.Revision)
	c.Expect(0, loss, "recover", "--gone", "m1,m2,m3", "--yes")
	c.Healthy("s1")
	load.Verify()
}

// mainSiteLoad is Load without the standbys.
func (c *Cluster) mainSiteLoad() *Load {
	all := c.Members
	defer func() { c.Members = all }()
	c.Members = slices.DeleteFunc(slices.Clone(all), func(m *Member) bool { return m.Standby })
	return c.Load()
}

// TestStandbys adds and replaces members beside two standbys, with authentication and under load.
func TestStandbys(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, link := twoSites(t, Options{Auth: true}, 2)
	load := c.Load()
	c.defineStandby("s1")
	c.RunKilled("add", "s1", "--standby")
	c.defineStandby("s2")
	c.MustRun("add", "s2", "--standby", "--yes")
	c.defineStandby("s3")
	c.Exits(command.CodeBlocked, "add", "s3", "--standby", "--yes")
	c.Forget("s3")
	if top := c.Theseus("top", "--once"); top.Code != 0 || strings.Count(top.Stdout, " standby ") != 2 {
		t.Error("top does not show a healthy cluster with two standbys")
	}

	release := link.Hold()
	c.Member("m2").Wipe()
	c.MustRun("replace", "m2", "--yes")
	release()
	c.Member("s2").Wipe()
	c.MustRun("replace", "s2", "--yes")
	c.expectLearners("s1", "s2")
	c.Forget("s1")
	c.Forget("s2")
	load.Verify()
}

// TestStandbyKeepsItsRole restarts and recovers a cluster with authentication, first with its main site.
func TestStandbyKeepsItsRole(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, _ := twoSites(t, Options{Auth: true}, 1)
	load := c.Load()
	c.defineStandby("s1")
	c.MustRun("add", "s1", "--standby", "--yes")
	c.MustRun("restart", "m1", "s1", "--yes")

	load.awaitCopy("s1")
	c.Member("m2").Wipe()
	c.Member("m3").Wipe()
	c.MustRun("recover", "--yes")
	c.expectLearners("s1")

	c.loseMainSite()
	c.MustRun("recover", "--gone", "m1,m2,m3", "--yes")
	c.Healthy("s1")
	load.Verify()
	c.Exits(command.CodeBlocked, "replace", "s1", "--yes")
}

// TestStandbyUpgrade upgrades etcd with a standby, and rolls back once --leader-priority has been removed.
func TestStandbyUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	inventory := fmt.Sprintf("backup: {archive: %q}\ntarget: {binary: %q}\n", "dir:"+t.TempDir(), cluster.Theseus(t).Path)
	c, _ := twoSites(t, Options{Binary: cluster.Etcd(t, "3.6"), Auth: true, Inventory: inventory}, 1)
	load := c.Load()
	c.defineStandby("s1")
	c.MustRun("add", "s1", "--standby", "--yes")
	upgrade := func(code int, text string, args ...string) {
		t.Helper()
		r := c.Theseus(append([]string{"upgrade"}, args...)...)
		if r.Code != code || !strings.Contains(r.Stdout+r.Stderr, text) {
			t.Fatalf("upgrade %s: exit code %d, want %d and the text %q", args[0], r.Code, code, text)
		}
	}
	upgrade(0, "standby", "check")
	upgrade(0, "", "apply", "--yes")
	c.expectLearners("s1")

	m2 := c.Member("m2")
	plain, before := m2.Spec.Command, m2.State().ID
	m2.Spec.Command = append(slices.Clone(plain), "--leader-priority=5")
	c.WriteInventory()
	upgrade(command.CodeBlocked, "--leader-priority", "rollback", "--yes")
	if m2.State().ID != before {
		t.Fatal("the refused rollback has stopped m2")
	}
	m2.Spec.Command = plain
	c.WriteInventory()
	upgrade(0, "", "rollback", "--yes")
	c.expectLearners("s1")
	c.Forget("s1")
	load.Verify()
}

// BenchmarkStandbyLatency compares the median write latency at the main site with and without two standbys.
// The two clusters take turns, one write each.
func BenchmarkStandbyLatency(b *testing.B) {
	var clients [2]*clientv3.Client
	for i, standbys := range [][]string{nil, {"s1", "s2"}} {
		c, _ := twoSites(b, Options{}, 2)
		for _, name := range standbys {
			c.defineStandby(name)
			c.MustRun("add", name, "--standby", "--yes")
		}
		clients[i] = c.Client(c.Leader())
	}
	var took [2][]time.Duration
	for b.Loop() {
		for i, client := range clients {
			began := time.Now()
			if _, err := client.Put(b.Context(), "key", "value"); err != nil {
				b.Fatal(err)
			}
			took[i] = append(took[i], time.Since(began))
		}
	}
	median := func(all []time.Duration) float64 {
		slices.Sort(all)
		return float64(all[len(all)/2].Microseconds())
	}
	b.ReportMetric(median(took[0]), "µs-without")
	b.ReportMetric(median(took[1]), "µs-with")
	b.ReportMetric(median(took[1])/median(took[0]), "with/without")
}
