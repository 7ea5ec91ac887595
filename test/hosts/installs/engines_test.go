package installs

import (
	"strings"
	"testing"

	"theseus/test/harness/tier"
)

// upgradeOne writes the inventory of a site with one plain member, and returns a function that runs a verb on it.
func (s *site) upgradeOne() func(verb string) string {
	h := s.machines[0]
	s.operator.Run("theseus upgrade init -o site.yaml --endpoints http://" + h.Address + ":2379 --ssh " + s.login(h))
	return func(verb string) string { return s.operator.Run("theseus upgrade " + verb + " -f site.yaml") }
}

// wrapInUnit gives the container of dockerPorts to a unit that takes its image from a variable.
const wrapInUnit = `set -e
docker inspect -f 'IMAGE={{.Config.Image}}{{"\n"}}FLAGS={{join .Args " "}}' etcd >/etc/default/kv
docker stop etcd && docker rm etcd
cat >/etc/systemd/system/etcd.service <<'END'
[Service]
EnvironmentFile=/etc/default/kv
ExecStart=/usr/bin/docker run --rm --name %p --net host -v /var/lib/etcd:/etcd-data ${IMAGE} etcd $FLAGS
ExecStop=/usr/bin/docker kill %p
Restart=always
END
systemctl daemon-reload && systemctl start etcd`

// The login reaches the engine only through sudo.
func TestUnitWithItsImageInAVariable(t *testing.T) {
	tier.Need(t, tier.Long)
	const unit = " /etc/systemd/system/etcd.service"
	s := install(t, dockerPorts, 0)
	h := s.machines[0]
	h.Run(wrapInUnit)
	s.expectEtcd()
	original := h.Run("cat" + unit)
	upgrade := s.upgradeOne()
	upgrade("apply --dry-run")
	if images := h.Run("docker images"); strings.Contains(images, "theseus") {
		t.Errorf("the dry run has made an image:\n%s", images)
	}
	upgrade("apply --yes")
	s.expectTheseus("3.5")

	const edit = "FLAGS --quota-backend-bytes 900000000"
	h.Run("sed -i 's/FLAGS/" + edit + "/'" + unit + " && systemctl daemon-reload && systemctl restart etcd")
	s.curl(s.endpoints()[0], "/metrics | grep -x 'etcd_server_quota_backend_bytes 9e+08'")
	s.expectTheseus("3.5")
	upgrade("rollback --yes")
	s.expectEtcd()
	if got := h.Run("cat" + unit); got != strings.Replace(original, "FLAGS", edit, 1) {
		t.Errorf("after the rollback, the unit is\n%s", got)
	}
}

func TestPodmanWithoutItsSocket(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, podmanRun, 0)
	h := s.machines[0]
	h.Run("systemctl disable --now podman.socket")
	upgrade := s.upgradeOne()
	onlyTheMemberBoots := func() {
		t.Helper()
		if got := h.Run("podman ps -a --filter restart-policy=always --format '{{.Names}}'"); got != "etcd" {
			t.Errorf("a boot would start %q", got)
		}
	}
	upgrade("apply --yes")
	s.expectTheseus("3.5")
	onlyTheMemberBoots()
	upgrade("rollback --yes")
	s.expectEtcd()
	onlyTheMemberBoots()
}

// onBridge moves the container of dockerPorts to a network on which a lower address is free, and publishes no port.
const onBridge = `set -e
image=$(docker inspect -f '{{.Config.Image}}' etcd)
flags=$(docker inspect -f '{{join .Args " "}}' etcd)
docker stop etcd && docker rm etcd
docker network create app
docker run -d --name first --net app "$image" /usr/local/bin/etcd
docker run -d --name etcd --net app -v /var/lib/etcd:/etcd-data "$image" /usr/local/bin/etcd $flags
docker rm -f first`

func TestContainerWhoseAddressChanges(t *testing.T) {
	tier.Need(t, tier.Long)
	const address = "docker inspect -f '{{.NetworkSettings.Networks.app.IPAddress}}' etcd"
	const version = "curl -fsS -m 10 http://$(" + address + "):2379/version"
	s := install(t, dockerPorts, 0)
	h := s.machines[0]
	h.Run(onBridge)
	s.await(h, version)
	before := h.Run(address)
	s.operator.Run("theseus migrate --yes --no-rehearsal " + s.login(h))
	if h.Run(address) == before {
		t.Fatal("the container has kept its address")
	}
	h.Run(version + " | grep theseus")
	s.operator.Run("theseus upgrade rollback")
	h.Run(version + " | grep -v theseus")
}
