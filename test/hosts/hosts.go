// Package hosts boots Debian hosts for a test: containers on a private network, each with a real systemd
// and sshd. This machine reaches them at their addresses.
//
// Their root file system is made once with debootstrap, and kept as an image and under build/.
package hosts

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/test/cluster"
	"theseus/test/hosttest"
	"theseus/test/short"
	"theseus/test/sshd"
)

const (
	image    = "theseus-test-hosts:bookworm"
	rootFS   = "build/systemd/hosts.tar"
	packages = "systemd,systemd-sysv,dbus,openssh-server,sudo,docker.io"
)

// Admin is a user on every host who may use sudo and Docker.
const Admin = "admin"

// SharedPrograms is a mount for tests that install nothing under /usr. Programs start much faster from a volume
// than from the layers of an image inside a container.
const SharedPrograms = "theseus-test-hosts-bookworm-usr:/usr:ro"

// Options describe the hosts.
type Options struct {
	Count  int
	Docker bool     // each host runs its own Docker engine, for containers on the host's network
	Mounts []string // as docker run -v takes them
}

// Host is one running host.
type Host struct {
	Address string // its IP address

	t         testing.TB
	container string
}

// Boot starts hosts and returns when they accept logins as root and as [Admin]. It sets HOME to a
// directory with the default SSH key and the hosts' keys, so the test cannot be parallel. The test's
// cleanup removes the hosts.
func Boot(t testing.TB, o Options) []*Host {
	t.Helper()
	prepareImage(t)
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(home, ".ssh", "id_ed25519")
	public := sshd.NewKey(t, key)
	network := fmt.Sprintf("theseus-test-hosts-%d-%d", os.Getpid(), time.Now().UnixNano())
	hosttest.MustCommand(t, "docker", "network", "create", "--internal", network)
	t.Cleanup(func() { _ = exec.Command("docker", "network", "rm", network).Run() })
	var all []*Host
	for i := range o.Count {
		all = append(all, start(t, o, network, fmt.Sprintf("host%d", i+1), public))
	}
	known := ""
	for _, h := range all {
		h.await(o)
		known += h.Address + " " + h.Run("cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub") + "\n"
	}
	hosttest.WriteFile(t, filepath.Join(home, ".ssh", "known_hosts"), known)
	t.Setenv("HOME", home)
	t.Setenv("SSH_AUTH_SOCK", "")
	return all
}

// Addresses returns the hosts' addresses, separated by commas.
func Addresses(all ...*Host) string {
	var addresses []string
	for _, h := range all {
		addresses = append(addresses, h.Address)
	}
	return strings.Join(addresses, ",")
}

// firstBoot runs before systemd. Its arguments are the authorized key, and whether Docker runs.
const firstBoot = `set -e
if ! id admin >/dev/null 2>&1; then
	useradd -m -G docker -p '*' admin
	echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
	for dir in /root /home/admin; do mkdir -p $dir/.ssh && echo "$1" >$dir/.ssh/authorized_keys; done
	echo 'UsePAM no' >/etc/ssh/sshd_config.d/test.conf
	mkdir -p /etc/docker
	echo '{"storage-driver": "vfs", "bridge": "none", "iptables": false, "ip-forward": false}' >/etc/docker/daemon.json
	[ "$2" = true ] || systemctl mask --quiet docker.service docker.socket containerd.service
	systemctl mask --quiet getty.target systemd-logind.service
fi
exec /sbin/init`

func start(t testing.TB, o Options, network, name, public string) *Host {
	t.Helper()
	h := &Host{t: t, container: network + "-" + name}
	argv := []string{
		"docker", "run", "-d", "--name", h.container, "--hostname", name, "--network", network,
		"--cap-add", "SYS_ADMIN", // without it, systemd ignores the sandbox of a unit
		"--cap-add", "SYS_PTRACE", // as on a real host, root can see what another user's process runs
		"--security-opt", "seccomp=unconfined", "--cgroupns=host", "-v", "/sys/fs/cgroup:/sys/fs/cgroup:rw",
		"--tmpfs", "/run", "--tmpfs", "/run/lock", "--tmpfs", "/tmp", "-v", "/var/lib", "-v", "/opt",
		"-e", "container=docker", "--stop-signal", "SIGRTMIN+3",
	}
	if o.Docker {
		argv = append(argv, "--cap-add", "NET_ADMIN") // for the loopback interface of a container
	}
	for _, mount := range o.Mounts {
		argv = append(argv, "-v", mount)
	}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := exec.Command("docker", "exec", h.container, "journalctl", "-n", "30", "-o", "cat").CombinedOutput()
			t.Logf("the journal of %s:\n%s", name, log)
		}
		_ = exec.Command("docker", "rm", "-fv", h.container).Run()
	})
	hosttest.MustCommand(t, append(argv, image, "sh", "-c", firstBoot, "sh", public, fmt.Sprint(o.Docker))...)
	h.Address = hosttest.MustCommand(t, "docker", "inspect", "-f",
		"{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", h.container)
	return h
}

func (h *Host) await(o Options) {
	h.t.Helper()
	ready := "systemctl is-active ssh.service && systemctl is-active multi-user.target"
	if o.Docker {
		ready += " && docker version"
	}
	if err := cluster.Eventually(h.t, func(context.Context) error {
		_, err := h.Try("until " + ready + "; do sleep 0.5; done")
		return err
	}); err != nil {
		h.t.Fatal(err)
	}
}

// Try runs a line of shell on the host as root, and returns its output.
func (h *Host) Try(line string) (string, error) {
	h.t.Helper()
	return hosttest.Command(h.t, time.Minute, "docker", "exec", h.container, "sh", "-c", line)
}

// Run is Try, and fails the test on an error.
func (h *Host) Run(line string) string {
	h.t.Helper()
	out, err := h.Try(line)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// Copy copies a file of this machine to the host.
func (h *Host) Copy(file, to string) {
	h.t.Helper()
	hosttest.MustCommand(h.t, "docker", "cp", "-L", file, h.container+":"+to)
}

// Lose powers the host off for good.
func (h *Host) Lose() {
	h.t.Helper()
	hosttest.MustCommand(h.t, "docker", "kill", h.container)
}

// Drop makes the host's firewall drop what arrives at a TCP port, until undo is called.
func (h *Host) Drop(port int) (undo func()) {
	h.t.Helper()
	pid := hosttest.MustCommand(h.t, "docker", "inspect", "-f", "{{.State.Pid}}", h.container)
	nft := func(rules string) { hosttest.MustCommand(h.t, "nsenter", "-t", pid, "-n", "nft", rules) }
	nft(fmt.Sprintf("add table ip test; add chain ip test in { type filter hook input priority 0; }; "+
		"add rule ip test in tcp dport %d drop", port))
	return func() { nft("delete table ip test") }
}

// Alias returns an address that is on no interface of the host, and at which only SSH reaches it. It is an unused
// one of the hosts' network.
func (h *Host) Alias() string {
	h.t.Helper()
	ip := netip.MustParseAddr(h.Address).As4()
	ip[3] += 100
	alias, file := netip.AddrFrom4(ip).String(), filepath.Join(os.Getenv("HOME"), ".ssh", "config")
	earlier, _ := os.ReadFile(file) // the first alias creates it
	hosttest.WriteFile(h.t, file, fmt.Sprintf("%sHost %s\n  HostName %s\n", earlier, alias, h.Address))
	return alias
}

// Reboot kills every process of the host, and boots it again.
func (h *Host) Reboot() {
	h.t.Helper()
	hosttest.MustCommand(h.t, "docker", "restart", "-t", "0", h.container)
	h.await(Options{})
}

func prepareImage(t testing.TB) {
	t.Helper()
	short.SkipExternal(t)
	if _, err := hosttest.Command(t, time.Minute, "docker", "version"); err != nil {
		cluster.Missing(t, "this test needs a Docker engine: %v", err)
	}
	if _, err := hosttest.Command(t, time.Minute, "docker", "image", "inspect", image); err == nil {
		return
	}
	tar := hosttest.Repository(t, rootFS)
	var commands [][]string
	if _, err := os.Stat(tar); err != nil {
		if _, err := exec.LookPath("debootstrap"); err != nil {
			cluster.Missing(t, "this test needs debootstrap, to make %s", rootFS)
		}
		dir := t.TempDir()
		commands = [][]string{
			{"debootstrap", "--variant=minbase", "--include=" + packages, "bookworm", dir, "http://deb.debian.org/debian"},
			{"mkdir", "-p", filepath.Dir(tar)},
			{"tar", "-C", dir, "--exclude=./var/cache/apt", "-cf", tar + ".new", "."},
			{"mv", tar + ".new", tar},
		}
	}
	for _, argv := range append(commands, []string{"docker", "import", tar, image}) {
		if _, err := hosttest.Command(t, 10*time.Minute, argv...); err != nil {
			t.Fatal(err)
		}
	}
}
