package installs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// TestUpgradeDebian upgrades etcd with one command, and reboots. A colleague who has only SSH then
// rolls back.
func TestUpgradeDebian(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, debianTuned, 0)
	first := s.machines[0]
	s.curl(s.endpoints()[0], "/health") // this leaves a v2 entry in the log
	const (
		settings  = "systemctl cat etcd | cat - /etc/default/etcd"
		untouched = "dpkg --verify etcd-server | grep -v /etc/default/etcd; etcdctl version"
	)
	before, programs := s.words(settings), s.words(untouched)

	s.upgrade("--remove-v2-keys", "3.5", "3.6", "3.7")
	s.v2 = false
	s.rebootOn("3.7")
	s.expectOrdinaryUnit("/opt/etcd-bin/etcd/etcd")
	s.expectWords(untouched, programs)
	s.expectMentions(first.Run("systemctl cat etcd"), "remove this file")
	s.expectMentions(first.Run("cat /etc/default/etcd"), "InitialCorruptCheck=true", "ETCD_CORRUPT_CHECK_TIME")
	first.Run("! apt-get -y purge etcd-server && /opt/theseus/*/build-*/etcdutl version")

	// No release follows 3.7, so another build of it stands for the next patch release.
	first.Run(`cp "$(readlink /proc/` + mainPID + `/exe)" /srv/next && echo >>/srv/next`)
	s.upgradeByGuide(first, "/srv/next")

	s.v2 = true
	s.rollBackAsColleague("--via theseus")
	s.expectOrdinaryUnit("/usr/bin/etcd")
	s.expectWords(settings, before)
	first.Run("! dpkg -s theseus-guard-etcd")
}

func TestUpgradeDebian13(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, debian13, 0)
	const settings = "systemctl cat etcd | cat - /etc/default/etcd"
	before := s.words(settings)

	s.upgrade("", "3.5", "3.6", "3.7") // the package's patch release is too old to go straight to 3.6
	s.rebootOn("3.7")
	s.expectOrdinaryUnit("/opt/etcd-bin/etcd/etcd")

	s.rollBackAsColleague("")
	s.expectOrdinaryUnit("/usr/bin/etcd")
	s.expectWords(settings, before)
}

func TestUpgradeCompose(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, compose, 0)
	h := s.machines[0]
	// The first flag is gone in etcd 3.7.
	h.Run(inProject + `sed -i 's/^\( *- \)--initial-cluster-state=new/\1--experimental-initial-corrupt-check=true\n&/' ` +
		"docker-compose.yml && docker-compose up -d")
	s.expectEtcd()

	s.upgrade("", "3.6", "3.7")
	s.expectUpToDate()
	s.downAndUp()
	s.expect("", "3.7")
	s.rebootOn("3.7")
	s.expectUpToDate()
	s.await(h, `[ "$(docker ps -q --filter health=healthy | wc -l)" = 3 ]`)

	s.rollBackAsColleague("")
	s.downAndUp()
	s.expectEtcd()
}

func TestUpgradeDockerScript(t *testing.T) {
	tier.Need(t, tier.Long)
	lone := dockerScript
	lone.hosts = 1
	lone.etcd = "3.5" // the tests' 3.4 is linked dynamically, and cannot run in an image without libraries
	lone.ports = nil  // etcd 3.6 serves no keys on the peer port
	s := install(t, lone, 0)
	h := s.machines[0]
	const script = "/usr/local/bin/run-etcd"
	before := s.words("cat " + script)

	s.upgrade("", "3.6")
	h.Run(script)
	s.expect("", "3.6")
	s.rebootOn("3.6")

	s.rollBackAsColleague("--via snapshot")
	s.expectWords("cat "+script, before)
	h.Run(script)
	s.expectEtcd()
}

func TestUpgradeKubespray(t *testing.T) {
	tier.Need(t, tier.Long)
	lone := kubespray
	lone.hosts = 1
	s := install(t, lone, 0)
	const settings = "systemctl cat etcd | cat - /etc/etcd.env"
	before := s.words(settings)

	s.upgrade("", "3.6")
	s.rebootOn("3.6")
	s.expectOrdinaryUnit("/usr/local/bin/etcd")

	s.rollBackAsColleague("")
	s.reboot()
	s.expectEtcd()
	s.expectOrdinaryUnit("/usr/local/bin/etcd")
	s.expectWords(settings, before)
}

// The unit fills flags from their variables inside a shell command, which etcd 3.4 refuses.
func TestUpgradeCentOS(t *testing.T) {
	tier.Need(t, tier.Long)
	lone := centos
	lone.hosts = 1
	lone.etcd = "3.2"
	s := install(t, lone, 0)

	s.upgrade("", "3.3", "3.4")
	s.rebootOn("3.4")
	s.machines[0].Run("cmp /proc/" + mainPID + "/exe /usr/bin/etcd")

	s.rollBackAsColleague("--via snapshot")
}

// upgrade goes to the last of the minor versions, with the archives of all, and returns the output.
func (s *site) upgrade(flags string, route ...string) string {
	s.t.Helper()
	s.operator.Copy(cluster.EtcdArchives(s.t, route...), "releases")
	target := route[len(route)-1]
	out := s.operator.Run(fmt.Sprintf("theseus upgrade %s --to %s --releases releases --yes --no-rehearsal %s",
		s.login(s.machines[0]), target, flags))
	if _, end, _ := strings.Cut(out, ": done\n"); end == "" || strings.Contains(end, "left to do") || strings.Contains(end, "upgrade finish") {
		s.t.Errorf("the upgrade leaves work to the operator:\n%s", out)
	}
	return out
}

// rebootOn reboots, and expects the members to come back with a version.
func (s *site) rebootOn(minor string) {
	s.t.Helper()
	s.reboot()
	s.expect("", minor)
}

// rollBackAsColleague has neither the journal nor a release.
func (s *site) rollBackAsColleague(flags string) {
	s.t.Helper()
	s.operator.Forget()
	s.operator.Run("theseus upgrade rollback --yes --ssh " + s.login(s.machines[len(s.machines)-1]) + " " + flags)
	s.expectEtcd()
}

const mainPID = "$(systemctl show --value -p MainPID etcd)"

// expectOrdinaryUnit checks that the unit has started a program, and that nothing of Theseus runs at boot or lies
// beside the data.
func (s *site) expectOrdinaryUnit(program string) {
	s.t.Helper()
	for _, h := range s.machines {
		h.Run("cmp /proc/" + mainPID + "/exe " + program + " && systemctl show -p ExecStart etcd | grep 'path=" + program + " '")
		left := h.Run(`find /etc/systemd/system-generators /run/systemd/generator* /var/lib/etcd* ` +
			`-iname '*theseus*' -o -name '*.birth' -o -name 'db.*' 2>/dev/null; true`)
		if left != "" {
			s.t.Errorf("%s still has:\n%s", h.Name, left)
		}
	}
}

// upgradeByGuide stops a member, replaces the program that its unit names, and starts it.
func (s *site) upgradeByGuide(h *hosts.Host, next string) {
	s.t.Helper()
	program := h.Run("systemctl cat etcd | sed -n 's/^ExecStart=\\([^ ]*\\).*/\\1/p' | tail -n 1")
	h.Run(fmt.Sprintf("systemctl stop etcd && cp %[1]s %[2]s && systemctl start etcd && cmp %[1]s /proc/%[3]s/exe",
		next, program, mainPID))
	s.expectData()
}

// words returns the words that a line of shell prints on the hosts, in any order.
func (s *site) words(line string) (all []string) {
	s.t.Helper()
	plain := strings.NewReplacer(`"`, " ", "corrupt-check=true", "corrupt-check") // a rollback spells a flag's value out
	for _, h := range s.machines {
		all = append(all, strings.Fields(plain.Replace(h.Run(line)))...)
	}
	slices.Sort(all)
	return all
}

func (s *site) expectWords(line string, want []string) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.words(line)); diff != "" {
		s.t.Errorf("%s (-want +got):\n%s", line, diff)
	}
}
