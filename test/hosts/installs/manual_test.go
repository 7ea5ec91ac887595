package installs

import (
	"strings"
	"testing"

	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// TestRestartedByHand follows the instructions for launchers that the tool cannot edit.
func TestRestartedByHand(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	const supervisor = "/usr/lib/python3/dist-packages/supervisor"
	for _, c := range []struct {
		layout
		restart string // if the instructions leave that to the operator
	}{
		{layout: layout{name: "supervisord", access: withSudo, mounts: []string{supervisor + ":/opt/python/supervisor:ro"}}},
		{layout: layout{name: "flatcar", access: withSudo, engine: docker}},
		{layout: layout{name: "snap", access: withSudo}},
		{layout: layout{name: "quadlet", engine: podman}},
		{layout{name: "nohup", access: dockerGroup},
			`su admin -c 'cd ~/kv; p=$(cat pid); kill $p; while [ -e /proc/$p/exe ]; do sleep 0.1; done; sh start.sh'`},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.etcd = "3.5"
			c.hosts = 1
			s := install(t, c.layout, 0)
			h := s.machines[0]
			follow := func(command string, unchanged func()) {
				instructions := s.operator.Run(command + " 2>&1; [ $? = 3 ]")
				if !strings.Contains(instructions, "waits for you") {
					t.Fatal("it has given no instructions")
				}
				unchanged()
				h.Run(hosttest.Obey(instructions) + "\n" + c.restart)
				s.operator.Run(command)
			}
			follow("theseus migrate --yes "+s.login(h), s.expectEtcd)
			s.operator.Run("theseus upgrade finish")
			follow("theseus upgrade rollback --yes", func() { s.expectTheseus(s.etcd) })
			s.expectEtcd()
		})
	}
}
