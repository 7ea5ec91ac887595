package emergencies

import (
	"crypto/rand"
	"crypto/x509"
	"time"
)

// trials are the ways that show only when a start or a connection is tried, or whose fix repairs a whole event.
var trials = []way{
	{name: "untried-flags", happen: addFlagsUntried, cause: "unknown flags --snapshot-cuont and --max-wal"},
	{name: "other-processor", only: systemd, happen: onLast(otherProcessor), cause: "m3: its program cannot run"},
	{name: "removed-flags", only: systemd, flags: removedFlags, happen: onAll(newerProgram), cause: "failed upgrade(?s:.*)--proxy and"},
	{
		name: "broken-file", only: systemd, happen: onLast(breakConfigFile), cause: `/etc/etcd/etcd.yaml is not valid`,
		person: "sed -i /config-file/d /etc/etcd/flags; define",
	},
	{name: "no-variables", only: systemd, happen: onLast(loseVariables), cause: "/etc/etcd/gone does not exist", person: "drop_in"},
	{name: "no-resolver", only: systemd, needsPlain: true, byName: true, happen: loseResolver},
	{name: "large-packets", happen: loseLargePackets},
	{name: "ca-expired", needsTLS: true, happen: expireCA, cause: "CA certificate expired", after: oldCertificateWorks},
	{name: "forced-survivor", happen: forceFirst},
}

const (
	otherProcessor  = `stop; printf '\377' | dd of=/opt/etcd/etcd bs=1 seek=18 conv=notrunc; drop_in Restart=no; fail`
	removedFlags    = "--proxy=off --proxy-read-timeout=0"
	breakConfigFile = `stop; echo ETCD_NAME=m3 >/etc/etcd/etcd.yaml
		echo --config-file=/etc/etcd/etcd.yaml >>/etc/etcd/flags; define; crash`
	loseVariables = `stop; drop_in EnvironmentFile=/etc/etcd/gone ExecStart= ExecStart=/opt/etcd/etcd Restart=no; fail`
	newerProgram  = "stop; cp /srv/newer/etcd /opt/etcd; crash"

	oldCertificateWorks = "ctl --cert /tmp/client.crt get /probe"
)

// addFlagsUntried leaves no line in a log.
func addFlagsUntried(s *site) {
	s.on(`stop; printf '%s\n' --snapshot-cuont=1 --max-wal=1 >>/etc/etcd/flags; define`, s.members[2])
}

func loseResolver(s *site) {
	s.on("cp /etc/resolv.conf /tmp; echo nameserver 127.0.0.53 >/etc/resolv.conf; stop; start", s.members...)
	defer s.on("cat /tmp/resolv.conf >/etc/resolv.conf", s.members...)
	s.top(false, "the members cannot reach each other: the name lookup fails")
}

func loseLargePackets(s *site) {
	undo := s.members[2].DropLarge(2380)
	defer undo()
	s.top(false, "between m1, m2 and m3", "from m1 and m2 to m3", "MTU")
}

// expireCA leaves the members' own certificates valid.
func expireCA(s *site) {
	ca := *s.ca.Cert
	ca.NotAfter = time.Now().Add(-time.Minute)
	der, err := x509.CreateCertificate(rand.Reader, &ca, &ca, s.ca.Key.Public(), s.ca.Key)
	s.must(err)
	s.ca.Cert, err = x509.ParseCertificate(der)
	s.must(err)
	s.issue(time.Now().AddDate(1, 0, 0))
	s.on("stop; cp /srv/shared/$NAME/* $pki; cp $pki/member.crt /tmp/client.crt; start", s.members...)
}

func forceFirst(s *site) {
	s.on("stop", s.members...)
	s.on(addForceFlag+"; start", s.members[0])
	s.awaitWrites()
	for _, line := range advised(s.top(false, "m1: a forced start has removed m"), "fix") {
		s.follow(confirmed(line))
	}
}
