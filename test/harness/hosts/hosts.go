// Package hosts boots Debian hosts for a test: containers on a private network, each with a real systemd
// and sshd. This machine reaches them at their addresses, and they reach each other by name too.
//
// Their root file system is built once by rootfs.sh, and kept as an image and under build/.
package hosts

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/sshd"
)

// Admin is a user on every host who may use sudo and Docker.
const Admin = "admin"

// Domain is the suffix of the hosts' DNS names.
const Domain = ".site.test"

// Options describe the hosts.
type Options struct {
	Count  int
	Debian Debian
	Docker bool     // each host runs its own Docker engine
	Podman bool     // each host can run Podman containers
	Mounts []string // as docker run -v takes them
	Keep   string   // if set, the hosts outlive the test, as containers KEEP-host1 and so on, on the network KEEP
}

// Host is one running host.
type Host struct {
	Name    string // its host name; it also resolves with [Domain] appended
	Address string // its IP address
	Home    string // a directory on this machine, whose .ssh has the default key and the keys of all hosts

	t         testing.TB
	options   Options
	network   string
	container string
}

// Boot is [Start] for a test that logs in from this machine. It sets HOME to [Host.Home], so the test cannot be parallel.
func Boot(t testing.TB, o Options) []*Host {
	t.Helper()
	all := Start(t, o)
	sshd.SetHome(t, all[0].Home)
	t.Setenv("SSH_AUTH_SOCK", "")
	return all
}

// Start starts hosts and returns when they accept logins as root and as [Admin]. The test's cleanup removes them.
func Start(t testing.TB, o Options) []*Host {
	t.Helper()
	o.Debian.Image(t)
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(home, ".ssh", "id_ed25519")
	public := sshd.NewKey(t, key)
	network := cmp.Or(o.Keep, fmt.Sprintf("theseus-test-hosts-%d-%d", os.Getpid(), time.Now().UnixNano()))
	hosttest.MustCommand(t, "docker", "network", "create", "--internal", network)
	o.cleanup(t, "network", "rm", network)
	var all []*Host
	for i := range o.Count {
		all = append(all, start(t, o, network, fmt.Sprintf("host%d", i+1), public))
	}
	known := ""
	for _, h := range all {
		h.Home = home
		h.await()
		names := strings.Join([]string{h.Address, h.Name, h.Name + Domain}, ",")
		known += names + " " + h.Run("cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub") + "\n"
	}
	hosttest.WriteFile(t, filepath.Join(home, ".ssh", "known_hosts"), known)
	return all
}

// cleanup runs a docker command when the test ends, unless the hosts are kept.
func (o Options) cleanup(t testing.TB, args ...string) {
	if o.Keep == "" {
		t.Cleanup(func() { _ = exec.Command("docker", args...).Run() })
	}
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
# Programs start much faster from a volume than from an image on FUSE. Where this mount fails, the image serves.
mkdir -p /var/lib/usr/upper /var/lib/usr/work
mount -t overlay -o lowerdir=/srv/usr,upperdir=/var/lib/usr/upper,workdir=/var/lib/usr/work overlay /usr || true
if [ "$2" = true ]; then # Docker's bridges need the settings of this network namespace
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,rw /proc/sys/net
fi
if ! id admin >/dev/null 2>&1; then
	useradd -m -G docker -p '*' admin
	echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
	for dir in /root /home/admin; do mkdir -p $dir/.ssh && echo "$1" >$dir/.ssh/authorized_keys; done
	echo 'UsePAM no' >/etc/ssh/sshd_config.d/test.conf
	mkdir -p /etc/docker
	echo '{"storage-driver": "vfs"}' >/etc/docker/daemon.json
	[ "$2" = false ] || systemctl enable --quiet docker.service docker.socket containerd.service
	systemctl mask --quiet getty.target systemd-logind.service
fi
exec /sbin/init`

func start(t testing.TB, o Options, network, name, public string) *Host {
	t.Helper()
	h := &Host{Name: name, t: t, options: o, network: network, container: network + "-" + name}
	argv := []string{
		"docker", "run", "-d", "--name", h.container, "--hostname", name, "--network", network,
		"--network-alias", name + Domain, "-v", o.Debian.programs() + ":/srv/usr:ro",
		"--env", cluster.NoObserve, "--env", cluster.NoProgress,
		"--add-host", "registry.example:127.0.0.1", // so that a pull of a test's image stays on the host
		"--cap-add", "SYS_ADMIN", // without it, systemd ignores the sandbox of a unit
		"--cap-add", "SYS_PTRACE", // as on a real host, root can see what another user's process runs
		"--security-opt", "seccomp=unconfined", "--cgroupns=host", "-v", "/sys/fs/cgroup:/sys/fs/cgroup:rw",
		"--tmpfs", "/run", "--tmpfs", "/run/lock", "--tmpfs", "/tmp", "-v", "/var/lib", "-v", "/opt",
		"-v", "/etc", "-v", "/var/log", // faster than the image
		"-e", "container=docker", "--stop-signal", "SIGRTMIN+3",
	}
	if o.Docker || o.Podman {
		argv = append(argv, "--cap-add", "NET_ADMIN") // for the network of a container
	}
	for _, mount := range o.Mounts {
		argv = append(argv, "-v", mount)
	}
	o.cleanup(t, "rm", "-fv", h.container)
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := exec.Command("docker", "exec", h.container, "journalctl", "-n", "30", "-o", "cat").CombinedOutput()
			t.Logf("the journal of %s:\n%s", name, log)
		}
	})
	hosttest.MustCommand(t, append(argv, o.Debian.image(), "sh", "-c", firstBoot, "sh", public, fmt.Sprint(o.Docker))...)
	h.Address = hosttest.MustCommand(t, "docker", "inspect", "-f",
		"{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", h.container)
	return h
}

func (h *Host) await() {
	h.t.Helper()
	ready := "systemctl is-active ssh.service && systemctl is-active multi-user.target"
	if h.options.Docker {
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
	return hosttest.Command(h.t, 3*time.Minute, "docker", "exec", h.container, "sh", "-c", line)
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
	dir := h.Run("mktemp -d -p /var/lib") // docker cp does not see the host's own mounts
	hosttest.MustCommand(h.t, "docker", "cp", "-L", file, h.container+":"+dir)
	h.Run(fmt.Sprintf("mv %[1]s/* '%[2]s' && rmdir %[1]s", dir, to))
}

// Lose powers the host off for good.
func (h *Host) Lose() {
	h.t.Helper()
	hosttest.MustCommand(h.t, "docker", "kill", h.container)
}

// Drop makes the host's firewall drop what arrives at a TCP port, until undo is called.
func (h *Host) Drop(port int) (undo func()) {
	h.t.Helper()
	return drop(h.t, h.container, "input", fmt.Sprintf("tcp dport %d", port))
}

// DropAllBut is [Host.Drop] for what other hosts send to any other port.
func (h *Host) DropAllBut(port int) (undo func()) {
	h.t.Helper()
	return drop(h.t, h.container, "input", fmt.Sprintf("iifname != lo tcp dport != %d", port))
}

// DropLarge makes the host lose large packets at a port, as a link with a smaller MTU does, until undo is called.
func (h *Host) DropLarge(port int) (undo func()) {
	h.t.Helper()
	return drop(h.t, h.container, "input", fmt.Sprintf("iifname != lo tcp dport %d meta length > 1400", port))
}

// Silence lets no packet leave the host, as after a power failure, until undo is called.
func (h *Host) Silence() (undo func()) {
	h.t.Helper()
	return drop(h.t, h.container, "output", "oifname != lo")
}

// drop adds a firewall rule to the network namespace of a container.
func drop(t testing.TB, container, hook, match string) (undo func()) {
	t.Helper()
	pid := hosttest.MustCommand(t, "docker", "inspect", "-f", "{{.State.Pid}}", container)
	nft := func(rules string) { hosttest.MustCommand(t, "nsenter", "-t", pid, "-n", "nft", rules) }
	nft(fmt.Sprintf("add table ip test; add chain ip test rules { type filter hook %s priority 0; }; "+
		"add rule ip test rules %s drop", hook, match))
	return func() { nft("delete table ip test") }
}

// Alias returns an address that is on no interface of the host, and at which only SSH reaches it. It is an unused
// one of the hosts' network.
func (h *Host) Alias() string {
	h.t.Helper()
	ip := netip.MustParseAddr(h.Address).As4()
	ip[3] += 100
	alias, file := netip.AddrFrom4(ip).String(), filepath.Join(h.Home, ".ssh", "config")
	earlier, _ := os.ReadFile(file) // the first alias creates it
	hosttest.WriteFile(h.t, file, fmt.Sprintf("%sHost %s\n  HostName %s\n", earlier, alias, h.Address))
	return alias
}

// Readdress replaces the host's address with an unused one of its network, as a new DHCP lease does.
func (h *Host) Readdress() {
	h.t.Helper()
	ip := netip.MustParseAddr(h.Address).As4()
	ip[3] += 50
	h.Address = netip.AddrFrom4(ip).String()
	pid := hosttest.MustCommand(h.t, "docker", "inspect", "-f", "{{.State.Pid}}", h.container)
	hosttest.MustCommand(h.t, "nsenter", "-t", pid, "-n", "sh", "-c",
		`ip -4 addr flush dev eth0 && ip addr add "$0/24" dev eth0`, h.Address)
	file := filepath.Join(h.Home, ".ssh", "known_hosts")
	known, err := os.ReadFile(file)
	if err != nil {
		h.t.Fatal(err)
	}
	hosttest.WriteFile(h.t, file, strings.Replace(string(known), ","+h.Name+",", ","+h.Address+","+h.Name+",", 1))
}

// Reboot kills every process of the host, and boots it again.
func (h *Host) Reboot() {
	h.t.Helper()
	hosttest.MustCommand(h.t, "docker", "restart", "-t", "0", h.container)
	h.await()
}
