package recovery_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// editInventory replaces text in the inventory, until the cluster writes it again.
func editInventory(t *testing.T, c *clusterops.Cluster, old, replacement string) {
	t.Helper()
	text, err := os.ReadFile(c.File)
	check(t, err)
	if !strings.Contains(string(text), old) {
		t.Fatalf("the inventory lacks %q:\n%s", old, text)
	}
	check(t, os.WriteFile(c.File, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600))
}

func startIDs(c *clusterops.Cluster) (ids []string) {
	for _, m := range c.Members {
		ids = append(ids, m.State().ID)
	}
	return ids
}

// The commands reach every host, but no client port.
func TestHealthyClusterThatCannotBeAsked(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{TLS: true, Auth: true, Inventory: withArchive})
	takeBackup(t, c)
	load, before := c.Load(), startIDs(c)
	wantRefusals := func() {
		t.Helper()
		c.Exits(3, "recover", "--yes", "--from", "m1")
		c.Exits(3, "restore", "--yes")
		c.WriteInventory()
	}

	stranger := cluster.NewAuthority(t)
	editInventory(t, c, `cacert: "`+c.CA.Path("ca.pem"), `cacert: "`+stranger.Path("ca.pem"))
	wantRefusals()

	for _, m := range c.Members { // a port that accepts connections and never responds
		address, _, _ := strings.Cut(strings.TrimPrefix(m.ClientURL(), "https://"), ":")
		silent, err := net.Listen("tcp", address+":0")
		check(t, err)
		t.Cleanup(func() { check(t, silent.Close()) })
		editInventory(t, c, m.ClientURL(), "https://"+silent.Addr().String())
	}
	c.Exits(3, "recover", "--yes", "--from", "m1")
	if after := startIDs(c); !slices.Equal(before, after) {
		t.Errorf("the members were restarted: %v, then %v", before, after)
	}
	load.Verify()
}

// loseHosts kills m2 and m3, and takes their hosts out of the inventory. The members that it returns can be started.
func loseHosts(c *clusterops.Cluster) (lost []*clusterops.Member) {
	for _, m := range c.Members[1:] {
		m.Kill()
		lost = append(lost, new(*m))
		m.Spec = host.Spec{Kind: "docker", Container: "theseus-no-such-" + filepath.Base(filepath.Dir(c.Dir)) + m.Name}
	}
	c.WriteInventory()
	return lost
}

func restoreHosts(c *clusterops.Cluster, lost []*clusterops.Member) {
	for _, m := range lost {
		c.Member(m.Name).Spec = m.Spec
	}
	c.WriteInventory()
}

func TestGoneMembersComeBack(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, step := range []string{"stop", "m1-activate"} {
		t.Run(step, func(t *testing.T) {
			if step != "stop" {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
			takeBackup(t, c)
			recoverAlone := []string{"recover", "--gone", "m2,m3"}
			lost := loseHosts(c)
			c.KillAfter(step, recoverAlone...)
			for _, m := range lost {
				m.Start()
			}
			put(t, c.Client(lost...), "key", "new")
			c.Exits(3, append(recoverAlone, "--yes")...)
			restoreHosts(c, lost)
			c.Healthy(all...)
			wantUndone(t, c)

			// This time they are gone again when the run resumes, and only the archive has their write.
			takeBackup(t, c)
			lost = loseHosts(c)
			c.KillAfter(step, recoverAlone...)
			for _, m := range lost {
				m.Start()
			}
			put(t, c.Client(lost...), "key", "archived")
			takeBackup(t, c, "--endpoints", lost[0].ClientURL())
			for _, m := range lost {
				m.Kill()
			}
			c.Exits(3, append(recoverAlone, "--yes")...)
			if !c.Member("m1").Running() {
				t.Error("the refusal has left m1 down")
			}
		})
	}
}

// The second operator has built new data when the first one recovers the cluster.
func TestSecondOperatorFindsARecoveredCluster(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{})
	c.Member("m2").Wipe()
	c.Member("m3").Wipe()
	state := filepath.Join(c.Dir, "upgrade-test")
	c.KillAfter("rebuild", "recover")
	check(t, os.Rename(state, state+".second"))
	c.MustRun("recover", "--yes", "--take-over")
	put(t, c.Client(), "key", "new")
	check(t, errors.Join(os.RemoveAll(state), os.Rename(state+".second", state)))
	before := startIDs(c)
	c.Exits(3, "recover", "--yes")
	if after := startIDs(c); !slices.Equal(before, after) {
		t.Errorf("the members were restarted: %v, then %v", before, after)
	}
	want(t, c.Client(), "key", "new")
}

// The members that were started empty have a longer log than the survivor, and the same terms or later ones.
func TestEmptyMembersOvertakeTheSurvivor(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for name, args := range map[string][]string{"logs overlap": nil, "after a snapshot": {"--snapshot-count", "10"}} {
		t.Run(name, func(t *testing.T) {
			if args != nil {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			c := clusterops.New(t, clusterops.Options{Binary: cluster.Etcd(t, "3.5"), Args: args})
			put(t, c.Client(), "key", "value")
			c.Healthy(all...)
			c.Member("m1").Kill()
			empty := c.Members[1:]
			for _, m := range empty {
				m.Wipe()
			}
			for round := range 2 {
				for _, m := range empty {
					m.Start()
				}
				client := c.Client(empty...)
				for i := range 20 {
					put(t, client, fmt.Sprint("other", round, i), "1")
				}
				for _, m := range empty {
					m.Kill()
				}
			}
			c.Exits(3, "recover", "--yes")
		})
	}
}

// m1 has lost its disk, and its --initial-cluster names only itself.
func TestRestoreAsksEveryMember(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Binary: cluster.Etcd(t, "3.5"), Inventory: withArchive})
	takeBackup(t, c)
	m1, others := c.Members[0], c.Members[1:]
	m1.Wipe()
	revision := put(t, c.Client(others...), "key", "new")
	m1.Spec.Command = append(m1.Spec.Command, "--initial-cluster=m1="+m1.PeerURL())
	c.WriteInventory()
	m1.Start()
	put(t, c.Client(m1), "stray", "1")
	c.Exits(3, "restore", "--yes")
	m1.Stop()
	c.Expect(0, fmt.Sprintf("serving, at revision %d", revision), "restore", "--exact", "--dry-run")
}

// m2 has been set up again with a program that is too old, or that does not say what it is.
func TestRecoverChecksThePrograms(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 2})
	m2, before := c.Member("m2"), c.Member("m1").State().ID
	m2.Wipe()
	flags := m2.Spec.Command[slices.Index(m2.Spec.Command, "serve")+1:]
	for program, text := range map[string]string{
		cluster.Etcd(t, "3.5").Path: "cannot open data of cluster version", "/bin/true": "could not verify",
	} {
		m2.Spec.Command = append([]string{program}, flags...)
		c.WriteInventory()
		c.Expect(3, text, "recover", "--yes")
	}
	if c.Member("m1").State().ID != before {
		t.Error("m1 was stopped")
	}
}

// The survivor's WAL is on another file system, so it is copied when its data is moved aside.
func TestRecoverCountsASeparateWAL(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 2})
	put(t, c.Client(), "key", "value")
	m1, small := c.Member("m1"), t.TempDir()
	if err := syscall.Mount("tmpfs", small, "tmpfs", 0, "size=175m,mode=700"); err != nil {
		cluster.Missing(t, "needs the right to mount")
	}
	t.Cleanup(func() { check(t, syscall.Unmount(small, syscall.MNT_DETACH)) })
	m1.Kill()
	c.Member("m2").Wipe()
	check(t, os.CopyFS(filepath.Join(small, "member", "snap"), os.DirFS(filepath.Join(m1.DataDir, "member", "snap"))))
	m1.Spec.Command = append(m1.Spec.Command, "--data-dir="+small,
		"--wal-dir="+filepath.Join(m1.DataDir, "member", "wal"))
	c.WriteInventory()
	c.Exits(3, "recover", "--yes")
	check(t, syscall.Mount("tmpfs", small, "tmpfs", syscall.MS_REMOUNT, "size=500m"))
	c.MustRun("recover", "--yes")
	want(t, c.Client(), "key", "value")
}

// abandon puts back the data of a restore that was killed between two swaps.
func TestAbandonBringsTheOldClusterBack(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
	takeBackup(t, c)
	put(t, c.Client(), "key", "after the backup")
	c.KillAfter("m2-activate", "restore", "--exact")
	c.MustRun("abandon", "--yes")
	c.Healthy(all...)
	want(t, c.Client(), "key", "after the backup")
	wantUndone(t, c)
}
