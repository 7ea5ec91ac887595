package connflag

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
	"theseus/test/harness/cluster"
)

func TestRequireLogin(t *testing.T) {
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.6"), Args: []string{"--bcrypt-cost", "4"}}).Members[0]
	file := filepath.Join(t.TempDir(), "inventory")
	text := fmt.Sprintf("cluster: c\nmembers: [{name: %s, endpoint: %q, host: {kind: process, pidFile: pid, command: [%q, --data-dir, %q]}}]",
		m.Name, m.ClientURL(), m.Binary.Path, m.Dir)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	expect := func(name, flags string, access safety.Access, want string) {
		t.Run(name, func(t *testing.T) {
			f, _ := parseLine(t, "-f "+file+" "+flags, AddWithoutEndpoints)
			f.Access = access
			inv, _, err := f.LoadInventory()
			if err != nil {
				t.Fatal(err)
			}
			hosts, err := inv.Hosts()
			if err != nil {
				t.Fatal(err)
			}
			defer inventory.CloseHosts(hosts)
			_, err = f.RequireLogin(t.Context(), survey.Opened(inv, hosts))
			unmet, refused := errors.AsType[*verdict.Unmet](err)
			if (err == nil) != (want == "") || (err != nil && (!refused || !strings.Contains(unmet.Why, want))) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
	expect("open", "", safety.AsRoot, "")
	c := m.Client()
	_, added := c.UserAdd(t.Context(), "root", "secret")
	_, granted := c.UserGrantRole(t.Context(), "root", "root")
	if _, err := c.AuthEnable(t.Context()); errors.Join(added, granted, err) != nil {
		t.Fatal(added, granted, err)
	}
	expect("running", "", safety.AsRoot, "has no login")
	expect("running, with a login", "--user root:secret", safety.AsRoot, "")
	m.Stop()
	expect("down", "", safety.ToStatus, "has no login")
	expect("down, and optional", "", safety.IfAvailable, "")
	expect("down, with a login", "--user root:secret", safety.AsRoot, "")
	expect("down, with a typo", "--user root:sercet", safety.AsRoot, "does not accept the login of root")
}
