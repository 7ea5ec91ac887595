package emergencies

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/pki"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
	"theseus/test/harness/hosttest"
)

type supervisor string

const (
	systemd supervisor = "systemd"
	compose supervisor = "compose"
)

// machines are what the ways of one supervisor share.
type machines struct {
	supervisor supervisor
	all        []*hosts.Host
	operator   *hosts.Operator
	shared     string // a directory that the hosts see as /srv/shared
}

func boot(t *testing.T, debian hosts.Debian, by supervisor) machines {
	m := machines{supervisor: by, shared: t.TempDir()}
	theseus := cluster.Theseus(t).Path
	m.all = hosts.Start(t, hosts.Options{Count: 3, Debian: debian, Docker: by == compose, Mounts: []string{
		filepath.Dir(cluster.Peer(t, "3.5", "etcd")) + ":/srv/etcd:ro",
		filepath.Dir(cluster.Peer(t, "3.4", "etcd")) + ":/srv/older:ro",
		filepath.Dir(cluster.Peer(t, "3.6", "etcd")) + ":/srv/newer:ro",
		hosttest.Repository(t, "test/hosts/emergencies/testdata") + ":/srv/scripts:ro",
		m.shared + ":/srv/shared:ro",
	}})
	m.operator = hosts.NewOperator(m.all[0], theseus)
	m.operator.Copy(cluster.EtcdArchives(t, "3.5", "3.6"), ".releases")
	(&site{machines: m, t: t}).on("prepare; rm -r ~root/.ssh; gpasswd -d admin docker", m.all...)
	return m
}

// site is one etcd cluster on the machines.
type site struct {
	machines
	t       *testing.T
	tls     bool
	byName  bool
	ca      *pki.CA
	members []*hosts.Host // those that must serve in the end
}

const keys = 50

// install returns a cluster that serves, and has data.
func (m machines) install(t *testing.T, tls bool, w way) *site {
	s := &site{machines: m, t: t, tls: tls, byName: w.byName, members: m.all}
	if w.lone {
		s.members = m.all[1:2]
	}
	s.newCA()
	s.each(s.members, func(h *hosts.Host) string { return "reset " + s.flags(h) + " " + w.flags })
	t.Cleanup(func() { s.on("stop 2>/dev/null || true", m.all...) })
	s.on("start", s.members...)
	s.shell("rm -rf .local ./*")
	s.awaitWrites()
	s.on(fmt.Sprintf(`{ echo; seq -f 'put /app/%%g value' %d; echo; echo; } | ctl txn`, keys), s.members[0])
	s.check()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func name(h *hosts.Host) string { return "m" + strings.TrimPrefix(h.Name, "host") }

func (s *site) url(h *hosts.Host, port int) string {
	if s.byName && port == 2380 {
		return fmt.Sprintf("http://%s%s:%d", h.Name, hosts.Domain, port)
	}
	if s.tls {
		return fmt.Sprintf("https://%s:%d", h.Address, port)
	}
	return fmt.Sprintf("http://%s:%d", h.Address, port)
}

func (s *site) flags(h *hosts.Host) string {
	var peers []string
	for _, peer := range s.members {
		peers = append(peers, name(peer)+"="+s.url(peer, 2380))
	}
	flags := fmt.Sprintf("--name=$NAME --data-dir=$data --listen-client-urls=%s --advertise-client-urls=%[1]s "+
		"--listen-peer-urls=%s --initial-advertise-peer-urls=%s --initial-cluster=%s",
		s.url(h, 2379), strings.Replace(s.url(h, 2380), h.Name+hosts.Domain, h.Address, 1), s.url(h, 2380), strings.Join(peers, ","))
	if s.tls {
		const files = " --cert-file=$pki/member.crt --key-file=$pki/member.key --trusted-ca-file=$pki/ca.crt --client-cert-auth"
		flags += files + strings.ReplaceAll(files, "--", "--peer-")
	}
	return flags
}

// newCA creates a CA, and issues certificates from it.
func (s *site) newCA() {
	key, err := pki.NewKey()
	s.must(err)
	s.ca, err = pki.NewCA("etcd-ca", key)
	s.must(err)
	s.issue(time.Now().AddDate(1, 0, 0))
}

// issue writes each member's TLS files to the shared directory. Only the last host gets the CA's key.
func (s *site) issue(until time.Time) {
	for i, h := range s.members {
		dir := filepath.Join(s.shared, name(h))
		s.must(errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)))
		write := func(file string, text []byte, err error) {
			s.must(errors.Join(err, os.WriteFile(filepath.Join(dir, file), text, 0o600)))
		}
		key, err := pki.NewKey()
		s.must(err)
		template := pki.WithHosts(&x509.Certificate{
			Subject: pkix.Name{CommonName: name(h)}, NotBefore: until.AddDate(-1, 0, -1), NotAfter: until,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, []string{h.Address, "localhost", "127.0.0.1"})
		der, err := x509.CreateCertificate(rand.Reader, template, s.ca.Cert, key.Public(), s.ca.Key)
		write("member.crt", pki.EncodeCertificates(&x509.Certificate{Raw: der}), err)
		write("ca.crt", pki.EncodeCertificates(s.ca.Cert), nil)
		text, err := pki.EncodeKey(key)
		write("member.key", text, err)
		if i == len(s.members)-1 {
			text, err = pki.EncodeKey(s.ca.Key)
			write("ca.key", text, err)
		}
	}
}

// try runs a script with the functions of member.sh. Its ctl is etcd's own client, at the member's real address.
func (s *site) try(h *hosts.Host, script string) (string, error) {
	ctl := "/srv/etcd/etcdctl --command-timeout 10s --endpoints " + s.url(h, 2379)
	if s.tls {
		ctl += " --cacert $pki/ca.crt --cert $pki/member.crt --key $pki/member.key"
	}
	return h.Try(fmt.Sprintf(`set -e; NAME=%s SUPERVISOR=%s; . /srv/scripts/member.sh; ctl() { %s "$@"; }; %s`,
		name(h), s.supervisor, ctl, script))
}

func (s *site) on(script string, all ...*hosts.Host) {
	s.t.Helper()
	s.each(all, func(*hosts.Host) string { return script })
}

func (s *site) each(all []*hosts.Host, script func(*hosts.Host) string) {
	s.t.Helper()
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for i, h := range all {
		running.Go(func() { _, errs[i] = s.try(h, script(h)) })
	}
	running.Wait()
	s.must(errors.Join(errs...))
}

func (s *site) login() string { return hosts.Admin + "@" + s.members[0].Address }

// shell implements [Shell].
func (s *site) shell(line string) (string, bool) {
	const mark = "[failed]"
	out, err := s.operator.Try("timeout 600 sh -c " + shellquote.Word(line) + " 2>&1 || echo '" + mark + "'")
	s.must(err)
	return out, !strings.HasSuffix(strings.TrimSpace(out), mark)
}

// theseus runs a command with the login, which must succeed.
func (s *site) theseus(words string) string {
	s.t.Helper()
	out, ok := Shell(s.shell).Logged(s.t)("theseus " + words + " --ssh " + s.login())
	if !ok {
		s.t.Fatal("the command failed")
	}
	return out
}

func (s *site) awaitWrites() {
	s.t.Helper()
	s.must(cluster.Eventually(s.t, func(context.Context) error {
		_, err := s.try(s.members[0], "ctl put /probe value")
		return err
	}))
}

// check requires that the members are the whole cluster, and that each accepts a write and has the keys.
func (s *site) check() {
	s.t.Helper()
	s.on(fmt.Sprintf(`until ctl put /probe value; do sleep 1; done
		[ "$(ctl get --prefix /app/ --print-value-only | grep -cx value)" = %d ]
		[ "$(ctl member list | grep -c .)" = %d ]`, keys, len(s.members)), s.members...)
}

// lose makes hosts stop responding until the end of the way.
func (s *site) lose(lost ...*hosts.Host) {
	s.on("stop", lost...)
	for _, h := range lost {
		s.t.Cleanup(h.Drop(22))
	}
	s.members = slices.DeleteFunc(slices.Clone(s.members), func(h *hosts.Host) bool { return slices.Contains(lost, h) })
}

// readdress stops a member, gives its host a new address, and returns the old one.
func (s *site) readdress(h *hosts.Host) string {
	old := h.Address
	s.on("stop", h)
	h.Readdress()
	s.shell(fmt.Sprintf("sed -i 's/^%s,/%s,/' .ssh/known_hosts", old, h.Address))
	return old
}

// saveSnapshot gives the operator the file snapshot.db.
func (s *site) saveSnapshot() {
	s.on("ctl snapshot save /tmp/snapshot.db; chmod 644 /tmp/snapshot.db", s.members[0])
	if out, ok := s.shell("ssh " + s.login() + " cat /tmp/snapshot.db >snapshot.db"); !ok {
		s.t.Fatal(out)
	}
}
