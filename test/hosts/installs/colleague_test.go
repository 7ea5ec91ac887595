package installs

import (
	"fmt"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestColleague undoes migrations of release 0.6.0 from an empty directory, with the last member stopped.
func TestColleague(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	loneKubespray := kubespray
	loneKubespray.hosts = 1
	for _, c := range []struct {
		layout      layout
		stop        string
		stoppedCode int    // of status; the version pin is unknown if no member is left
		definition  string // prints what the rollback must restore
	}{
		{debianDefault, "systemctl stop etcd", 4, "systemctl cat etcd"},
		{loneKubespray, "systemctl stop etcd", 4, "systemctl cat etcd"},
		{layout{name: "unit-script", etcd: "3.5", hosts: 1}, "systemctl stop etcd", 4, "cat /opt/kv/start.sh"},
		{compose, "docker stop $(docker ps -q | head -1)", 0, "cat /home/admin/store/*ml; docker ps -a --format {{.Image}}"},
		{kubesprayDocker, "systemctl stop etcd", 4, "cat /usr/local/bin/etcd"},
	} {
		t.Run(c.layout.name, func(t *testing.T) {
			s := install(t, c.layout, 0)
			last := s.machines[len(s.machines)-1]
			before := last.Run(c.definition)
			s.migrateWithRelease("")
			s.asColleague("status", "version pinned")
			last.Run(c.stop)
			status := "cd $(mktemp -d) && theseus upgrade status --copy-secrets --ssh " + s.login(last)
			s.operator.Run(fmt.Sprintf("%s 2>&1; [ $? = %d ]", status, c.stoppedCode))
			s.asColleague("rollback --yes", "rolled back")
			s.expectEtcd()
			if after := last.Run(c.definition); after != before {
				t.Errorf("after the rollback:\n%s\nwant\n%s", after, before)
			}
			s.expectOutput("mv first moved && cd moved && theseus upgrade status", "rolled back")
		})
	}
}

// TestColleagueFinishes also rolls back afterwards, when the hosts have only the kept program.
func TestColleagueFinishes(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, l := range []layout{hardWay, dockerPorts} {
		t.Run(l.name, func(t *testing.T) {
			s := install(t, l, 0)
			s.migrateWithRelease("")
			s.asColleague("finish", ": done")
			s.expect("0.6.0", finished)
			s.asColleague("rollback", "rolled back")
			s.expectEtcd()
		})
	}
}

// TestColleagueAfterKill rolls back a migration that was killed as it stopped its second member.
func TestColleagueAfterKill(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, debian, 0)
	s.migrateWithRelease(`& until [ "$(cat upgrade-*/journal.jsonl | grep -ac '"stopping"')" = 2 ]; do
		kill -0 $! || exit; sleep 0.02; done 2>/dev/null; kill -9 $!`)
	s.asColleague("status", "lock:")
	s.expectOutput("! theseus upgrade rollback --dry-run --ssh "+s.login(s.machines[0]), "--take-over")
	s.asColleague("rollback --take-over", "rolled back")
	s.reboot()
	s.expectEtcd()
}

// migrateWithRelease migrates from the directory "first". rest ends the command line.
func (s *site) migrateWithRelease(rest string) {
	s.t.Helper()
	s.operator.Install(cluster.Release(s.t, version.V(0, 6, 0)).Path, "theseus-old")
	login := s.login(s.machines[0])
	s.operator.Run("mkdir first; cd first; theseus-old migrate --yes --no-rehearsal " + login + " " + rest)
}

// asColleague runs a verb of upgrade in an empty directory, through the first host.
func (s *site) asColleague(verb, want string) {
	s.t.Helper()
	s.expectOutput("cd $(mktemp -d) && theseus upgrade "+verb+" --copy-secrets --ssh "+s.login(s.machines[0]), want)
}

func (s *site) expectOutput(line, want string) {
	s.t.Helper()
	if out := s.operator.Run(line + " 2>&1"); !strings.Contains(out, want) {
		s.t.Errorf("%s did not print %q", line, want)
	}
}
