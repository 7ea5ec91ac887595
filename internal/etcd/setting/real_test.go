package setting

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var releases = []string{"2.3", "3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7"}

// TestRealFlags asks each release about every flag that History or its help text names. A flag alone
// on the command line lacks its value, unless it is boolean. --version keeps the member from starting.
func TestRealFlags(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, minor := range releases {
		t.Run(minor, func(t *testing.T) {
			etcd := cluster.Etcd(t, minor).Path
			run := func(args ...string) string {
				out, _ := exec.CommandContext(t.Context(), etcd, args...).CombinedOutput() // usage errors are expected
				return string(out)
			}
			flags := map[string]bool{}
			for flag := range History() {
				flags[flag] = true
			}
			for _, match := range regexp.MustCompile(`(?m)^\s+--([a-z][\w-]*)`).FindAllStringSubmatch(run("--help"), -1) {
				flags[match[1]] = true
			}
			defined := 0
			for flag := range flags {
				out := run("--version", "--"+flag)
				if strings.Contains(out, "flag provided but not defined") {
					continue
				}
				defined++
				if boolean := !strings.Contains(out, "flag needs an argument"); boolean != IsBoolean(flag) {
					t.Errorf("--%s is boolean: %v in etcd, %v here", flag, boolean, IsBoolean(flag))
				}
			}
			if defined < 40 {
				t.Errorf("only %d flags were compared", defined)
			}
		})
	}
}

// TestRealPrecedence compares the data directory that etcd chooses with DataDir.
func TestRealPrecedence(t *testing.T) {
	for _, minor := range releases[2:] {
		t.Run(minor, func(t *testing.T) {
			etcd := cluster.Etcd(t, minor).Path
			for _, c := range nameCases {
				m := read(c.args, c.env, c.file)
				if minor < "3.4" && m.Get("config-file").Source == FromVariable {
					continue // see the package comment
				}
				want := m.DataDir()
				if minor >= "3.4" && len(m.Written("name")) > 1 && m.ConfigFile() == "" && c.env != "" {
					want = "conflicting environment variable"
				}
				if log, ok := startUntil(t, etcd, c.args, c.env, c.file, want); !ok {
					t.Errorf("%s etcd %s, file %q: want %q in\n%s", c.env, c.args, c.file, want, log)
				}
			}
		})
	}
}

// startUntil runs etcd until it logs want. It listens on Unix sockets in its temporary directory.
func startUntil(t *testing.T, etcd, args, env, file, want string) (log string, found bool) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var words []string
	for flag, url := range map[string]string{
		"listen-client-urls": "unix://localhost:1", "advertise-client-urls": "unix://localhost:1",
		"listen-peer-urls": "unix://localhost:2",
	} {
		words = append(words, "--"+flag+"="+url)
		file += fmt.Sprintf("\n%s: %s", flag, url)
	}
	cmd := exec.CommandContext(ctx, etcd, append(words, strings.Fields(args)...)...)
	cmd.Dir, cmd.Env = t.TempDir(), append(strings.Fields(env), "PATH=/")
	if err := os.WriteFile(filepath.Join(cmd.Dir, "f"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	mention := regexp.MustCompile(`["/ ]` + regexp.QuoteMeta(want))
	for lines := bufio.NewScanner(stderr); !found && lines.Scan(); {
		log += lines.Text() + "\n"
		found = mention.MatchString(lines.Text())
	}
	cancel()
	_ = cmd.Wait() // it was killed
	return log, found
}
