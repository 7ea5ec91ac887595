package installs

import (
	"fmt"
	"testing"

	"theseus/test/harness/tier"
)

func TestEachLauncherGetsItsExecutor(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, layout{name: "many-launchers", etcd: "3.5", hosts: 1, access: withSudo, engine: docker}, 0)
	h := s.machines[0]
	migrate := "theseus migrate " + s.login(h) + " --no-rehearsal 2>&1"
	for port, want := range map[int]string{
		2383: "systemd etcd@events",
		2401: "manual /var/lib/kv/2401",
		2403: "manual opaque",
		2405: "manual kv",
		2407: "manual nested",
	} {
		endpoint := fmt.Sprint(" --endpoints http://127.0.0.1:", port)
		s.await(h, "/srv/etcd/etcdctl get key"+endpoint)
		out, err := s.operator.Try(migrate + " --dry-run" + endpoint)
		if err != nil {
			t.Errorf("%s: %v", want, err)
		}
		s.expectMentions(out, want+" at "+s.login(h))
	}

	const choice = " --endpoints http://127.0.0.1:2379"
	s.expectMentions(s.operator.Run("! "+migrate), choice+" for node1 (systemd etcd@main", "etcd@events")
	const other = "systemctl show -p MainPID,DropInPaths etcd@events"
	before := h.Run(other)
	s.operator.Run(migrate + " --yes" + choice)
	s.expectTheseus("3.5")
	if after := h.Run(other); after != before {
		t.Errorf("the other cluster has changed from\n%s\nto\n%s", before, after)
	}
}
