package installs

import (
	"fmt"
	"strings"
)

// hands is what an administrator does to a site without Theseus. Members count from 1.
type hands interface {
	// wipe removes etcd, its data, and what Theseus has left on the hosts.
	wipe(s *site)
	// choose returns the variable that makes the layout's script install a build.
	choose(s *site, b build) string
	// replace stops members, and starts them with a build. It does not wait for the result.
	replace(s *site, b build, members ...int)
	// relaunch starts the members afresh from the site's own files, where a reboot does not do that.
	relaunch(s *site)
	// describe is a line of shell that shows the members of a host.
	describe() string
}

const wipeTheseus = "rm -rf /opt/* /var/lib/theseus* /home/admin/.cache /home/admin/.local"

type unitHands struct{}

func (unitHands) wipe(s *site) {
	for _, h := range s.machines {
		h.Run("systemctl kill -s KILL etcd; systemctl stop etcd; systemctl reset-failed etcd; " + wipeTheseus +
			" /var/lib/etcd* /etc/systemd/system/etcd.service* /etc/systemd/system-generators/theseus* " +
			"  /usr/local/bin/etcd* && journalctl -q --rotate --vacuum-time=1s")
	}
}

func (unitHands) choose(_ *site, b build) string { return "PROGRAM=" + b.path() }

func (unitHands) replace(s *site, b build, members ...int) {
	for _, n := range members {
		s.machines[n-1].Run("systemctl stop etcd && install " + b.path() + " /usr/local/bin/etcd")
	}
	for _, n := range members {
		s.machines[n-1].Run("systemctl start --no-block etcd")
	}
}

func (unitHands) relaunch(*site) {}

func (unitHands) describe() string {
	return "systemctl cat etcd; systemctl status -n 0 etcd; journalctl -u etcd -n 15 -o cat | cut -c -300"
}

type composeHands struct{}

func (composeHands) wipe(s *site) {
	s.machines[0].Run("docker ps -aq | xargs -r docker rm -fv && docker volume prune -f && docker network prune -f && " +
		"docker images --format '{{.Repository}}:{{.Tag}}' | grep ^localhost/ | xargs -r docker rmi; " +
		wipeTheseus + " /home/admin/store")
}

func (c composeHands) choose(s *site, b build) string { return "IMAGE=" + c.image(s, b) }

// image imports a build, unless the host has it. The image has the libraries that the tests' etcd 3.4 needs.
func (composeHands) image(s *site, b build) string {
	name := "registry.example/coreos/etcd:" + string(b)
	s.machines[0].Run(fmt.Sprintf("docker image inspect %[1]s || { cd /srv/install && . ./common.sh && "+
		"import_program docker %[2]s %[1]s $(ldd %[3]s | grep -o '/[^ ]*'); }", name, b.path(), build("3.4").path()))
	return name
}

func (c composeHands) replace(s *site, b build, members ...int) {
	image, edits, services := c.image(s, b), "", []string{}
	for _, n := range members {
		edits += fmt.Sprintf(` -e '/^  etcd%d:/,/image:/s,image: .*,image: %s,'`, n, image)
		services = append(services, fmt.Sprintf("etcd%d", n))
	}
	s.machines[0].Run(fmt.Sprintf(inProject+"runuser -u admin -- sed -i %s docker-compose.yml && "+
		"docker-compose stop %[2]s && docker-compose up -d %[2]s", edits, strings.Join(services, " ")))
}

func (composeHands) relaunch(s *site) { s.downAndUp() }

func (composeHands) describe() string {
	return inProject + "cat docker-compose.yml; docker ps -a; docker-compose logs --no-color --tail 10 | cut -c -300"
}
