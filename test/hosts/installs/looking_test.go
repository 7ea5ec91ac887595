package installs

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/judge/condition"
	"theseus/test/harness/tier"
)

func (s *site) top() string { return "theseus top --once --ssh " + s.login(s.machines[0]) + " 2>&1" }

// expectQuiet checks that top finds every member from one login, and has nothing to complain about.
func (s *site) expectQuiet() {
	s.t.Helper()
	out := s.operator.Run(s.top() + " -o json --wait-for-hosts 1m")
	var c top.Cluster
	err := json.Unmarshal([]byte(out), &c) // it fails after a note about a member that was not found
	noisy := slices.ContainsFunc(c.Problems, func(p condition.Found) bool { return !s.deserves(p) })
	if err != nil || noisy || len(c.Unexamined) > 0 {
		s.t.Errorf("top is not quiet on a healthy cluster (%v):\n%s", err, out)
	}
}

// deserves reports whether a warning is about a flaw that the layout has on purpose: Kubespray's one CA for clients
// and peers, or a peer port that is advertised to clients.
func (s *site) deserves(p condition.Found) bool {
	const peerPort = 2380
	advertised := slices.Contains(s.ports, peerPort) && strings.Contains(p.Why, "this is a peer port")
	return p.Code == condition.SharedCA || (p.Warning && advertised)
}

// TestLookingStartsNothing examines members that are down, and then a Docker that its socket would start.
func TestLookingStartsNothing(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, c := range []struct {
		layout      layout
		fault, want string
	}{
		{hardWay, "systemctl stop etcd; rm /usr/local/bin/etcd; systemctl start --no-block etcd", "/usr/local/bin/etcd"},
		{debianDefault, "systemctl stop etcd; chown -R root: /var/lib/etcd/default; ! systemctl start etcd", "chown"},
		{compose, "docker stop $(docker ps -q)", "through their launchers"}, // the login cannot read the volumes
		{kubesprayDocker, "systemctl stop etcd", "cluster start"},
	} {
		t.Run(c.layout.name, func(t *testing.T) {
			s := install(t, c.layout, 0)
			h := s.machines[0]
			s.expectQuiet()
			h.Run(c.fault)
			s.expectMentions(s.operator.Run("! "+s.top()), c.want)
			if c.layout.engine == docker {
				h.Run("systemctl stop docker.service; systemctl start docker.socket")
				s.operator.Run("! " + s.top())
				h.Run("! systemctl is-active docker.service")
			}
			h.Run("! grep -sx etcd /proc/[0-9]*/comm")
			s.operator.Run("! ls -d /tmp/theseus-ssh-* && ! ls -d ~/.local/state/theseus")
		})
	}
}
