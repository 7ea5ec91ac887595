package discover

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// lab has sites that all use the addresses 192.0.2.N. A site is a network namespace without a way out, and a host is
// a PID namespace in it with its own sshd.
type lab struct {
	t      *testing.T
	etcd   string
	ssh    *sshd.Server
	config string // the operator's ssh_config
}

// namespace is the PID of a process that keeps a site or a host alive.
type namespace string

func newLab(t *testing.T) *lab {
	t.Helper()
	short.SkipSlow(t)
	if err := exec.Command("unshare", "-n", "-p", "-f", "--mount-proc", "ip", "link").Run(); err != nil {
		cluster.Missing(t, "this test needs root and namespaces: %v", err)
	}
	l := &lab{t: t, etcd: cluster.Etcd(t, "3.5").Path, ssh: sshd.Start(t)}
	_, key, _ := strings.Cut(l.ssh.Known, " ")
	l.ssh.Knows(t, "* "+key)
	l.config = fmt.Sprintf("IdentityFile %s/id\nUserKnownHostsFile %[1]s/home/.ssh/known_hosts\n", l.ssh.Dir)
	hosttest.WriteFile(t, l.ssh.Dir+"/relay", `exec 3<>"/dev/tcp/$1/22"; cat <&3 & cat >&3; kill $! 2>/dev/null`)
	return l
}

// start runs a script in new namespaces, which end with the test.
func (l *lab) start(enter, script string) namespace {
	l.t.Helper()
	argv := append(strings.Fields(enter), "-p", "-f", "--mount-proc", "sh", "-ec", script+"\necho; read -r end")
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = l.t.TempDir()
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait() // read fails
	})
	if _, err := out.Read(make([]byte, 1)); err != nil {
		l.t.Fatalf("%s: %v", script, err)
	}
	return namespace(strconv.Itoa(cmd.Process.Pid))
}

func (l *lab) site() namespace {
	return l.start("unshare -n", "ip link set lo up; ip addr add 192.0.2.1/24 dev lo")
}

// host adds an SSH alias for a new host at 192.0.2.n that runs commands in the background.
func (l *lab) host(site namespace, alias string, n int, commands ...string) {
	script := "mount -t tmpfs private /opt; mount -t tmpfs private /var/lib\n"
	script += "mount -t tmpfs private /run; mkdir /run/sshd\n" // hides this machine's containers
	for _, command := range commands {
		script += command + " >>log 2>&1 &\n"
	}
	script += fmt.Sprintf("/usr/sbin/sshd -f %s/config -o ListenAddress=192.0.2.%d:22", l.ssh.Dir, n)
	l.start("nsenter -n -t "+string(site)+" unshare", script)
	l.config += fmt.Sprintf("Host %s\nHostName 192.0.2.%d\n", alias, n)
	l.config += fmt.Sprintf("ProxyCommand nsenter --net=%s/proc/%s/ns/net bash %[1]s/relay %%h %[3]s\n",
		l.ssh.Dir, site, alias) // the alias makes every proxy different, so that none is a hint
	hosttest.WriteFile(l.t, l.ssh.Dir+"/home/.ssh/config", l.config)
}

// member returns the command of member n of three.
func (l *lab) member(n int) string {
	return fmt.Sprintf("%s --name m%d --heartbeat-interval 30 --election-timeout 300 "+
		"--listen-client-urls http://192.0.2.%[2]d:2379 --advertise-client-urls http://192.0.2.%[2]d:2379 "+
		"--listen-peer-urls http://192.0.2.%[2]d:2380 --initial-advertise-peer-urls http://192.0.2.%[2]d:2380 "+
		"--initial-cluster m1=http://192.0.2.1:2380,m2=http://192.0.2.2:2380,m3=http://192.0.2.3:2380", l.etcd, n)
}

// await waits until the member at an endpoint is healthy.
func (l *lab) await(site namespace, endpoint string, flags ...string) {
	l.t.Helper()
	args := append([]string{"-n", "-t", string(site), l.etcd + "ctl", "--endpoints", endpoint}, flags...)
	hosttest.WaitFor(l.t, endpoint, func() bool {
		return exec.Command("nsenter", append(args, "--command-timeout=500ms", "get", "key")...).Run() == nil
	})
}

// run runs theseus in dir, on a machine of its own at a site.
func (l *lab) run(site namespace, dir, line string) (string, error) {
	const ownProc = `mkdir -p "$0"; mount --rbind /proc "$0"; mount -t proc proc /proc; "$@"` // proxies need the old one
	args := []string{
		"-n", "-t", string(site), "unshare", "-mpf", "sh", "-ec", ownProc, l.ssh.Dir + "/proc", cluster.Theseus(l.t).Path,
	}
	cmd := exec.Command("nsenter", append(args, strings.Fields(line)...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// expect runs theseus in an empty directory, and checks that its output has each text, or lacks one after a "!".
func (l *lab) expect(site namespace, line string, texts ...string) {
	l.t.Helper()
	out, _ := l.run(site, l.t.TempDir(), line)
	for _, text := range texts {
		if part, unwanted := strings.CutPrefix(text, "!"); strings.Contains(out, part) == unwanted {
			l.t.Errorf("%s: want %q:\n%s", line, text, out)
		}
	}
}

// The sites have equal IDs and data. Production's m3 is down, and the operator's own network is that of staging.
func TestTwinSites(t *testing.T) {
	tier.Need(t, tier.Long)
	l := newLab(t)
	prod := l.site()
	staging := l.site()
	l.host(prod, "db1", 1, l.member(1))
	l.host(prod, "second", 2, l.member(2))
	l.host(staging, "db2", 2, l.member(2))
	l.host(staging, "db3", 3, l.member(3))
	l.await(prod, "192.0.2.1:2379")
	l.await(prod, "192.0.2.2:2379")
	l.await(staging, "192.0.2.2:2379")
	l.expect(staging, "upgrade init -o - --ssh db1", "ssh: second", "!ssh: db2", "!ssh: db3",
		"db3: its m3 may belong to another cluster", "192.0.2.2:2379\n    forward: true")
	l.expect(prod, "upgrade init -o - --ssh db1", "ssh: second", "!forward:")
}

// m3 was bootstrapped alone, so it has no Raft stream. Only connections to its peer URL can identify it.
func TestPeerWithoutStreams(t *testing.T) {
	l := newLab(t)
	site := l.site()
	l.host(site, "db1", 1, l.member(1))
	l.host(site, "db2", 2, l.member(2))
	l.await(site, "192.0.2.1:2379")
	apart := l.site()
	hosttest.MustCommand(t, "sh", "-ec", `nsenter -n -t "$1" ip link add wire type veth peer name wire netns "$2"
for site in "$1 1 2" "$2 3"; do
	set -- $site; enter="nsenter -n -t $1"; shift
	for n; do $enter ip addr add "192.0.2.$n/24" dev wire; done
	$enter ip addr del 192.0.2.1/24 dev lo; $enter ip link set wire up
done`, "sh", string(site), string(apart))
	l.host(apart, "db3", 3, l.member(3)+" --initial-cluster m3=http://192.0.2.3:2380")
	l.await(apart, "192.0.2.3:2379")
	l.expect(l.site(), "upgrade init -o - --ssh db1", "ssh: db3")
}

// With default flags, every etcd has the same name, IDs and URLs.
func TestNamedHostIsNotThisMachine(t *testing.T) {
	tier.Need(t, tier.Long)
	l := newLab(t)
	laptop := l.site()
	site := l.site()
	l.host(laptop, "laptop", 9, l.etcd)
	l.host(site, "idle", 1)
	l.host(site, "two", 2, l.etcd, l.etcd+" --data-dir events --listen-peer-urls http://localhost:2384 "+
		"--initial-advertise-peer-urls http://localhost:2384 --initial-cluster default=http://localhost:2384 "+
		"--listen-client-urls http://localhost:2383 --advertise-client-urls http://localhost:2383")
	l.await(laptop, "localhost:2379")
	l.await(site, "localhost:2379")
	l.await(site, "localhost:2383")
	l.expect(laptop, "upgrade init -o - --ssh idle", "idle: no member runs there", "!members:")
	l.expect(laptop, "upgrade init -o - --ssh two", "--endpoints http://localhost:2379 for", "localhost:2383 for")
	l.expect(laptop, "upgrade init -o - --ssh two --endpoints http://localhost:2379", "forward: true", "default.etcd")
}
