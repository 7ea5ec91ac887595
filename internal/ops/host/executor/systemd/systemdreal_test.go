package systemd

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// machine is a container in which systemd is process 1.
type machine struct {
	name   string
	client string // URL of the member's client port, on loopback
	ssh    string // root@127.0.0.1:port
	key    string // private key that its sshd takes
}

// bootMachine boots one, with real etcd in /opt/etcd, ours in /opt/theseus and dir in /test.
// flags are further ones of docker run.
func bootMachine(t *testing.T, dir string, flags ...string) *machine {
	t.Helper()
	tier.Need(t, tier.Long)
	image := hosts.Debian12.Image(t)
	m := &machine{name: fmt.Sprintf("theseus-test-systemd-%d", os.Getpid()), key: filepath.Join(dir, "id")}
	public, home := sshd.NewKey(t, m.key), filepath.Join(dir, "home")
	if err := os.MkdirAll(filepath.Join(home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = exec.Command("docker", "rm", "-fv", m.name).Run() })
	hosttest.MustCommand(t, append(append([]string{"docker", "run"}, flags...), "-d", "--name", m.name, "--security-opt", "seccomp=unconfined", "--cgroupns=host",
		"-v", "/sys/fs/cgroup:/sys/fs/cgroup:rw", "--tmpfs", "/run", "--tmpfs", "/run/lock", "--tmpfs", "/tmp", "-e", "container=docker",
		"-v", filepath.Dir(cluster.Peer(t, "3.4", "etcd"))+":/opt/etcd:ro", "-v", cluster.Theseus(t).Path+":/opt/theseus/theseus:ro", "-v", dir+":/test",
		"-p", "127.0.0.1::22", "-p", "127.0.0.1::2379", image, "/sbin/init")...)
	m.client = "http://" + strings.Fields(hosttest.MustCommand(t, "docker", "port", m.name, "2379"))[0]
	_, port, err := net.SplitHostPort(strings.Fields(hosttest.MustCommand(t, "docker", "port", m.name, "22"))[0])
	if err != nil {
		t.Fatal(err)
	}
	m.ssh = "root@127.0.0.1:" + port
	await(t, "the machine to be up", func() error {
		_, err := hosttest.Command(t, 10*time.Second, "docker", "exec", m.name, "systemctl", "is-active", "multi-user.target", "ssh.service")
		return err
	})
	m.exec(t, fmt.Sprintf("mkdir -p -m 700 /root/.ssh && echo '%s' >/root/.ssh/authorized_keys", public))
	sshd.SetHome(t, home)
	t.Setenv("SSH_AUTH_SOCK", "")
	hostKey := m.exec(t, "cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub")
	known, _, _, _, err := ssh.ParseAuthorizedKey([]byte(hostKey))
	if err != nil {
		t.Fatal(err)
	}
	hosttest.WriteFile(t, filepath.Join(home, ".ssh", "known_hosts"), knownhosts.Line([]string{"[127.0.0.1]:" + port}, known)+"\n")
	return m
}

// exec runs a line of shell in the machine.
func (m *machine) exec(t *testing.T, line string) string {
	t.Helper()
	return hosttest.MustCommand(t, "docker", "exec", m.name, "sh", "-c", line)
}

// await asks every so often until try has no error.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	var last error
	if err := executor.Until(ctx, func() (bool, error) { last = try(); return last == nil, nil }); err != nil {
		t.Fatalf("waited for %s: %v", what, last)
	}
}

// ask posts to a member's JSON gateway.
func ask(url string, body map[string]string) (string, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return "", err
	}
	client := &http.Client{Timeout: 5 * time.Second}
	resp, err := client.Post(url, "application/json", strings.NewReader(string(raw)))
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	got, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(string(got))
	}
	return string(got), err
}

func encode(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// holds waits until the member serves, and checks that it has the key.
func (m *machine) holds(t *testing.T, key, value string) {
	t.Helper()
	await(t, "the member to have "+key, func() error {
		got, err := ask(m.client+"/v3/kv/range", map[string]string{"key": encode(key)})
		if err == nil && !strings.Contains(got, encode(value)) {
			err = errors.New(got)
		}
		return err
	})
}

// memberUnit is written as people write them: variables, a file, a line that goes on.
const memberUnit = `# the member of a test
[Unit]
Description=etcd
[Service]
Type=notify
Environment="ETCD_NAME=one" "GREETING=with a blank"
EnvironmentFile=-/etc/default/etcd
ExecStart=/opt/etcd/etcd --data-dir=${DATA} \
    --listen-client-urls=http://0.0.0.0:2379 \
    # a comment in between
    --advertise-client-urls=http://%H:2379 $MORE "--logger" 'zap'
Restart=always
RestartSec=100ms
TimeoutStopSec=1s
[Install]
WantedBy=multi-user.target
`

func TestSystemd(t *testing.T) {
	dir := t.TempDir()
	m := bootMachine(t, dir)
	for _, way := range []string{"here", "ssh"} {
		t.Run(way, func(t *testing.T) {
			unit := "etcd-" + way
			m.exec(t, "cat >/etc/default/etcd <<'E'\n# data\nDATA='/var/lib/"+unit+"'\nMORE=--snapshot-count=5000 --quota-backend-bytes=100000000\nE\n"+
				"cat >/etc/systemd/system/"+unit+".service <<'E'\n"+strings.ReplaceAll(memberUnit, "%H", "127.0.0.1")+"E\n"+
				"printf '%s' '"+strings.ReplaceAll(hosttest.Crashing, "'", `'\''`)+"' >/usr/local/bin/crashing; chmod +x /usr/local/bin/crashing\n"+
				"systemctl daemon-reload && systemctl start "+unit)
			spec := executor.Spec{Kind: "systemd", Unit: unit}
			if way == "ssh" {
				spec.SSH, spec.SSHKey = m.ssh, m.key
			}
			x, err := New(spec)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = x.Close() }()
			if way == "here" {
				x.(*systemd).Host.Prefix = []string{"docker", "exec", "-i", m.name}
			}
			if way == "ssh" {
				moveUnit(t, m, x, unit)
				stubbornUnit(t, m, spec)
				overruledUnit(t, m, spec)
				m.exec(t, "systemctl stop "+unit)
				wrappedUnit(t, m, spec)
				return
			}
			if _, err := ask(m.client+"/v3/kv/put", map[string]string{"key": encode("way"), "value": encode(unit)}); err != nil {
				t.Fatal(err)
			}
			toTheseus(t, m, x, unit, wantArgs(unit))
			m.exec(t, "systemctl stop "+unit)
		})
	}
}

// wantArgs are the arguments of memberUnit.
func wantArgs(unit string) string {
	return "--data-dir=/var/lib/" + unit + " --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://127.0.0.1:2379 --snapshot-count=5000 --quota-backend-bytes=100000000 --logger zap"
}

// stubbornUnit is a member that ignores SIGTERM under a supervisor with little
// patience: it is waited for, and never killed.
func stubbornUnit(t *testing.T, m *machine, spec executor.Spec) {
	t.Helper()
	spec.Unit = "stubborn"
	m.exec(t, "printf '#!/bin/sh\\ntrap : TERM\\nwhile [ ! -e /tmp/let-go ]; do sleep 0.1; done\\n' >/usr/local/bin/etcd-stubborn; chmod +x /usr/local/bin/etcd-stubborn\n"+
		"printf '[Service]\\nExecStart=/usr/local/bin/etcd-stubborn\\nTimeoutStopSec=1s\\nRestart=always\\nKillSignal=SIGKILL\\n' >/etc/systemd/system/stubborn.service\n"+
		"systemctl daemon-reload && systemctl start stubborn")
	x := open(t, spec)
	before := hosttest.Inspect(t, x)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		// Twice its TimeoutStopSec after the signal the tool gives up.
		_, _ = hosttest.Command(t, time.Minute, "docker", "exec", m.name, "sh", "-c", "until systemctl show -p SubState stubborn | grep -q stop-sigterm; do sleep 0.1; done; sleep 2")
		cancel()
	}()
	if err := x.Stop(ctx); !errors.Is(err, executor.ErrStillRunning) {
		t.Fatalf("stop of a member that does not end: %v", err)
	}
	if st := hosttest.Inspect(t, x); !st.Running || st.ID != before.ID {
		t.Fatalf("after twice its TimeoutStopSec: %+v", st)
	}
	m.exec(t, "touch /tmp/let-go")
	hosttest.Do(t, "stop", x.Stop)
	if st := hosttest.Inspect(t, x); st.Running {
		t.Fatalf("after the stop: %+v", st)
	}
	hosttest.Do(t, "start", func(ctx context.Context) error { m.exec(t, "rm /tmp/let-go"); return x.Start(ctx) })
	if got := m.exec(t, "systemctl show -p TimeoutStopUSec stubborn; touch /tmp/let-go"); got != "TimeoutStopUSec=1s" {
		t.Fatalf("the unit was left with %s", got)
	}
}

// overruledUnit has a drop-in that sorts behind ours and sets the program: the swap is
// refused, and leaves nothing.
func overruledUnit(t *testing.T, m *machine, spec executor.Spec) {
	t.Helper()
	spec.Unit = "overruled"
	m.exec(t, "mkdir -p /etc/systemd/system/overruled.service.d; printf '[Service]\\nExecStart=/opt/etcd/etcd\\n' >/etc/systemd/system/overruled.service\n"+
		"printf '[Service]\\nExecStart=\\nExecStart=/opt/etcd/etcd --name last\\n' >/etc/systemd/system/overruled.service.d/zzz-last.conf; systemctl daemon-reload")
	x := open(t, spec)
	if err := x.Swap(t.Context(), executor.Program{Binary: "/opt/theseus/theseus"}); err == nil || !strings.Contains(err.Error(), "zzz-last.conf") {
		t.Fatalf("swap under a drop-in with the last word: %v", err)
	}
	if got := m.exec(t, "ls /etc/systemd/system/overruled.service.d"); got != "zzz-last.conf" {
		t.Fatalf("the swap left %s", got)
	}
}

// wrappedUnit is started through a shell, as the unit of a well-known distribution is.
func wrappedUnit(t *testing.T, m *machine, spec executor.Spec) {
	t.Helper()
	spec.Unit = "wrapped.service"
	m.exec(t, "cat >/etc/systemd/system/wrapped.service <<'E'\n[Service]\nType=notify\nEnvironment=DATA=/var/lib/wrapped\n"+
		`ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /opt/etcd/etcd --data-dir=\"${DATA}\" --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://127.0.0.1:2379"`+
		"\nE\nsystemctl daemon-reload && systemctl start wrapped")
	x := open(t, spec)
	if _, err := ask(m.client+"/v3/kv/put", map[string]string{"key": encode("way"), "value": encode("wrapped")}); err != nil {
		t.Fatal(err)
	}
	for _, p := range []executor.Program{{Binary: "/opt/etcd/etcd"}, {Binary: "/opt/theseus/theseus"}} {
		must(t, x.CheckStart(t.Context(), p))
		hosttest.Do(t, "stop", x.Stop)
		hosttest.Do(t, "swap", func(ctx context.Context) error { return x.Swap(ctx, p) })
		hosttest.Do(t, "start", x.Start)
		m.holds(t, "way", "wrapped")
		if st := hosttest.Inspect(t, x); st.Program != p || st.DataDir != "/var/lib/wrapped" || len(st.Args) != 3 {
			t.Fatalf("inspect: %+v", st)
		}
	}
	hosttest.Do(t, "stop", x.Stop)
	if st := hosttest.Inspect(t, x); st.Program.Binary != "/opt/theseus/theseus" || st.DataDir != "/var/lib/wrapped" {
		t.Fatalf("inspect of a stopped member: %+v", st)
	}
	m.exec(t, "sed -i 's/--data-dir/--snapshot-count=77 &/' /etc/systemd/system/wrapped.service")
	if d, err := x.Definition(t.Context()); err != nil || d.Active || !slices.Contains(d.Args, "--snapshot-count=77") {
		t.Fatalf("definition after an edit: %+v, %v", d, err)
	}
	hosttest.Do(t, "start after an edit", x.Start)
	m.holds(t, "way", "wrapped")
	if st := hosttest.Inspect(t, x); st.Program.Binary != "/opt/theseus/theseus" || !slices.Contains(st.Args, "--snapshot-count=77") {
		t.Fatalf("inspect after an edit: %+v", st)
	}
	hosttest.Do(t, "stop", x.Stop)
}

// moveUnit moves a real etcd 3.4 away and back, and then to Theseus.
func moveUnit(t *testing.T, m *machine, x executor.Executor, unit string) {
	t.Helper()
	etcd, ours, crash := executor.Program{Binary: "/opt/etcd/etcd"}, executor.Program{Binary: "/opt/theseus/theseus"}, executor.Program{Binary: "/usr/local/bin/crashing"}
	before := m.exec(t, "cat /etc/systemd/system/"+unit+".service")
	if _, err := ask(m.client+"/v3/kv/put", map[string]string{"key": encode("way"), "value": encode(unit)}); err != nil {
		t.Fatal(err)
	}
	st := hosttest.Inspect(t, x)
	if !st.Running || st.ID == "" || st.Program != etcd || st.DataDir != "/var/lib/"+unit || st.Free == 0 || st.Env["GREETING"] != "with a blank" {
		t.Fatalf("inspect: %+v", st)
	}
	want := wantArgs(unit)
	if got := strings.Join(st.Args, " "); got != want {
		t.Fatalf("args:\n%s\nwant\n%s", got, want)
	}
	stageUnit(t, x, ours)
	hosttest.Do(t, "stop", x.Stop)
	stopped := hosttest.Inspect(t, x)
	if stopped.Running || strings.Join(stopped.Args, " ") != want || stopped.Program != etcd {
		t.Fatalf("inspect of a stopped member: %+v", stopped)
	}
	if got := m.exec(t, "ls /run/systemd/system/"+unit+".service.d 2>&1 || true"); strings.Contains(got, patienceName) {
		t.Fatalf("the drop-in of the stop is still there: %s", got)
	}

	hosttest.Do(t, "swap to one that crashes", func(ctx context.Context) error { return x.Swap(ctx, crash) })
	err := x.Start(t.Context())
	if err == nil {
		// It ran for a moment; systemd starts it again and again.
		await(t, "the crash", func() error {
			if hosttest.Inspect(t, x).Running {
				return errors.New("it runs")
			}
			return nil
		})
	} else if !strings.Contains(err.Error(), "exited immediately") {
		t.Fatal(err)
	}
	await(t, "its last words", func() error {
		lines, err := x.Logs(t.Context(), 20)
		if got := strings.Join(lines, "\n"); err != nil || !strings.Contains(got, "no member today") {
			return fmt.Errorf("%w %q", err, got)
		}
		return nil
	})
	hosttest.Do(t, "swap back", func(ctx context.Context) error {
		if err := x.Stop(ctx); err != nil {
			return err
		}
		return x.Swap(ctx, etcd)
	})
	if got := m.exec(t, "ls /etc/systemd/system/"+unit+".service.d"); got != "" {
		t.Fatalf("after the way back there is: %s", got)
	}
	hosttest.Do(t, "start", x.Start)
	hosttest.Do(t, "start again", x.Start)
	m.holds(t, "way", unit)
	if again := hosttest.Inspect(t, x); again.Program != etcd || again.ID == st.ID {
		t.Fatalf("inspect after the way back: %+v", again)
	}
	toTheseus(t, m, x, unit, want)
	if after := m.exec(t, "cat /etc/systemd/system/"+unit+".service"); after != before {
		t.Fatalf("the operator's unit was changed:\n%s", after)
	}
}

func stageUnit(t *testing.T, x executor.Executor, ours executor.Program) {
	t.Helper()
	version, err := x.Stage(t.Context(), ours)
	if err != nil || !strings.HasPrefix(version, "theseus Version:") {
		t.Fatalf("stage: %q, %v", version, err)
	}
	for name, want := range map[string]string{"/opt/none": "copy it", "/opt": "not a file", "/etc/passwd": "chmod", "/bin/true": "it printed"} {
		if _, err := x.Stage(t.Context(), executor.Program{Binary: name}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("stage %s: %v", name, err)
		}
	}
}

// toTheseus leaves the member with Theseus and what the end of a run leaves.
func toTheseus(t *testing.T, m *machine, x executor.Executor, unit, want string) {
	t.Helper()
	ours := executor.Program{Binary: "/opt/theseus/theseus"}
	hosttest.Conform(t, hosttest.Subject{Executor: x, Programs: []executor.Program{ours}})
	drop := m.exec(t, "grep -v '^#' /etc/systemd/system/"+unit+".service.d/"+swapName+" | tail -3")
	link := ours.Binary + ".links/" + unit + "/etcd"
	text := "[Service]\nExecStart=\nExecStart=" + link + " --data-dir=${DATA}      --listen-client-urls"
	if !strings.HasPrefix(drop, text) {
		t.Fatalf("the drop-in ends with:\n%s", drop)
	}
	m.holds(t, "way", unit)
	await(t, "systemd to be told that it is ready", func() error {
		_, err := hosttest.Command(t, 10*time.Second, "docker", "exec", m.name, "systemctl", "is-active", unit)
		return err
	})
	st := hosttest.Inspect(t, x)
	if !st.Running || st.Program != ours || strings.Join(st.Args, " ") != want {
		t.Fatalf("inspect of Theseus: %+v", st)
	}
	hosttest.Do(t, "stop", x.Stop)
	if got := m.exec(t, "ls /etc/systemd/system/"+unit+".service.d"); got != swapName {
		t.Fatalf("after the end of the run there is: %s", got)
	}
}

// TestSystemdStage runs a real systemd: it upgrades the shipped unit, and stages units that could
// not be swapped.
func TestSystemdStage(t *testing.T) {
	dir := t.TempDir()
	m := bootMachine(t, dir, "--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE") // for the unit's sandbox, and to inspect its user's process
	hosttest.WriteFile(t, dir+"/unit", hosttest.Sample(t, "files/theseus.service"))
	hosttest.WriteFile(t, dir+"/default", strings.Replace(hosttest.Sample(t, "files/theseus.default"), "LISTEN_CLIENT_URLS=http://localhost", "LISTEN_CLIENT_URLS=http://0.0.0.0", 1))
	const dropIns = "/etc/systemd/system/theseus.service.d"
	m.exec(t, "useradd -r theseus; cp /test/unit /etc/systemd/system/theseus.service; cp /test/default /etc/default/theseus; mkdir -p "+dropIns+" /home/a; "+
		"cp /opt/theseus/theseus /usr/bin/; cp /usr/bin/theseus /home/a/; mkdir -m 700 /opt/private; cp /usr/bin/theseus /opt/private/; systemctl daemon-reload && systemctl start theseus")
	_, err := ask(m.client+"/v3/kv/put", map[string]string{"key": encode("a"), "value": encode("b")})
	must(t, err)
	x := open(t, executor.Spec{Kind: "systemd", Unit: "theseus", SSH: m.ssh, SSHKey: m.key})
	old, next := executor.Program{Binary: "/usr/bin/theseus"}, executor.Program{Binary: "/opt/theseus/theseus"}
	const override = `ExecStart=\nExecStart=/usr/bin/theseus serve --log-level=warn\n`
	for _, c := range []struct{ file, text, then, program, want string }{
		{file: "none", program: next.Binary},
		{file: "override.conf", text: override, program: next.Binary},
		{file: "zzz.conf", text: override, program: next.Binary, want: "zzz.conf sets ExecStart"},
		{file: "none", then: "echo '[Service]' >" + dropIns + "/new.conf", program: next.Binary, want: "daemon-reload"},
		{file: "a.conf", text: `[Unit]\nRefuseManualStart=yes\n`, program: next.Binary, want: "RefuseManualStart"},
		{file: "none", program: "/opt/private/theseus", want: "permissions of /opt/private"},
		{file: "none", program: "/home/a/theseus", want: "ProtectHome=yes"},
	} {
		m.exec(t, "rm -f "+dropIns+"/*; printf '[Service]\\n"+c.text+"' >"+dropIns+"/"+c.file+"; systemctl daemon-reload; "+c.then)
		if _, err := x.Stage(t.Context(), executor.Program{Binary: c.program}); (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Fatalf("%+v: %v", c, err)
		}
		if c.want != "" {
			continue
		}
		for _, p := range []executor.Program{next, old} {
			hosttest.Do(t, "move", func(ctx context.Context) error { return hosttest.Move(ctx, x, p) })
			m.holds(t, "a", "b")
			if st := hosttest.Inspect(t, x); st.Program != p || (len(st.Args) == 1) != (c.text != "") {
				t.Fatalf("%+v: State: %+v", c, st)
			}
		}
		if got := m.exec(t, "ls "+dropIns); strings.Contains(got, "theseus-upgrade.conf") {
			t.Fatalf("after the rollback there is: %s", got)
		}
	}
}
