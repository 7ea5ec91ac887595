package takeover

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

const oldVersion = "3.5.0"

func TestTakeover(t *testing.T) {
	c := k8scluster.Shared(t)
	t.Run("helm", func(t *testing.T) { withHelm(install(t, c, false)) })
	t.Run("upgrade", func(t *testing.T) { withUpgrade(install(t, c, true)) })
}

// withHelm changes only the image value. The hook then runs Theseus against etcd.
func withHelm(r *release) {
	r.write()
	r.verify()
	r.helm("upgrade", "store", chart, "--reuse-values", "--set", "image="+r.newImage)
	r.rolledOut(r.newImage)
	r.verify()
	r.wantVersion(oldVersion, true)

	r.theseus("upgrade", "init", "-n", r.namespace, "--statefulset", "store", "--copy-secrets")
	r.theseus("ctl", "-f", "upgrade.yaml", "endpoint", "health")

	r.helm("rollback", "store")
	r.rolledOut(r.oldImage)
	r.verify()
}

// withUpgrade uses TLS, the inventory that init writes, and no more rights than the manual lists.
func withUpgrade(r *release) {
	r.write()
	r.verify()
	r.restrictRights()
	set := []string{"upgrade", "init", "-n", r.namespace, "--statefulset", "store"}

	out := r.theseus(append(set, "-o", "bare.yaml")...)
	r.contains(out, "key root-password of Secret store", "key pod.key of Secret store-tls", "unknown: the member list")
	out, err := r.try(append(set, "--copy-secrets")...)
	if left, _ := filepath.Glob(filepath.Join(r.dir, "*")); err == nil || len(left) != 1 {
		r.t.Fatalf("without the right to read Secrets: %v, and the files %v", err, left)
	}
	r.contains(out, "forbidden")
	r.kubectl("create", "role", "secrets", "--verb", "get", "--resource", "secrets")
	r.kubectl("create", "rolebinding", "secrets", "--role", "secrets", "--user", operator)
	if out := r.theseus(append(set, "--copy-secrets")...); regexp.MustCompile(`unknown:|missing:|Not confirmed`).MatchString(out) {
		r.t.Fatal("the inventory is incomplete")
	}

	file := filepath.Join(r.dir, "upgrade.yaml")
	inventory, err := os.ReadFile(file)
	must(r.t, err)
	// The limit allows for a machine whose two cores also run Kubernetes.
	inventory = fmt.Appendf(inventory, "backup: {archive: \"dir:backups\"}\ntarget: {image: %q}\nlimits: {stall: 30s}\n", r.newImage)
	must(r.t, os.WriteFile(file, inventory, 0o600))

	r.theseus("upgrade", "apply", "--allow-unkept-program") // the images were loaded from files, and have no digest
	r.rolledOut(r.newImage)
	r.verify()
	r.wantVersion(oldVersion, true)
	r.theseus("backup", "verify", "-f", "upgrade.yaml")

	r.theseus("upgrade", "rollback")
	r.rolledOut(r.oldImage)
	r.verify()
	if got := r.kubectl("get", "statefulset", "store", "-o", "jsonpath={.spec.updateStrategy.type}"); got != "RollingUpdate" {
		r.t.Errorf("the update strategy is left at %s", got)
	}
}

func (r *release) contains(text string, parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			r.t.Errorf("the output lacks %q", part)
		}
	}
}

const operator = "operator"

// restrictRights has theseus act as a user with only the Role of the manual.
func (r *release) restrictRights() {
	page, err := os.ReadFile(filepath.Join(cluster.Root(), "docs", "operate", "statefulsets.md"))
	must(r.t, err)
	role := regexp.MustCompile("(?s)apiVersion: rbac[^`]*").Find(page)
	dir := r.t.TempDir()
	roleFile, kubeconfig := filepath.Join(dir, "role.yaml"), filepath.Join(dir, "kubeconfig")
	must(r.t, os.WriteFile(roleFile, []byte(strings.ReplaceAll(string(role), "prod", r.namespace)), 0o600))
	r.kubectl("create", "-f", roleFile)
	r.kubectl("create", "rolebinding", operator, "--role", "theseus-upgrade", "--user", operator)

	admin := r.kubectl("config", "view", "--raw")
	must(r.t, os.WriteFile(kubeconfig, []byte(strings.Replace(admin, "\n  user:\n", "\n  user:\n    as: "+operator+"\n", 1)), 0o600))
	r.env = []string{"KUBECONFIG=" + kubeconfig}
}
