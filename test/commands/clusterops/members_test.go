package clusterops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestMain(m *testing.M) { cluster.RunParallel(m, 4) }

var three = []string{"m1", "m2", "m3"}

// setup is one way to run a cluster.
type setup struct {
	name, etcd string // without etcd, Theseus
	Options
	tier tier.Tier
}

func forEach(t *testing.T, setups []setup, test func(*testing.T, Options)) {
	t.Helper()
	t.Parallel()
	for _, s := range setups {
		t.Run(s.name, func(t *testing.T) {
			tier.Need(t, s.tier)
			t.Parallel()
			if s.etcd != "" {
				s.Binary = cluster.Etcd(t, s.etcd)
			}
			test(t, s.Options)
		})
	}
}

// keptAside fails unless the member's directory holds this many earlier databases.
func keptAside(t *testing.T, m *Member, want int) {
	t.Helper()
	if kept, _ := filepath.Glob(filepath.Join(m.DataDir, ".theseus-aside-*", "member", "snap", "db")); len(kept) != want {
		t.Errorf("%s has kept the databases %q, want %d", m.Name, kept, want)
	}
}

// TestEveryCommandKilled runs each command under load, and kills it at every step.
func TestEveryCommandKilled(t *testing.T) {
	tier.Need(t, tier.Long)
	secure := Options{TLS: true, Auth: true}
	forEach(t, []setup{
		{name: "docker", Options: Options{Docker: true}, tier: tier.Long},
		{name: "etcd 3.5", etcd: "3.5", tier: tier.Long},
		{name: "etcd 3.6 with TLS and auth", etcd: "3.6", Options: secure, tier: tier.Long},
	}, func(t *testing.T, o Options) {
		c := New(t, o)
		load := c.Load()

		leader := c.Leader()
		id := leader.ID()
		c.RunKilled("replace", leader.Name)
		c.Healthy(three...)
		if leader.ID() == id {
			t.Errorf("%s still has the ID %x", leader.Name, id)
		}
		keptAside(t, leader, 1)

		var starts []string
		for _, m := range c.Members {
			starts = append(starts, m.State().ID)
		}
		c.RunKilled("restart")
		c.Healthy(three...)
		for i, m := range c.Members {
			if m.State().ID == starts[i] {
				t.Errorf("%s was not restarted", m.Name)
			}
		}

		c.Define("m4")
		c.RunKilled("add", "m4")
		c.Healthy("m1", "m2", "m3", "m4")

		c.RunKilled("remove", "m4")
		c.Healthy(three...)
		if keptAside(t, c.Member("m4"), 1); c.Member("m4").Running() {
			t.Error("m4 is still running")
		}
		c.Forget("m4")
		load.Verify()
	})
}

// TestGrowAndShrink goes from one member to three and back, always removing the leader.
// TestEveryCommandKilled adds and removes a fourth.
func TestGrowAndShrink(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{{name: "theseus"}, {name: "etcd 3.6", etcd: "3.6"}}, func(t *testing.T, o Options) {
		o.Size = 1
		c := New(t, o)
		c.Exits(3, "replace", "m1", "--yes")
		names := slices.Clone(three)
		for _, name := range names[1:] {
			c.Define(name)
		}
		load := c.Load()
		for i, name := range names[1:] {
			c.MustRun("add", name, "--yes")
			c.Healthy(names[:i+2]...)
		}
		c.MustRun("add", "m3", "--yes")
		for len(names) > 1 {
			if len(names) == 2 {
				c.MustRun("replace", c.Leader().Name, "--yes")
			}
			name := c.Leader().Name
			c.MustRun("remove", name, "--yes")
			c.MustRun("remove", name, "--yes")
			c.Forget(name)
			names = slices.DeleteFunc(names, func(n string) bool { return n == name })
			c.Healthy(names...)
		}
		c.Exits(3, "remove", names[0], "--yes")
		c.Expect(0, "unavailable", "restart", "--yes")
		load.Verify()
	})
}

// TestReplaceBroken replaces a damaged member that has an alarm, and then a wiped one. The log is
// short, so the new members receive snapshots.
func TestReplaceBroken(t *testing.T) {
	forEach(t, []setup{
		{name: "theseus", Options: Options{Args: []string{"--snapshot-catchup-entries", "5"}}, tier: tier.Long},
		{name: "etcd 3.5", etcd: "3.5"},
		{name: "etcd 3.4", etcd: "3.4", tier: tier.Long},
		{name: "etcd 3.7", etcd: "3.7", tier: tier.Long},
	}, func(t *testing.T, o Options) {
		o.Args = append(o.Args, "--snapshot-count", "10")
		c := New(t, o)
		load := c.Load()
		c.must(cluster.Eventually(t, func(context.Context) error {
			if load.Acknowledged() < 50 {
				return errors.New("too few writes for a snapshot")
			}
			return nil
		}))
		c.MustRun("restart", "--yes") // etcd forgets the entries before its snapshot

		damaged := c.Member("m2")
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: damaged.ID(), Alarm: pb.AlarmType_CORRUPT}
		_, err := pb.NewMaintenanceClient(c.Client(c.Leader()).ActiveConnection()).Alarm(t.Context(), alarm)
		c.must(err)
		damaged.Kill()
		c.must(os.WriteFile(filepath.Join(damaged.DataDir, "member", "snap", "db"), []byte(strings.Repeat("damaged ", 4096)), 0o600))
		c.Expect(3, "without m3, 1 of 2 voters would be healthy", "replace", "m3", "--yes")
		c.Expect(0, "cleared alarm CORRUPT", "replace", "m2", "--yes")
		c.Healthy(three...)
		keptAside(t, damaged, 1)
		if log := damaged.Log(); !regexp.MustCompile(`appl(ied|ying) (incoming )?(Raft )?snapshot`).MatchString(log) {
			t.Errorf("m2 did not catch up from a snapshot:\n%s", log)
		}

		wiped := c.Leader()
		wiped.Wipe()
		c.Expect(3, "has no data", "restart", "--yes")
		if o.Binary.Path == "" {
			wiped.Start() // Theseus stays up, blocked from starting
		}
		c.MustRun("replace", wiped.Name, "--yes")
		c.Healthy(three...)
		load.Verify()
	})
}

// TestMove moves a healthy leader, and then a member whose host is gone.
func TestMove(t *testing.T) {
	tier.Need(t, tier.Long)
	forEach(t, []setup{{name: "theseus"}, {name: "etcd 3.5 with auth", etcd: "3.5", Options: Options{Auth: true}}}, func(t *testing.T, o Options) {
		c := New(t, o)
		load := c.Load()
		old := c.Leader()
		c.Define(old.Name)
		var plan frame.Plan
		c.must(json.Unmarshal([]byte(c.MustRun("replace", old.Name, "--dry-run", "-o", "json").Stdout), &plan))
		if last := plan.Steps[len(plan.Steps)-1]; last.Kind != "remove" {
			t.Errorf("the last step is %s, want the removal of the old member", last.ID)
		}
		c.RunKilled("replace", old.Name)
		c.Healthy(three...)

		gone := c.Leader() // so the command begins during an election
		gone.Wipe()
		c.Define(gone.Name)
		c.MustRun("replace", gone.Name, "--yes")
		c.Healthy(three...)
		load.Verify()
	})
}

// TestUnfinishedRun interrupts a replacement, and checks what may follow.
func TestUnfinishedRun(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	m2, m3 := c.Member("m2"), c.Member("m3")
	start := m2.State().ID
	c.Exits(3, "replace", "m2")
	c.KillAfter("prepare", "replace", "m2")
	c.Exits(3, "remove", "m3", "--yes")
	c.Expect(0, "(done)", "replace", "m2", "--dry-run")

	m3.Kill()
	c.Exits(3, "replace", "m2", "--yes")
	if m2.State().ID != start {
		t.Fatal("m2 was stopped while m3 was down")
	}
	m3.Start()
	c.Healthy(three...)

	c.KillAfter("add-learner", "replace", "m2")
	c.Exits(3, "abandon")
	c.MustRun("abandon", "--yes")
	c.Exits(3, "replace", "m2", "--yes")
	c.Define("m4")
	c.Exits(3, "add", "m4", "--yes")
	c.Forget("m4")
	c.Expect(0, "remove-orphan", "add", "m2", "--yes")
	c.Healthy(three...)

	id := m3.ID()
	m3.Kill()
	c.Forget("m3")
	c.MustRun("remove", hexid.Text(id), "--yes")
	c.Healthy("m1", "m2")
	m2.Kill()
	c.Exits(3, "replace", "m2", "--yes")
}

// TestStaleResume changes the cluster or a definition behind an interrupted run.
func TestStaleResume(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Size: 1})
	m2 := c.Define("m2")
	good := m2.Spec.Command
	useDir := func(dir string) {
		m2.Spec.Command = slices.Concat(good, []string{"--data-dir", dir})
		c.WriteInventory()
	}
	useDir(c.Member("m1").DataDir)
	c.Exits(3, "add", "m2", "--yes")

	// With an empty directory, its flags would start a second cluster.
	useDir(m2.DataDir)
	c.KillAfter("install", "add", "m2")
	useDir(m2.DataDir + "-other")
	c.Exits(3, "add", "m2", "--yes")
	useDir(m2.DataDir)
	c.MustRun("add", "m2", "--yes")

	// Another operator, with a state directory of their own, adds the removed member again.
	c.KillAfter("stop", "remove", "m2")
	stale := c.journalDir() + "-stale"
	c.must(os.Rename(c.journalDir(), stale))
	c.MustRun("add", "m2", "--yes")
	c.must(errors.Join(os.RemoveAll(c.journalDir()), os.Rename(stale, c.journalDir())))
	start := m2.State().ID
	c.Exits(3, "remove", "m2", "--yes")
	c.dropResult("4-m2-stop")
	c.Exits(3, "remove", "m2", "--yes")
	if m2.State().ID != start {
		t.Fatal("the new m2 was stopped")
	}
	c.MustRun("abandon", "--yes")

	// The founder sees its own removal. Its unit starts again, as after a reboot.
	m1 := c.Member("m1")
	m1.Stop() // this records that it has had a peer
	m1.Start()
	c.Healthy("m1", "m2")
	c.MustRun("remove", "m1", "--yes")
	m1.Start()
	c.must(cluster.Eventually(t, func(ctx context.Context) error {
		body, err := m1.get(ctx, "/health")
		if strings.Contains(body, `"health":"true"`) {
			t.Fatal("the removed m1 has started a second cluster")
		}
		if err == nil && !strings.Contains(body, "birth record") && !strings.Contains(body, "lost") {
			err = errors.New(body)
		}
		return err
	}))
}

func TestAnotherCluster(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, other := New(t, Options{Size: 1}), New(t, Options{Size: 1})
	stranger := *other.Members[0]
	stranger.Name = "m2"
	c.Members = append(c.Members, &stranger)
	c.WriteInventory()
	for _, command := range []string{"add", "replace", "remove", "restart"} {
		c.Exits(3, command, "m2", "--yes")
	}
	other.Healthy("m1")
}

// TestRestartStopsAtFailure restarts with a flag that the first member rejects.
func TestRestartStopsAtFailure(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{})
	leader := c.Leader()
	start := leader.State().ID
	broken := c.Members[slices.IndexFunc(c.Members, func(m *Member) bool { return m != leader })]
	// The process executor knows its own start whatever the command line says now.
	good := broken.Spec.Command
	with := func(flags ...string) {
		broken.Spec.Command = slices.Concat(good, flags)
		c.WriteInventory()
	}
	with("--force-new-cluster")
	c.Expect(3, "force-new-cluster", "restart", "--yes")
	with("--cert-file", "missing.pem")
	c.Expect(1, "log:", "restart", "--yes")
	if leader.State().ID != start {
		t.Error("the leader was restarted after another member had failed")
	}
	with()
	c.MustRun("restart", "--yes")
	c.Healthy(three...)
}

// TestRestartWithNewCertificates lets the certificates expire, and replaces them and their CA on
// disk. etcd reads a CA only when it starts, so no member accepts the tool until it is restarted.
func TestRestartWithNewCertificates(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5"), TLS: true})
	load := c.Load()
	load.Stop()
	install := func(ca *cluster.Authority) {
		for _, m := range c.Members {
			ca.Issue(m.address, m.Name, 4, m.address, "127.0.0.1")
		}
	}
	c.CA.NotAfter = time.Now().Add(-time.Minute)
	install(c.CA)
	c.Exits(3, "remove", "m1", "--yes")

	fresh := cluster.NewAuthority(t)
	install(fresh)
	fresh.Issue("client", "root", 5)
	files, err := os.ReadDir(fresh.Path(""))
	c.must(err)
	for _, f := range files {
		c.must(os.Rename(fresh.Path(f.Name()), c.CA.Path(f.Name())))
	}
	c.Expect(3, "--without-quorum", "restart", "--yes")
	c.MustRun("restart", "--without-quorum", "--yes")
	c.Healthy(three...)
	load.Verify()
}

// TestDuringPinnedUpgrade changes members while an upgrade from etcd waits for `finish`, and then
// rolls that upgrade back.
func TestDuringPinnedUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5"),
		Inventory: fmt.Sprintf("backup: {archive: \"dir:backups\"}\ntarget: {binary: %q}\n", cluster.Theseus(t).Path)})
	load := c.Load()
	upgrade := func(command string) {
		t.Helper()
		if r := c.Theseus("upgrade", command, "--yes"); r.Code != 0 {
			t.Fatalf("upgrade %s: exit code %d", command, r.Code)
		}
	}
	upgrade("apply")
	c.Member("m2").Wipe()
	c.MustRun("replace", "m2", "--yes")
	c.MustRun("restart", "--yes")
	c.Define("m4")
	c.MustRun("add", "m4", "--yes") // it runs etcd 3.5, so it joins only if the pin holds
	c.MustRun("remove", "m3", "--yes")
	c.Forget("m3")
	upgrade("rollback")
	c.Healthy("m1", "m2", "m4")
	if body, err := c.Member("m2").get(t.Context(), "/version"); err != nil || strings.Contains(body, "theseus") {
		t.Errorf("m2 reports %s, %v after the rollback; want etcd", body, err)
	}
	load.Verify()
}

// TestBeforeLearners checks what works on a release that has no learners.
func TestBeforeLearners(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.3")})
	load := c.Load()
	c.Exits(3, "replace", "m2", "--yes")
	c.MustRun("restart", "--yes")
	c.MustRun("remove", "m3", "--yes")
	c.Forget("m3")
	c.Healthy("m1", "m2")
	load.Verify()
}

// TestLoginRejected checks that no member is stopped for a change that the login may not make.
func TestLoginRejected(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Auth: true})
	client := c.Client()
	_, err := client.UserAdd(t.Context(), "reader", rootPassword)
	c.must(err)
	c.must(os.WriteFile(filepath.Join(c.Dir, "wrong"), []byte("wrong"), 0o600))
	c.login = false
	for _, auth := range []string{"{user: root, passwordFile: wrong}", "{user: reader, passwordFile: password}"} {
		c.o.Inventory = "auth: " + auth + "\n"
		c.WriteInventory()
		c.Exits(3, "replace", "m2", "--yes")
	}
	c.login = true
	c.Healthy(three...)
}
