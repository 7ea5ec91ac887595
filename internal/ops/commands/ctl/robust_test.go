package ctl_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/commands/ctl"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// call is a command line that runs in this process.
type call struct {
	out, errOut *buffer
	exit        chan int
}

func begin(name, stdin string, args ...string) *call {
	c := &call{out: newBuffer(), errOut: newBuffer(), exit: make(chan int, 1)}
	go func() {
		c.exit <- ctl.Main(append([]string{name}, args...), ctl.Options{Stdin: strings.NewReader(stdin), Stdout: c.out, Stderr: c.errOut})
	}()
	return c
}

// at begins a command under our own name with timeouts that a busy machine meets.
func at(m *cluster.Member, args ...string) *call {
	return begin("theseus ctl", "", append([]string{"--endpoints", m.ClientURL(), "--dial-timeout=1m", "--command-timeout=1m"}, args...)...)
}

func (c *call) prints(t *testing.T, lines int) {
	t.Helper()
	if !c.out.waitFor(lines, true, time.Minute) {
		t.Fatalf("stdout %q, stderr %q", c.out, c.errOut)
	}
}

func (c *call) succeeds(t *testing.T) {
	t.Helper()
	if code := <-c.exit; code != 0 {
		t.Fatalf("exit %d: %s", code, c.errOut)
	}
}

func (c *call) fails(t *testing.T, want string) {
	t.Helper()
	if code := <-c.exit; code == 0 || !strings.Contains(c.errOut.String(), want) {
		t.Errorf("exit %d, stderr %q; want %q", code, c.errOut, want)
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestCauseIsNamed: every kind of command ends when it cannot connect, and says why.
func TestCauseIsNamed(t *testing.T) {
	t.Parallel()
	ca := cluster.NewAuthority(t)
	secure := cluster.Prepare(t, cluster.Options{Scheme: "https"}).Members[0]
	ca.Issue("server", "server", 2, strings.TrimSuffix(strings.TrimPrefix(secure.ClientURL(), "https://"), ":2379"))
	secure.Args = []string{"--cert-file", ca.Path("server.pem"), "--key-file", ca.Path("server.key"), "--trusted-ca-file", ca.Path("ca.pem"),
		"--client-cert-auth", "--peer-auto-tls"}
	secure.Start()
	at(secure, "--cacert", ca.Path("ca.pem"), "--cert", ca.Path("server.pem"), "--key", ca.Path("server.key"), "get", "k").succeeds(t)
	for want, flags := range map[string]string{
		"connection refused":            "--endpoints=" + cluster.FreeHost(t) + ":2379",
		"requires a client certificate": "--endpoints=" + secure.ClientURL() + " --cacert=" + ca.Path("ca.pem"),
	} {
		var wg sync.WaitGroup
		for _, name := range []string{"theseus ctl", "etcdctl"} {
			for _, line := range []string{"get k", "get k --user u:pw", "endpoint health", "endpoint status", "defrag", "watch k", "watch -i", "lock l", "lock l true",
				"elect e p", "elect -l e", "lease keep-alive 1", "make-mirror unused:1", "snapshot save " + filepath.Join(t.TempDir(), "s.db")} {
				wg.Go(func() {
					for again := true; again; {
						c := begin(name, "", strings.Fields(flags+" --dial-timeout=100ms --command-timeout=100ms "+line)...)
						code, said := <-c.exit, c.errOut.String()
						again = strings.Contains(said, "does not respond") // a busy machine outlasted the diagnosis
						if !again && (code == 0 || !strings.Contains(said, "Cannot connect to") || !strings.Contains(said, want)) {
							t.Errorf("%s %s: exit %d, stderr %q; want %q", name, line, code, said, want)
						}
					}
				})
			}
		}
		wg.Wait()
	}
}

// TestInputIsNotCut: what would lose a word is refused before anything is sent.
func TestInputIsNotCut(t *testing.T) {
	t.Parallel()
	nowhere := "--endpoints=" + cluster.FreeHost(t) + ":2379"
	for _, c := range []struct{ line, stdin, want string }{
		{"txn", "\nput k {\"a\": 1}\n\n\n", "quote a value"},
		{"txn", "\nput k \"open\n\n\n", "not closed"},
		{"txn", "\nput \"k\"v\n\n\n", "must follow the closing quote"},
		{"txn", "\nput k \"\xff\"\n\n\n", "not UTF-8"},
		{"txn", "\nget a b c\n\n\n", "get command needs"},
		{"txn", "val(\"a\") = \"1\" && val(\"b\") = \"2\"\n\nput k v\n\n\n", "left over"},
		{"txn", "\n\n\nput k v\n\n", "follows the end"},
		{"put k hello world", "", "quote a value"},
		{"watch a b echo", "", "put -- before"},
		{"role grant-permission r read a b c", "", "left over"},
		{"role revoke-permission r a b c", "", "left over"},
	} {
		for _, name := range []string{"theseus ctl", "etcdctl"} {
			begin(name, c.stdin, append(strings.Fields(c.line), nowhere)...).fails(t, c.want)
		}
	}
}

func TestWithOneMember(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{Args: []string{"--bcrypt-cost", "4"}}).Members[0]
	t.Run("snapshot to a pipe", func(t *testing.T) { snapshotToPipe(t, m) })
	t.Run("lock without a timeout", func(t *testing.T) { at(m, "--command-timeout=0", "lock", "untimed", "true").succeeds(t) })
	t.Run("TTL as a duration", func(t *testing.T) {
		at(m, "lock", "--ttl=1m", "timed", "true").succeeds(t)
		at(m, "lease", "grant", "1.5s").fails(t, "bad TTL")
		c := at(m, "lease", "grant", "1d")
		if c.succeeds(t); !strings.Contains(c.out.String(), "TTL(86400s)") {
			t.Errorf("lease grant 1d: %s", c.out)
		}
	})
	t.Run("lost lock", func(t *testing.T) { lostLock(t, m) })
	t.Run("signals reach the command", func(t *testing.T) { signalsReachCommand(t, m) })
	t.Run("lost permission", func(t *testing.T) { lostPermission(t, m) })
}

func snapshotToPipe(t *testing.T, m *cluster.Member) {
	whole := func(b []byte) bool {
		n := max(len(b)-sha256.Size, 0)
		sum := sha256.Sum256(b[:n])
		return bytes.Equal(sum[:], b[n:])
	}
	c := at(m, "snapshot", "save", "-")
	if c.succeeds(t); !whole(c.out.Bytes()) {
		t.Error("stdout is not exactly a snapshot")
	}
	pipe := filepath.Join(t.TempDir(), "pipe")
	noError(t, syscall.Mkfifo(pipe, 0o600))
	c = at(m, "snapshot", "save", pipe)
	got, err := os.ReadFile(pipe)
	noError(t, err)
	c.succeeds(t)
	if info, err := os.Lstat(pipe); err != nil || info.Mode()&os.ModeNamedPipe == 0 || !whole(got) {
		t.Errorf("%d bytes came through; the pipe is now %v, %v", len(got), info, err)
	}
}

// lostLock takes the key of a holder away. The grandchild holds stdout, so lock ends only when it has.
func lostLock(t *testing.T, m *cluster.Member) {
	client := m.Client()
	for i, args := range [][]string{{"lock"}, {"elect", "me"}, {"lock", "--", "sh", "-c", "sleep 600 & echo $ETCD_LOCK_KEY; wait"}} {
		for _, how := range []string{"revoke", "delete"} {
			name := how + strconv.Itoa(i)
			c := at(m, append([]string{args[0], name}, args[1:]...)...)
			c.prints(t, 1)
			held, err := client.Get(t.Context(), name, clientv3.WithPrefix())
			noError(t, err)
			if how == "revoke" {
				_, err = client.Revoke(t.Context(), clientv3.LeaseID(held.Kvs[0].Lease))
			} else {
				_, err = client.Delete(t.Context(), string(held.Kvs[0].Key))
			}
			noError(t, err)
			c.fails(t, "session expired")
		}
	}
}

func signalsReachCommand(t *testing.T, m *cluster.Member) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		cmd := exec.Command(os.Args[0], "--command-timeout=1m", "lock", sig.String(), "--", "sh", "-c", "echo started; exec sleep 600")
		cmd.Env = []string{execEnv + "=1", "ETCDCTL_ENDPOINTS=" + m.ClientURL(), "PATH=" + os.Getenv("PATH")}
		out, err := cmd.StdoutPipe()
		noError(t, err)
		noError(t, cmd.Start())
		_, err = out.Read(make([]byte, 1))
		noError(t, errors.Join(err, cmd.Process.Signal(sig)))
		_, err = io.ReadAll(out) // until the command has ended too
		noError(t, err)
		if cmd.Wait() == nil {
			t.Errorf("%v: exit 0", sig)
		}
	}
}

func lostPermission(t *testing.T, m *cluster.Member) {
	for _, line := range []string{"put k v", "user add root:pw", "user add u:pw", "user grant-role u root", "auth enable"} {
		at(m, strings.Fields(line)...).succeeds(t)
	}
	watch := at(m, "--user=u:pw", "watch", "k", "--rev=1")
	watch.prints(t, 3)
	at(m, "--user=root:pw", "user", "revoke-role", "u", "root").succeeds(t)
	watch.fails(t, "permission denied")
	at(m, "--user=u:", "get", "k").fails(t, "password is empty")
}

// TestOutage: without a quorum the cause is named, and a keep-alive does not call its lease expired.
func TestOutage(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 2})
	m := c.Members[0]
	lease, err := m.Client().Grant(t.Context(), 8)
	noError(t, err)
	keep := begin("theseus ctl", "", "--endpoints", m.ClientURL(), "--dial-timeout=1m", "--command-timeout=100ms", "lease", "keep-alive", fmt.Sprintf("%x", lease.ID))
	keep.prints(t, 1)
	c.Members[1].Kill()
	noError(t, cluster.Eventually(t, func(context.Context) error {
		get := at(m, "get", "k", "--command-timeout=100ms")
		if <-get.exit; !strings.Contains(get.errOut.String(), "No leader at") {
			return errors.New(get.errOut.String())
		}
		return nil
	}))
	keep.fails(t, "was not renewed")
}
