package operator

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func succeed(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
}

// restoreScene is a stopped cluster with separate WAL directories. Its backup has the key "k", which
// was deleted afterwards.
type restoreScene struct {
	*cluster.Cluster
	m           *cluster.Member // the first
	wal, backup string
}

func newRestoreScene(t *testing.T, size int) restoreScene {
	dir := t.TempDir()
	walOf := func(i int) string { return filepath.Join(dir, fmt.Sprint("wal", i)) }
	c := cluster.Prepare(t, cluster.Options{Size: size, Args: []string{"--heartbeat-interval=20", "--election-timeout=200"}})
	for i, m := range c.Members {
		m.Args = append(m.Args, "--wal-dir", walOf(i))
		m.Start()
	}
	c.WaitHealthy()
	s := restoreScene{c, c.Members[0], walOf(0), filepath.Join(dir, "backup.db")}
	put(t, c, "k", 0)
	succeed(t, s.m.Binary.Path, "ctl", "--endpoints", s.m.ClientURL(), "snapshot", "save", s.backup)
	s.deleteAndStop(t)
	return s
}

func (s restoreScene) deleteAndStop(t *testing.T) {
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		_, err := s.Client(0).Delete(ctx, "k")
		return err
	}))
	for _, m := range s.Members {
		m.Stop()
	}
}

// restore replaces the data directory of the first member.
func (s restoreScene) restore(t *testing.T, tool []string, flags ...string) {
	t.Helper()
	check(t, os.RemoveAll(s.m.Dir))
	succeed(t, slices.Concat(tool, []string{"snapshot", "restore", s.backup, "--data-dir", s.m.Dir, "--name", s.m.Name,
		"--initial-cluster", s.InitialCluster(), "--initial-advertise-peer-urls", s.m.PeerURL()}, flags)...)
}

func (s restoreScene) wantRefused(t *testing.T, next string) {
	t.Helper()
	before := fingerprint(t, s.m.Dir, s.wal)
	said, code := run(t, s.m.Flags()[len(s.m.Binary.Args):]...)
	wants(t, said, code, 1, "is from before the restore", next)
	if after := fingerprint(t, s.m.Dir, s.wal); after != before {
		t.Errorf("the refused start changed files:\n%s\nwas\n%s", after, before)
	}
}

// fingerprint lists the files below dirs with their checksums. WAL segments are too large to read again
// and again, so their modification times stand in.
func fingerprint(t *testing.T, dirs ...string) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range dirs {
		check(t, filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
			if err != nil || info.IsDir() {
				return err
			}
			if filepath.Ext(path) == ".wal" {
				fmt.Fprintln(&all, path, info.ModTime())
				return nil
			}
			data, err := os.ReadFile(path)
			fmt.Fprintln(&all, path, crc32.ChecksumIEEE(data))
			return err
		}))
	}
	return all.String()
}

func (s restoreScene) wantKey(t *testing.T, key string) {
	t.Helper()
	s.m.WaitHealthy()
	resp, err := s.Client(0).Get(t.Context(), key)
	if err != nil || resp.Count != 1 {
		t.Fatalf("get %s: %v, %v", key, resp, err)
	}
}

func TestRestoreBesideOldWAL(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, size := range []int{1, 3} {
		s := newRestoreScene(t, size)
		for _, name := range []string{"theseus", "3.4", "3.5", "3.7"} {
			t.Run(fmt.Sprintf("%d members/%s", size, name), func(t *testing.T) {
				tool := []string{s.m.Binary.Path, "offline"}
				if name == "3.4" {
					tool = []string{cluster.Peer(t, name, "etcdctl")}
				} else if name != "theseus" {
					tool = []string{cluster.Peer(t, name, "etcdutl")}
				}
				s.restore(t, tool)
				s.wantRefused(t, "move those of "+filepath.Join(s.m.Dir, "member", "wal"))
				s.restore(t, tool, "--initial-cluster-token=other", "--wal-dir", filepath.Join(t.TempDir(), "wal"))
				s.wantRefused(t, "restore again with --wal-dir")
				if name != "3.4" { // only the database was put in place
					check(t, os.Remove(filepath.Join(s.m.Dir, "member", "snap", fmt.Sprintf("%016x-%016x.snap", 1, size))))
					s.wantRefused(t, "restore again with --wal-dir")
				}
			})
		}
	}
}

// TestRestoreTwice uses a WAL that begins with the same bytes as that of the second restore.
func TestRestoreTwice(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	s := newRestoreScene(t, 1)
	tool, inner := []string{s.m.Binary.Path, "offline"}, filepath.Join(s.m.Dir, "member", "wal")
	s.restore(t, tool)
	check(t, os.RemoveAll(s.wal))
	check(t, os.CopyFS(s.wal, os.DirFS(inner)))

	// A crash before the first flush leaves the restored database beside a longer WAL. That is its own.
	db := filepath.Join(s.m.Dir, "member", "snap", "db")
	restored, err := os.ReadFile(db)
	check(t, err)
	s.m.Start()
	s.wantKey(t, "k")
	put(t, s.Cluster, "later")
	s.m.Kill()
	check(t, errors.Join(os.WriteFile(db, restored, 0o600), os.RemoveAll(db+".sums")))
	s.m.Start()
	s.wantKey(t, "later")
	s.deleteAndStop(t)

	s.restore(t, tool, "--initial-cluster-token=other")
	s.wantRefused(t, "move those of")
	s.restore(t, tool, "--wal-dir", filepath.Join(t.TempDir(), "wal"))
	s.wantRefused(t, "restore again with --wal-dir")
	s.restore(t, tool)
	s.wantRefused(t, "move those of")
	check(t, errors.Join(os.RemoveAll(s.wal), os.Rename(inner, s.wal)))
	s.m.Start()
	s.wantKey(t, "k")
}

func install(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		check(t, os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600))
	}
}

func TestInstallerFiles(t *testing.T) {
	t.Parallel()
	files := []string{"name", "config", "new_member_envs", "lost+found/1"}
	dirs := []string{filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "data")}
	c := cluster.New(t, cluster.Options{MemberOf: func(i int) []string {
		install(t, dirs[i], files...)
		return []string{"--data-dir", dirs[i]}
	}})
	joiner := c.Join(cluster.Theseus(t), true)
	joiner.Dir = dirs[1]
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		_, err := joiner.Status(ctx)
		return err
	}))
	for _, m := range c.Members {
		if n := strings.Count(m.Log(), "found invalid file under data directory"); n != len(files) {
			t.Errorf("%s logged %d warnings, want %d", m.Name, n, len(files))
		}
	}
	wipe(t, joiner)
	install(t, joiner.Dir, files...)
	joiner.Start()
	waitHeld(t, joiner, "has already been bootstrapped")
}

func TestDataDirOneLevelOff(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"snap/db":                 "the directory that contains member/",
		"wal/0-0.wal":             "the directory that contains member/",
		"data/member/snap/db":     "set --data-dir to that directory",
		"data/member/wal/0-0.wal": "set --data-dir to that directory",
	} {
		dir := t.TempDir()
		install(t, dir, file)
		before := listing(t, dir)
		said, code := run(t, quiet(dir)...)
		wants(t, said, code, 1, want)
		if listing(t, dir) != before {
			t.Errorf("%s: the directory changed", file)
		}
	}
}

// TestLogReaderExits closes the pipe of the audit log and the ordinary log.
func TestLogReaderExits(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, cluster.Options{Args: []string{"--audit-log=stdout"}})
	m := c.Members[0]
	r, w, err := os.Pipe()
	check(t, err)
	cmd := exec.CommandContext(t.Context(), m.Binary.Path, m.Flags()...)
	cmd.Stdout, cmd.Stderr = w, w
	check(t, cmd.Start())
	check(t, w.Close())
	for lines := bufio.NewScanner(r); lines.Scan() && !strings.Contains(lines.Text(), "ready to serve client requests"); {
	}
	check(t, r.Close())
	put(t, c, "k")
	check(t, cmd.Process.Signal(syscall.SIGTERM)) // the shutdown writes to both logs
	_ = cmd.Wait()                                // the status is checked below
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.ExitStatus() != 1 {
		t.Errorf("%v, want exit status 1 for the audit record that could not be written", cmd.ProcessState)
	}
}
