package statefulset

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

// set is the StatefulSet of testdata/set.yaml, in a namespace of its own.
type set struct {
	*k8scluster.Cluster
	namespace, dir, inventory string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// deploy starts the members under the restricted Pod Security Standard. The commands get only the
// documented role.
func deploy(t *testing.T, c *k8scluster.Cluster, policy, image string) *set {
	t.Helper()
	s := &set{Cluster: c, namespace: c.Namespace(t), dir: t.TempDir()}
	t.Cleanup(func() { // after a failure, a finalizer would keep the namespace
		for i := range 3 {
			_, _ = c.Try(context.Background(), "kubectl", "-n", s.namespace, "patch", "pod", fmt.Sprint("db-", i),
				"-p", `{"metadata": {"finalizers": null}}`)
		}
	})
	c.Kubectl(t, "label", "namespace", s.namespace, "pod-security.kubernetes.io/enforce=restricted")
	page, err := os.ReadFile(filepath.Join(cluster.Root(), "docs", "operate", "statefulsets.md"))
	must(t, err)
	role := regexp.MustCompile("(?s)apiVersion: rbac[^`]*").Find(page)
	s.create(t, strings.ReplaceAll(string(role), "namespace: prod", "namespace: "+s.namespace))
	s.kubectl(t, "create", "rolebinding", "operator", "--role", "theseus-upgrade", "--user", "operator")

	text, err := os.ReadFile(filepath.Join("testdata", "set.yaml"))
	must(t, err)
	manifest := strings.ReplaceAll(string(text), "IMAGE", image)
	s.create(t, strings.ReplaceAll(manifest, "POLICY", "Parallel"))
	s.awaitReady(t)
	if policy != "Parallel" { // its first pod would never be Ready alone
		s.kubectl(t, "delete", "statefulset", "db", "--cascade=orphan")
		s.create(t, strings.ReplaceAll(manifest[strings.LastIndex(manifest, "---"):], "POLICY", policy))
		s.awaitReady(t)
	}
	s.inventory = s.writeInventory(t, "first", "")
	return s
}

// writeInventory writes an inventory with a state directory of its own. more is added to each host.
func (s *set) writeInventory(t *testing.T, name, more string) string {
	t.Helper()
	text := fmt.Sprintf("cluster: db\nstate: %s\nbackup: {archive: 'dir:%s/archive'}\nmembers:\n", name, s.dir)
	for i := range 3 {
		text += fmt.Sprintf("- {name: db-%d, endpoint: '%s', forward: true, host: {kind: statefulset, namespace: %s, "+
			"pod: db-%[1]d, kubectl: [kubectl, --as=operator]%[4]s}}\n", i, s.endpoint(i), s.namespace, more)
	}
	file := filepath.Join(s.dir, name+".yaml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func (s *set) endpoint(member int) string {
	return fmt.Sprintf("http://db-%d.db.%s.svc.cluster.local:2379", member, s.namespace)
}

func (s *set) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return s.Kubectl(t, append([]string{"-n", s.namespace}, args...)...)
}

func (s *set) create(t *testing.T, objects string) {
	t.Helper()
	file := filepath.Join(s.dir, "objects.yaml")
	must(t, os.WriteFile(file, []byte(objects), 0o600))
	s.kubectl(t, "create", "--validate=false", "-f", file)
}

func (s *set) await(t *testing.T, want string, get ...string) {
	t.Helper()
	s.Await(t, want, func() error {
		if got := s.kubectl(t, append([]string{"get"}, get...)...); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

// awaitReady waits until the controller has three Ready pods of its template, and nothing of a run is left.
func (s *set) awaitReady(t *testing.T) {
	t.Helper()
	s.await(t, "3 3 3 db-0 db-1 db-2", "statefulsets,pods", "-o", "jsonpath={.items[0].spec.replicas} "+
		"{.items[0].status.readyReplicas} {.items[0].status.updatedReplicas} {.items[1:].metadata.name}"+
		`{.items[*].metadata.finalizers}{.items[0].metadata.annotations.theseus\.upgrade/lock}`)
}

func (s *set) scaleToZero(t *testing.T) {
	t.Helper()
	s.kubectl(t, "scale", "statefulset", "db", "--replicas=0")
	s.await(t, "", "pods", "-l", "app=db", "-o", "name")
}

// loseVolumes deletes pods with their claims.
func (s *set) loseVolumes(t *testing.T, pods ...string) {
	t.Helper()
	var claims []string
	for _, pod := range pods {
		claims = append(claims, "data-"+pod)
	}
	s.kubectl(t, append([]string{"delete", "pvc", "--wait=false"}, claims...)...)
	s.kubectl(t, append([]string{"delete", "pod"}, pods...)...)
}

// wantAside checks that a command has kept the old database of a pod.
func (s *set) wantAside(t *testing.T, command, pod string) {
	t.Helper()
	dir := s.VolumeDir(t, s.namespace, "data-"+pod)
	s.Nodes[0].Run(t, "test -s "+dir+"/etcd/.theseus-aside-"+command+"-*/member/snap/db")
}

// try runs theseus, and kills it after a line that matches killAfter, if that is set.
func (s *set) try(t *testing.T, killAfter string, args ...string) (string, error) {
	t.Helper()
	cmd := s.Command(t.Context(), cluster.Theseus(t).Path, args...)
	pipe, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	t.Log("theseus", args)
	must(t, cmd.Start())
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		t.Log(lines.Text())
		out.WriteString(lines.Text() + "\n")
		if killAfter != "" && regexp.MustCompile(killAfter).MatchString(lines.Text()) {
			must(t, cmd.Process.Kill())
			break
		}
	}
	return out.String(), cmd.Wait()
}

func (s *set) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.try(t, "", append(args, "-f", s.inventory)...)
	must(t, err)
	return out
}

// kill runs a command until it has done a step.
func (s *set) kill(t *testing.T, step string, args ...string) {
	t.Helper()
	_, err := s.try(t, `^ok +\[\d+/\d+\] `+step, append(args, "-f", s.inventory)...)
	if err == nil || !strings.Contains(err.Error(), "killed") {
		t.Fatalf("it was not killed after %s: %v", step, err)
	}
}

// refused runs a command that must fail with a text.
func (s *set) refused(t *testing.T, want string, args ...string) {
	t.Helper()
	if out, err := s.try(t, "", args...); err == nil || !strings.Contains(out, want) {
		t.Fatalf("%v, want a refusal with %q", err, want)
	}
}
