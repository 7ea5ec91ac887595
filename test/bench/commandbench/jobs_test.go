package commandbench

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// job is one operator's task. Only byHand and command are timed.
type job struct {
	name    string
	byHand  func(*site)
	command func(*site) []string

	prepareByHand, prepareCommand func(*site)
	before                        func(*site) // runs last before either job
	verify                        func(*site) // in addition to the cluster's members and keys

	then      *job // a command that follows this one, and is compared with the same job by hand
	isUpgrade bool
	timesPlan bool
	readOnly  bool // both jobs can use the same cluster
	rewinds   bool // the client's writes may be lost
	localOnly bool // no host is involved
}

func (j job) allowance() time.Duration {
	if j.isUpgrade {
		return upgradeAllowance
	}
	return commandAllowance
}

const (
	planRow  = "upgrade-plan"
	probeKey = "/probe/key"
)

var jobs = slices.Concat(upgradeJobs, backupJobs, clusterJobs, toolJobs)

func words(command string) func(*site) []string {
	return func(*site) []string { return strings.Fields(command) }
}

var upgradeJobs = []job{{
	name: "upgrade", isUpgrade: true, timesPlan: true, byHand: upgradeByHand, verify: runsEtcd(lastRelease),
	command: func(s *site) []string {
		return []string{"upgrade", "--to", string(lastRelease), "--releases", s.releases, "--observe", "0", "--yes"}
	},
	then: &job{name: "rollback", isUpgrade: true, command: words("upgrade rollback --yes"), verify: runsEtcd(firstRelease)},
}, {
	name: "upgrade-check", readOnly: true, command: words("upgrade check"),
	byHand: func(s *site) {
		s.each(s.voters, func(m member) { s.on(m, "bin/etcd --version && df data && cat service/run") })
		s.etcdctl(s.voters, "endpoint", "health")
		s.etcdctl(s.voters, "member", "list")
		s.etcdctl(s.voters, "alarm", "list")
		s.etcdctl(s.voters, "endpoint", "hashkv", "--rev", s.revision())
	},
}, {
	name: "migrate", command: words("migrate --observe 0 --yes"), verify: runs("theseus"),
	byHand: func(s *site) {
		s.saveSnapshot()
		s.rollTo(s.binary, "true")
	},
}}

// upgradeByHand follows etcd's guides. 3.7 exits on the v2 entries that 3.5 has logged, so each member must take a Raft
// snapshot on 3.6. The fastest way to one is a low --snapshot-count.
func upgradeByHand(s *site) {
	hop := func(r release, edit string) {
		archives, err := filepath.Glob(filepath.Join(s.releases, "etcd-v"+string(r)+".*.tar.gz"))
		s.must(err)
		s.run("tar", "-xzf", archives[0], "--strip-components", "1", "-C", s.work(""))
		s.rollTo(s.work("etcd"), edit)
		s.awaitClusterVersion(r)
	}
	s.saveSnapshot()
	hop(middleRelease, `sed -i 's/--name/--snapshot-count 50 &/' service/run`)
	s.each(s.voters, func(m member) {
		s.on(m, `touch raised && timeout 60 sh -c 'until find data -name "*.snap" -newer raised | grep -q .; do sleep 0.05; done'`)
	})
	hop(lastRelease, `sed -i 's/--snapshot-count 50 //' service/run`)
}

// archive is where the backup commands keep their files: over SSH, on the hosts.
func (s *site) archive() []string {
	if s.via == overSSH {
		return []string{"-f", s.path("cluster.yaml"), "--archive", "ssh://" + s.sshd.Target + s.work("archive") + "?key=" + s.sshd.Dir + "/id"}
	}
	return nil
}

func backup(command string) func(*site) []string {
	return func(s *site) []string { return append(strings.Fields("backup "+command), s.archive()...) }
}

// backUpByHand saves a snapshot, and over SSH moves it to a host.
func backUpByHand(s *site) {
	file := s.saveSnapshot()
	if s.via == overSSH {
		s.upload(file, s.work("archived.db"))
		s.must(os.Remove(file))
	}
}

// fetchBackup returns a local file with the snapshot of backUpByHand.
func (s *site) fetchBackup() string {
	if s.via == overSSH {
		s.download(s.work("archived.db"), s.work("snapshot.db"))
	}
	return s.work("snapshot.db")
}

// fromBackup gives a job a backup that has the probe key, which each side takes in its own way.
func fromBackup(j job) job {
	withProbe := func(take func(*site)) func(*site) {
		return func(s *site) {
			s.value = strconv.FormatInt(time.Now().UnixNano(), 10)
			s.etcdctl(s.voters, "put", probeKey, s.value)
			s.backedUp = s.revision()
			take(s)
		}
	}
	j.prepareByHand = withProbe(backUpByHand)
	j.prepareCommand = withProbe(func(s *site) { s.theseus(backup("take")(s)...) })
	return j
}

// loseProbe deletes the probe key and its history, so that only the backup has it.
func loseProbe(s *site) {
	s.etcdctl(s.voters, "del", probeKey)
	s.etcdctl(s.voters, "put", "after", "")
	s.etcdctl(s.voters, "compaction", "--physical", s.revision())
}

func (s *site) restoreBackup(flags ...string) {
	etcdutl := s.program(firstRelease, "etcdutl")
	s.run(append([]string{etcdutl, "snapshot", "restore", s.fetchBackup(), "--data-dir", s.work("restored")}, flags...)...)
}

const restoredDB = "restored/member/snap/db"

var backupJobs = []job{
	{
		name: "backup-take", readOnly: true, byHand: backUpByHand, command: backup("take"),
		verify: func(s *site) {
			if _, err := os.Stat(s.work("archive")); err == nil {
				s.theseus(backup("restore --file snapshot.db")(s)...)
			} else {
				s.fetchBackup()
			}
			holdsStore("snapshot.db")(s)
		},
	},
	fromBackup(job{
		name: "backup-verify", readOnly: true, command: backup("verify"),
		byHand: func(s *site) { // only a restore checks the checksum
			s.restoreBackup()
			s.run(s.program(firstRelease, "etcdutl"), "snapshot", "status", s.work(restoredDB))
		},
	}),
	fromBackup(job{
		name: "backup-restore", readOnly: true, command: backup("restore --data-dir restored"), verify: holdsStore(restoredDB),
		byHand: func(s *site) { s.restoreBackup(raiseRevision...) },
	}),
	fromBackup(job{
		name: "backup-get", readOnly: true, command: backup("get " + probeKey), verify: verifyPrinted,
		byHand: func(s *site) { s.printed = s.readSnapshot(s.fetchBackup(), "get", probeKey) },
	}),
	fromBackup(job{
		name: "backup-diff", readOnly: true, before: loseProbe, verify: verifyPrinted,
		command: func(s *site) []string {
			return backup("diff rev:" + s.backedUp + " rev:" + s.revision() + " --prefix " + probeKey)(s)
		},
		byHand: func(s *site) {
			s.printed = s.readSnapshot(s.fetchBackup(), "get", "--prefix", probeKey) + s.etcdctl(s.voters, "get", "--prefix", probeKey)
		},
	}),
	fromBackup(job{
		name: "backup-undelete", readOnly: true, before: loseProbe, verify: verifyProbe,
		command: func(s *site) []string { return backup("undelete " + probeKey + " --yes --revision " + s.backedUp)(s) },
		byHand: func(s *site) {
			value := s.readSnapshot(s.fetchBackup(), "get", "--print-value-only", probeKey)
			s.etcdctl(s.voters, "put", probeKey, strings.TrimSpace(value))
		},
	}),
}

var clusterJobs = []job{
	{name: "cluster-restart", command: words("cluster restart --yes"), byHand: func(s *site) { s.roll("true") }, verify: verifyRestarted},
	{
		name: "cluster-add", command: words("cluster add m4 --yes"), byHand: func(s *site) { s.join(s.spare) },
		before: func(s *site) {
			s.voters = append(s.voters, s.spare)
			s.define(s.spare, s.voters)
			s.writeInventory(s.voters)
		},
	},
	{
		name: "cluster-remove", command: words("cluster remove m3 --yes"), byHand: func(s *site) { s.leave(s.founders[2]) },
		before: func(s *site) { s.voters = s.voters[:2] },
	},
	{
		name: "cluster-replace", command: words("cluster replace m3 --yes"),
		byHand: func(s *site) { s.leave(s.voters[2]); s.join(s.voters[2]) },
		before: func(s *site) { s.value = s.id(s.voters[2]) },
		verify: func(s *site) {
			if s.id(s.voters[2]) == s.value {
				s.t.Errorf("m3 still has the ID %s", s.value)
			}
		},
	},
	fromBackup(job{
		name: "cluster-restore", rewinds: true, verify: verifyProbe,
		before: func(s *site) { s.etcdctl(s.voters, "del", probeKey) },
		command: func(s *site) []string {
			return append([]string{"cluster", "restore", "--revision", s.backedUp, "--yes"}, s.archive()...)
		},
		byHand: func(s *site) { s.restoreCluster(s.fetchBackup()) },
	}),
	{
		name: "cluster-recover", command: words("cluster recover --yes"),
		before: func(s *site) {
			s.each(s.voters[1:], func(m member) { s.on(m, stopScript+" && rm -r data") })
			s.awaitHTTP(s.voters[0], "/metrics", "etcd_server_has_leader 0")
		},
		byHand: func(s *site) { // as in etcd's guide, from the survivor's database
			s.stop(s.voters[0])
			s.download(s.voters[0].path("data/member/snap/db"), s.work("survivor.db"))
			s.restoreCluster(s.work("survivor.db"), "--skip-hash-check")
		},
	},
}

// likeEtcdutl is a job for which `theseus offline` takes etcdutl's arguments. Both work on a snapshot, which has also
// been restored to a directory.
func likeEtcdutl(name string, args func(*site) []string, verify func(*site)) job {
	prepare := func(s *site) {
		s.saveSnapshot()
		s.restoreBackup()
	}
	return job{
		name: "offline-" + name, readOnly: true, localOnly: true, prepareByHand: prepare, prepareCommand: prepare, verify: verify,
		byHand:  func(s *site) { s.printed = s.run(append([]string{s.program(lastRelease, "etcdutl")}, args(s)...)...) },
		command: func(s *site) []string { return append([]string{"offline"}, args(s)...) },
	}
}

// printsLikeEtcdutl is [likeEtcdutl] for a command that reads the snapshot, and must print what etcdutl does.
func printsLikeEtcdutl(name string, command ...string) job {
	args := func(s *site) []string { return append(command, s.work("snapshot.db")) }
	return likeEtcdutl(name, args, func(s *site) {
		s.value = s.run(append([]string{s.program(lastRelease, "etcdutl")}, args(s)...)...)
		verifyPrinted(s)
	})
}

var toolJobs = []job{
	{
		name: "ctl-snapshot-save", readOnly: true, localOnly: true, verify: holdsStore("snapshot.db"),
		byHand: func(s *site) { s.saveSnapshot() },
		command: func(s *site) []string {
			return []string{"ctl", "--endpoints", s.voters[1].clientURL(), "snapshot", "save", "snapshot.db"}
		},
	},
	likeEtcdutl("restore", func(s *site) []string {
		return []string{"snapshot", "restore", s.work("snapshot.db"), "--data-dir", s.work("again")}
	}, holdsStore("again/member/snap/db")),
	likeEtcdutl("defrag", func(s *site) []string { return []string{"defrag", "--data-dir", s.work("restored")} }, holdsStore(restoredDB)),
	printsLikeEtcdutl("status", "snapshot", "status"),
	printsLikeEtcdutl("hashkv", "hashkv"),
}
