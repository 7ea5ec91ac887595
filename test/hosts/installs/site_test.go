package installs

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

var keep = flag.String("keep", "", "leave the containers running, as `NAME`-operator, NAME-host1 and so on")

// site is a running install.
type site struct {
	layout
	t        testing.TB
	machines []*hosts.Host // those that run members
	spares   []*hosts.Host // empty hosts with the same logins
	operator *hosts.Operator
	written  int // how many keys the test has put
}

// install builds a layout, and returns when its etcd serves and has data.
func install(t testing.TB, l layout, spares int) *site {
	t.Helper()
	s := boot(t, l, spares)
	s.runInstaller("")
	s.fill()
	return s
}

// boot starts the hosts of a layout, without etcd. It makes the test parallel, because a site spends much of its time
// waiting.
func boot(t testing.TB, l layout, spares int) *site {
	t.Helper()
	if t, ok := t.(*testing.T); ok {
		t.Parallel()
	}
	theseus := cluster.Theseus(t).Path
	count := l.hosts + spares
	options := hosts.Options{
		Count: count, Debian: l.debian, Docker: l.engine == docker, Podman: l.engine == podman, Keep: *keep,
	}
	options.Mounts = []string{
		filepath.Dir(cluster.Peer(t, l.etcd, "etcd")) + ":/srv/etcd:ro",
		hosttest.Repository(t, "test/hosts/installs/testdata") + ":/srv/install:ro",
	}
	options.Mounts = append(options.Mounts, l.mounts...)
	if l.route == viaBastion {
		options.Count++
	}
	all := hosts.Start(t, options)
	s := &site{layout: l, t: t, machines: all[:l.hosts], spares: all[l.hosts:count]}
	s.writeAliases(all)
	s.operator = hosts.NewOperator(all[0], theseus)
	if l.route == viaBastion {
		s.operator.Block(all[:count]...)
	}
	for _, h := range all {
		h.Run(logSudo + " && " + closeOtherLogins[l.access])
	}
	if l.tls {
		s.issueCertificates(s.addresses())
	}
	return s
}

// runInstaller runs the layout's script on each host, with further variables.
func (s *site) runInstaller(variables string) {
	s.t.Helper()
	for i, h := range s.machines {
		h.Run(fmt.Sprintf("cd /srv/install && N=%d ADDRESS=%s ADDRESSES='%s' DOMAIN=%s %s sh -eu %s.sh",
			i+1, h.Address, s.addresses(), hosts.Domain, variables, s.name))
	}
}

func (s *site) addresses() string {
	return strings.ReplaceAll(hosts.Addresses(s.machines...), ",", " ")
}

const (
	sudoLog = "/var/log/sudo.log"
	logSudo = "echo 'Defaults loglinelen=0, logfile=" + sudoLog + "' >/etc/sudoers.d/log"
)

// sudoCalls counts the commands that sudo has run or refused.
func sudoCalls(h *hosts.Host) int { return strings.Count(h.Run("cat "+sudoLog), " ; COMMAND=") }

var closeOtherLogins = map[access]string{
	asRoot:        "rm -r /home/admin/.ssh",
	withSudo:      "rm -r /root/.ssh && gpasswd -d admin docker",
	dockerGroup:   "rm -r /root/.ssh /etc/sudoers.d/admin",
	dockerAndSudo: "rm -r /root/.ssh",
}

func (s *site) user() string {
	if s.access == asRoot {
		return "root"
	}
	return hosts.Admin
}

// login returns what the operator types after ssh.
func (s *site) login(h *hosts.Host) string {
	switch s.route {
	case byAddress:
		return s.user() + "@" + h.Address
	case byDNS:
		return s.user() + "@" + h.Name + hosts.Domain
	default:
		return "prod-" + h.Name
	}
}

// writeAliases writes the SSH configuration that the operator's machine gets. A bastion is the last host.
func (s *site) writeAliases(all []*hosts.Host) {
	if s.route != byAlias && s.route != viaBastion {
		return
	}
	last := all[len(all)-1]
	config := ""
	for _, h := range all {
		config += fmt.Sprintf("Host %s\n  HostName %s\n  User %s\n", s.login(h), h.Address, s.user())
		if s.route == viaBastion && h != last {
			config += "  ProxyJump " + s.login(last) + "\n"
		}
	}
	hosttest.WriteFile(s.t, filepath.Join(last.Home, ".ssh", "config"), config)
}

func (s *site) issueCertificates(addresses string) {
	dir := s.t.TempDir()
	hosttest.MustCommand(s.t, "sh", "-eu", "testdata/certificates.sh", dir, addresses)
	for _, h := range s.machines {
		h.Run("mkdir -p /etc/ssl/etcd")
		h.Copy(dir, certificates)
	}
}

// TestLayout installs a layout to work on; see -keep. The other tests install every layout too.
func TestLayout(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, l := range layouts {
		t.Run(l.name, func(t *testing.T) {
			s := install(t, l, 0)
			s.operator.Run("ssh " + s.login(s.machines[0]) + " id")
			s.expectEtcd()
		})
	}
}
