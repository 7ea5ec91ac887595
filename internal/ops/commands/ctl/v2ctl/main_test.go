package v2ctl_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// etcdctl is a v2 command line client of one member.
type etcdctl struct {
	t       *testing.T
	program []string
	m       *cluster.Member
}

func ours(t *testing.T, m *cluster.Member) etcdctl {
	return etcdctl{t, []string{cluster.Theseus(t).Path, "ctl"}, m}
}

func (e etcdctl) command(line string) *exec.Cmd {
	cmd := exec.Command("sh", slices.Concat([]string{"-c", `exec "$@" --timeout 1m --total-timeout 1m ` + line, "sh"}, e.program)...)
	cmd.Env = []string{"ETCDCTL_API=2", "ETCDCTL_ENDPOINTS=" + e.m.ClientURL(), "PATH=" + os.Getenv("PATH")}
	cmd.Stdin = strings.NewReader("typed\n")
	return cmd
}

// varying is what differs between two clusters, and what the real etcdctl's prompt adds without a terminal.
var varying = regexp.MustCompile(`\b[0-9a-f]{14,16}\b|127\.\d+\.\d+\.\d+|"expiration":"[^"]*"|("ttl":|TTL: )\d{4,}|stty: .*\n`)

// run returns everything that a script can see of a command.
func (e etcdctl) run(line string) string {
	cmd := e.command(line)
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		e.t.Fatal(err)
	}
	return varying.ReplaceAllString(fmt.Sprintf("%s[stderr]%s[exit %d]", &stdout, &stderr, cmd.ProcessState.ExitCode()), "")
}

func (e etcdctl) want(line, want string) {
	e.t.Helper()
	if got := e.run(line); got != want {
		e.t.Errorf("%s: %q, want %q", line, got, want)
	}
}

// member starts one that has set its cluster version, so that v2 indexes are the same in each run.
func member(t *testing.T, b cluster.Binary, args ...string) *cluster.Member {
	m := cluster.New(t, cluster.Options{Binary: b, Args: append(args, "--enable-v2")}).Members[0]
	if err := cluster.Eventually(t, func(context.Context) error {
		if out := ours(t, m).run("role list"); !strings.HasSuffix(out, "[exit 0]") {
			return fmt.Errorf("role list: %s", out)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return m
}

// TestSameOutput runs a script with the real etcdctl and with ours, each against a real etcd of its own.
func TestSameOutput(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/script.txt")
	if err != nil {
		t.Fatal(err)
	}
	minors := []string{"3.3"}
	if tier.Runs(tier.Long) {
		minors = append(minors, "3.4", "3.5")
	}
	for _, minor := range minors {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			theirs := etcdctl{t, []string{cluster.Peer(t, minor, "etcdctl")}, member(t, cluster.Etcd(t, minor))}
			mine := ours(t, member(t, cluster.Etcd(t, minor)))
			for line := range strings.Lines(string(script)) {
				mine.want(line, expected(minor, line, theirs.run(line)))
			}
			for _, e := range []etcdctl{theirs, mine} {
				id := fmt.Sprintf("%x", e.m.ID())
				e.want("member update "+id+" "+e.m.PeerURL(), "Updated member with ID  in cluster\n[stderr][exit 0]")
				e.run("set /watched one")
				if minor == "3.3" || e.m == mine.m { // some builds of 3.4 take the last argument for the key
					e.execWatch()
				}
				if out := e.run("member add new http://127.0.0.1:9"); !regexp.MustCompile(`^Added member named new with ID  to cluster\n\nETCD_NAME="new"\n` +
					`ETCD_INITIAL_CLUSTER=".*new=http://:9.*"\nETCD_INITIAL_CLUSTER_STATE="existing"\n\[stderr\]\[exit 0\]$`).MatchString(out) {
					t.Errorf("%s member add: %q", e.program, out)
				}
			}
		})
	}
}

// expected turns the real etcdctl's output into ours. They differ only beside 3.5.
func expected(minor, line, theirs string) string {
	if minor != "3.5" {
		return theirs
	}
	// etcd 3.5 cannot update a directory and responds with status 500, which etcdctl always calls "no leader".
	if strings.Contains(line, "updatedir /d ") {
		const body = `{"errorCode":300,"message":"Raft Internal Error","cause":"nodePath /1/d : Not a file ()","index":0}`
		return strings.ReplaceAll(theirs, "has no leader", fmt.Sprintf("returns HTTP status 500: %q", body))
	}
	// A missing argument exits with 128 in 3.5, and with 1 in earlier releases.
	if text, ok := strings.CutSuffix(theirs, " required\n[exit 128]"); ok {
		return text + " required\n[exit 1]"
	}
	return theirs
}

// execWatch checks the environment of the command, and that an interrupt ends the watch with 0.
func (e etcdctl) execWatch() {
	e.t.Helper()
	cmd := e.command(`exec-watch --after-index 1 /watched -- sh -c 'echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE ${ETCD_WATCH_MODIFIED_INDEX:+index}'`)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		e.t.Fatal(err)
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	_ = cmd.Process.Signal(os.Interrupt)
	if err := cmd.Wait(); err != nil || line != "set /watched one index\n" {
		e.t.Errorf("%s exec-watch: %q, %v", e.program, line, err)
	}
}

// TestBackup starts etcd and Theseus from a backup of the other's data directory.
func TestBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to cluster.Binary
		withV3   bool
	}{
		"of running etcd":    {cluster.Etcd(t, "3.3"), cluster.Theseus(t), false},
		"of running Theseus": {cluster.Theseus(t), cluster.Etcd(t, "3.5"), false},
		"with v3":            {cluster.Etcd(t, "3.3"), cluster.Etcd(t, "3.3"), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := ours(t, member(t, c.from, "--snapshot-count", "8"))
			for _, line := range []string{"set /_hidden 1", "role add r", "set /a 1", "set /a 2", "set /a 3", "set /a 4", "set /a 5", "set /a 6", "set /a 7"} {
				e.run(line)
			}
			if _, err := e.m.Client().Put(t.Context(), "v3", "key"); err != nil {
				t.Fatal(err)
			}
			e.run("set /a last")
			before := e.run("-o json get /a")
			to := cluster.Prepare(t, cluster.Options{Binary: c.to, Args: []string{"--enable-v2", "--force-new-cluster"}}).Members[0]
			line := fmt.Sprintf("backup --data-dir %s --backup-dir %s --with-v3=%t", e.m.Dir, to.Dir, c.withV3)
			if c.withV3 {
				if out := e.run(line); !strings.HasSuffix(out, "[exit 1]") {
					t.Errorf("the database of a running member was copied: %s", out)
				}
				e.m.Stop()
			}
			e.want(line, "[stderr][exit 0]")
			if out := e.run("backup --data-dir " + filepath.Join(e.m.Dir, "no") + " --backup-dir " + t.TempDir()); !strings.Contains(out, "is not a data directory") {
				t.Error(out)
			}
			to.Start()
			to.WaitHealthy()
			e.m = to
			e.want("-o json get /a", before)
			e.want("get /_hidden", "1\n[stderr][exit 0]")
			if r, err := to.Client().Get(t.Context(), "v3"); err != nil || (r.Count == 1) != c.withV3 {
				t.Errorf("the v3 key: %v, %v", r, err)
			}
		})
	}
}

// TestWithoutV2API: the v3 commands still work under ETCDCTL_API=2, and the others say what is wrong.
func TestWithoutV2API(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{}).Members[0]
	for line, want := range map[string]string{"put k v": "OK\n", "member list": "isLeader=true", "ls": "start it with --enable-v2"} {
		cmd := exec.Command(cluster.Theseus(t).Path, append([]string{"ctl", "--endpoints", m.ClientURL()}, strings.Fields(line)...)...)
		cmd.Env = []string{"ETCDCTL_API=2"}
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s: %q, %v", line, out, err)
		}
	}
}
