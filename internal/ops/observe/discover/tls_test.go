package discover

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostscan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// TestInitOverSSH starts from a host whose member has mutual TLS from a CA that the operator has never seen.
func TestInitOverSSH(t *testing.T) {
	tier.Need(t, tier.Long)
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
	look := func(copySecrets bool) (*Survey, error) {
		s := &Survey{cluster: "overssh", copySecrets: copySecrets, sshKey: filepath.Join(server.Dir, "id")}
		s.file = filepath.Join(t.TempDir(), "upgrade.yaml")
		found := s.find(t.Context(), server.Target)
		found = slices.DeleteFunc(found, func(f hostscan.Found) bool { return clusterOf(settingsOf(f)) != "overssh" })
		if len(found) != 1 {
			return nil, errors.New("the member was not found")
		}
		found[0].Spec = host.Spec{Kind: "systemd", Unit: "etcd", SSH: server.Target, SSHKey: s.sshKey}
		return s, s.startFromHosts(t.Context(), []string{server.Target}, found, nil)
	}

	var s *Survey
	if err := cluster.Eventually(t, func(context.Context) (err error) {
		if s, err = look(true); err == nil && s.blind != nil {
			return s.blind.why
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Parse(nil, s.file, []byte(s.Text()))
	if err != nil || inv.Members[0].ForwardTo != own.Host {
		t.Fatalf("%v:\n%s", err, s.Text())
	}
	copied, _ := os.ReadFile(inv.TLS.Key)
	admin, _ := os.ReadFile(a.Path("admin.key"))
	if info, err := os.Stat(inv.TLS.Key); err != nil || info.Mode().Perm() != 0o600 || !slices.Equal(copied, admin) {
		t.Errorf("%s is not a private copy of the admin's key: %v", inv.TLS.Key, err)
	}

	again, err := CopyClientKey(t.Context(), inv, t.TempDir())
	if copied, _ = os.ReadFile(again.Key); err != nil || !slices.Equal(copied, admin) {
		t.Errorf("from the inventory, the key is %+v: %v", again, err)
	}

	if s, err = look(false); err != nil {
		t.Fatal(err)
	}
	if advice := s.blind.remarks(s); s.secrets != "" || !strings.Contains(advice, "init again with --copy-secrets") {
		t.Errorf("without consent, the secrets are in %q, and the advice is:\n%s", s.secrets, advice)
	}
}
