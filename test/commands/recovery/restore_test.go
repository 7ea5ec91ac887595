package recovery_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/storage/timeline"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/archivetest"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const withArchive = "backup: {archive: \"dir:archive\"}\n"

// backupCommand prepares `theseus backup VERB` for the cluster's archive.
func backupCommand(t *testing.T, c *clusterops.Cluster, verb string, more ...string) *exec.Cmd {
	endpoints := []string{c.Members[0].ClientURL()}
	if verb == "run" {
		for _, m := range c.Members[1:] {
			endpoints = append(endpoints, m.ClientURL())
		}
	}
	args := []string{"backup", verb, "--archive", "archive", "--cluster", "test", "--endpoints", strings.Join(endpoints, ",")}
	if c.CA != nil {
		args = append(args, "--cacert", c.CA.Path("ca.pem"), "--cert", c.CA.Path("client.pem"), "--key", c.CA.Path("client.key"),
			"--user", "root", "--password-file", "password")
	}
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, append(args, more...)...)
	cmd.Dir = c.Dir
	return cmd
}

func takeBackup(t *testing.T, c *clusterops.Cluster, more ...string) {
	t.Helper()
	if out, err := backupCommand(t, c, "take", more...).CombinedOutput(); err != nil {
		t.Fatalf("backup take: %v\n%s", err, out)
	}
}

// runBackup starts `backup run`, and returns a function that waits until the archive covers a point.
func runBackup(t *testing.T, c *clusterops.Cluster) (await func(backup.Point)) {
	var output strings.Builder
	cmd := backupCommand(t, c, "run")
	cmd.Stdout, cmd.Stderr = &output, &output
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test's context has killed it
		t.Logf("backup run:\n%s", &output)
	})
	await = func(p backup.Point) {
		t.Helper()
		check(t, cluster.Eventually(t, func(ctx context.Context) error {
			_, err := backup.Locate(ctx, "dir:"+filepath.Join(c.Dir, "archive"), "test", p)
			return err
		}))
	}
	await(backup.Point{})
	return await
}

func TestRestore(t *testing.T) {
	t.Parallel()
	for _, s := range setups {
		if s.docker || s.killed {
			s.full = true // TestRecover rebuilds a cluster in these setups
		}
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{Inventory: withArchive})
			client := c.Client()
			put(t, client, "key", "good")
			await := runBackup(t, c)
			taken := time.Now()
			before := c.Load()
			before.Stop()
			await(backup.Point{Revision: put(t, client, "archived", "1")})
			c.Load() // writes on through the restore
			// A manifest's time has whole seconds, so the archive covers no time in the second after it.
			time.Sleep(time.Until(taken.Add(time.Second)))
			at := time.Now()
			seen := put(t, client, "key", "bad")
			await(backup.Point{Time: at})
			await(backup.Point{Revision: seen})
			plan := c.MustRun("restore", "--at", at.Format(time.RFC3339Nano), "--dry-run").Stdout
			if strings.Contains(plan, "newer data") {
				t.Errorf("the plan warns of the changes that it was asked to undo:\n%s", plan)
			}

			s.run(c, "restore", "--at", at.Format(time.RFC3339Nano))
			c.Healthy(all...)
			before.Verify()
			want(t, client, "key", "good") // the old client logs in again by itself
			want(t, client, "archived", "1")
			wantBump(t, client, seen)
			wantNoCopies(t, c)

			// The backup has carried on: its newest point is in the new history. A write before its new full
			// backup has no point of its own.
			check(t, cluster.Eventually(t, func(ctx context.Context) error {
				newest, err := backup.Locate(ctx, "dir:"+filepath.Join(c.Dir, "archive"), "test", backup.Point{})
				if err == nil && newest.Revision < replica.RevisionGap {
					return errors.New("the archive still ends in the old history")
				}
				return err
			}))
			await(backup.Point{Revision: put(t, client, "key", "later")})
			entry, _, err := archivetest.Get(t.Context(), "dir:"+filepath.Join(c.Dir, "archive"), "test", []byte("key"), backup.Point{})
			if err != nil || string(entry.Value) != "later" {
				t.Errorf("the archive has %+v, %v", entry, err)
			}
		})
	}
}

func TestArchiveIsNewerThanTheSurvivor(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
	await := runBackup(t, c)
	c.Member("m1").Kill()
	seen := put(t, c.Client(), "missed", "1")
	await(backup.Point{Revision: seen})
	c.Member("m2").Wipe()
	c.Member("m3").Wipe()
	c.Exits(3, "recover", "--yes")
	c.Expect(3, "--exact", "recover", "--from", "m1", "--yes")
	c.Expect(0, "missed", "recover", "--from", "m1", "--exact", "--dry-run")
	c.MustRun("restore", "--yes")
	c.Healthy(all...)
	want(t, c.Client(), "missed", "1")
	wantBump(t, c.Client(), seen)
}

func TestRestoreEncryptedArchiveAfterLosingAllDisks(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
	identity, err := age.GenerateHybridIdentity()
	check(t, err)
	check(t, os.WriteFile(filepath.Join(c.Dir, "key"), []byte(identity.String()), 0o600))
	revision := put(t, c.Client(), "key", "value")
	c.Healthy(all...)
	takeBackup(t, c, "--encrypt-to", identity.Recipient().String())
	for _, m := range c.Members {
		m.Wipe()
	}
	c.Exits(3, "recover", "--yes")
	c.Expect(1, "identity", "restore", "--yes")
	c.Exits(1, "restore", "--yes", "--identity", "key", "--revision", "999")
	c.Expect(2, "--at is empty", "restore", "--yes", "--at", "")
	c.MustRun("restore", "--yes", "--identity", "key", "--revision", strconv.FormatInt(revision, 10))
	c.Healthy(all...)
	want(t, c.Client(), "key", "value")
	// An earlier restore of this backup would have left no trace, so only the clock can put this one above it.
	if got, err := c.Client().Get(t.Context(), "key"); err != nil || got.Header.RaftTerm < timeline.ClockTerm(time.Now()) {
		t.Errorf("the term does not follow the clock: %v, %v", got, err)
	}
}

func TestInterruptedRestoreKeepsLaterWrites(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Inventory: withArchive})
	takeBackup(t, c)
	kill := func() {
		for _, m := range c.Members {
			m.Kill()
		}
	}
	for _, step := range []string{"rebuild", "m1-activate"} {
		kill()
		c.KillAfter(step, "restore", "--revision", "1")
		for _, m := range c.Members[1:] {
			m.Start()
		}
		put(t, c.Client(c.Members[1:]...), "key", step)
		c.Exits(3, "restore", "--revision", "1", "--yes")
		wantUndone(t, c)
	}
	c.Member("m1").Start()
	c.Healthy(all...)
	want(t, c.Client(), "key", "m1-activate")
}

func TestRestoreKeepsALaterUser(t *testing.T) {
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, Inventory: withArchive})
	takeBackup(t, c)
	_, err := c.Client().UserAdd(t.Context(), "ann", "password")
	check(t, err)
	c.Member("m1").Kill()
	c.Expect(3, "m1 has newer data than the archive", "restore", "--yes")
}

func TestRestoreWithAnOlderPasswordKeepsThePin(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, TLS: true, Auth: true, Inventory: withArchive})
	client, ctx := c.Client(), t.Context()
	takeBackup(t, c)
	_, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: version.HoldTTL(time.Now(), 0)})
	check(t, err)
	_, err = client.UserChangePassword(ctx, "root", "changed")
	check(t, errors.Join(err, os.WriteFile(filepath.Join(c.Dir, "password"), []byte("changed"), 0o600)))
	c.MustRun("restore", "--dry-run")
	c.Exits(4, "restore", "--yes")
	c.Healthy("m1") // with the first password
	if pin, err := c.Client().TimeToLive(ctx, version.HoldLease); err != nil || pin.TTL <= 0 {
		t.Errorf("the version pin: %+v, %v", pin, err)
	}
}

func TestSecondRestoreOfADeadMemberReusesNoRevision(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1, Inventory: withArchive})
	takeBackup(t, c)
	c.MustRun("restore", "--yes")
	seen := put(t, c.Client(), "key", "value")
	m := c.Member("m1")
	m.Kill()
	check(t, os.RemoveAll(filepath.Join(m.DataDir, "member")))
	c.MustRun("restore", "--yes")
	if next := put(t, c.Client(), "key", "value"); next <= seen {
		t.Errorf("a write got revision %d, and clients have seen %d", next, seen)
	}
}
