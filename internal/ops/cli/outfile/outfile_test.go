package outfile

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string, commit bool) {
	t.Helper()
	f, err := Create(path, io.Discard)
	check(t, err)
	defer f.Close()
	_, err = io.WriteString(f, text)
	check(t, err)
	if commit {
		check(t, f.Commit())
	}
}

func TestLinkStaysALink(t *testing.T) {
	dir := t.TempDir()
	link, target := filepath.Join(dir, "latest"), filepath.Join(dir, "sub", "target")
	check(t, os.Mkdir(filepath.Dir(target), 0o700))
	check(t, os.Symlink("sub/target", link))
	write(t, link, "made", true) // the link leads nowhere yet
	write(t, link, "new", true)
	write(t, link, "failed", false)
	text, err := os.ReadFile(target)
	left, _ := filepath.Glob(target + "*")
	if to, _ := os.Readlink(link); err != nil || string(text) != "new" || to != "sub/target" || len(left) != 1 {
		t.Errorf("the link leads to %q, which holds %q (%v); files: %v", to, text, err, left)
	}
}

func TestRefusals(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	check(t, os.Symlink("loop", in("loop")))
	check(t, os.Symlink("other", in("linked.part")))
	check(t, syscall.Mkfifo(in("piped.part"), 0o600))
	busy, err := Create(in("busy"), io.Discard)
	check(t, err)
	defer busy.Close()
	for name, want := range map[string]string{".": "directory", "loop": "links", "linked": "links", "piped": "not a regular file", "busy": "another command", "no/dir": "no such file"} {
		if _, err := Create(in(name), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	if _, err := openDirect(in("piped.part"), 0); err == nil || !strings.Contains(err.Error(), "start the reader") {
		t.Errorf("a pipe without a reader: %v", err)
	}
}

func TestAnotherNameOfStdout(t *testing.T) {
	stdout, err := os.Create(filepath.Join(t.TempDir(), "out"))
	check(t, err)
	defer stdout.Close()
	f, err := Create(stdout.Name(), stdout)
	if err != nil || !f.Stdout || !Direct(stdout.Name(), stdout) {
		t.Errorf("%+v, %v", f, err)
	}
}
