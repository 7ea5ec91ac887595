package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// pageTimeout ends a page whose cluster never becomes healthy.
const pageTimeout = 8 * time.Minute

func TestOneMember(t *testing.T) {
	t.Parallel()
	runPage(t, "one-member.md", "", cluster.Theseus(t).Path)
}

func TestThreeMembers(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	runPage(t, "three-members.md", "", cluster.Theseus(t).Path)
}

// localReleases makes "upgrade --to" take etcd's archives from a directory, because a page has no network.
const localReleases = `theseus() {
  case " $* " in *" --to "*) set -- "$@" --releases %q ;; esac
  command theseus "$@"
}
`

// TestUpgrade takes a real etcd 3.5 to 3.7, back again, and then to Theseus.
func TestUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	setup := fmt.Sprintf(localReleases, cluster.EtcdArchives(t, "3.6", "3.7"))
	runPage(t, "upgrade.md", setup, cluster.Theseus(t).Path, cluster.Peer(t, "3.5", "etcd"), cluster.Peer(t, "3.5", "etcdctl"))
}

// runPage runs the shell code in setup and then a Start page, in an empty directory and with the programs on the PATH.
func runPage(t *testing.T, name, setup, theseus string, others ...string) {
	blocks := readPage(t, filepath.Join(cluster.Root(), "docs", "start", name)).blocks
	outputs := t.TempDir()
	output := func(b block) string { return filepath.Join(outputs, fmt.Sprint(b.line)) }

	script := "set -e\n" + setup
	for _, b := range blocks {
		if b.language == "sh" {
			script += fmt.Sprintf("{\n%s} >%q 2>&1\n", b.text, output(b))
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	cmd := isolated(ctx, t, script)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{
		"PATH=" + linkPrograms(t, theseus, others...) + ":" + os.Getenv("PATH"),
		"HOME=" + t.TempDir(), "TMPDIR=" + t.TempDir(), cluster.NoObserve, cluster.NoProgress,
	}
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: the last command below failed: %v\n%s", name, err, text)
	}

	var printed []byte
	for _, b := range blocks {
		switch b.language {
		case "sh":
			var err error
			if printed, err = os.ReadFile(output(b)); err != nil {
				t.Fatalf("%s:%d: the block did not run: %v", name, b.line, err)
			}
			t.Logf("%s:%d:\n%s----\n%s", name, b.line, b.text, printed)
		case "text":
			for _, quoted := range missingLines(b.text, string(printed)) {
				t.Errorf("%s:%d: the commands did not print %q", name, b.line, quoted)
			}
		default:
			t.Errorf("%s:%d: a block must be sh or text, not %q", name, b.line, b.language)
		}
	}
}

// isolated returns a command that runs script in its own network and process namespaces.
// The script can use fixed ports, and no process that it starts outlives it.
func isolated(ctx context.Context, t *testing.T, script string) *exec.Cmd {
	t.Helper()
	command := func(script string) *exec.Cmd {
		args := []string{"--net", "--pid", "--mount-proc", "--kill-child"}
		if os.Geteuid() != 0 { // root needs no user namespace, and inside a container cannot mount /proc from one
			args = append(args, "--map-root-user")
		}
		args = append(args, "bash", "-c", "PATH=$PATH:/usr/sbin ip link set lo up || exit\n"+script)
		return exec.CommandContext(ctx, "unshare", args...)
	}
	if text, err := command("true").CombinedOutput(); err != nil {
		cluster.Missing(t, "this test needs unshare, ip and the right to create namespaces: %v: %s", err, text)
	}
	return command(script)
}

// linkPrograms returns a directory in which the programs have the names that the pages use.
func linkPrograms(t *testing.T, theseus string, others ...string) string {
	t.Helper()
	dir := t.TempDir()
	links := map[string]string{"theseus": theseus} // THESEUS_BINARY may have another name
	for _, path := range others {
		links[filepath.Base(path)] = path
	}
	for name, path := range links {
		if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// number matches a word with a digit, and the random suffix of a backup ID, which may have none.
var number = regexp.MustCompile(`\w*[0-9][\wµ.]*(-[0-9a-f]{4}\b)?`)

// missingLines returns the lines of quoted that are not in printed. Numbers, IDs, spacing and
// order may differ, since they vary between runs. A line "..." stands for omitted output.
func missingLines(quoted, printed string) []string {
	shape := func(s string) string { return strings.Join(strings.Fields(number.ReplaceAllString(s, "0")), " ") }
	var shapes, missing []string
	for s := range strings.Lines(printed) {
		shapes = append(shapes, shape(s))
	}
	for s := range strings.Lines(quoted) {
		if want := shape(s); want != "" && want != "..." && !slices.Contains(shapes, want) {
			missing = append(missing, s)
		}
	}
	return missing
}

func TestMissingLines(t *testing.T) {
	got := missingLines("m1  ready in 1.5s\n...\n\nm2 is down\n", "m2 is up\nm3 ready in 20ms\n")
	if want := []string{"m2 is down\n"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
