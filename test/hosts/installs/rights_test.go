package installs

import (
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/tier"
)

// TestLookingWithoutRoot uses Debian's unit, which has an alias, and takes all settings from the environment.
func TestLookingWithoutRoot(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, debian, 0)
	onAll := func(line string) {
		for _, h := range s.machines {
			h.Run(line)
		}
	}
	expect := func(out, want string) {
		t.Helper()
		s.expectMentions(out, want)
		if n := len(regexp.MustCompile(`(?m)^.*sudo.*$`).FindAllString(out, -1)); n != 1 || strings.Contains(out, "denied") {
			t.Errorf("%d lines mention sudo, want one, and none of its consequences", n)
		}
	}
	top := s.top() + " --wait-for-hosts 1m"
	onAll("echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin")
	expect(s.operator.Run(top), "healthy: 3 members")
	expect(s.operator.Run("! theseus migrate --dry-run "+s.login(s.machines[0])+" 2>&1"), "sudo needs a password")

	onAll("rm /etc/sudoers.d/admin")
	s.machines[0].Run("chmod 600 /etc/default/etcd")
	expect(s.operator.Run("! "+top), "only root may read the settings")
	s.machines[0].Run("systemctl stop etcd")
	expect(s.operator.Run("! "+top), "what only root may read")
	s.machines[0].Run("chmod 644 /etc/default/etcd")
	expect(s.operator.Run("! "+top), "host1: not running")
}

func TestComposeProjectAfterDown(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, compose, 0)
	h := s.machines[0]
	h.Run("cd ~admin/store && docker-compose down")
	_, advice, _ := strings.Cut(s.operator.Run("! "+s.top()), "run `")
	create, _, _ := strings.Cut(advice, "`")
	s.operator.Run("ssh " + s.login(h) + " '" + create + "'")
	// Without root, 'cluster start' could not examine the volumes.
	s.operator.Run("! " + s.top())
	s.operator.Run("ssh " + s.login(h) + " 'cd store && docker-compose start'")
	s.expectEtcd()
}
