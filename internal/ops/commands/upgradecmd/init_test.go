package upgradecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestInit asks a real cluster that wants certificates, on a member's own host, and lets
// check take what was written as it is.
func TestInit(t *testing.T) {
	a := cluster.NewAuthority(t)
	c := cluster.Prepare(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, "3.4"), Scheme: "https", Token: "prod", Args: []string{
		"--peer-auto-tls", "--client-cert-auth", "--trusted-ca-file", a.Path("ca.pem"), "--cert-file", a.Path("m.pem"), "--key-file", a.Path("m.key")}})
	var hosts []string
	for _, m := range c.Members {
		hosts = append(hosts, strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379"))
	}
	a.Issue("m", "m", 2, hosts...)
	for _, m := range c.Members {
		m.Start()
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prod.yaml")
	err := cluster.Eventually(t, func(ctx context.Context) error {
		var out, errs bytes.Buffer
		if code := runUpgrade([]string{"init", "--endpoints", c.Members[1].ClientURL(), "-o", file}, &out, &errs); code != 0 {
			return errors.New(errs.String())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if inv.Cluster != "prod" || len(inv.Members) != 2 || inv.TLS.CACert != a.Path("ca.pem") {
		t.Errorf("%+v", inv)
	}
	all, err := inv.Hosts()
	if err != nil {
		t.Fatal(err)
	}
	for name, x := range all {
		if st, err := x.Inspect(t.Context()); err != nil || !st.Running {
			t.Errorf("%s: %+v, %v", name, st, err)
		}
	}
	mustRun(t, 0, "check", "-f", file)
	before, _ := os.ReadFile(file)
	var out, errs bytes.Buffer
	if code := runUpgrade([]string{"init", "-o", file}, &out, &errs); code != 1 || !strings.Contains(errs.String(), "already exists") {
		t.Errorf("code %d: %s", code, errs.String())
	}
	if after, _ := os.ReadFile(file); !bytes.Equal(before, after) {
		t.Error("the inventory was overwritten")
	}
}

// TestAnotherBuildIsAnUpgrade: two programs of one version are told apart, and the program
// that runs is the target wherever it lies.
func TestAnotherBuildIsAnUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	c := cluster.New(t, cluster.Options{})
	dir := t.TempDir()
	file := filepath.Join(dir, "upgrade.yaml")
	mustRun(t, 0, "init", "--endpoints", c.Members[0].ClientURL(), "-o", file)
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(c.Members[0].Binary.Path)
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]string{"copy": "", "rebuilt": "another build"} {
		target := filepath.Join(dir, name)
		if err := os.WriteFile(target, append(slices.Clone(program), change...), 0o755); err != nil {
			t.Fatal(err)
		}
		text := string(before) + "target: {binary: " + target + "}\nbackup: {archive: dir:" + dir + "/backups}\n"
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		out := mustRun(t, 0, "plan", "-f", file)
		if moves := strings.Contains(out, "swap "); moves != (change != "") {
			t.Errorf("%s: %s", name, out)
		}
	}
}

// TestInitWithoutQuorum checks that a survivor is enough to begin the inventory for a recovery.
func TestInitWithoutQuorum(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, binary := range map[string]cluster.Binary{"theseus": cluster.Theseus(t), "3.5": cluster.Etcd(t, "3.5")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 2, Binary: binary})
			awaitPublished(t, c.Members[0])
			c.Members[1].Kill()
			file := filepath.Join(t.TempDir(), "late.yaml")
			var out, errs bytes.Buffer
			if code := runUpgrade([]string{"init", "--endpoints", c.Members[0].ClientURL(), "-o", file}, &out, &errs); code != 0 {
				t.Fatalf("exit code %d: %s", code, &errs)
			}
			if !strings.Contains(out.String(), "theseus cluster recover") {
				t.Errorf("the next step is not a recovery:\n%s", &out)
			}
			inv, err := inventory.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			if len(inv.Members) != 2 || inv.Members[0].Host.Kind == "" || inv.Members[1].Endpoint != c.Members[1].ClientURL() {
				t.Errorf("members: %+v", inv.Members)
			}
		})
	}
}

// awaitPublished waits until m knows every member's client URLs. A member can be healthy before that.
func awaitPublished(t *testing.T, m *cluster.Member) {
	t.Helper()
	cli := m.Client()
	err := cluster.Eventually(t, func(ctx context.Context) error {
		list, err := cli.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, peer := range list.Members {
			if len(peer.ClientURLs) == 0 {
				return fmt.Errorf("member %x has not published its client URLs", peer.ID)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestInitRefusesMixedFlags(t *testing.T) {
	for line, want := range map[string]string{
		"-n prod":                                "--namespace needs --statefulset",
		"--copy-secrets":                         "--copy-secrets needs --statefulset",
		"--statefulset etcd":                     "needs --namespace",
		"--statefulset etcd -n prod --ssh root@": "cannot be used together",
		"--statefulset sts/etcd -n prod":         "not a Kubernetes name",
	} {
		var out bytes.Buffer
		if code := runUpgrade(strings.Fields("init "+line), &out, &out); code != 2 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d: %s", line, code, &out)
		}
	}
}
