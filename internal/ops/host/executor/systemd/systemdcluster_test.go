package systemd

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// clusterUnit is member m# of three. It runs as its own user, and systemd restarts it.
const clusterUnit = `[Service]
Type=notify
User=etcd
StateDirectory=m#
Environment=ETCD_INITIAL_CLUSTER=m1=http://127.0.0.11:2380,m2=http://127.0.0.12:2380,m3=http://127.0.0.13:2380
ExecStart=/opt/etcd/etcd --name=m# --data-dir=/var/lib/m# --snapshot-count=5000 \
    --listen-client-urls=http://127.0.0.1#:2379 --advertise-client-urls=http://127.0.0.1#:2379 \
    --listen-peer-urls=http://127.0.0.1#:2380 --initial-advertise-peer-urls=http://127.0.0.1#:2380
Restart=always
RestartSec=1s
`

// TestSystemdCluster runs `theseus cluster` on units of a real systemd: two of etcd, and one that
// an upgrade has swapped to Theseus.
func TestSystemdCluster(t *testing.T) {
	tier.Need(t, tier.Long)
	const ours = "/opt/theseus/theseus"
	dir := t.TempDir()
	m := bootMachine(t, dir, "--cap-add=SYS_PTRACE") // to inspect another user's process
	inventory := "cluster: test\nstate: /var/lib/tool\nlimits: {catchup: 2m}\nmembers:\n"
	for _, n := range []string{"1", "2", "3"} {
		hosttest.WriteFile(t, filepath.Join(dir, "m"+n+".service"), strings.ReplaceAll(clusterUnit, "#", n))
		inventory += strings.ReplaceAll(`  - {name: m#, endpoint: "http://127.0.0.1#:2379", host: {kind: systemd, unit: m#}}`+"\n", "#", n)
	}
	hosttest.WriteFile(t, filepath.Join(dir, "cluster.yaml"), inventory)
	m.exec(t, "useradd -r etcd && cp /test/*.service /etc/systemd/system && systemctl daemon-reload && systemctl start m1 m2 m3")
	theseus := func(args string) (string, error) {
		return hosttest.Command(t, 4*time.Minute, append([]string{"docker", "exec", m.name, ours}, strings.Fields(args)...)...)
	}
	change := func(args string) {
		t.Helper()
		out, err := theseus("cluster " + args + " --yes -f /test/cluster.yaml")
		if t.Logf("$ theseus cluster %s\n%s", args, out); err != nil {
			t.Fatal(err)
		}
	}
	ctl := func(n int, args, want string) {
		t.Helper()
		await(t, args, func() error {
			out, err := theseus(fmt.Sprintf("ctl --endpoints http://127.0.0.1%d:2379 %s", n, args))
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("got %q, want %q", out, want)
			}
			return err
		})
	}
	ctl(1, "put key kept", "OK")

	x := open(t, executor.Spec{Kind: "systemd", Unit: "m1", SSH: m.ssh, SSHKey: m.key})
	hosttest.Do(t, "stop", x.Stop)
	hosttest.Do(t, "swap", func(ctx context.Context) error { return x.Swap(ctx, executor.Program{Binary: ours}) })
	hosttest.Do(t, "start", x.Start)
	ctl(1, "get key", "kept")

	m.exec(t, "sed -i s/=5000/=77/ /etc/systemd/system/m?.service") // without a daemon-reload
	change("restart")
	for unit, program := range map[string]string{"m1": ours, "m2": "/opt/etcd/etcd", "m3": "/opt/etcd/etcd"} {
		got := m.exec(t, "cd /proc/$(systemctl show --value -p MainPID "+unit+") && readlink exe && tr '\\0' ' ' <cmdline")
		if !strings.HasPrefix(got, program+"\n") || !strings.Contains(got, "--snapshot-count=77 ") {
			t.Errorf("after the restart, %s runs %s", unit, got)
		}
	}

	change("replace m1")
	ctl(1, "get key", "kept")

	// A damaged database puts the unit into a crash loop.
	m.exec(t, "systemctl stop m2 && yes damaged | head -c 32768 >/var/lib/m2/member/snap/db && systemctl start --no-block m2")
	change("replace m2")
	ctl(2, "get key", "kept")

	change("remove m1")
	if hosttest.Inspect(t, x).Running {
		t.Error("m1 runs after its removal")
	}
	if got := m.exec(t, "ls /var/lib/m?/.theseus-aside-*/member/snap/db | wc -l"); got != "3" {
		t.Errorf("%s databases were kept, want 3", got)
	}
	change("add m1")
	ctl(1, "get key", "kept")
}
