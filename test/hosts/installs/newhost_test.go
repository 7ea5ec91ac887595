package installs

import (
	"fmt"
	"testing"

	"theseus/test/harness/tier"
)

func TestReplaceHostWhilePinned(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, debian, 1)
	s.applyAs("host", "kind: systemd, unit: etcd")
	s.machines[2].Lose()
	s.machines[2] = s.spares[0]
	s.operator.Run("theseus cluster replace host3 --yes -f upgrade.yaml --host " + s.spares[0].Address)
	s.expectTheseus("3.4")
	s.operator.Run("theseus upgrade rollback --yes")
	s.expectEtcd()
}

func TestAddHostWithSiteCA(t *testing.T) {
	tier.Need(t, tier.Long)
	lone := kubespray
	lone.hosts = 1
	lone.route = byAddress
	s := install(t, lone, 2)
	s.applyAs("etcd", "kind: systemd, unit: etcd")
	second := s.spares[0]
	add := "theseus cluster add etcd2 --yes -f upgrade.yaml --host " + second.Address
	s.expectMentions(s.operator.Run(add+" 2>&1; test $? = 3"), "--ca-key", certificates+"/member-host2-key.pem")
	second.Run("test ! -e /etc/theseus && mkdir -p " + certificates)
	s.operator.Run("tar -c *.pem | ssh " + s.login(second) + " sudo tar -xC " + certificates)
	s.operator.Run(add + " 2>&1; test $? = 3")
	second.Run("cd " + certificates + " && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=second " +
		"-keyout member-host2-key.pem -out member-host2.pem -CA ca.pem -CAkey ca-key.pem " +
		"-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:" + second.Address)
	s.operator.Run(add)
	s.operator.Run("theseus cluster add etcd3 --yes -f upgrade.yaml --ca-key ca-key.pem --host " + s.spares[1].Address)
	s.operator.Run("theseus upgrade finish --yes")
	s.expectTheseus("3.7")
	for _, h := range s.spares {
		s.expectMentions(h.Run("cat /etc/theseus/c.env"), "ETCD_ELECTION_TIMEOUT=5000")
		s.await(s.machines[0], fmt.Sprintf("cd %s && etcdctl --cacert ca.pem --cert admin-host1.pem "+
			"--key admin-host1-key.pem --endpoints https://%s:2379 put new host", certificates, h.Address))
	}
}

func TestAddHostToContainer(t *testing.T) {
	tier.Need(t, tier.Long)
	l := dockerPorts
	l.access = asRoot
	s := install(t, l, 1)
	h := s.machines[0]
	const image = "$(docker inspect -f '{{.Config.Image}}' etcd)"
	h.Run("echo docker run --name etcd " + image + " >/root/run.sh")
	s.applyAs("etcd", "kind: docker, container: etcd")
	s.operator.Run("theseus upgrade finish --yes 2>&1; [ $? = 3 ]")
	s.expectMentions(s.operator.Run("theseus upgrade finish --yes --allow-stale-launcher 2>&1; [ $? = 3 ]"), "incomplete: ")
	s.operator.Run("theseus cluster add second --yes -f upgrade.yaml --host " + s.spares[0].Address)
	s.machines = append(s.machines, s.spares[0])
	s.expectTheseus("3.7")
	h.Run("echo docker run --name etcd " + image + " >/root/run.sh")
	s.expectNoTraps()
}
