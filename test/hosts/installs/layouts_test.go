package installs

import "theseus/test/harness/hosts"

// access is how the operator logs in to the hosts. Every other way is closed.
type access int

const (
	asRoot      access = iota
	withSudo           // but not in the docker group
	dockerGroup        // but without sudo
	dockerAndSudo
)

// route is how the operator names a host.
type route int

const (
	byAddress route = iota
	byDNS
	byAlias    // from ~/.ssh/config
	viaBastion // by alias; no packet reaches a host directly
)

type engine int

const (
	noEngine engine = iota
	docker
	podman
)

// layout describes an install. testdata/NAME.sh builds it on each host.
type layout struct {
	name   string
	etcd   string // the minor version
	hosts  int
	debian hosts.Debian
	access access
	route  route
	engine engine
	tls    bool
	v2     bool  // it holds a key of the v2 API too
	ports  []int // the client ports of each host; nil means 2379

	mounts []string // further ones, as for docker run
}

var (
	debian        = layout{name: "debian", etcd: "3.4", hosts: 3, access: withSudo}
	debianTuned   = layout{name: "debian-tuned", etcd: "3.4", hosts: 3, access: withSudo, v2: true}
	debianDefault = layout{name: "debian-default", etcd: "3.4", hosts: 1, access: withSudo}
	debian13      = layout{name: "debian", etcd: "3.5", hosts: 3, debian: hosts.Debian13, access: withSudo}
	centos        = layout{name: "centos", etcd: "3.3", hosts: 3, access: withSudo, v2: true}
	kubespray     = layout{name: "kubespray", etcd: "3.5", hosts: 3, access: withSudo, route: viaBastion, tls: true}
	hardWay       = layout{name: "hard-way", etcd: "3.5", hosts: 1, route: byAlias}
	tarball       = layout{name: "tarball", etcd: "3.5", hosts: 3, access: withSudo}

	compose = layout{
		name: "compose", etcd: "3.5", hosts: 1, access: dockerGroup, engine: docker, ports: []int{12379, 22379, 32379},
	}
	composeScripted = layout{name: "compose-scripted", etcd: "3.5", hosts: 1, access: dockerGroup, engine: docker}

	dockerScript = layout{
		name: "docker-script", etcd: "3.3", hosts: 3, route: byDNS, engine: docker, ports: []int{2379, 2380},
	}
	dockerPorts = layout{
		name: "docker-ports", etcd: "3.5", hosts: 1, access: withSudo, engine: docker, ports: []int{2379, 4001},
	}
	kubesprayDocker = layout{name: "kubespray-docker", etcd: "3.5", hosts: 1, engine: docker, tls: true}
	podmanRun       = layout{name: "podman", etcd: "3.5", hosts: 1, engine: podman}

	layouts = []layout{
		debian, debianTuned, debianDefault, centos, kubespray, hardWay, tarball,
		compose, composeScripted, dockerScript, dockerPorts, kubesprayDocker, podmanRun,
	}
)
