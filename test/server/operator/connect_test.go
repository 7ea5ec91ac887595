package operator

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const rootPassword = "hunter2"

// protected is a member that requires a client certificate and a login.
type protected struct {
	program        string
	dir            string // holds the inventory, the password file, the key and the archive
	up, down       string // the member's URL, and one where nothing listens
	ca, cert, key  string
	inventory, pwd string
}

func startProtected(t *testing.T) *protected {
	t.Helper()
	a := cluster.NewAuthority(t)
	m := secureMember(t, a)
	a.Issue("client", "no-such-user", 7)
	p := &protected{
		program: cluster.Theseus(t).Path, dir: t.TempDir(),
		up: m.ClientURL(), down: "https://" + cluster.FreeHost(t) + ":2379",
		ca: a.Path("ca.pem"), cert: a.Path("client.pem"), key: a.Path("client.key"),
	}
	cli := secureClient(t, m, a.Client("client"))
	err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "k", "v"); return err })
	if err == nil {
		_, err = cli.UserAdd(t.Context(), "root", rootPassword)
	}
	if err == nil {
		_, err = cli.UserGrantRole(t.Context(), "root", "root")
	}
	if err == nil {
		_, err = cli.AuthEnable(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	p.write(t, "backup.key", identity.String())
	p.pwd = p.write(t, "password", rootPassword+"\n")
	// The first member is down, and an upgrade would refuse the host and the target.
	p.inventory = p.write(t, "inventory.yaml", fmt.Sprintf(`cluster: prod
members:
- {name: down, endpoint: %q, host: {kind: unheard-of}}
- {name: up, endpoint: %q}
tls: {cacert: %q, cert: %q, key: %q}
auth: {user: root, passwordFile: password}
backup: {archive: "dir:archive"}
encryption: {identity: backup.key}
target: {version: 3.6.0}
`, p.down, p.up, p.ca, p.cert, p.key))
	return p
}

func (p *protected) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(p.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// invocation is one way to name the cluster.
type invocation struct {
	*protected
	env   []string
	flags string
}

func (v invocation) command(t *testing.T, line string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), v.program, strings.Fields(line+" "+v.flags)...)
	cmd.Dir, cmd.Env = t.TempDir(), append([]string{"TMPDIR=" + os.TempDir()}, v.env...)
	return cmd
}

// expect runs a command line, and checks that it prints want and exits with one of the codes.
func (v invocation) expect(t *testing.T, line, want string, codes ...int) {
	t.Helper()
	cmd := v.command(t, line)
	out, err := cmd.CombinedOutput()
	ok := slices.Contains(codes, cmd.ProcessState.ExitCode()) && strings.Contains(string(out), want)
	if !ok || strings.Contains(string(out), rootPassword) {
		t.Errorf("%s %s: %v; want exit code %v, %q and no password in:\n%s", line, v.flags, err, codes, want, out)
	}
}

// start runs a command until the test ends, and returns its first line that contains want.
func (v invocation) start(t *testing.T, line, want string) string {
	t.Helper()
	cmd := v.command(t, line)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), want) {
			return lines.Text()
		}
	}
	t.Fatalf("%s ended without printing %q", line, want)
	return ""
}

// eventually repeats a command line until it prints want.
func (v invocation) eventually(t *testing.T, line, want string) {
	t.Helper()
	err := cluster.Eventually(t, func(context.Context) error {
		if out, _ := v.command(t, line).CombinedOutput(); !strings.Contains(string(out), want) {
			return fmt.Errorf("%s printed no %q:\n%s", line, want, out)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// checkConsole checks that the console shows a key after a login, and not before.
func (v invocation) checkConsole(t *testing.T) {
	t.Helper()
	var console struct{ URL string }
	if err := json.Unmarshal([]byte(v.start(t, "console -o json --listen 127.0.0.1:0", "url")), &console); err != nil {
		t.Fatal(err)
	}
	web := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer web.CloseIdleConnections()
	keys := func(cookies ...*http.Cookie) int {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, console.URL+"/keys", nil)
		for _, c := range cookies {
			req.AddCookie(c)
		}
		resp, err := web.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	login, err := web.PostForm(console.URL+"/login", url.Values{"user": {"root"}, "password": {rootPassword}})
	if err != nil {
		t.Fatal(err)
	}
	_ = login.Body.Close()
	if before, after := keys(), keys(login.Cookies()...); before == http.StatusOK || after != http.StatusOK {
		t.Errorf("the keys page has status %d without a login and %d with one", before, after)
	}
}

// TestConnect runs each command against a member with TLS and authentication, beside an
// endpoint that is down.
func TestConnect(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	p := startProtected(t)
	both := p.up + "," + p.down
	files := fmt.Sprintf("--cacert %s --cert %s --key %s", p.ca, p.cert, p.key)
	login := " --user root --password-file " + p.pwd
	foreign := []string{"ETCDCTL_USER=root:wrong", "ETCDCTL_CACERT=absent"}
	for name, v := range map[string]invocation{
		"inventory":          {p, append(foreign, "ETCDCTL_ENDPOINTS="+p.down), "-f " + p.inventory},
		"inventory variable": {p, append(foreign, "THESEUS_INVENTORY="+p.inventory), ""},
		"flags":              {p, []string{"THESEUS_INVENTORY=absent"}, "--endpoints " + both + " " + files + login},
		"variables": {p, []string{
			"ETCDCTL_ENDPOINTS=" + both, "ETCDCTL_CACERT=" + p.ca, "ETCDCTL_CERT=" + p.cert, "ETCDCTL_KEY=" + p.key,
			"ETCDCTL_USER=root:" + rootPassword,
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v.expect(t, "ctl get k --debug -o json --dial-timeout 1m", `"value":"dg=="`, 0)
			v.expect(t, "top -o json", `"role": "leader"`, 0, 3)
			v.expect(t, "explain --for 1s", "PREFIX", 0, 3)
			v.expect(t, "backup take --cluster c --archive a --output json", `"keys": 1`, 0)
			v.checkConsole(t)
		})
	}

	inventory := invocation{p, nil, "-f " + p.inventory}
	t.Run("one member", func(t *testing.T) {
		inventory.expect(t, "ctl snapshot save file", "Snapshot saved", 0)
		inventory.expect(t, "ctl endpoint status -o text --endpoints "+p.up, p.up, 0)
		inventory.expect(t, "ctl move-leader 1", "bad leader transferee", 1)
	})
	t.Run("refusals", func(t *testing.T) {
		mixed := invocation{p, []string{"THESEUS_INVENTORY=" + p.inventory, "ETCDCTL_ENDPOINTS=" + p.down + "0"}, ""}
		for _, line := range []string{"ctl del k", "top", "explain", "console", "backup take", "backup undelete k"} {
			mixed.expect(t, line, "not a member in the inventory", 2)
		}
		for _, line := range []string{"ctl get k", "backup take", "explain --for 1s"} {
			inventory.expect(t, line+" --password wrong --user root:"+rootPassword, "authentication failed", 0, 1)
		}
		v2 := invocation{p, append(mixed.env, "ETCDCTL_API=2"), ""}
		v2.expect(t, "ctl rm k", "do not read inventories", 1)
	})
	t.Run("as etcdctl", func(t *testing.T) {
		etcdctl := *p
		etcdctl.program = filepath.Join(t.TempDir(), "etcdctl")
		if err := os.Symlink(p.program, etcdctl.program); err != nil {
			t.Fatal(err)
		}
		v := invocation{&etcdctl, []string{"THESEUS_INVENTORY=absent", "ETCDCTL_ENDPOINTS=" + p.up}, files}
		v.expect(t, "get k --user root:"+rootPassword, "k\nv\n", 0)
		v.expect(t, "get k -f "+p.inventory, "unknown shorthand flag", 1)
	})
}

// TestBackupFromInventory restores single keys with nothing but an inventory.
func TestBackupFromInventory(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	p := startProtected(t)
	v := invocation{p, nil, "-f " + p.inventory}
	if line := v.start(t, "backup run", "full backup"); !strings.Contains(line, "full backup prod-") {
		t.Fatalf("the member that is down delays the first backup: %s", line)
	}
	for _, line := range []string{"put key first", "put key second", "put key2 other", "del key --prefix"} {
		v.expect(t, "ctl "+line, "", 0)
	}
	v.eventually(t, "backup log", "delete  key2")
	v.expect(t, "backup undelete key", "restored 1 key as", 0)
	v.expect(t, "ctl get key --prefix -o json", `"value":"c2Vjb25k"}],"count":1`, 0)
	v.expect(t, "backup undelete key --revision 3 --overwrite", "restored 1 key as", 0)
	v.expect(t, "ctl get key", "first", 0)
	v.expect(t, "backup undelete key --revision 2", "did not exist at revision 2", 1)
	v.expect(t, "backup undelete never", "key never was not found", 1)
	v.expect(t, "backup undelete key --prefix key", "give either a KEY", 2)

	// The newest full backup has no trace of key2.
	v.expect(t, "backup take", "prod-", 0)
	v.expect(t, "backup undelete key2", "restored 1 key as", 0)
	v.expect(t, "ctl get key2", "other", 0)

	v.expect(t, "backup take --cluster staging", "staging-", 0)
	v.expect(t, "backup verify", "prod-", 0)
	v.expect(t, "backup list --archive=", "--archive is required", 2)
	// The variable does not supply the key or the name for a command line that names its archive.
	variable := invocation{p, []string{"THESEUS_INVENTORY=" + p.inventory}, ""}
	variable.expect(t, "backup get k", "v\n", 0)
	variable.expect(t, "backup get k --cluster prod --archive "+filepath.Join(p.dir, "archive"), "encrypted", 1)
}

// TestUpgradeEncryptsBackup checks that an upgrade leaves no readable backup in an encrypted archive.
func TestUpgradeEncryptsBackup(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	m := c.Members[0]
	file := writeInput(t, "upgrade.yaml", fmt.Sprintf(
		"cluster: c\nmembers: [{name: %s, endpoint: %q}]\nbackup: {archive: 'dir:.'}\nencryption: {recipients: [%s]}\n",
		m.Name, m.ClientURL(), identity.Recipient()))
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := rollout.TakeBackup(t.Context(), inv, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	db, err := os.Open(filepath.Join(filepath.Dir(file), manifest.ID+".db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	if _, err := age.Decrypt(db, identity); err != nil {
		t.Errorf("the backup is not encrypted to the inventory's key: %v", err)
	}
}

func TestClusterRestoreReadsNumberAsRevision(t *testing.T) {
	t.Parallel()
	file := writeInput(t, "upgrade.yaml", fmt.Sprintf(
		"cluster: c\nmembers: [{name: a, endpoint: 'http://%s:2379'}]\n", cluster.FreeHost(t)))
	v := invocation{&protected{program: cluster.Theseus(t).Path}, nil, "--dry-run -f " + file}
	v.expect(t, "cluster restore --at 1430", "1430 is read as a revision", 3) // and there is no archive
	v.expect(t, "cluster restore --at 0312", "0312 is ambiguous", 2)
}
