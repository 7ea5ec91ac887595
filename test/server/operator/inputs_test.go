package operator

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/internal/ops/commands/upgradecmd"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

func writeInput(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// configure makes a member start from a configuration file with the given further lines.
func configure(t *testing.T, m *cluster.Member, dataDir, more string) {
	t.Helper()
	text := fmt.Sprintf("name: a\ndata-dir: %s\nlisten-client-urls: %s\nadvertise-client-urls: %[2]s\nlisten-peer-urls: %[3]s\ninitial-advertise-peer-urls: %[3]s\n"+
		"initial-cluster: a=%[3]s\nheartbeat-interval: 20\nelection-timeout: 200\n", dataDir, m.ClientURL(), m.PeerURL())
	m.Args = []string{"--config-file", writeInput(t, "etcd.yaml", text+more)}
}

// TestFileThatEtcdRuns starts etcd 3.7, and then Theseus, from one file full of doubtful settings.
func TestFileThatEtcdRuns(t *testing.T) {
	t.Parallel()
	m := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.7")}).Members[0]
	configure(t, m, filepath.Join(t.TempDir(), "data"), `
raft-write-timeout: 7s
auto-compaction-mode: revision
auto-compaction-retention: 2h
bcrypt-cost: 40
metrics: all
auth-token: jwt,sign-method=HS256,lifetime=5m,priv-key=`+writeInput(t, "key", "a secret\r\n")+`
log-level: INFO
log-format: ""
ca-file: absent.pem
experimental-compaction-batch-limit: many
v2-deprecation: not-yet
initial-cluster-state: ""
feature-gates: "LeaseCheckpoint = true"
enable-log-rotation: true
log-outputs: [stderr, `+filepath.Join(t.TempDir(), "log")+`]
---
name: b
`)
	m.Start()
	m.WaitHealthy()
	m.Stop()
	m.Binary = cluster.Theseus(t)
	m.Start()
	m.WaitHealthy()
	for _, warning := range []string{"nothing is compacted", "only the first YAML document", "bcrypt-cost"} {
		if !strings.Contains(m.Log(), warning) {
			t.Errorf("no warning with %q:\n%s", warning, m.Log())
		}
	}
}

func TestEmulateVersionAsNumber(t *testing.T) {
	t.Parallel()
	m := cluster.Prepare(t, cluster.Options{}).Members[0]
	configure(t, m, filepath.Join(t.TempDir(), "data"), "emulate-version: 3.5\n")
	m.Start()
	m.WaitHealthy()
	if got, err := m.HTTP("/version"); err != nil || !strings.Contains(got, `"etcdserver":"3.5.`) {
		t.Errorf("/version: %s, %v", got, err)
	}
}

// TestTopLevelTLSKeys checks that etcd ignores the keys, that review blocks on them, and that
// Theseus names them when it applies them.
func TestTopLevelTLSKeys(t *testing.T) {
	t.Parallel()
	a := cluster.NewAuthority(t)
	m := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.7"), Scheme: "https"}).Members[0]
	a.Issue("server", "server", 100, strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379"))
	a.Issue("alice", "alice", 7)
	pair := fmt.Sprintf("{cert-file: %s, key-file: %s}", a.Path("server.pem"), a.Path("server.key"))
	configure(t, m, filepath.Join(t.TempDir(), "data"), "client-transport-security: "+pair+"\npeer-transport-security: "+pair+"\nclient-cert-auth: true\ntrusted-ca-file: "+a.Path("ca.pem")+"\n")
	serves := func(name string) {
		t.Helper()
		cli := secureClient(t, m, a.Client(name))
		if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Get(ctx, "k"); return err }); err != nil {
			t.Fatalf("%v\n%s", err, m.LogTail(20))
		}
	}
	m.Start()
	serves("")
	m.Stop()
	var out bytes.Buffer
	if code := command.Main(upgradecmd.Command(), []string{"review", m.Args[1]}, &out, &out); code != 3 || strings.Count(out.String(), "block EFFECT-CHANGED") != 2 {
		t.Errorf("review: exit code %d\n%s", code, &out)
	}
	m.Binary = cluster.Theseus(t)
	m.Start()
	serves("alice")
	if !strings.Contains(m.Log(), "client-transport-security.trusted-ca-file") {
		t.Errorf("no warning names the key:\n%s", m.Log())
	}

	wide := func(name string) string {
		text, err := os.ReadFile(a.Path(name))
		if err == nil {
			text, err = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(text)
		}
		if err != nil {
			t.Fatal(err)
		}
		return writeInput(t, name, string(text))
	}
	ctl := exec.CommandContext(t.Context(), m.Binary.Path, "ctl", "--endpoints", m.ClientURL(), "--command-timeout", "1 minute", "--dial-timeout", "1 minute",
		"--cacert", wide("ca.pem"), "--cert", wide("alice.pem"), "--key", wide("alice.key"), "put", "k", "v")
	if text, err := ctl.CombinedOutput(); err == nil || !bytes.Contains(text, []byte("save it as plain ASCII text")) {
		t.Errorf("ctl with PEM files in UTF-16: %v\n%s", err, text)
	}
}

// TestClientAllowedCN checks the one restriction on clients that only the file can express.
func TestClientAllowedCN(t *testing.T) {
	t.Parallel()
	a := cluster.NewAuthority(t)
	m := cluster.Prepare(t, cluster.Options{Scheme: "https"}).Members[0]
	a.Issue("server", "server", 100, strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379"))
	a.Issue("alice", "alice", 7)
	a.Issue("bob", "bob", 8)
	pair := fmt.Sprintf("cert-file: %s, key-file: %s", a.Path("server.pem"), a.Path("server.key"))
	configure(t, m, filepath.Join(t.TempDir(), "data"), fmt.Sprintf("peer-transport-security: {%s}\nclient-transport-security: {%[1]s, trusted-ca-file: %s, allowed-cn: [alice]}\n", pair, a.Path("ca.pem")))
	m.Start()
	get := func(ctx context.Context, name string) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, m.ClientURL()+"/version", nil)
		if err != nil {
			return err
		}
		resp, err := (&http.Transport{TLSClientConfig: a.Client(name), DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	if err := cluster.Eventually(t, func(ctx context.Context) error { return get(ctx, "alice") }); err != nil {
		t.Fatalf("%v\n%s", err, m.LogTail(20))
	}
	if get(t.Context(), "bob") == nil {
		t.Error("a client with another common name was served")
	}
}

// TestPasswordFileWithByteOrderMark checks that the mark is not part of the password.
func TestPasswordFileWithByteOrderMark(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Args: []string{"--bcrypt-cost=4"}})
	cli, ctx, endpoint := c.Client(), t.Context(), c.Endpoints()[0]
	const user = "root"
	if _, err := cli.UserAdd(ctx, user, "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.UserGrantRole(ctx, user, "root"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.AuthEnable(ctx); err != nil {
		t.Fatal(err)
	}
	file := writeInput(t, "password", "\ufeffsecret\r\n")
	inv, err := inventory.Load(writeInput(t, "upgrade.yaml", fmt.Sprintf("cluster: c\nmembers: [{name: a, endpoint: %q}]\nauth: {user: %s, passwordFile: %q}\n", endpoint, user, file)))
	if err != nil {
		t.Fatal(err)
	}
	logged, err := inv.Client()
	if err != nil {
		t.Fatalf("%s: %v", user, err)
	}
	if _, err := logged.Put(ctx, "k", "v"); err != nil {
		t.Errorf("%s: %v", user, err)
	}
	logged.Close()
	var out bytes.Buffer
	if code := command.Main(backupcmd.Command(), []string{"take", "--archive", t.TempDir(), "--cluster", "c", "--endpoints", endpoint, "--user", user, "--password-file", file}, &out, &out); code != 0 {
		t.Errorf("backup take as %s: exit code %d\n%s", user, code, &out)
	}
}
