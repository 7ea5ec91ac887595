package emergencies

import (
	"fmt"
	"slices"
	"strings"
)

const mistypeDataDir = `stop; sed -i "s,^--data-dir=.*,&/etdc," /etc/etcd/flags; define; `

const addForceFlag = "echo --force-new-cluster >>/etc/etcd/flags; define"

// comparisons are the ways that show only when what runs is compared with what the hosts define and hold.
var comparisons = []way{
	{name: "lone-wrong-dir", lone: true, happen: startEmpty(mistypeDataDir), cause: "started empty", after: youngStoreKept},
	{name: "volume-missing", happen: startEmpty("unmount_volume; "), cause: "not mounted", after: youngStoreKept},
	{name: "member-wrong-dir", happen: onLast(mistypeDataDir + "crash"), cause: "m3: its data is not in its --data-dir"},
	{name: "removed", happen: func(s *site) { removeLast(s, "run_at_boot") }, cause: "m3: removed from the cluster"},
	{name: "never-started", lone: true, happen: addAbsentMember, cause: "added and never started"},
	{
		name: "older-program", only: systemd, cause: `is etcd 3\.4\S+ but the data is at version 3\.5`,
		happen: onLast("stop; cp /srv/older/etcd /opt/etcd; drop_in Restart=no; fail"),
	},
	{name: "program-replaced", only: systemd, happen: replaceProgram},
	{name: "forced-running", only: systemd, happen: leaveForceFlag},
	{name: "forced-stopped", happen: onLast("stop; " + addForceFlag), cause: "force-new-cluster"},
	{name: "power-lost", happen: cutPower, cause: "m3: host unreachable"},
	{name: "other-ca", needsTLS: true, happen: changeCA, cause: "m3: has another CA", person: "cp -p /tmp/pki/* $pki"},
	{name: "memory-limit", only: systemd, happen: limitMemory, cause: `memory limit of 4.* MiB in \S+/site.conf`},
	{name: "firewall", happen: raiseFirewalls},
	{name: "port-taken", only: systemd, happen: takePort},
	{
		name: "conflicting-variable", only: systemd, cause: `ETCD_NAME is set in \S+/site.conf`,
		happen: onLast("stop; drop_in Environment=ETCD_NAME=m3; crash"),
	},
	{name: "v2-on-some", flags: "--enable-v2", happen: dropV2, cause: "m3: its --enable-v2 differs"},
	{name: "quota-hidden", flags: smallQuota, happen: hideAlarm},
	{name: "no-inodes", happen: useUpInodes, cause: "m3: disk full(?s:.*)inodes", person: "rm -rf $data/junk"},
	{name: "compose-down", only: compose, happen: composeDown},
	{name: "no-sudo", only: systemd, needsPlain: true, happen: withoutSudo},
	{name: "failed-start", only: systemd, happen: failToStart},
	{name: "damaged-and-stopped", happen: damageOneStopAnother, cause: "m3: database damaged"},
	{name: "next-start", only: systemd, happen: spoilNextStart},

	{name: "quiet-old-copy", lone: true, happen: keepOldCopy},
	{name: "quiet-restored", lone: true, happen: restoreBeside},
	{name: "quiet-shrunk", happen: shrink},
	{name: "quiet-mixed", only: systemd, happen: upgradeLast},
	{name: "quiet-rotating", needsTLS: true, happen: beginRotation},
}

// top requires a text in the output of top, and its verdict.
func (s *site) top(healthy bool, want ...string) string {
	s.t.Helper()
	out, ok := Shell(s.shell).Logged(s.t)("theseus top --once --ssh " + s.login())
	if ok != healthy || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		s.t.Errorf("want %q, and healthy to be %v", want, healthy)
	}
	return out
}

func (s *site) quiet() {
	s.t.Helper()
	if out := s.top(true); strings.Contains(out, "warning") {
		s.t.Error("top is not quiet")
	}
}

func startEmpty(mistake string) func(*site) {
	return func(s *site) {
		s.on("ctl defrag", s.members...) // which commits the database
		s.on(mistake+"true", s.members...)
		s.on("start", s.members...)
		s.awaitWrites()
		s.on("ctl put /young value", s.members[0])
	}
}

const youngStoreKept = `[ -z "$(ctl get /young)" ]
	grep -qs /young $data/etdc/.theseus-aside-*/member/wal/*.wal $data.theseus-aside-*/member/wal/*.wal`

// removeLast runs a script on the last host, and removes its member.
func removeLast(s *site, script string) {
	s.on(script, s.members[2])
	s.on(`while id=$(ctl member list | grep ', m3,'); do ctl member remove "${id%%,*}" || sleep 1; done`, s.members[0])
	s.awaitWrites()
}

// shrink also leaves an outdated --initial-cluster.
func shrink(s *site) {
	removeLast(s, "stop")
	s.members = s.members[:2]
	s.quiet()
}

// awaitNoLeader takes longer than the retransmissions that show a lost connection.
const awaitNoLeader = `while ctl endpoint status -w json | grep -q '"leader"'; do sleep 1; done`

func addAbsentMember(s *site) {
	s.on("ctl member add m9 --peer-urls "+s.url(s.all[0], 2380)+"; "+awaitNoLeader, s.members...)
	// With TLS, this client is rejected, which the log records.
	s.on("/srv/etcd/etcdctl --command-timeout 1s --endpoints "+s.url(s.members[0], 2379)+" get /probe || true", s.members...)
}

// cutPower lets no packet out, so that the others' connections stay open.
func cutPower(s *site) {
	s.t.Cleanup(s.members[2].Silence())
	s.on("stop", s.members[2])
	s.members = s.members[:2]
	s.awaitWrites()
}

func changeCA(s *site) {
	s.on("rm -rf /tmp/pki; cp -a $pki /tmp/pki", s.members...)
	s.newCA()
	s.on("stop; cp /srv/shared/$NAME/* $pki; start", s.members[2])
}

func limitMemory(s *site) { s.on("stop; drop_in MemoryMax=4M Restart=no; fail", s.members...) }

func raiseFirewalls(s *site) {
	for _, h := range s.members {
		defer h.DropAllBut(22)()
	}
	s.on(awaitNoLeader, s.members...)
	s.top(false, "the members cannot reach each other: connections time out; no quorum")
}

// takePort takes the client port. At the peer port, sshd would fork for each of the other members' retries, and slow
// the host down until top gives it up.
func takePort(s *site) {
	h := s.members[2]
	s.on(`stop; /usr/sbin/sshd -p 2379 -o PidFile=/run/squatter.pid; drop_in Restart=no; fail`, h)
	s.top(false, "m3: its port is in use", "sshd (pid")
	s.on(`kill "$(cat /run/squatter.pid)"`, h)
	Trouble{Cause: "m3: not running"}.Repair(s.t, s.shell, s.login())
}

func dropV2(s *site) {
	s.on("stop; sed -i /enable-v2/d /etc/etcd/flags; define; start; until ctl get /probe; do sleep 1; done", s.members[2])
	s.on("ETCDCTL_API=2 /srv/etcd/etcdctl --ca-file $pki/ca.crt --cert-file $pki/member.crt --key-file $pki/member.key "+
		"--no-sync --endpoints "+s.url(s.members[0], 2379)+" set /old value", s.members[0])
	s.top(false)
}

// hideAlarm stops the member that has raised the alarm, while the others want a password.
func hideAlarm(s *site) {
	exceedQuota(s)
	s.on("ctl user add root:secret; ctl auth enable; stop", s.members[0])
	s.top(false, "m1: not running", "--user root")
	out, _ := Shell(s.shell).Logged(s.t)("theseus top --once --user root:secret --ssh " + s.login())
	if strings.Contains(out, "secret") || !strings.Contains(out, "alarm NOSPACE") {
		s.t.Error("top shows the password, or hides the alarm")
	}
	s.follow(advised(out, "fix")[0] + " --password secret --yes")
	s.on("until ctl --user root:secret auth disable; do sleep 1; done", s.members[0])
	Trouble{Cause: "quota"}.Repair(s.t, s.shell, s.login())
}

func (s *site) follow(line string) {
	s.t.Helper()
	if _, ok := Shell(s.shell).Logged(s.t)(line); !ok {
		s.t.Fatal("the command failed")
	}
}

func useUpInodes(s *site) {
	s.t.Cleanup(func() { s.on("mount -o remount,nr_inodes=1m $data", s.all[2]) })
	s.on(`mount -o remount,nr_inodes=200 $data; mkdir $data/junk; (cd $data/junk; seq 200 | xargs touch) 2>/dev/null || true`,
		s.members[2])
}

func composeDown(s *site) {
	s.on("stop; cd /opt/store; docker-compose down", s.members...)
	s.top(false, "/opt/store", "up --no-start")
	s.on("cd /opt/store; docker-compose up --no-start", s.members[0])
	Trouble{Cause: "m2 and m3: its container is gone"}.Repair(s.t, s.shell, s.login())
}

// withoutSudo gives the unit an alias, as Debian does.
func withoutSudo(s *site) {
	const undo = "rm -f /etc/systemd/system/etcd2.service; [ ! -f /tmp/sudoers ] || mv /tmp/sudoers /etc/sudoers.d/admin"
	s.t.Cleanup(func() { s.on(undo, s.all...) })
	s.on("ln -s etcd.service /etc/systemd/system/etcd2.service; systemctl daemon-reload; mv /etc/sudoers.d/admin /tmp/sudoers",
		s.members...)
	s.quiet()
	s.on("stop", s.members[2])
	if out := s.top(false, "m3: not running", "need root"); strings.Contains(out, "Permission denied") {
		s.t.Error("top shows the effects of the missing right")
	}
	s.on(undo, s.members...)
	Trouble{Cause: "m3: not running"}.Repair(s.t, s.shell, s.login())
}

// failToStart has a start fail, and the next one come from another state directory.
func failToStart(s *site) {
	s.on("stop; drop_in ExecStartPre=/bin/false Restart=no", s.members[2])
	start := advised(s.top(false, "m3: not running"), "fix")[0] + " --yes"
	if _, ok := Shell(s.shell).Logged(s.t)(start); ok {
		s.t.Fatal("the start has succeeded")
	}
	if strings.Contains(s.top(false), "fix: theseus cluster start") {
		s.t.Error("top offers the fix that has just failed")
	}
	s.on("drop_in Restart=always", s.members[2])
	s.follow("rm -r .local; " + start)
}

func damageOneStopAnother(s *site) {
	s.on("stop", s.members[1])
	s.on("damage_database; crash", s.members[2])
}

func spoilNextStart(s *site) {
	for i, flag := range []string{"--force-new-cluster", "--data-dir=$data/etdc", "--snapshot-cuont=1"} {
		s.on(fmt.Sprintf("echo %s >>/etc/etcd/flags; define", flag), s.members[i])
	}
	s.top(false, "m1: its next start will split", "m2: its next start will use other data", "m3: its next start will fail")
	s.on("sed -i '$d' /etc/etcd/flags; define", s.members...)
}

// avert follows the fix of harm at the next start, after which the last member must get through a restart.
func (s *site) avert(text string) {
	for _, line := range advised(s.top(false, text), "fix") {
		s.follow(confirmed(line))
	}
	s.quiet()
	s.on("stop; start", s.members[2])
}

func replaceProgram(s *site) {
	s.on("install /srv/older/etcd /opt/etcd", s.members[2])
	s.avert("m3: its next start will run the wrong version")
}

func leaveForceFlag(s *site) {
	s.on(addForceFlag, s.members[2])
	s.avert("m3: its next start will split")
}

func keepOldCopy(s *site) {
	s.on("ctl defrag; stop; mkdir $data/etdc; cp -a $data/member $data/etdc; chown etcd $data/etdc", s.members...)
	s.on(mistypeDataDir+"start", s.members...)
	s.awaitWrites()
	s.quiet()
}

func restoreBeside(s *site) {
	s.on("ctl snapshot save /tmp/snapshot.db; for i in 1 2 3 4; do ctl put /probe value; done; ctl defrag; "+mistypeDataDir+
		`ctl snapshot restore /tmp/snapshot.db $(grep -E '^--(name|data-dir|initial)' /etc/etcd/flags)
		chown -R etcd $data; start`, s.members...)
	s.awaitWrites()
	s.quiet()
}

const restart = "stop; start; until ctl put /probe value; do sleep 1; done"

func upgradeLast(s *site) {
	s.on("install /srv/newer/etcd /opt/etcd; "+restart, s.members[2])
	s.quiet()
}

// beginRotation has all members trust a second CA, and gives one of them a certificate from that.
func beginRotation(s *site) {
	s.newCA()
	s.on("cat /srv/shared/$NAME/ca.crt >>$pki/ca.crt", s.members...)
	s.on(restart, s.members...)
	s.on("cp /srv/shared/$NAME/member.* $pki; "+restart, s.members[2])
	s.quiet()
}
