package recovery_test

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/judge/replica"
)

// spoilText changes one byte of the first occurrence of text in the files that match a pattern.
func spoilText(t *testing.T, pattern, text string) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	check(t, err)
	for _, name := range names {
		content, err := os.ReadFile(name)
		check(t, err)
		if bytes.Contains(content, []byte(text)) {
			check(t, os.WriteFile(name, bytes.Replace(content, []byte(text), []byte("X"+text[1:]), 1), 0o600))
			return
		}
	}
	t.Fatalf("%s does not hold %q", pattern, text)
}

const logFiles = "member/wal/*.wal"

func TestSalvageReportsAndRefusals(t *testing.T) {
	t.Parallel()
	s, out := embedded(t, "token"), filepath.Join(t.TempDir(), "out")
	client := s.start()
	for i := range 20 {
		put(t, client, fmt.Sprintf("key%02d", i), fmt.Sprintf("value %02d", i))
	}
	expect := func(code int, text string, args ...string) salvageResult {
		t.Helper()
		check(t, os.RemoveAll(out))
		r, got, stderr := runSalvage(append([]string{"--data-dir", s.dir, "--output-dir", out}, args...)...)
		if all := stderr + r.From + "\n" + strings.Join(r.Lines(), "\n"); got != code || !strings.Contains(all, text) {
			t.Errorf("%q: exit code %d, want %d and %q:\n%s", args, got, code, text, all)
		}
		return r
	}
	expect(1, "a server has")
	s.stop()
	link := filepath.Join(t.TempDir(), "link")
	check(t, os.Symlink(filepath.Join(s.dir, "member"), link))
	expect(2, "must stay as it is", "--output-dir", filepath.Join(link, "new"))
	expect(1, `it contains "link"`, "--output-dir", filepath.Dir(link))
	expect(1, "is not a data directory", "--data-dir", filepath.Dir(link))
	expect(1, "no such file", "--snapshot", out+".missing")
	expect(2, "exclude each other", "--trust-db", "--ignore-db")
	expect(2, "--bump-revision must be", "--bump-revision", "-5")

	spoilText(t, filepath.Join(s.dir, logFiles), "value 10")
	if r := expect(0, "bytes is damaged", "--bump-revision", "0"); r.Keys != 20 || len(r.Lost) > 0 || r.StartRevision != 21 {
		t.Errorf("with an intact database: %+v", r)
	}
	other, foreign := &life{}, filepath.Join(t.TempDir(), "foreign.db")
	stranger := embedded(t, "another-token")
	client = stranger.start()
	for range 30 {
		put(t, client, "foreign", "1")
	}
	other.save(t, client)
	stranger.stop()
	check(t, os.WriteFile(foreign, other.snapshots[0], 0o600))
	expect(0, "may belong to another cluster", "--snapshot", foreign)

	check(t, os.Remove(filepath.Join(s.dir, dbFile+".sums")))
	expect(3, "can be verified is at revision 11")
	expect(0, "uncertain: member/snap/db has no checksums", "--trust-db")
	r := expect(3, "the 9 that are readable cannot be applied, and have 9 puts and 0 deletes, of keys such as key11, key12", "--ignore-db")
	if r.Keys != 10 || r.Lost[0] != "revisions 12 to 21, at least" {
		t.Errorf("from the log alone: %+v", r)
	}
}

func TestSalvageAfterAKilledOne(t *testing.T) {
	t.Parallel()
	s, parent := embedded(t, "token"), t.TempDir()
	put(t, s.start(), "key", "value")
	s.stop()
	for out, left := range map[string]string{"absent": "absent.salvage.tmp", "mounted": "mounted/member.salvage.tmp"} {
		out, left = filepath.Join(parent, out), filepath.Join(parent, left)
		check(t, os.MkdirAll(filepath.Join(left, "work", "try-0"), 0o700))
		running, err := os.Open(left)
		check(t, err)
		check(t, syscall.Flock(int(running.Fd()), syscall.LOCK_EX))
		_, _, stderr := runSalvage("--data-dir", s.dir, "--output-dir", out)
		if _, err := os.Stat(filepath.Join(left, "work")); err != nil || !strings.Contains(stderr, "another salvage") {
			t.Errorf("beside a running one: %v, %s", err, stderr)
		}
		check(t, syscall.Flock(int(running.Fd()), syscall.LOCK_UN)) // a forked child may share the descriptor
		check(t, running.Close())
		r, code, stderr := runSalvage("--data-dir", s.dir, "--output-dir", out)
		if _, err := os.Stat(left); code != 0 || r.Keys != 1 || err == nil {
			t.Errorf("exit code %d with %d keys, and %s: %v\n%s", code, r.Keys, left, err, stderr)
		}
	}
}

// A salvage gives the member a new ID and lets the indexes jump, as a restore and a recovery do.
func TestSalvageWithABackupOfAnEarlierGeneration(t *testing.T) {
	t.Parallel()
	s, l, dir := embedded(t, "token"), &life{}, t.TempDir()
	backup, second := filepath.Join(dir, "backup.db"), filepath.Join(dir, "second")
	client := s.start()
	put(t, client, "early", "1")
	l.save(t, client)
	s.stop()
	check(t, os.WriteFile(backup, l.snapshots[0], 0o600))
	runSalvage("--data-dir", s.dir, "--output-dir", second)
	check(t, cmp.Or(os.RemoveAll(s.dir), os.Rename(second, s.dir)))
	put(t, s.start(), "late", "1")
	s.stop()
	check(t, os.Remove(filepath.Join(s.dir, dbFile)))
	var r salvageResult
	for _, lostLines := range []int{2, 1} { // with the log, and without it
		var stderr string
		check(t, os.RemoveAll(second))
		r, _, stderr = runSalvage("--data-dir", s.dir, "--output-dir", second, "--snapshot", backup, "--exact")
		if r.Keys != 1 || len(r.Lost) != lostLines || !strings.Contains(r.Lost[0], "a restore or recovery") {
			t.Fatalf("%+v\n%s", r, stderr)
		}
		if lostLines == 2 && !strings.HasPrefix(r.Lost[1], "log entries 10000000") {
			t.Errorf("the jump counts as lost: %s", r.Lost[1])
		}
		check(t, os.RemoveAll(filepath.Join(s.dir, "member", "wal")))
	}
	check(t, cmp.Or(os.RemoveAll(s.dir), os.Rename(second, s.dir)))
	client = s.start()
	defer s.stop()
	want(t, client, "early", "1")
	if revision := put(t, client, "after", "1"); revision < 2*replica.RevisionGap {
		t.Errorf("revision %d may have been used before", revision)
	}
}
