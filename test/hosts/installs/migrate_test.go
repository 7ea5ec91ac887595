package installs

import (
	"fmt"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// finished is the cluster version without a pin.
const finished = "3.7"

// BenchmarkMigrate reports the time of a whole migration with its rehearsal, and the sudo calls of each host.
func BenchmarkMigrate(b *testing.B) {
	b.StopTimer()
	for range b.N {
		s := install(b, debian, 0)
		s.expectEtcd()
		b.StartTimer()
		s.operator.Run("theseus migrate " + s.login(s.machines[0]) + " --yes")
		b.StopTimer()
		s.expectTheseus(s.etcd)
		for _, h := range s.machines {
			b.ReportMetric(float64(sudoCalls(h)), "sudo/"+h.Name)
			h.Lose()
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s/migration")
}

// TestMatrix runs all layouts.
func TestMatrix(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	type steps []func(*site)
	for _, c := range []struct {
		layout layout
		then   steps
	}{
		{debian, steps{(*site).finish, (*site).reinstallAndPurge}},
		{debianDefault, steps{(*site).rollBack}},
		{centos, steps{(*site).rollBack}},
		{kubespray, steps{(*site).expectPrivateKeys, (*site).finish}},
		{hardWay, steps{(*site).editUnit, (*site).finish, (*site).update, (*site).expectEdit}},
		{compose, steps{(*site).expectUpToDate, (*site).finish, (*site).downAndUp, (*site).expectFinished}},
		{dockerScript, steps{(*site).rollBack}},
		{dockerPorts, steps{(*site).finish, (*site).update}},
		{kubesprayDocker, steps{(*site).expectPrivateKeys, (*site).rollBack}},
		{podmanRun, steps{(*site).rollBack}},
	} {
		t.Run(c.layout.name, func(t *testing.T) {
			s := install(t, c.layout, 0)
			s.migrateAndReboot()
			for _, step := range c.then {
				step(s)
			}
		})
	}
}

// TestRollBackRelease rolls back a migration that release 0.5.0 made, with its drop-in and its kept program.
func TestRollBackRelease(t *testing.T) {
	tier.Need(t, tier.Long)
	old := cluster.Release(t, version.V(0, 5, 0)).Path
	current := cluster.Theseus(t).Path
	s := install(t, hardWay, 0)
	h := s.machines[0]
	h.Copy(old, "/opt/theseus-old")
	h.Copy(current, "/opt/theseus-current")
	h.Run(`cd /opt && mkdir backups && echo '
cluster: c
backup: {archive: "dir:/opt/backups"}
target: {binary: /opt/theseus-old}
limits: {stall: 30s}
members: [{name: controller, endpoint: "http://127.0.0.1:2379", host: {kind: systemd, unit: etcd}}]' >upgrade.yaml`)
	h.Run("cd /opt && ./theseus-old upgrade apply --yes && rm /usr/local/bin/etcd")
	s.expect("0.5.0", s.etcd)
	h.Run("cd /opt && ./theseus-current upgrade rollback --yes")
	s.reboot()
	s.expectEtcd()
}

func (s *site) migrateAndReboot() {
	s.t.Helper()
	s.expectEtcd()
	s.expectQuiet()
	s.migrate()
	s.expectTheseus(s.etcd)
	s.reboot()
	s.expectTheseus(s.etcd)
	s.expectQuiet()
}

func (s *site) migrate() {
	s.t.Helper()
	for _, h := range s.machines {
		h.Run(": >" + sudoLog)
	}
	out := s.operator.Run("theseus migrate " + s.login(s.machines[0]) + " --yes")
	for _, want := range []string{"the rehearsal passed", "theseus upgrade finish", "theseus upgrade rollback"} {
		if !strings.Contains(out, want) {
			s.t.Errorf("migrate did not print %q", want)
		}
	}
	for _, h := range s.machines {
		if n := sudoCalls(h); s.access == withSudo && n != 1 {
			s.t.Errorf("migrate has called sudo %d times on %s, want once", n, h.Name)
		}
	}
}

func (s *site) reboot() {
	s.t.Helper()
	for _, h := range s.machines {
		h.Reboot()
	}
}

func (s *site) rollBack() {
	s.t.Helper()
	s.operator.Run("theseus upgrade rollback --yes")
	s.expectEtcd()
	s.reboot()
	s.expectEtcd()
}

func (s *site) finish() {
	s.t.Helper()
	s.operator.Run("theseus upgrade finish --yes")
	s.expectTheseus(finished)
	s.reboot()
	s.expectTheseus(finished)
}

// expectPrivateKeys checks that one key was copied, and that only the operator can read it.
func (s *site) expectPrivateKeys() {
	s.t.Helper()
	modes := s.operator.Run("grep -rlI --exclude-dir .ssh 'PRIVATE KEY' . /tmp | xargs stat -c %a")
	if modes != "600" {
		s.t.Errorf("the copied keys have the modes %q", modes)
	}
}

// reinstallAndPurge runs the old package's scripts on every host, so no member could restore another's data.
func (s *site) reinstallAndPurge() {
	s.t.Helper()
	for _, h := range s.machines {
		h.Run("dpkg -i /srv/packages/etcd-server_*.deb")
		out, _ := h.Try("apt-get -y purge etcd-server") // it may be refused
		s.t.Log(out)
	}
	s.reboot()
	s.expectTheseus(finished)
}

func (s *site) editUnit() {
	s.t.Helper()
	s.machines[0].Run("sed -i 's/--name /--quota-backend-bytes 3000000000 &/' /etc/systemd/system/etcd.service && " +
		"systemctl daemon-reload && systemctl restart etcd")
	s.expectTheseus(s.etcd)
	s.expectEdit()
}

func (s *site) expectEdit() {
	s.t.Helper()
	got := s.curl(s.endpoints()[0], "/metrics | grep ^etcd_server_quota_backend_bytes")
	if !strings.HasSuffix(got, " 3e+09") {
		s.t.Errorf("the edit of the unit is not in effect: %s", got)
	}
}

func (s *site) downAndUp() {
	s.t.Helper()
	s.operator.Run("ssh " + s.login(s.machines[0]) + " 'cd store && docker-compose down && docker-compose up -d'")
}

func (s *site) expectFinished() {
	s.t.Helper()
	s.expectTheseus(finished)
}

// update applies another file of the same program.
func (s *site) update() {
	s.t.Helper()
	const mark = "the next build"
	s.operator.Run("cp /usr/local/bin/theseus next && printf '" + mark + "' >>next")
	s.operator.Run("theseus upgrade apply --binary next --yes")
	s.reboot()
	s.expectTheseus(finished)
	for _, h := range s.machines {
		h.Run(fmt.Sprintf("tail -c %d /proc/[0-9]*/exe | grep -aq '%s'", len(mark), mark))
	}
}
