package systemd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

// hardenedTemplate starts a link to etcd in a sandbox. Nothing pins the cluster version, so each start has new data.
const hardenedTemplate = `[Service]
Type=notify
User=nobody
ProtectSystem=strict
PrivateTmp=yes
NoNewPrivileges=yes
StartLimitInterval=0
ExecStart=/usr/local/bin/etcd --name %i \
  --data-dir=/tmp/data --max-wals=1
`

func TestReplaceAndLaterEdits(t *testing.T) {
	const unit, dropIns = "/lib/systemd/system/kv@.service", "/etc/systemd/system/kv@a.service.d/"
	const files = "find /etc/systemd /run/systemd/system /run/systemd/generator /opt/theseus-* -name '*theseus*' " +
		"2>/dev/null; true"
	ctx := t.Context()
	m := bootMachine(t, t.TempDir(), "--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE")
	x := open(t, executor.Spec{Unit: "kv@a", SSH: m.ssh, SSHKey: m.key}).(*systemd)
	etcd := executor.Program{Binary: "/usr/local/bin/etcd"}
	ours := executor.Program{Binary: "/opt/theseus/theseus"}
	expect := func(p executor.Program, flag string) {
		t.Helper()
		why, _, err := x.HiddenEdit(ctx)
		if st := hosttest.Inspect(t, x); !st.Running || st.Program != p || !slices.Contains(st.Args, flag) || why != "" {
			t.Fatalf("want %s %s, got %+v; %s", p, flag, st, why)
		}
		must(t, err)
	}
	edit := func(line string) { m.exec(t, line+" && systemctl daemon-reload && systemctl restart kv@a") }
	replace := func(p executor.Program) {
		must(t, x.CheckStart(ctx, p))
		restart, err := x.Prepare(ctx, p)
		must(t, err)
		must(t, restart(ctx))
		hosttest.WaitFor(t, "a start without a further command", func() bool {
			return m.exec(t, "systemctl is-active kv@a; true") == "active"
		})
		must(t, x.Start(ctx))
	}
	must(t, x.WriteFile(ctx, unit, []byte(hardenedTemplate)))
	edit("ln -s /opt/etcd/etcd " + etcd.Binary)
	kept, err := x.Keep(ctx, hosttest.Inspect(t, x), "1")
	if err != nil || !strings.HasPrefix(kept.Binary, "/opt/") {
		t.Fatalf("kept %s: %v", kept, err)
	}
	replace(ours)
	edit("sed -i s/wals=1/wals=2/ " + unit)
	expect(ours, "--max-wals=2")
	hosttest.WaitFor(t, "a process and a log by the name etcd", func() bool {
		return m.exec(t, "pid=$(pgrep -x etcd) && journalctl -q -t etcd _PID=$pid; true") != ""
	})
	edit("sed 's/wals=2/wals=3/; s/^Type=.*/ExecStart=/' " + unit + " >" + dropIns + "override.conf")
	expect(ours, "--max-wals=3")
	must(t, x.Stop(ctx))
	must(t, x.Start(ctx))
	expect(ours, "--max-wals=3")

	edit("rm " + x.generatorFile() + " " + dropIns + "override.conf") // as after a swap by release 0.5.0
	if why, _, err := x.HiddenEdit(ctx); why == "" {
		t.Errorf("a hidden edit is not reported: %v", err)
	}
	replace(kept)
	edit("sed -i s/wals=2/wals=4/ " + unit)
	expect(kept, "--max-wals=4")
	replace(etcd)
	expect(etcd, "--max-wals=4")
	must(t, x.DiscardKept(ctx))
	if left := m.exec(t, files); left != "" {
		t.Errorf("the rollback has left:\n%s", left)
	}

	edit(`echo 'ExecStop=/bin/sh -c "while [ -e /etc/hang ]; do sleep 0.1; done"' >>` + unit)
	m.exec(t, "touch /etc/hang")
	restart, err := x.Prepare(ctx, ours)
	must(t, err)
	impatient, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		const stopping = "until systemctl is-active kv@a | grep -q deactivating; do sleep 0.1; done"
		_, _ = hosttest.Command(t, time.Minute, "docker", "exec", m.name, "sh", "-c", stopping) // restart fails anyway
	}()
	if err := restart(impatient); !errors.Is(err, executor.ErrStillRunning) {
		t.Fatalf("a member that does not end: %v", err)
	}
	m.exec(t, "rm /etc/hang; until systemctl is-active kv@a; do sleep 0.1; done")
	expect(etcd, "--max-wals=4")
}

// A program that only a login can run stands in for one that SELinux denies to systemd.
func TestTrialOfUnitWithoutSandbox(t *testing.T) {
	m := bootMachine(t, t.TempDir())
	m.exec(t, `printf '[Service]\nExecStart=/opt/etcd/etcd\n' >/etc/systemd/system/kv.service
		printf '#!/bin/sh\n[ $PPID != 1 ] && echo etcd Version: 3.5.0\n' >/opt/denied; chmod 755 /opt/denied`)
	x := open(t, executor.Spec{Unit: "kv", SSH: m.ssh, SSHKey: m.key})
	_, err := x.Stage(t.Context(), executor.Program{Binary: "/opt/denied"})
	if !strings.Contains(hosttest.ErrorText(err), "although this login can") {
		t.Errorf("got %v", err)
	}
	if left := m.exec(t, "systemctl --failed; ls /run/systemd/system"); strings.Contains(left, "theseus") {
		t.Errorf("the trial has left:\n%s", left)
	}
}

func TestUndoParsesNothing(t *testing.T) {
	m := bootMachine(t, t.TempDir())
	const script = "#!/bin/sh\n. /etc/kv\nexec '/opt/etcd/etcd' --name a"
	x := open(t, executor.Spec{Unit: "kv", SSH: m.ssh, SSHKey: m.key}).(*systemd)
	must(t, x.WriteFile(t.Context(), "/opt/start", []byte(script)))
	m.exec(t, `printf '[Service]\nExecStart=/opt/start\n' >/etc/systemd/system/kv.service`)
	must(t, x.Swap(t.Context(), executor.Program{Binary: "/opt/theseus/theseus"}))
	m.exec(t, "grep theseus /opt/start && echo eval true >/etc/kv")
	must(t, x.Swap(t.Context(), executor.Program{Binary: "/opt/etcd/etcd"}))
	if got := m.exec(t, "cat /opt/start; find /etc/systemd /opt -name 'kv*.d' -o -name '*.links'"); got != script {
		t.Errorf("after the undo:\n%s", got)
	}
}
