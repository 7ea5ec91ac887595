package recovery_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func putKeys(t *testing.T, c *clusterops.Cluster, prefix string, n int) (revision int64) {
	client := c.Client()
	for i := range n {
		revision = put(t, client, fmt.Sprintf("%s%02d", prefix, i), fmt.Sprintf("value of %s%02d", prefix, i))
	}
	return revision
}

func logHas(m *clusterops.Member, text string) func(context.Context) error {
	return func(context.Context) error {
		if log := m.Log(); !strings.Contains(log, text) {
			return fmt.Errorf("the log lacks %q:\n%s", text, log)
		}
		return nil
	}
}

// The member refuses to start, and the command that it names brings back every key.
func TestRecoverTheOnlyMember(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, s := range []setup{{full: true}, {full: true, killed: true}, {full: true, etcd: "3.5"}, {full: true, etcd: "3.7"}} {
		for _, damage := range []string{"old database", "bad byte in the log", "no log"} {
			t.Run(s.String()+"/"+damage, func(t *testing.T) {
				c := s.start(t, clusterops.Options{Size: 1, Args: []string{"--snapshot-count", "10"}})
				m, args := c.Members[0], []string{"recover"}
				putKeys(t, c, "a", 5)
				m.Stop()
				early := readTree(t, m.DataDir)
				m.Start()
				seen := putKeys(t, c, "b", 40)
				m.Stop()
				switch damage {
				case "old database":
					for _, name := range []string{dbFile, dbFile + ".sums"} {
						check(t, os.WriteFile(filepath.Join(m.DataDir, name), early[name], 0o600))
					}
				case "bad byte in the log":
					spoilText(t, filepath.Join(m.DataDir, logFiles), "value of b20")
				default:
					check(t, os.RemoveAll(filepath.Join(m.DataDir, "member", "wal")))
				}
				if s.etcd == "" {
					m.Start()
					check(t, cluster.Eventually(t, logHas(m, "`theseus cluster recover`")))
				} else if damage != "old database" { // only etcd's database has the keys
					c.Expect(3, "--from m1", "recover", "--yes")
					args = append(args, "--from", "m1")
				}
				c.MustRun(append(args, "--dry-run")...)
				s.run(c, args...)
				c.Healthy("m1")
				client := c.Client()
				for _, key := range []string{"a00", "b20", "b39"} {
					want(t, client, key, "value of "+key)
				}
				wantBump(t, client, seen)
				wantNoCopies(t, c)
			})
		}
	}
}

// The only intact member lags, and the writes that it lacks are in the log of a member whose database is destroyed.
// That log no longer reaches back to the start of the cluster.
func TestRecoverContinuesTheSurvivorWithADamagedMembersLog(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, s := range []setup{{etcd: "3.5"}, {full: true}, {full: true, etcd: "3.4"}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{Size: 3, Args: []string{"--snapshot-count", "10"}})
			lost, damaged, survivor := c.Members[0], c.Members[1], c.Members[2]
			putKeys(t, c, "a", 5)
			for _, m := range c.Members {
				m.Kill()
			}
			c.MustRun("recover", "--yes", "--from", "m1") // the log begins anew
			putKeys(t, c, "b", 5)
			survivor.Stop()
			client := c.Client(lost)
			var seen int64
			for i := range 30 {
				seen = put(t, client, fmt.Sprint("late", i), "acknowledged")
			}
			lost.Kill()
			lost.Wipe()
			damaged.Kill()
			check(t, os.WriteFile(filepath.Join(damaged.DataDir, dbFile), make([]byte, 32<<10), 0o600))
			c.MustRun("recover", "--yes")
			c.Healthy("m1", "m2", "m3")
			client = c.Client()
			want(t, client, "a00", "value of a00")
			want(t, client, "late29", "acknowledged")
			wantBump(t, client, seen)
			wantNoCopies(t, c)
		})
	}
}

// The survivor is a former leader with entries that were never committed. The damaged member has others in their
// place, so its log must not continue the survivor's data. A database of etcd 3.4 has no term that would show that.
func TestRecoverJoinsNoLogsThatHaveDiverged(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.4"}.start(t, clusterops.Options{Size: 3})
	c.Members[0].Kill()
	c.Members[1].Kill()
	c.Members[2].Kill()
	c.MustRun("recover", "--yes", "--from", "m1") // the log begins anew
	putKeys(t, c, "a", 20)
	survivor := c.Leader()
	client := c.Client(survivor)
	others := slices.DeleteFunc(slices.Clone(c.Members), func(m *clusterops.Member) bool { return m == survivor })
	for _, m := range others {
		m.Kill()
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := client.Put(ctx, "uncommitted", "value"); err == nil {
		t.Fatal("a put succeeded without a quorum")
	}
	survivor.Kill()
	for _, m := range others {
		m.Start()
	}
	client = c.Client(others...)
	for i := range 10 {
		put(t, client, fmt.Sprint("late", i), "acknowledged")
	}
	for _, m := range others {
		m.Kill()
	}
	others[0].Wipe()
	check(t, os.WriteFile(filepath.Join(others[1].DataDir, dbFile), make([]byte, 32<<10), 0o600))
	c.Expect(3, "--from "+others[1].Name+" --best-effort", "recover", "--yes")
	r := c.Expect(0, "from "+survivor.Name+", at revision", "recover", "--exact", "--dry-run")
	if !strings.Contains(r.Stdout, "the damaged data of "+others[1].Name+" may be newer") {
		t.Errorf("the plan does not warn of the damaged member:\n%s", r.Stdout)
	}
}

// No exact state is left, and the refusal names the command that brings back the other keys.
func TestRecoverWithBestEffort(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.5"}.start(t, clusterops.Options{Size: 1})
	m := c.Members[0]
	putKeys(t, c, "a", 200)
	m.Stop()
	c.MustRun("recover", "--yes", "--from", "m1") // the log begins anew
	seen := putKeys(t, c, "b", 10)
	m.Stop()
	db := readTree(t, m.DataDir)[dbFile]
	for page := range slices.Chunk(db, os.Getpagesize()) {
		if bytes.Contains(page, []byte("value of a00")) || bytes.Contains(page, []byte("value of b05")) {
			clear(page)
		}
	}
	check(t, os.WriteFile(filepath.Join(m.DataDir, dbFile), db, 0o600))
	c.Expect(3, "--from m1 --best-effort", "recover", "--yes")
	r := c.Exits(3, "recover", "--yes", "--from", "m1", "--best-effort")
	file := regexp.MustCompile(`\S+salvage-doubts.txt`).FindString(r.Stdout)
	if !filepath.IsAbs(file) {
		file = filepath.Join(c.Dir, file)
	}
	if list, err := os.ReadFile(file); err != nil || !bytes.HasPrefix(list, []byte("missing\t2-")) {
		t.Errorf("the list of doubts is %q, %v", list, err)
	}
	c.Healthy("m1")
	client := c.Client()
	want(t, client, "a00", "")
	want(t, client, "a99", "value of a99")
	want(t, client, "b05", "value of b05")
	wantBump(t, client, seen)
}

func TestRecoverWhenEveryCopyIsDamaged(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true}.start(t, clusterops.Options{})
	seen := putKeys(t, c, "a", 30)
	c.Healthy(all...)
	for i, m := range c.Members {
		m.Stop()
		check(t, os.Truncate(filepath.Join(m.DataDir, dbFile), 5000))
		spoilText(t, filepath.Join(m.DataDir, logFiles), []string{"value of a10", "value of a25", "value of a15"}[i])
	}
	out, err := exec.Command(cluster.Theseus(t).Path, "offline", "salvage", "--data-dir", c.Members[0].DataDir,
		"--output-dir", t.TempDir()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "2 other voters") {
		t.Errorf("offline salvage of one of three members: %v\n%s", err, out)
	}
	c.MustRun("recover", "--yes") // each log has the entry that another lacks
	c.Healthy(all...)
	client := c.Client()
	for _, key := range []string{"a10", "a15", "a25", "a29"} {
		want(t, client, key, "value of "+key)
	}
	wantBump(t, client, seen)
}

// One member has lost its database, and the others one page each. No log reaches back to those keys.
func TestRecoverCombinesDamagedMembers(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.5"}.start(t, clusterops.Options{Size: 3})
	putKeys(t, c, "a", 200)
	for _, m := range c.Members {
		m.Kill()
	}
	c.MustRun("recover", "--yes", "--from", "m1") // the log begins anew
	seen := putKeys(t, c, "b", 10)
	for i, m := range c.Members {
		m.Stop()
		db := readTree(t, m.DataDir)[dbFile]
		for page := range slices.Chunk(db, os.Getpagesize()) {
			if bytes.Contains(page, []byte([]string{"", "value of a00", "value of a150"}[i])) {
				clear(page)
			}
		}
		check(t, os.WriteFile(filepath.Join(m.DataDir, dbFile), db, 0o600))
	}
	if r := c.Expect(3, "--best-effort", "recover", "--yes"); strings.Contains(r.Stdout+r.Stderr, "--from m1") {
		t.Errorf("the member without a database is advised:\n%s", r.Stderr)
	}
	c.MustRun("recover", "--yes", "--best-effort")
	c.Healthy(all...)
	client := c.Client()
	for _, key := range []string{"a00", "a150", "b09"} {
		want(t, client, key, "value of "+key)
	}
	wantBump(t, client, seen)
	wantNoCopies(t, c)
}

// The database and the beginning of the log are gone.
func TestSalvageWithTheArchive(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, s := range []setup{{full: true}, {full: true, etcd: "3.5"}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{Size: 1, Inventory: withArchive})
			m := c.Members[0]
			putKeys(t, c, "a", 10)
			await := runBackup(t, c)
			seen := putKeys(t, c, "b", 10)
			await(backup.Point{Revision: seen})
			m.Stop()
			check(t, os.Remove(filepath.Join(m.DataDir, dbFile)))
			spoilText(t, filepath.Join(m.DataDir, logFiles), "value of a00")

			withoutLog := filepath.Join(t.TempDir(), "data")
			tree{}.write(t, withoutLog)
			for dir, from := range map[string]string{m.DataDir: "and log entries", withoutLog: "from the archive"} {
				out, err := exec.Command(cluster.Theseus(t).Path, "offline", "salvage", "--data-dir", dir,
					"--output-dir", t.TempDir(), "--archive", filepath.Join(c.Dir, "archive")).CombinedOutput()
				if err != nil || !strings.Contains(string(out), "Salvaged 20 keys") || !strings.Contains(string(out), from) {
					t.Errorf("offline salvage of %s: %v\n%s", dir, err, out)
				}
			}
			c.MustRun("recover", "--yes")
			c.Healthy("m1")
			want(t, c.Client(), "b09", "value of b09")

			// The changes cannot be applied to a damaged backup, but its records still count.
			spoilText(t, filepath.Join(c.Dir, "archive", "*.db"), "value of a05")
			out, err := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, "offline", "salvage", "--best-effort",
				"--data-dir", withoutLog, "--output-dir", t.TempDir(), "--archive", filepath.Join(c.Dir, "archive")).CombinedOutput()
			if !strings.Contains(string(out), "Salvaged ") {
				t.Errorf("offline salvage from a damaged backup: %v\n%s", err, out)
			}
		})
	}
}

// v2 data is only in the Raft snapshots and the log.
func TestSalvageKeepsV2Data(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.5"}.start(t, clusterops.Options{Size: 1, Args: []string{"--enable-v2", "--snapshot-count", "10"}})
	m := c.Members[0]
	v2 := func(method, path string) string {
		request, err := http.NewRequestWithContext(t.Context(), method, m.ClientURL()+"/v2/keys/"+path, nil)
		check(t, err)
		response, err := http.DefaultClient.Do(request)
		check(t, err)
		defer func() { check(t, response.Body.Close()) }()
		body, err := io.ReadAll(response.Body)
		check(t, err)
		return string(body)
	}
	v2(http.MethodPut, "early?value=1")
	putKeys(t, c, "a", 25)
	v2(http.MethodPut, "late?value=2")
	m.Stop()
	spoilText(t, filepath.Join(m.DataDir, logFiles), "value of a02")
	c.MustRun("recover", "--yes", "--from", "m1")
	c.Healthy("m1")
	if keys := v2(http.MethodGet, ""); !strings.Contains(keys, "/early") || !strings.Contains(keys, "/late") {
		t.Errorf("the v2 keys are %s", keys)
	}
}
