package packages

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestImage starts the shipped image in every way that the manual and the samples describe.
func TestImage(t *testing.T) {
	tier.Need(t, tier.Long)
	image := cluster.Image(t)
	for name, test := range map[string]func(*testing.T, string){
		"contents": imageContents, "volume of 0.2.0": imageOldVolume, "as etcd": imageAsEtcd, "manifests": imageManifests,
	} {
		t.Run(name, func(t *testing.T) { test(t, image) })
	}
}

// TestImageOtherArchitecture runs the arm64 image under an emulator that is mounted into it.
func TestImageOtherArchitecture(t *testing.T) {
	file, qemu := made(t, "arm64.image.tar"), need(t, emulator, "qemu-user-static")
	if out, err := exec.Command("docker", "version").CombinedOutput(); err != nil {
		cluster.Missing(t, "no container engine is running: %s", out)
	}
	c := start(t, "-v", qemu+":/emulator:ro", "--entrypoint", "/emulator", cluster.LoadImage(t, file), "/usr/local/bin/theseus", "serve")
	c.ctl = []string{"/emulator", "/usr/local/bin/etcdctl"}
	c.ask("put", "greeting", "hello")
	c.expect("hello")
	c.stop()
}

func imageContents(t *testing.T, image string) {
	config := run(t, "docker", "image", "inspect", "--format", "{{.Config.WorkingDir}} {{.Config.Env}}", image)
	if !strings.HasPrefix(config, "/var/lib/etcd/ ") || strings.Contains(config, "ETCD_") {
		t.Errorf("working directory and environment: %s", config)
	}
	file := filepath.Join(t.TempDir(), "roots")
	run(t, "docker", "cp", start(t, image, "version").name+":"+rootsFile, file)
	roots := read(t, file)
	if n := strings.Count(roots, "BEGIN CERTIFICATE"); n < 50 || !x509.NewCertPool().AppendCertsFromPEM([]byte(roots)) {
		t.Errorf("the image has %d CA certificates, or none that parses", n)
	}
}

const rootsFile = "/etc/ssl/certs/ca-certificates.crt"

// imageOldVolume runs the `docker run` line of the manual, and variations of it, on a volume
// that the image of 0.2.0 wrote.
func imageOldVolume(t *testing.T, image string) {
	line := []string{"-p", "127.0.0.1::2379", "-v", volume(t) + ":/var/lib/theseus"}
	old := start(t, slices.Concat(line, oldImage(t, image))...)
	old.ask("put", "greeting", "hello")
	run(t, "docker", "kill", old.name)
	for _, rest := range [][]string{
		{image},
		{image, "serve", "--log-level=warn"},
		{image, "--listen-client-urls", "http://0.0.0.0:2379", "--data-dir=/var/lib/theseus/data"},
		{"-e", "ETCD_ADVERTISE_CLIENT_URLS=http://store:2379", "-e", "ETCD_LOG_LEVEL=warn", image},
		{"--entrypoint", "etcd", image},
	} {
		c := start(t, slices.Concat(line, rest)...)
		c.expect("hello")
		published := run(t, "docker", "port", c.name, "2379/tcp")
		if got := run(t, cluster.Theseus(t).Path, "ctl", "--endpoints", published, "get", "greeting", "--print-value-only"); got != "hello" {
			t.Errorf("%q: through the published port: %q", rest, got)
		}
		c.stop()
	}
}

// oldImage returns the arguments of `docker run` for the image of 0.2.0. In the long tier it
// builds that release from git. Otherwise it gives the current image the settings of the old one.
func oldImage(t *testing.T, image string) []string {
	t.Helper()
	if !tier.Runs(tier.Long) {
		return []string{"-w", "/", "-e", "THESEUS_IMAGE=", "-e", "ETCD_DATA_DIR=/var/lib/theseus/data",
			"-e", "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379", "-e", "ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379", image}
	}
	const release = "1e57e85" // 0.2.0
	dir := t.TempDir()
	run(t, "sh", "-ec", `git -C "$1" archive "$2" | tar -xC "$3"; cd "$3"; CGO_ENABLED=0 go build -o theseus ./cmd/theseus`, "sh", cluster.Root(), release, dir)
	return []string{cluster.BuildImage(t, dir, filepath.Join(dir, "theseus"))}
}

// imageAsEtcd uses command lines written for etcd's image. Each must find the data of the first,
// which names no data directory and so writes below the working directory.
func imageAsEtcd(t *testing.T, image string) {
	dir := t.TempDir()
	asUser := fmt.Sprintf("--user=%d", os.Getuid()) // so that the test can remove the files
	c := start(t, asUser, "-v", dir+":/var/lib/etcd", image, "/usr/local/bin/etcd", "--name", "s1")
	c.ask("put", "greeting", "hello")
	if got := run(t, "docker", "run", "--rm", "--network", "container:"+c.name, image, "etcdctl", "get", "greeting", "--print-value-only"); got != "hello" {
		t.Errorf("docker run IMAGE etcdctl: %q", got)
	}
	c.stop()
	for _, line := range [][]string{
		{"-v", dir + ":/var/lib/etcd", "-e", "ETCD_NAME=s1", image},      // etcd's default command
		{"-v", dir + "/s1.etcd:/s1.etcd", image, "etcd", "--name", "s1"}, // from an image whose working directory was /
	} {
		c := start(t, append([]string{asUser}, line...)...)
		c.expect("hello")
		c.stop()
	}
}

// container is a container that a test started. It is removed when the test ends.
type container struct {
	t    *testing.T
	name string
	ctl  []string // the command that runs etcdctl in it
}

func unique() string { return fmt.Sprintf("theseus-test-%d-%d", os.Getpid(), time.Now().UnixNano()) }

func volume(t *testing.T) string {
	t.Helper()
	name := run(t, "docker", "volume", "create", unique())
	t.Cleanup(func() { run(t, "docker", "volume", "rm", name) })
	return name
}

// start runs `docker run -d` with args.
func start(t *testing.T, args ...string) container {
	t.Helper()
	c := container{t: t, name: unique(), ctl: []string{"etcdctl"}}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := exec.Command("docker", "logs", "--tail", "20", c.name).CombinedOutput()
			t.Logf("log of %q:\n%s", args, out)
		}
		run(t, "docker", "rm", "--force", "--volumes", c.name)
	})
	run(t, "docker", append([]string{"run", "-d", "--name", c.name}, args...)...)
	return c
}

// ask runs etcdctl in the container until it succeeds.
func (c container) ask(args ...string) (got string) {
	c.t.Helper()
	if err := cluster.Eventually(c.t, func(context.Context) error {
		out, err := exec.Command("docker", slices.Concat([]string{"exec", c.name}, c.ctl, args)...).Output()
		if got = strings.TrimSpace(string(out)); err != nil {
			return fmt.Errorf("%w: %s", err, got)
		}
		return nil
	}); err != nil {
		c.t.Fatalf("etcdctl %q: %v", args, err)
	}
	return got
}

// expect checks the value of the key "greeting".
func (c container) expect(want string) {
	c.t.Helper()
	if got := c.ask("get", "greeting", "--print-value-only"); got != want {
		c.t.Errorf("greeting = %q, want %q", got, want)
	}
}

func (c container) stop() {
	c.t.Helper()
	run(c.t, "docker", "stop", "-t", "60", c.name)
	if got := run(c.t, "docker", "inspect", "--format", "{{.State.ExitCode}}", c.name); got != "0" && got != "143" {
		c.t.Errorf("exit code %s after docker stop", got)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
