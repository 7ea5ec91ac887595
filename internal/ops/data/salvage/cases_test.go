package salvage_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// restoredMember has 100 keys from before its log, and then 20 that are in its log too.
func restoredMember(t *testing.T, b cluster.Binary) (m *cluster.Member, backup []byte) {
	args := []string{"--heartbeat-interval", "10", "--election-timeout", "100", "--unsafe-no-fsync"}
	m = cluster.New(t, cluster.Options{Binary: b, Args: args}).Members[0]
	fill := func(prefix string, n int) {
		c := m.Client()
		for i := range n {
			key := fmt.Sprintf("%s%02d", prefix, i)
			_, err := c.Put(t.Context(), key, "value of "+key+strings.Repeat(".", 500))
			check(t, err)
		}
	}
	fill("old", 100)
	backup = save(t, m)
	restore(t, m, backup)
	m.Start()
	m.WaitHealthy()
	fill("new", 20)
	return m, backup
}

// zeroed returns the files without those pages of the database that contain a text.
func (f files) zeroed(text string) files {
	db := bytes.Clone(f[dbFile])
	for at := 0; at < len(db); at += pageBytes {
		if page := db[at:][:pageBytes]; bytes.Contains(page, []byte(text)) {
			clear(page)
		}
	}
	f = maps.Clone(f)
	f[dbFile] = db
	return f
}

func (o outcome) expect(t *testing.T, least, most int, texts ...string) {
	t.Helper()
	said := o.refusal + strings.Join(o.Lines(), "\n")
	if len(o.keys) < least || len(o.keys) > most {
		t.Errorf("%d keys, want %d to %d:\n%s", len(o.keys), least, most, said)
	}
	for _, text := range texts {
		if !strings.Contains(said, text) {
			t.Errorf("the report lacks %q:\n%s", text, said)
		}
	}
}

func (o outcome) ends(t *testing.T, want string, code int) outcome {
	t.Helper()
	if o.Outcome != want || o.code != code {
		t.Errorf("it ends as %s with %d, want %s with %d:\n%s%s", o.Outcome, o.code, want, code, o.refusal, strings.Join(o.Lines(), "\n"))
	}
	return o
}

func releases() []string {
	if tier.Runs(tier.Long) {
		return []string{"3.5", "3.4", "3.6", "3.7"}
	}
	return []string{"3.5"}
}

func TestKindsOfDamage(t *testing.T) {
	t.Parallel()
	for _, release := range releases() {
		t.Run(release, func(t *testing.T) {
			m, backup := restoredMember(t, cluster.Etcd(t, release))
			m.Stop()
			intact := readFiles(t, m.Dir)
			dir := t.TempDir()
			out := filepath.Join(dir, "out")
			snapshot := filepath.Join(dir, "backup.db")
			check(t, os.WriteFile(snapshot, backup, 0o600))

			intact.zeroed("value of old50").write(t, m.Dir)
			runSalvage(t, m.Dir, out, "--trust-db").expect(t, 0, 0, "--best-effort")
			runSalvage(t, m.Dir, out, "--best-effort", "--bump-revision", "0").expect(t, 0, 0, "must raise the revision")
			runSalvage(t, m.Dir, out, "--best-effort").ends(t, "incomplete", 3).expect(t, 112, 119, "lost: some or all writes of revisions")
			runSalvage(t, m.Dir, out, "--snapshot", snapshot).ends(t, "refused", 3).expect(t, 0, 0, "--best-effort", "--exact")
			runSalvage(t, m.Dir, out, "--snapshot", snapshot, "--exact").ends(t, "incomplete", 3).expect(t, 100, 100, "lost: revisions 102 to 121")
			runSalvage(t, m.Dir, out, "--snapshot", snapshot, "--best-effort").ends(t, "complete", 0).expect(t, 120, 120)

			gap := intact.zeroed("value of new")
			for name, content := range gap {
				gap[name] = bytes.ReplaceAll(content, []byte("value of new10"), []byte("VALUE of new10"))
			}
			gap.write(t, m.Dir)
			runSalvage(t, m.Dir, out, "--snapshot", snapshot, "--best-effort").expect(t, 119, 119, "lost: ")

			intact.write(t, m.Dir)
			dropLastRecord(t, filepath.Join(m.Dir, dbFile))
			const lacks = "lacks that entry's write to new19"
			if code, stdout, _ := runOffline("verify", "--data-dir", m.Dir); code != 3 || !strings.Contains(stdout, lacks) {
				t.Errorf("verify exits with %d:\n%s", code, stdout)
			}
			runSalvage(t, m.Dir, out, "--best-effort").expect(t, 120, 120, lacks)
			if _, _, err := salvage.Replay(t.Context(), m.Dir, rebuild.ReplayOptions{}); !strings.Contains(fmt.Sprint(err), lacks) {
				t.Errorf("the replay of a recovery gives %v", err)
			}

			intact.zeroed("consistent_index").write(t, m.Dir)
			o := runSalvage(t, m.Dir, out, "--best-effort")
			o.expect(t, 120, 120, "Authentication was off") // as the log shows
			startOn(t, m, out, o)

			intact.zeroed("value of new10").write(t, m.Dir)
			followAdvice(t, m, out)
		})
	}
}

// dropLastRecord leaves a well-formed database, as an outdated last leaf does.
func dropLastRecord(t *testing.T, path string) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	check(t, err)
	check(t, db.Update(func(tx *bolt.Tx) error {
		c := tx.Bucket([]byte("key")).Cursor()
		c.Last()
		return c.Delete()
	}))
	check(t, db.Close())
}

// followAdvice runs the printed command for a member with a dedicated WAL directory.
func followAdvice(t *testing.T, m *cluster.Member, out string) {
	wals := filepath.Join(t.TempDir(), "it's a log")
	check(t, os.Rename(filepath.Join(m.Dir, "member", "wal"), wals))
	damaged := read(t, m.Dir, dbFile)
	code, stdout, stderr := runOffline("salvage", "--data-dir", m.Dir, "--wal-dir", wals, "--output-dir", out, "--best-effort")
	if code != 0 {
		t.Fatal(stderr)
	}
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	check(t, exec.Command("sh", "-c", lines[len(lines)-1]).Run())
	if !bytes.Equal(read(t, m.Dir, "member.damaged/snap/db"), damaged) {
		t.Error("the damaged database was not kept")
	}
	m.Args = append(m.Args, "--wal-dir", wals)
	m.Start()
	m.WaitHealthy()
	if got := served(t, m.Client()); len(got) != 120 {
		t.Errorf("the member serves %d keys after:\n%s", len(got), stdout)
	}
}

func TestLostUsersAndLeases(t *testing.T) {
	t.Parallel()
	m, backup := restoredMember(t, cluster.Etcd(t, "3.5"))
	c := m.Client()
	ctx := t.Context()
	for i := range 40 { // so many get pages of their own
		_, err := c.UserAddWithOptions(ctx, fmt.Sprint("one-of-the-users-", i), "", &clientv3.UserAddOptions{NoPassword: true})
		check(t, err)
	}
	granted, err := c.Grant(ctx, 7200)
	check(t, err)
	_, err = c.Put(ctx, "lock", "held", clientv3.WithLease(granted.ID))
	check(t, err)
	_, err = c.UserAddWithOptions(ctx, "root", "", &clientv3.UserAddOptions{NoPassword: true})
	check(t, err)
	_, err = c.UserGrantRole(ctx, "root", "root")
	check(t, err)
	_, err = c.AuthEnable(ctx)
	check(t, err)
	if _, err := c.Put(ctx, "old00", "refused"); err == nil {
		t.Fatal("a put without a login has succeeded")
	}
	m.Stop()
	if code, stdout, _ := runOffline("verify", "--data-dir", m.Dir); code != 0 {
		t.Errorf("a refused put counts as damage:\n%s", stdout)
	}
	intact := readFiles(t, m.Dir)
	out := filepath.Join(t.TempDir(), "out")

	intact.zeroed("one-of-the-users-39").write(t, m.Dir)
	o := runSalvage(t, m.Dir, out, "--best-effort")
	if o.expect(t, 121, 121); string(o.keys["old00"].GetValue()) == "refused" {
		t.Error("the refused put has taken effect")
	}
	if !bytes.Contains(read(t, out, dbFile), []byte("authEnabled\x01")) {
		t.Errorf("authentication is off:\n%s", strings.Join(o.Lines(), "\n"))
	}

	for _, lose := range []func(){
		func() { intact.zeroed("consistent_index").write(t, m.Dir) },
		func() {
			intact.zeroed("value of old50").write(t, m.Dir)
			check(t, os.RemoveAll(filepath.Join(m.Dir, "member", "wal")))
		},
	} {
		lose()
		_, _, err := salvage.Replay(t.Context(), m.Dir, rebuild.ReplayOptions{})
		if _, shown := errors.AsType[salvage.AuthOnError](err); !shown {
			t.Errorf("the damaged files do not show the setting: %v", err)
		}
	}
	older := filepath.Join(t.TempDir(), "backup.db")
	check(t, os.WriteFile(older, backup, 0o600))
	runSalvage(t, m.Dir, out, "--snapshot", older, "--exact").ends(t, "refused", 3).expect(t, 0, 0, "was on", "--allow-auth-off")

	intact.zeroed("consistent_index").write(t, m.Dir)
	check(t, os.RemoveAll(filepath.Join(m.Dir, "member", "wal")))
	runSalvage(t, m.Dir, out, "--best-effort").ends(t, "refused", 3).expect(t, 0, 0, "--allow-auth-off")
	runSalvage(t, m.Dir, out, "--best-effort", "--allow-auth-off").expect(t, 121, 121, "AUTHENTICATION IS OFF", "unless it is renewed (lock)")
}

func TestChecksumsKeepAChangedValueOut(t *testing.T) {
	t.Parallel()
	m, _ := restoredMember(t, cluster.Theseus(t))
	m.Stop()
	f := readFiles(t, m.Dir)
	f[dbFile] = bytes.ReplaceAll(f[dbFile], []byte("value of old50"), []byte("VALUE of old50"))
	f.write(t, m.Dir)
	out := filepath.Join(t.TempDir(), "out")
	o := runSalvage(t, m.Dir, out, "--best-effort")
	if o.expect(t, 110, 119, "does not match its checksum"); o.keys["old50"] != nil || o.doubts["old50"] != "unreadable" {
		t.Errorf("the changed key is %v, and listed as %q", o.keys["old50"], o.doubts["old50"])
	}
	startOn(t, m, out, o)
}

func TestVerifyAcceptsTheRestoreOfAnOldEtcdctl(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{Token: "another"}).Members[0]
	_, err := m.Client().Put(t.Context(), "key", "value")
	check(t, err)
	restoreWith(t, m, save(t, m), []string{cluster.Peer(t, "3.4", "etcdctl")})
	if code, stdout, _ := runOffline("verify", "--data-dir", m.Dir); code != 0 {
		t.Error(stdout)
	}
}
