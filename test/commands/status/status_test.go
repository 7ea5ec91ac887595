package status

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/judge/condition"
	"theseus/test/harness/cluster"
)

// run runs the shipped program and returns its output and exit code.
func run(t *testing.T, args ...string) (string, int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	if err := cluster.Eventually(t, func(context.Context) error { return try() }); err != nil {
		t.Fatal(err)
	}
}

func lacks(text string, want []string) error {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("no %q in:\n%s", w, text)
		}
	}
	return nil
}

// says waits until a command exits with code and prints all of want.
func says(t *testing.T, args []string, code int, want ...string) (out string) {
	t.Helper()
	eventually(t, func() error {
		var got int
		if out, got = run(t, args...); got != code {
			return fmt.Errorf("%v: exit code %d, want %d:\n%s", args, got, code, out)
		}
		return lacks(out, want)
	})
	t.Logf("theseus %s\n%s", strings.Join(args, " "), out)
	return out
}

func startTop(flags ...string) []string { return append([]string{"top", "--once"}, flags...) }
func explain(flags ...string) []string  { return append([]string{"explain", "--for", "1s"}, flags...) }

// look waits until top exits with code, and returns its JSON output.
func look(t *testing.T, code int, flags ...string) (c top.Cluster) {
	t.Helper()
	eventually(t, func() error {
		out, got := run(t, append(startTop(flags...), "-o", "json")...)
		if got != code {
			return fmt.Errorf("exit code %d, want %d:\n%s", got, code, out)
		}
		return json.Unmarshal([]byte(out), &c)
	})
	return c
}

func wantURL(t *testing.T, c top.Cluster, kind condition.URLKind, url string, state condition.URLState, why string) {
	t.Helper()
	if !slices.ContainsFunc(c.URLs, func(u condition.URL) bool {
		return u.Kind == kind && u.URL == url && u.State == state && strings.Contains(u.Why, why)
	}) {
		t.Errorf("want %s URL %s %s (%s), got %+v", kind, url, state, why, c.URLs)
	}
}

// console starts a console, and returns a function that waits until its first page has all of want.
func console(t *testing.T, flags ...string) (shows func(want ...string)) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, append([]string{"console", "--listen", "127.0.0.1:0"}, flags...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	line, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	url := strings.TrimSpace(line[strings.LastIndex(line, " "):])
	return func(want ...string) {
		t.Helper()
		eventually(t, func() error {
			r, err := http.Get(url)
			if err != nil {
				return err
			}
			defer func() { _ = r.Body.Close() }()
			page, err := io.ReadAll(r.Body)
			if err != nil {
				return err
			}
			return lacks(html.UnescapeString(string(page)), want)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLostQuorum(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3})
	flags := []string{"--endpoints", c.Members[0].ClientURL()}
	shows := console(t, flags...)
	shows("healthy: 3 members")
	c.Members[2].Kill()
	says(t, startTop(flags...), 3, "m3: not responding; tolerates no more failures", "theseus cluster replace m3 -f INVENTORY", "theseus upgrade init")
	for range 5 {
		put := []string{"ctl", flags[0], flags[1], "put", "k", "v"}
		eventually(t, func() error { return exec.CommandContext(t.Context(), cluster.Theseus(t).Path, put...).Run() })
	}
	c.Members[1].Kill()
	advice := []string{"no quorum", "theseus cluster start -f INVENTORY", "theseus cluster recover -f INVENTORY", "theseus cluster restore --at TIME"}
	out := says(t, startTop(flags...), 3, append(advice, "m1: no leader")...)
	if strings.Contains(out, "cluster replace") || strings.Contains(out, "force-new-cluster") {
		t.Errorf("unsafe advice:\n%s", out)
	}
	says(t, explain(flags...), 3, advice...)
	shows(append(advice, "Writes per second <strong>0</strong>", ", no quorum</small>")...)
}

func TestBackupAge(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	flags := []string{"--endpoints", c.Members[0].ClientURL(), "--archive", t.TempDir()}
	says(t, startTop(flags...), 3, "the archive has no backup", "last backup: none")
	says(t, append([]string{"backup", "take", "--cluster", "prod"}, flags...), 0)
	if b := look(t, 0, flags...).Backup; b == nil || b.ID == "" || b.Full.IsZero() || b.Age <= 0 {
		t.Errorf("backup: %+v", b)
	}
	old := append(slices.Clone(flags), "--max-backup-age", "1ms")
	says(t, startTop(old...), 3, "the last backup is", " ago")
	says(t, explain(old...), 3, "backup of the cluster: the last backup is", "last backup: ")
	console(t, flags...)("Last backup", " ago", "healthy: 1 member")
	other := cluster.New(t, cluster.Options{})
	inventory := func(endpoint string) string {
		file := t.TempDir() + "/cluster.yaml"
		text := "cluster: prod\nbackup: {archive: 'dir:" + flags[3] + "'}\nmembers: [{name: m1, endpoint: '" + endpoint + "'}]"
		must(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	says(t, startTop("-f", inventory(flags[1])), 0, "last backup: ", " ago")
	says(t, startTop("-f", inventory(flags[1]), "--max-backup-age", "1ms"), 3, "the last backup is")
	says(t, startTop("-f", inventory(other.Endpoints()[0])), 0, "1 warning (the last backup is of another cluster)")
	console(t, "-f", inventory(flags[1]))("Last backup", " ago")
	says(t, startTop("--endpoints", other.Members[0].ClientURL(), flags[2], flags[3]), 3, "the last backup is of another cluster")
	says(t, startTop("--endpoints", flags[1]+","+other.Members[0].ClientURL()), 3, "it belongs to another cluster")
	says(t, startTop("--cluster", "prod"), 2, "need --archive")
}
