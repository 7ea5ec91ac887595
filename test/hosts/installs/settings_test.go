package installs

import (
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// The site's own files follow an upgrade to the next etcd, and its rollback.
func TestSettingsTravel(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	const restart = " && systemctl daemon-reload && systemctl restart etcd"
	for _, c := range []struct {
		layout
		to, via, file, setUp string
		gone, added          string // in the file
	}{
		{
			layout: debianDefault, to: "3.5", via: "--via theseus", file: "/etc/default/etcd",
			setUp: `printf '%s\n' ETCD_LOGGER=capnslog 'DAEMON_ARGS="--log-package-levels=raft=INFO --debug=false ` +
				`--experimental-backend-bbolt-freelist-type=map"' >>/etc/default/etcd` + restart,
			gone: "capnslog", added: `DAEMON_ARGS="--backend-bbolt-freelist-type=map"`,
		},
		{
			layout: compose, to: "3.6", file: "/home/admin/store/docker-compose.yml",
			setUp: `cd /home/admin/store && sed -i 's/^\(.*\)--initial-cluster-state=new/&\n\1--proxy=off\n\1--v2-deprecation=not-yet/' ` +
				`docker-compose.yml && docker-compose up -d`,
			gone: "--proxy", added: "--v2-deprecation=write-only",
		},
		{
			layout: kubesprayDocker, to: "3.6", file: "/usr/local/bin/etcd /etc/etcd.env",
			setUp: `sed -i 's/^  "\$@"/  --v2-deprecation not-yet "$@"/' /usr/local/bin/etcd` + restart,
			gone:  "ETCD_ENABLE_V2", added: "--v2-deprecation=write-only",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := install(t, c.layout, 0)
			h := s.machines[0]
			h.Run(c.setUp)
			s.expectEtcd()
			words := func() []string {
				text := strings.ReplaceAll(h.Run("cat "+c.file), " not-yet", "=not-yet")
				return slices.Sorted(slices.Values(strings.Fields(strings.ReplaceAll(text, `"`, " "))))
			}
			before := words()
			s.operator.Install(cluster.Peer(t, c.to, "etcd"), "etcd")
			s.operator.Run("theseus upgrade " + s.login(h) + " --to $(which etcd) --yes --no-rehearsal")
			if now := h.Run("cat " + c.file); strings.Contains(now, c.gone) || !strings.Contains(now, c.added) {
				t.Fatalf("after the upgrade:\n%s", now)
			}
			s.reboot()
			s.expect("", c.to)
			s.operator.Run("theseus upgrade rollback --yes " + c.via)
			if now := words(); !slices.Equal(now, before) {
				t.Errorf("after the rollback:\n%s", h.Run("cat "+c.file))
			}
			s.expectEtcd()
		})
	}
}
