package hostshell

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

func lookPath(t *testing.T, program string) string {
	t.Helper()
	file, err := exec.LookPath(program)
	if err != nil {
		cluster.Missing(t, "%v", err)
	}
	return file
}

// pathWithout leaves only shell, as sh, and the other tools on the path, and returns their directory.
func pathWithout(t *testing.T, shell string, missing ...string) string {
	dir := t.TempDir()
	must(t, os.Symlink(lookPath(t, shell), dir+"/sh"))
	for tool := range strings.FieldsSeq(Tools) {
		if !slices.Contains(missing, tool) {
			must(t, os.Symlink(lookPath(t, tool), filepath.Join(dir, tool)))
		}
	}
	t.Setenv("PATH", dir)
	return dir
}

func TestMissingToolIsNoAnswer(t *testing.T) {
	for _, shell := range []string{"sh", "bash"} {
		t.Run(shell, func(t *testing.T) {
			pathWithout(t, shell, "grep", "tar")
			for _, script := range []string{
				"grep x /", "exec grep x /", "if grep -q x / 2>/dev/null; then echo yes; else echo no; fi",
				"echo | grep x | cat", `echo "$(grep x /)"`, "(grep x /) || true", "need cat grep",
			} {
				out, err := New(Login{}).Script(t.Context(), script)
				if missing, _ := errors.AsType[MissingTools](err); out != "" || !slices.Equal(missing, []string{"grep"}) {
					t.Errorf("%s: %q, %v", script, out, err)
				}
			}
			_, err := New(Login{}).Script(t.Context(), "! has grep || grep x /; echo no >&2; exit 3")
			if exit, ok := errors.AsType[*ExitError](err); !ok || exit.Code != 3 || exit.Said != "no" {
				t.Errorf("a script that calls no missing tool: %v", err)
			}
		})
	}
}

func TestWriteFileSyncs(t *testing.T) {
	bin := pathWithout(t, "sh", "sync")
	for _, c := range []struct {
		sync, calls string
		fails       bool
	}{
		{sync: "true", calls: "-d -- /a/..;-d -- /a/.f.new;-d -- /a;"},
		{sync: `[ $# = 0 ] || ! echo "sync: invalid option -- d"`, calls: "-d -- /a/..;;-d -- /a/.f.new;;-d -- /a;;"},
		{sync: `[ -d "$3" ] || ! echo "sync: Input/output error"`, calls: "-d -- /a/..;-d -- /a/.f.new;", fails: true},
	} {
		dir := t.TempDir()
		must(t, os.WriteFile(bin+"/sync", []byte("#!/bin/sh\nprintf '%s;' \"$*\" >>"+dir+"/calls\n"+c.sync), 0o700))
		err := New(Login{}).WriteFile(t.Context(), dir+"/a/f", []byte("x"))
		calls, _ := os.ReadFile(dir + "/calls")
		got := strings.ReplaceAll(string(calls), dir, "")
		if got != c.calls || (err != nil) != c.fails || fileExists(dir+"/a/f") == c.fails {
			t.Errorf("%s: calls %q, %v", c.sync, got, err)
		}
	}
}

func TestWriteFileKeepsOwnerAndMode(t *testing.T) {
	if os.Getuid() != 0 {
		cluster.Missing(t, "needs root")
	}
	dir, root := t.TempDir(), New(Login{})
	must(t, errors.Join(os.Chmod(dir, 0o777), os.Chmod(filepath.Dir(dir), 0o755)))
	for _, c := range []struct{ user, mode, want string }{
		{"0", "640", "new"}, {"4321", "400", "new"}, {"4322", "664", "new"}, {"4322", "644", "old"},
	} {
		_, err := root.Script(t.Context(), `printf old >"$1"; chown 4321:99 "$1"; chmod "$2" "$1"`, dir+"/f", c.mode)
		must(t, err)
		s := New(Login{})
		s.Prefix = []string{"setpriv", "--reuid", c.user, "--regid", c.user, "--groups=99"}
		if err := s.WriteFile(t.Context(), dir+"/f", []byte("new")); errors.Is(err, ErrDenied) != (c.want == "old") {
			t.Errorf("%v: %v", c, err)
		}
		got, err := root.Script(t.Context(), `cd "$1"; ls -A; stat -c '%u:%g %a' f; cat f`, dir)
		if got != "f\n4321:99 "+c.mode+"\n"+c.want {
			t.Errorf("%v: %q, %v", c, got, err)
		}
	}
}

func TestWriteFileKeepsExtendedAttributes(t *testing.T) {
	file := t.TempDir() + "/start.sh"
	must(t, os.WriteFile(file, []byte("old"), 0o700))
	kept := cluster.Label(t, file)
	must(t, New(Login{}).WriteFile(t.Context(), file, []byte("new")))
	kept()
}

func TestToolsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/operate/hosts.md")
	must(t, err)
	for tool := range strings.FieldsSeq(Tools) {
		if !strings.Contains(string(page), "`"+tool+"`") {
			t.Errorf("hosts.md does not list %s", tool)
		}
	}
}
