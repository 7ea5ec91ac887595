package release

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"theseus/embed"
	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// headings returns the version headings of the changelog, newest first.
func headings(t *testing.T) (all []string) {
	t.Helper()
	for _, line := range lines(read(t, cluster.Root(), "CHANGELOG.md")) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			all = append(all, heading)
		}
	}
	if len(all) < 3 {
		t.Fatalf("the changelog has only these versions: %q", all)
	}
	return all
}

// released returns the versions in the changelog, except the one in development.
func released(t *testing.T) (all []version.Version) {
	t.Helper()
	for _, heading := range headings(t) {
		if heading == embed.Version+" (unreleased)" {
			continue
		}
		v, err := version.Parse(heading)
		if err != nil {
			t.Fatalf("heading of the changelog: %v", err)
		}
		all = append(all, v)
	}
	return all
}

func TestVersion(t *testing.T) {
	if top := headings(t)[0]; strings.TrimSuffix(top, " (unreleased)") != embed.Version {
		t.Errorf("the changelog begins with %s, but the binary prints %s", top, embed.Version)
	}
	chart := read(t, cluster.Root(), "packaging", "chart", "theseus", "Chart.yaml")
	if want := fmt.Sprintf("\nversion: %[1]s\nappVersion: %[1]s\n", embed.Version); !strings.Contains(chart, want) {
		t.Errorf("Chart.yaml lacks %q", want)
	}
	image := regexp.MustCompile(`image: theseus:(\S+)`)
	for _, name := range []string{"statefulset.yaml", "static-pod.yaml"} {
		tag := image.FindStringSubmatch(read(t, cluster.Root(), "packaging", "kubernetes", name))
		if tag == nil || tag[1] != embed.Version {
			t.Errorf("%s has %q, want the tag %s", name, tag, embed.Version)
		}
	}
}

func TestUpgradeFromLastRelease(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Release(t, released(t)[0])})
	dir, theseus := t.TempDir(), cluster.Theseus(t).Path
	run(t, dir, theseus, "ctl", "--endpoints", c.Endpoints()[0], "put", "a", "1")
	inventory := fmt.Sprintf("cluster: c\nbackup: {archive: %q}\ntarget: {binary: %q}\nmembers:\n",
		"dir:"+t.TempDir(), theseus)
	for _, m := range c.Members {
		inventory += inventoryEntry(t, dir, m)
	}
	write(t, filepath.Join(dir, "upgrade.yaml"), inventory)
	run(t, dir, theseus, "upgrade", "apply", "--yes")
	for _, m := range c.Members {
		body, err := m.HTTP("/version")
		if err != nil || decode[struct{ Theseus string }](t, body).Theseus != embed.Version {
			t.Errorf("%s reports %s, %v; want Theseus %s", m.Name, body, err, embed.Version)
		}
		if got := keys(t, m, 0); !strings.Contains(got, "a=1@2") {
			t.Errorf("%s has the keys %s", m.Name, got)
		}
	}
}

// inventoryEntry describes a running member as a plain process, with its PID file in dir. A
// process that a command starts in its place is killed when the test ends.
func inventoryEntry(t *testing.T, dir string, m *cluster.Member) string {
	t.Helper()
	pidFile := filepath.Join(dir, m.Name+".pid")
	own := strconv.Itoa(m.PID())
	write(t, pidFile, own)
	t.Cleanup(func() {
		if text, _ := os.ReadFile(pidFile); string(text) != own {
			killStarted(pidFile)
		}
	})
	command := strconv.Quote(m.Binary.Path)
	for _, arg := range m.Flags() {
		command += ", " + strconv.Quote(arg)
	}
	return fmt.Sprintf("  - {name: %s, endpoint: %q, host: {kind: process, dir: %q, pidFile: %q, command: [%s]}}\n",
		m.Name, m.ClientURL(), dir, pidFile, command)
}

// killStarted kills the process that a command has started, if there is one.
func killStarted(pidFile string) {
	text, _ := os.ReadFile(pidFile) // it is gone if a command stopped the member
	first, _, _ := strings.Cut(string(text), "\n")
	if pid, err := strconv.Atoi(first); err == nil && pid > 0 {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
