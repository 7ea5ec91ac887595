package packages

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"theseus/embed"
	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// TestPublish runs `make publish` against a real registry, and uses the result with Docker and Helm.
func TestPublish(t *testing.T) {
	dist := filepath.Dir(made(t, "amd64.image.tar"))
	made(t, "arm64.image.tar")
	host, storage := startRegistry(t)
	to := host + "/team"
	publish := func(dir string, args ...string) *exec.Cmd {
		line := []string{"-s", "-C", cluster.Root(), "-o", "dist", "publish", "FROM=" + dir, "REGISTRY=" + to}
		return exec.Command("make", append(line, args...)...)
	}
	refuses := func(cmd *exec.Cmd, want string) {
		t.Helper()
		before := run(t, "find", storage, "-type", "f", "-printf", "%p %T@\n")
		fails(t, cmd, want)
		if run(t, "find", storage, "-type", "f", "-printf", "%p %T@\n") != before {
			t.Errorf("%q changed the registry", cmd.Args)
		}
	}

	config, empty := t.TempDir(), t.TempDir()
	t.Setenv("DOCKER_CONFIG", config)
	t.Setenv("HELM_REGISTRY_CONFIG", config+"/config.json")
	check(t, os.WriteFile(config+"/config.json", []byte("{}"), 0o600))
	refuses(publish(empty), "run `make dist`")
	for _, bad := range []string{"", "team", "http://" + to, host + "/Team"} {
		refuses(publish(empty, "REGISTRY="+bad), "HOST[:PORT][/PATH]")
	}
	refuses(publish(dist), "docker login "+host)
	auth := base64.StdEncoding.EncodeToString([]byte("user:password"))
	check(t, os.WriteFile(config+"/config.json", fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, host, auth), 0o600))

	published := must(t, publish(dist))
	t.Log(published)
	if again := must(t, publish(dist)); again != published {
		t.Errorf("a second run published\n%s", again)
	}
	image := to + "/theseus:" + embed.Version
	t.Run("image", func(t *testing.T) { usePublishedImage(t, image) })
	t.Run("as etcd", func(t *testing.T) {
		usePublishedImage(t, to+"/theseus/etcd:"+version.Current.String()+"-theseus."+embed.Version)
	})
	t.Run("chart", func(t *testing.T) { usePublishedChart(t, "oci://"+to+"/charts/theseus", image) })

	other := t.TempDir() // the same version without arm64
	run(t, "sh", "-ec", `cp "$1"/*.tgz "$1"/*amd64.image.tar "$2"; cd "$2"; sha256sum theseus* >SHA256SUMS`, "sh", dist, other)
	refuses(publish(other), "already published")
	refuses(publish(other, "REPLACE=0"), "already published")
	if must(t, publish(other, "REPLACE=1")) == published {
		t.Error("REPLACE=1 published the old digests")
	}
	check(t, os.Truncate(filepath.Join(other, "theseus-"+embed.Version+".tgz"), 100))
	refuses(publish(other, "REPLACE=1"), "does not match SHA256SUMS")
}

func usePublishedImage(t *testing.T, image string) {
	run(t, "docker", "pull", "--platform", "linux/arm64", image)
	if got := run(t, "docker", "image", "inspect", "--format", "{{.Architecture}}", image); got != "arm64" {
		t.Errorf("the image for arm64 is for %s", got)
	}
	run(t, "docker", "rmi", image)
	t.Cleanup(func() { run(t, "docker", "rmi", image) })
	c := start(t, "--network", "none", image)
	c.ask("put", "greeting", "hello")
	c.expect("hello")
}

func usePublishedChart(t *testing.T, chart, image string) {
	helm, dir := cluster.Helm(t), t.TempDir()
	t.Setenv("KUBECONFIG", os.DevNull)
	run(t, helm, "pull", chart, "--version", embed.Version, "--plain-http", "--destination", dir)
	rendered := run(t, helm, "template", "store", filepath.Join(dir, "theseus-"+embed.Version+".tgz"))
	if n := strings.Count(rendered, " image: "+image+"\n"); n == 0 || n != strings.Count(rendered, " image: ") {
		t.Errorf("not every container runs %s:\n%s", image, rendered)
	}
}

// startRegistry starts a registry on loopback that accepts "user" with "password".
func startRegistry(t *testing.T) (host, storage string) {
	t.Helper()
	host, storage = cluster.FreePort(t, "127.0.0.1"), t.TempDir()
	dir := t.TempDir()
	hash, err := bcrypt.GenerateFromPassword([]byte("password"), bcrypt.MinCost)
	check(t, err)
	check(t, os.WriteFile(dir+"/users", append([]byte("user:"), hash...), 0o600))
	check(t, os.WriteFile(dir+"/config.yml", fmt.Appendf(nil, `version: 0.1
storage: {filesystem: {rootdirectory: %q}}
auth: {htpasswd: {realm: test, path: %q}}
http: {addr: %q}
`, storage, dir+"/users", host), 0o600))
	cmd := exec.CommandContext(t.Context(), need(t, "docker-registry", "docker-registry"), "serve", dir+"/config.yml")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", host)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	return host, storage
}

// fails expects cmd to fail and to print want.
func fails(t *testing.T, cmd *exec.Cmd, want string) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("%q: %v, want a failure with %q:\n%s", cmd.Args, err, want, out)
	}
}
