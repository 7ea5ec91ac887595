package installs

import (
	"strings"
	"testing"

	"theseus/test/harness/tier"
)

func TestUnitWithAStartScript(t *testing.T) {
	tier.Need(t, tier.Long)
	const (
		script = "/opt/kv/start.sh"
		files  = "cat " + script + "; stat -c '%U %a' " + script + "; find /etc/systemd -name '*etcd*' | sort"
		other  = "/run/systemd/system/other.service"
	)
	s := install(t, layout{name: "unit-script", etcd: "3.5", hosts: 1, access: withSudo}, 0)
	h := s.machines[0]
	migrate := "theseus migrate " + s.login(h) + " --yes --no-rehearsal"
	s.expectEtcd()

	const state = files + "; systemctl show -p MainPID etcd"
	before := h.Run(state)
	h.Run(`printf '[Service]\nRemainAfterExit=yes\nExecStart=/bin/bash -n ` + script + `\n' >` + other +
		" && systemctl daemon-reload && systemctl start other")
	if out := s.operator.Run("! " + migrate + " 2>&1"); !strings.Contains(out, "other.service") {
		t.Errorf("with a shared script:\n%s", out)
	}
	if after := h.Run(state); after != before {
		t.Fatalf("the refusal has changed\n%s\nto\n%s", before, after)
	}
	h.Run("systemctl stop other && rm " + other + " && systemctl daemon-reload")

	migrateAndRollBack := func() {
		const flag = "--quota-backend-bytes=900000000 "
		want := strings.Replace(h.Run(files), "--name", flag+"--name", 1)
		s.operator.Run(migrate)
		s.expectTheseus("3.5")
		if out := s.operator.Run("theseus upgrade status 2>&1"); !strings.Contains(out, script) {
			t.Errorf("the status does not name the script:\n%s", out)
		}
		h.Run("sed -i 's/--name/" + flag + "&/' " + script)
		h.Reboot()
		s.expectTheseus("3.5")
		s.curl(s.endpoints()[0], "/metrics | grep -x 'etcd_server_quota_backend_bytes 9e+08'")
		s.operator.Run("theseus upgrade rollback --yes")
		s.expectEtcd()
		if got := h.Run(files); got != want {
			t.Errorf("after the rollback:\n%s\nwant\n%s", got, want)
		}
	}
	migrateAndRollBack()
	h.Run(`sed -i 's/^"/exec "/; s/--quota[^ ]* //' ` + script + " && systemctl restart etcd")
	s.expectEtcd()
	migrateAndRollBack()
}
