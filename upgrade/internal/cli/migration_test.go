package cli

import (
	"context"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/cluster"
	"theseus/test/short"
	"theseus/test/sshd"
	"theseus/upgrade/host"
)

// program runs the real binary in dir, and returns its exit code and output.
func program(t *testing.T, dir, line string) (int, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, strings.Fields(line)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func TestMigrationChangesNothingUnasked(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4"), Token: "unasked"})
	expect := func(dir, args string, code int, text string, files int) {
		t.Helper()
		got, out := program(t, dir, "migrate "+args)
		left, err := os.ReadDir(dir)
		if got != code || !strings.Contains(out, text) || len(left) != files {
			t.Errorf("migrate %s: exit code %d, files %v, %v\n%s", args, got, left, err, out)
		}
	}
	dir := t.TempDir()
	const written = 4 // the inventory and three pid files
	expect(dir, "http://10.0.0.1:2379", 2, "not an SSH login", 0)
	expect(dir, "--cluster unasked --dry-run --yes", 0, "one at a time", 0)
	expect(dir, "--cluster unasked", 3, "add --yes", written)
	expect(dir, "admin@other.invalid --yes", 1, "its members are on this machine", written)
	expect(dir, "--cluster other --yes", 1, "describes the cluster unasked", written)
	expect(dir, "--member typo --yes", 2, "the members are", written)
	c.Members[2].Kill()
	expect(t.TempDir(), "--cluster unasked --yes", 3, "could not find "+c.Members[2].Name, 0)
}

// TestInitOverSSH starts from a host whose member has mutual TLS from a CA that the operator has never seen.
func TestInitOverSSH(t *testing.T) {
	a := cluster.NewAuthority(t)
	c := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.4"), Scheme: "https", Token: "overssh", Args: []string{
		"--peer-auto-tls", "--client-cert-auth", "--trusted-ca-file", a.Path("ca.pem"),
		"--cert-file", a.Path("m.pem"), "--key-file", a.Path("m.key"),
	}})
	own, err := url.Parse(c.Members[0].ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	a.Issue("m", "m", 2, "only-the-certificate.invalid")
	a.Issue("admin", "admin", 3)
	c.Members[0].Start()
	server := sshd.Start(t)
	look := func(copySecrets bool) (*survey, error) {
		s := &survey{cluster: "overssh", copySecrets: copySecrets, sshKey: filepath.Join(server.Dir, "id")}
		s.file = filepath.Join(t.TempDir(), "upgrade.yaml")
		found := s.find(t.Context(), server.Target)
		found = slices.DeleteFunc(found, func(f host.Found) bool { return clusterOf(settingsOf(f)) != "overssh" })
		if len(found) != 1 {
			return nil, errors.New("the member was not found")
		}
		found[0].Spec = host.Spec{Kind: "systemd", Unit: "etcd", SSH: server.Target, SSHKey: s.sshKey}
		return s, s.startFromHosts(t.Context(), []string{server.Target}, found, nil)
	}

	var s *survey
	if err := cluster.Eventually(t, func(context.Context) (err error) {
		if s, err = look(true); err == nil && s.blind != nil {
			return s.blind.why
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Parse(nil, s.file, []byte(s.text()))
	if err != nil || inv.Members[0].ForwardTo != own.Host {
		t.Fatalf("%v:\n%s", err, s.text())
	}
	copied, _ := os.ReadFile(inv.TLS.Key)
	admin, _ := os.ReadFile(a.Path("admin.key"))
	if info, err := os.Stat(inv.TLS.Key); err != nil || info.Mode().Perm() != 0o600 || !slices.Equal(copied, admin) {
		t.Errorf("%s is not a private copy of the admin's key: %v", inv.TLS.Key, err)
	}

	if s, err = look(false); err != nil {
		t.Fatal(err)
	}
	if advice := s.blind.remarks(s); s.secrets != "" || !strings.Contains(advice, "init again with --copy-secrets") {
		t.Errorf("without consent, the secrets are in %q, and the advice is:\n%s", s.secrets, advice)
	}
}

func TestMigrationToTheProgramThatRuns(t *testing.T) {
	short.SkipSlow(t)
	cluster.New(t, cluster.Options{Token: "sameprogram"})
	code, out := program(t, t.TempDir(), "migrate --cluster sameprogram --yes --no-rehearsal")
	if code != 0 || !strings.Contains(out, "nothing to do") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}
