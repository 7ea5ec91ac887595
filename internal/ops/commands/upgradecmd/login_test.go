package upgradecmd

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// enableAuth turns authentication on, and returns a file with root's password.
func enableAuth(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	cli, ctx := c.Client(), t.Context()
	_, err := cli.UserAdd(ctx, "root", "secret")
	if err == nil {
		_, err = cli.UserGrantRole(ctx, "root", "root")
	}
	if err == nil {
		_, err = cli.AuthEnable(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	return passwordFile(t, "secret")
}

func passwordFile(t *testing.T, password string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestLogin_missingOrWrong runs init and check against a cluster with authentication.
func TestLogin_missingOrWrong(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	initWith := func(args ...string) (int, string) {
		var out strings.Builder
		return runUpgrade(append([]string{"init", "-o", "-", "--endpoints", c.Members[0].ClientURL()}, args...), &out, &out), out.String()
	}
	if code, out := initWith(); code != 0 || strings.Contains(out, "auth:") {
		t.Errorf("init without authentication: exit code %d\n%s", code, out)
	}
	right, wrong := enableAuth(t, c), passwordFile(t, "guess")
	if _, out := initWith(); !strings.Contains(out, "authentication is enabled") || strings.Contains(out, "unreachable") {
		t.Errorf("init without credentials:\n%s", out)
	}
	if code, out := initWith("--user", "root", "--password-file", right); code != 0 || !strings.Contains(out, "\nauth: {user: root") {
		t.Errorf("init with credentials: exit code %d\n%s", code, out)
	}
	if code, out := initWith("--user", "root", "--password-file", wrong); code != 1 || !strings.Contains(out, "login as root failed") {
		t.Errorf("init with a wrong password: exit code %d\n%s", code, out)
	}

	file := inventoryOf(t, c, fmt.Sprintf("auth: {user: root, passwordFile: %q}\n", wrong))
	if out := mustRun(t, 3, "check", "-f", file); !strings.Contains(out, "AUTH-FAILED") || !strings.Contains(out, "login as root failed") {
		t.Error(out)
	}
}

// TestLogin_flagsAndVariables checks that login flags override the inventory, and that etcdctl's
// variables do not.
func TestLogin_flagsAndVariables(t *testing.T) {
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	right, wrong := enableAuth(t, c), passwordFile(t, "guess")
	t.Setenv("ETCDCTL_ENDPOINTS", "http://127.0.0.1:1")
	t.Setenv("ETCDCTL_USER", "root:guess")
	t.Setenv("THESEUS_INVENTORY", inventoryOf(t, c, fmt.Sprintf("auth: {user: root, passwordFile: %q}\n", right)))
	stale := inventoryOf(t, c, fmt.Sprintf("auth: {user: root, passwordFile: %q}\n", wrong))
	for _, flags := range [][]string{
		nil,
		{"--inventory", stale, "--user", "root:secret"},
		{"-f", stale, "-password-file", right},
	} {
		var out strings.Builder
		runUpgrade(append([]string{"check"}, flags...), &out, &out)
		if !regexp.MustCompile(`(?m)^healthy +yes`).MatchString(out.String()) || strings.Contains(out.String(), "AUTH-") {
			t.Errorf("check %q:\n%s", flags, &out)
		}
	}
	mustRun(t, 2, "check", "--cert", "client.crt")

	out := mustRun(t, 0, "init", "-o", "-", "--endpoints", c.Members[0].ClientURL(), "--user", "root:secret")
	if strings.Contains(out, "secret") || !strings.Contains(out, "\n# auth: {user: root") {
		t.Errorf("init with a typed password:\n%s", out)
	}
}
