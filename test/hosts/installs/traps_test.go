package installs

import (
	"fmt"
	"strings"
	"testing"

	"theseus/test/harness/tier"
)

// applyAs migrates with an inventory of its own, whose members are PREFIX1, PREFIX2 and so on. In their host entry,
// # stands for that number.
func (s *site) applyAs(prefix, host string) string {
	s.t.Helper()
	text := "cluster: c\n"
	scheme := "http"
	if s.tls {
		scheme = "https"
		s.operator.Run("ssh " + s.login(s.machines[0]) + " sudo tar -C " + certificates + " -c . | tar -x")
		text += "tls: {cacert: ca.pem, cert: admin-host1.pem, key: admin-host1-key.pem}\n"
	}
	ports := []int{2379}
	if s.name == compose.name {
		ports = s.ports
	}
	text += "members:\n"
	for i, h := range s.machines {
		for j, port := range ports {
			entry := fmt.Sprintf("- {name: %s#, endpoint: '%s://%s:%d', host: {%s, ssh: %s, sudo: %t}}\n",
				prefix, scheme, h.Address, port, host, s.login(h), s.access == withSudo)
			text += strings.ReplaceAll(entry, "#", fmt.Sprint(i+j+1))
		}
	}
	return s.operator.Run("cat >upgrade.yaml <<END\n" + text + "END\ntheseus upgrade apply --yes")
}

func (s *site) expectMentions(out string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.t.Fatalf("%q is missing in:\n%s", part, out)
		}
	}
}

func (s *site) expectNoTraps() {
	s.t.Helper()
	if strings.Contains(s.operator.Run("theseus upgrade status"), "left to do") {
		s.t.Fatal("status names traps")
	}
}

func TestPackageGuard(t *testing.T) {
	tier.Need(t, tier.Long)
	lone := debian
	lone.hosts = 1
	s := install(t, lone, 0)
	h := s.machines[0]
	const state = "dpkg -l; cat /var/lib/dpkg/info/etcd-server.postrm"
	before := h.Run(state)
	s.applyAs("host", "kind: systemd, unit: etcd")
	s.operator.Run("theseus upgrade finish --yes")
	h.Run("! apt-get -y purge etcd-server && ! yes | apt purge etcd-server")
	s.expectTheseus("3.7")
	s.expectNoTraps()
	s.operator.Run("theseus upgrade rollback --yes")
	if after := h.Run(state); after != before {
		t.Fatalf("the rollback has left:\n%s", after)
	}

	s.operator.Run("theseus upgrade apply --yes --no-hold")
	h.Run("dpkg --purge theseus-guard-etcd && sed -i '1i# Ansible managed' /etc/default/etcd")
	s.expectMentions(s.operator.Run("theseus upgrade status"), "etcd-server", "Ansible")
	s.operator.Run("theseus upgrade finish")
	h.Run("dpkg -i /srv/packages/etcd-server_*.deb && ! dpkg --purge etcd-server")
	h.Run("apt-get -y --allow-remove-essential purge etcd-server theseus-guard-etcd")
	h.Run("test -s /var/lib/etcd/default/member/snap/db")
	h.Lose()
	s.operator.Run("theseus upgrade status")
}

func TestComposeFileFollows(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, compose, 0)
	h := s.machines[0]
	const (
		file   = "cd /home/admin/store && stat -c %U%a docker-compose.yml && cat docker-compose.yml"
		downUp = "cd /home/admin/store && docker-compose down && docker-compose up -d"
	)
	before := h.Run(file)
	s.applyAs("etcd", "kind: docker, container: store_etcd#_1")
	s.operator.Run("theseus upgrade finish --yes")
	h.Run(downUp)
	s.expectTheseus("3.7")
	s.expectNoTraps()
	s.operator.Run("theseus upgrade rollback --yes")
	if after := h.Run(file); after != before {
		t.Fatalf("the rollback has left:\n%s", after)
	}
	s.expectEtcd()

	s.operator.Run("theseus upgrade apply --yes --no-hold")
	first := h.Run(file)
	s.operator.Run("cp $(which theseus) next && echo >>next && theseus upgrade apply --yes --binary next")
	image := h.Run("docker inspect -f '{{.Config.Image}}' store_etcd1_1")
	if now := h.Run(file); now == first || strings.Count(now, image) != 3 {
		t.Fatalf("after an update to %s:\n%s", image, now)
	}
}
