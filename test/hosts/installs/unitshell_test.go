package installs

import (
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var unitShell = layout{name: "unit-shell", etcd: "3.5", hosts: 1}

const (
	shellUnit   = "/etc/systemd/system/etcd.service"
	ourFiles    = "find /etc/systemd /opt -name '*theseus-upgrade[.-]*' -o -name '*.links'"
	restartUnit = " && systemctl daemon-reload && systemctl restart etcd"
)

func (s *site) quickMigration() string {
	return "theseus migrate " + s.login(s.machines[0]) + " --yes --no-rehearsal"
}

func (s *site) rollBackCleanly() {
	s.t.Helper()
	s.operator.Run("theseus upgrade rollback --yes")
	s.expectEtcd()
	if left := s.machines[0].Run(ourFiles); left != "" {
		s.t.Errorf("the rollback has left:\n%s", left)
	}
}

func TestShellInTheUnit(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, unitShell, 0)
	h := s.machines[0]
	s.operator.Run(s.quickMigration())
	h.Run("sed -i 's/--name a/& --quota-backend-bytes=900000000/' " + shellUnit + restartUnit)
	s.expectTheseus("3.5")
	s.curl(s.endpoints()[0], "/metrics | grep -x 'etcd_server_quota_backend_bytes 9e+08'")
	s.rollBackCleanly()

	h.Run("sed -i 's,exec etcd,exec /usr/local/bin/etcd,' " + shellUnit + restartUnit)
	s.expectEtcd()
	s.operator.Run(s.quickMigration())
	s.expectTheseus("3.5")
	h.Run("pgrep -x etcd")

	h.Run(`install -d -o nobody /var/lib/theseus-birth
		echo Environment=ETCD_BIRTH_RECORD=/var/lib/theseus-birth/a >>` + shellUnit + restartUnit)
	s.expectTheseus("3.5")
	const writable = "ReadWritePaths=/var/lib/theseus-birth"
	s.expectMentions(s.operator.Run("theseus upgrade status 2>&1"), writable)
	h.Run("echo " + writable + " >>" + shellUnit + restartUnit)
	s.expectTheseus("3.5")
	if out := s.operator.Run("theseus upgrade status 2>&1"); strings.Contains(out, "birth") {
		t.Errorf("after the fix:\n%s", out)
	}

	s.operator.Run("theseus upgrade finish --yes 2>&1")
	h.Run("systemctl disable --now etcd && rm -r /usr/local/bin/etcd /var/lib/etcd " + shellUnit +
		" && systemctl daemon-reload && cd /srv/install && N=1 ADDRESS= ADDRESSES= DOMAIN= sh -eu unit-shell.sh")
	s.written = 0
	s.expectEtcd()
}

func TestRollBackAMisplacedProgram(t *testing.T) {
	tier.Need(t, tier.Long)
	old := cluster.Release(t, version.V(0, 6, 0)).Path
	s := install(t, unitShell, 0)
	h := s.machines[0]
	h.Copy(old, "/opt/theseus-old")
	s.operator.Run("ssh " + s.login(h) + " cat /opt/theseus-old >theseus && chmod +x theseus")
	s.operator.Run("! ./" + s.quickMigration())
	h.Run("grep -r 'data-dir /[ou]' " + shellUnit + ".d") // a program in /opt or /usr
	s.rollBackCleanly()
}

func TestStartScriptsThatComputeSettings(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, unitShell, 0)
	h := s.machines[0]
	h.Run(`sed -i 's,^ExecStart=.*,ExecStart=/usr/local/bin/start,' ` + shellUnit + `
		printf 'ETCD_NAME=a\nETCD_DATA_DIR=/var/lib/etcd\n' >/etc/kv; echo a >/etc/kv-name
		ln -s etcd /var/lib/$(uname -n)`)
	use := func(script string) {
		h.Run("printf '#!/bin/bash\\n%s\\n' '" + script + "' >/usr/local/bin/start && chmod 755 /usr/local/bin/start" +
			restartUnit)
		s.expectEtcd()
	}
	for _, script := range []string{
		`cd "$(dirname "$0")"; export $(cat /etc/kv | xargs); exec ./etcd`,
		`cd /var/lib; read N </etc/kv-name; declare -x ETCD_DATA_DIR=$PWD/$HOSTNAME; $(command -v etcd) --name $N`,
	} {
		use(script)
		s.operator.Run(s.quickMigration())
		s.expectTheseus("3.5")
		h.Run("pgrep -x etcd")
		s.rollBackCleanly()
		if got := h.Run("tail -n 1 /usr/local/bin/start"); got != script {
			t.Errorf("%s became %s", script, got)
		}
	}
	refused := func(why string) {
		out := s.operator.Run("! " + s.quickMigration() + " --dry-run 2>&1")
		s.expectMentions(out, why)
		if strings.Count(out, ": block") != 1 {
			t.Errorf("want one finding:\n%s", out)
		}
	}
	const member = "etcd --name a --data-dir /var/lib/etcd"
	use("exec " + member)
	h.Run("sed -i s,lib/etcd,lib/other, /usr/local/bin/start")
	refused("was changed")
	use(`CMD="` + member + `"; exec $CMD`)
	refused("not understood")
	use("if [ -d /x ]; then exec etcd; else exec " + member + "; fi")
	refused("not understood")
}
