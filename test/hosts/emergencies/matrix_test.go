package emergencies

import (
	"fmt"
	"strings"
	"time"
)

// way is one emergency. Afterwards, etcd's own client must find every key on every member.
type way struct {
	name       string
	lone       bool   // the cluster has one member instead of three
	flags      string // further ones for etcd
	needsTLS   bool
	needsPlain bool
	byName     bool // its peer URLs have the hosts' names
	only       supervisor

	// happen breaks the cluster. Without a cause, it is a task that runs its own commands.
	happen func(*site)
	cause  string
	person string // a script for each host, for what no command can do
	after  string // a script for each host, which checks the repair further
	// refuse are further commands, which must fail and name the cause too.
	refuse []string
}

func onAll(script string) func(*site)  { return func(s *site) { s.on(script, s.members...) } }
func onLast(script string) func(*site) { return func(s *site) { s.on(script, s.members[2]) } }

const (
	addWrongFlag = "stop; echo --snapshot-cuont=1000 >>/etc/etcd/flags; define; crash"
	noData       = "no data|lost its data"

	take       = "backup take --archive backups"
	check      = "upgrade check --copy-secrets"
	recoverDry = "cluster recover --dry-run"
)

var ways = []way{
	{name: "healthy", happen: healthy},
	{name: "stopped", happen: onAll("stop"), cause: "stopped|not running"},
	{name: "member-empty", happen: onLast("lose_data; crash"), cause: noData},
	{name: "member-damaged", happen: onLast("damage_database; crash"), cause: "damaged"},
	{name: "host-dead", happen: func(s *site) { s.lose(s.members[2]) }, cause: "m3.*host"},
	{name: "quorum-lost", happen: func(s *site) { s.on("lose_data", s.members[1:]...) }, cause: noData},
	{name: "majority-empty", happen: startMajorityEmpty, cause: "m3: has data that the others lack"},
	{name: "survivor-restarted", happen: restartSurvivor, cause: "m2.*host"},
	{name: "all-loop", happen: onAll("damage_database; crash"), cause: "damaged"},
	{name: "lone-database", lone: true, happen: onAll("damage_database; crash"), cause: "damaged"},
	{name: "lone-wal", lone: true, happen: onAll("ctl defrag; damage_wal; crash"), cause: "damaged"},
	{name: "only-snapshot", happen: keepOnlySnapshot, cause: noData},
	{name: "disk-full", happen: fillDisks, cause: "disk.* full|no space", person: "rm -f $data/filler"},
	{name: "expired", needsTLS: true, happen: expire, cause: "expired", refuse: []string{take, check, recoverDry}},
	{name: "wrong-flag", happen: onLast(addWrongFlag), cause: "snapshot-cuont"},
	{name: "all-wrong-flag", happen: onAll(addWrongFlag), cause: "snapshot-cuont", refuse: []string{take, check}},
	{
		name: "no-program", only: systemd, // an engine keeps the image of a container
		happen: onLast("stop; rm /opt/etcd/etcd; crash"), cause: "/opt/etcd/etcd",
	},
	{name: "quota", flags: smallQuota, happen: exceedQuota, cause: "quota"},
	{name: "killed-restore", happen: killRestore, cause: "restore"},
	{name: "wrong-restore", happen: undoRestore},
	{name: "backup", happen: backUp},
	{name: "init-while-down", happen: initWhileDown},
	{name: "address-not-certified", lone: true, needsTLS: true, happen: moveDefinition, cause: "certificate"},
	{name: "address-gone", lone: true, happen: moveHost, cause: "address"},
	{name: "new-host", happen: replaceOnNewHost},
}

func healthy(s *site) {
	if out := s.theseus("top --once"); !strings.HasPrefix(out, "healthy") || strings.Contains(out, "fix:") {
		s.t.Error("top is not quiet")
	}
	if out, ok := s.shell("theseus cluster recover --yes --ssh " + s.login()); ok || !strings.Contains(out, "has a quorum") {
		s.t.Errorf("recover does not refuse:\n%s", out)
	}
}

func restartSurvivor(s *site) {
	s.lose(s.members[1:]...)
	s.on("stop; start", s.members...)
}

// startMajorityEmpty leaves the only copy of the data on a member that cannot join the others.
func startMajorityEmpty(s *site) {
	s.on("for i in $(seq 20); do ctl put /probe value; done", s.members[2])
	s.on("ctl defrag", s.members[2]) // which commits its database
	s.on("stop", s.members...)
	s.on("lose_data; start", s.members[:2]...)
	s.awaitWrites()
}

func keepOnlySnapshot(s *site) {
	s.saveSnapshot()
	s.on("lose_data", s.members...)
}

const largePut = `head -c 900000 /dev/zero | tr '\0' x | ctl put /large`

func fillDisks(s *site) {
	s.on("cat /dev/zero >$data/filler || true", s.members[1:]...)
	s.on(largePut+" || true", s.members[0])
}

const smallQuota = "--quota-backend-bytes=16000000"

// exceedQuota fills the store with history. Large values would leave so many free pages that the advice varies.
func exceedQuota(s *site) {
	const put = `{ echo; seq -f "put /large/%g $(head -c 20000 /dev/zero | tr '\0' x)" 15; echo; echo; } | ctl txn`
	s.on("while "+put+"; do :; done; ctl alarm list | grep NOSPACE", s.members[0])
}

func expire(s *site) {
	s.issue(time.Now().Add(-time.Minute))
	s.on("stop; cp /srv/shared/$NAME/member.* $pki; start", s.members...)
}

// killRestore kills a restore after its first member, and loses the state directory. The checks before the second
// member take many times longer than the kill.
func killRestore(s *site) {
	s.saveSnapshot()
	s.on("ctl del --prefix /app/", s.members[0])
	Shell(s.shell).Logged(s.t)("mkfifo out; theseus cluster restore --snapshot snapshot.db --yes --ssh " + s.login() +
		" >out & sed '/^ok.*activate m1/q' out; kill -9 $!; wait; rm -r .local")
	out, ok := Shell(s.shell).Logged(s.t)("theseus cluster start --take-over --yes --ssh " + s.login())
	if ok || !strings.Contains(out, "recover --from m1") {
		s.t.Fatal("start does not refuse the two histories")
	}
}

func undoRestore(s *site) {
	s.on("ctl del /app/1", s.members[0])
	s.saveSnapshot()
	s.on("ctl put /app/1 value", s.members[0])
	undo := advised(s.theseus("cluster restore --snapshot snapshot.db --yes"), "next")
	s.on(`[ -z "$(ctl get /app/1)" ]`, s.members...)
	if len(undo) == 0 {
		s.t.Fatal("restore does not say how to undo it")
	}
	if _, ok := Shell(s.shell).Logged(s.t)(undo[0] + " --yes"); !ok {
		s.t.Fatal("the undo failed")
	}
}

func backUp(s *site) {
	s.theseus("backup take --archive backups")
	s.on("lose_data", s.members...)
	s.theseus("cluster restore --archive backups --yes")
}

func initWhileDown(s *site) {
	s.on("stop", s.members...)
	s.theseus("upgrade init --copy-secrets")
	if out, ok := s.shell("theseus cluster start --yes"); !ok {
		s.t.Fatal(out)
	}
}

func moveDefinition(s *site) {
	h := s.members[0]
	old := s.readdress(h)
	s.on(fmt.Sprintf("sed -i 's,/%s:,/%s:,' /etc/etcd/flags; define; start", old, h.Address), h)
	s.on("until ctl --insecure-skip-tls-verify get /probe; do sleep 1; done", h)
}

func moveHost(s *site) {
	s.readdress(s.members[0])
	s.on("crash", s.members...)
}

// replaceOnNewHost has a host that was made from an image of the lost one.
func replaceOnNewHost(s *site) {
	h := s.members[2]
	s.readdress(h)
	s.on("lose_data", h)
	s.theseus("cluster replace m3 --yes --host " + h.Address)
}
