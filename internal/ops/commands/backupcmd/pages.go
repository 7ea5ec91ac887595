package backupcmd

const exitCodes = "0 complete   1 failure   2 usage error   3 incomplete, refused, or a problem   4 unknown"

const overview = `run keeps an archive up to date: a full backup at every interval, and every change in between.
restore and undelete bring back a past state. get, log and diff query the archive without a
restore: the value of a key at 03:12, or the time when a prefix was deleted.
'theseus backup install', like 'theseus cluster backup', sets up run as a service on a host.

An archive's LOCATION is a directory (dir:PATH, PATH or ssh://USER@HOST/PATH?sudo=yes) or a bucket
(s3://BUCKET/PREFIX?endpoint=URL&region=NAME&sse=AES256, gs://BUCKET/PREFIX or
azblob://CONTAINER/PREFIX). Credentials come from the same sources that the AWS, Google Cloud and
Azure tools use. With -f, the archive, the cluster's name, the encryption keys and the connection
come from an inventory, and flags override them.

To restore a cluster in place, use 'theseus cluster restore'. 'theseus backup restore' only writes data
directories. So does 'etcdutl snapshot restore PATH/ID.db', but without later changes and v2 keys.`

const overviewExample = `theseus backup run -f inventory.yaml
theseus backup log -f inventory.yaml --prefix /config/ --since 03:00
theseus backup undelete -f inventory.yaml /config/db
theseus cluster restore -f inventory.yaml --at 03:12
theseus backup restore --archive /var/backups/etcd --at 03:12 --data-dir /var/lib/etcd-new`

const whenHelp = `

WHEN is 03:12 or 03:12:30 (the most recent occurrence), 2026-12-19, 2026-12-19 03:12 UTC, RFC 3339,
10m or '2 days ago', @ and a Unix time, or now. The default time zone is this machine's. rev:N or a
plain number is a revision. A number with a leading zero, such as 0312, is refused.`

const sourcesHelp = `

No archive is needed: the running cluster has old values until its next compaction, and so has a
snapshot. A revision that the archive lacks is read from the cluster. Times need a continuous backup.`

const v2Help = `

A full backup also holds the v2 keys, if there are any, as ID.v2. They are compared with every
endpoint too. etcd does not list hidden v2 keys or return v2 passwords, so a backup from etcd has
only the hidden keys that --v2-hidden names, and no v2 users. v2 changes between full backups are
not archived: restore returns the v2 keys of the full backup that it starts from.`

var verbs = []verb{
	{
		use:   "run [-f FILE | --archive LOCATION --endpoints URL,...]",
		short: "take full backups and archive every change, until stopped",
		long: `Takes a full backup at every interval, as take does, and archives each change within a second. It
survives the loss of a member, and after a restart it resumes where the archive ends. Changes that
were compacted before it could read them are recorded as a gap. Without --cluster or an inventory,
the cluster's name in the archive is etcd.

It follows a cluster that changes: it reads the inventory, the certificates and the password file
again, and falls back on the addresses in the member list. With --listen-metrics-urls, /health
fails and gives the reason when it cannot archive. It reports an incomplete full backup, and goes on.

With --keep, it prunes at its start, after each full backup, and at least every six hours. Without
--keep, the policy in THESEUS_BACKUP_DEFAULT_KEEP applies, but only to an archive that was begun with
that variable set.

Changes to users and roles are archived too: at once from Theseus, and within about 30 seconds from
etcd 3.5 and later. With older etcd, only full backups have them.` + v2Help,
		example: `theseus backup run -f inventory.yaml
theseus backup run --archive /var/backups/etcd --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379
theseus backup run --archive s3://backups/etcd --identity backup.key --keep hourly=48,daily=30 \
  --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379 --listen-metrics-urls http://127.0.0.1:9107`,
		connects: true,
		groups:   []group{(*call).addRun, (*call).addEncrypt, (*call).addV2},
		run:      (*call).run,
	},
	{
		use:   "restore (-f FILE | --archive LOCATION) [--at WHEN | --revision N] --data-dir DIR",
		short: "recreate a past state as data directories or a snapshot file",
		long: `Recreates the state at a time or revision, by default the latest, as the data directory of one
member or of all members of a new cluster. It does not change the running cluster: to restore that
in place, use 'theseus cluster restore'.

The revision jumps to one that is taken from the clock, and all earlier ones are compacted, so that
watchers and caches start again. Members that are restored one by one must agree on it: without
--bump-revision, the command then refuses, and prints a value for all of them.

If the archive cannot give the state that you ask for, the command refuses, and names an earlier
one. If the backup itself lacks something, it writes the result, and exits with 3.` + whenHelp,
		example: "theseus backup restore --archive /var/backups/etcd --at 03:12 --data-dir /var/lib/etcd-new",
		groups:  []group{(*call).addAt, (*call).addID, (*call).addRestore},
		run:     (*call).restore,
	},
	{
		use:   "undelete (KEY | --prefix PREFIX | --all) [--at WHEN | --revision N | --since WHEN]",
		short: "write deleted keys back to the running cluster",
		long: `Finds the last deletion of a key or under a prefix, and writes the values back. With a time or
revision, it writes the keys back as they were then. Other keys stay unchanged.

If other keys under the prefix were deleted shortly before, as by a loop, it writes only those of
the last deletion, and exits with 3. --since selects the first deletion to undo.` + sourcesHelp + whenHelp,
		example: `theseus backup undelete -f inventory.yaml /config/db
theseus backup undelete --endpoints http://10.0.0.1:2379 --prefix /config/ --dry-run
theseus backup undelete -f inventory.yaml --prefix /config/ --snapshot nightly.db
theseus backup undelete --archive /var/backups/etcd --prefix /config/ --at 03:12 --endpoints http://10.0.0.1:2379`,
		maxArgs:  1,
		connects: true,
		groups:   []group{(*call).addAt, (*call).addPrefix, (*call).addSources, (*call).addEncrypt, (*call).addUndelete},
		changes:  true,
		run:      (*call).undelete,
	},
	{
		use:   "get KEY [--at WHEN | --revision N]",
		short: "print the value that a key had",
		long: `Reads one key, by default in the archive's latest state. Without an archive, the default is its last
value, even if it was deleted.` + sourcesHelp + whenHelp,
		example: "theseus backup get /config/db --archive /var/backups/etcd --at 03:12\n" +
			"theseus backup get /registry/deployments/shop/web -f prod.yaml --manifest | kubectl create -f -",
		minArgs: 1,
		maxArgs: 1,
		groups:  []group{(*call).addAt, (*call).addSources, (*call).addDecode, (*call).addManifest},
		run:     (*call).get,
	},
	{
		use:     "log (-f FILE | --archive LOCATION) [--since WHEN] [--until WHEN]",
		short:   "list the archived changes",
		long:    "Lists the puts and deletes with their revisions and times, and any gaps." + whenHelp,
		example: "theseus backup log --archive /var/backups/etcd --prefix /config/ --since 03:00",
		groups:  []group{(*call).addLog, (*call).addPrefix},
		run:     (*call).log,
	},
	{
		use:   "diff [WHEN [WHEN]] [--prefix PREFIX]",
		short: "compare two past states",
		long: `Prints the keys that differ between two states, with their old and new values. The second state
defaults to now. Without either, it prints what the last deletion removed.` + sourcesHelp + whenHelp,
		example: "theseus backup diff 03:00 now --archive /var/backups/etcd --prefix /config/",
		maxArgs: 2,
		groups:  []group{(*call).addPrefix, (*call).addSources, (*call).addDecode},
		run:     (*call).diff,
	},
	{
		use:   "take [-f FILE | --archive LOCATION --cluster NAME --endpoints URL,...]",
		short: "take one verified full backup",
		long: `Downloads a snapshot from a member that has every acknowledged write, a follower if possible, and
tries the next if that one fails. It checks the checksum, restores the snapshot to a temporary
store, and compares that store's hash with every endpoint's hash at the same revision. etcd before
3.3 reports no hash, so all keys are compared instead. It works with etcd 2.3 to 3.7 and Theseus.

A snapshot that matches becomes a backup: ID.db and its manifest ID.json. One that does not match is
kept as ID.db.unproven, in place of the previous such file. Nothing in the archive is
overwritten, and only prune and a retention policy remove backups.

It stores the backup, and exits with 3, if no quorum has confirmed it, if the v2 keys may not be
read, if the cluster was started empty or restored by hand since an earlier backup, or if the name in
the archive belongs to another cluster. It exits with 4 if it cannot ask for v2 keys, or cannot read
the earlier backups. It refuses a copy that was restored on other hosts while the original runs.` + v2Help,
		example: `theseus backup take -f inventory.yaml
theseus backup take admin@node1 --archive /var/backups/etcd
theseus backup take --archive dir:/var/backups/etcd --cluster prod \
  --endpoints https://10.0.0.2:2379,https://10.0.0.1:2379,https://10.0.0.3:2379 --cacert ca.crt`,
		connects: true,
		groups:   []group{(*call).addTake, (*call).addEncrypt, (*call).addV2},
		run:      (*call).take,
	},
	{
		use:         "list (-f FILE | --archive LOCATION)",
		short:       "list the full backups",
		long:        "Lists the full backups of every cluster in the archive, how far their changes reach, and any gaps.",
		example:     "theseus backup list --archive /var/backups/etcd",
		allClusters: true,
		run:         (*call).list,
	},
	{
		use:   "verify (-f FILE | --archive LOCATION) [--id ID | --all]",
		short: "check that a backup and its changes can be restored",
		long: `Restores a backup again and reads the changes after it. If they lead to a newer backup, it replays
them and compares the result with that backup. The default is the newest backup of the inventory's
cluster, or without an inventory the newest in the archive.

It exits with 3 if an intact backup was taken without a quorum, lacks v2 keys, or follows a break in
the history that nobody has accepted.`,
		example: "theseus backup verify --archive dir:/var/backups/etcd",
		groups:  []group{(*call).addVerify, (*call).addID},
		run:     (*call).verify,
	},
	{
		use:   "prune (-f FILE | --archive LOCATION) (--keep POLICY | --damaged | --id ID)",
		short: "remove old backups and changes",
		long: `Removes what --keep does not cover. hourly=48,daily=30,changes=7d keeps the newest full backup of
each of the last 48 hours and 30 days that have one (weekly= and monthly= work the same way, in UTC),
and everything needed to restore any state of the last 7 days. It never removes the newest backup,
the last verified backup, or objects that the store has locked. changes= must be at least 1h.

A backup that failed verification does not count toward the policy. --damaged removes such backups,
if there is a newer good one. Before it removes anything, prune reads the backups that take its place.

If the cluster was started empty or restored by hand, the last state before that stays until --id
names its full backup.`,
		example: "theseus backup prune --archive /var/backups/etcd --keep hourly=48,daily=30,changes=7d --dry-run",
		groups:  []group{(*call).addPrune, (*call).addID},
		run:     (*call).prune,
	},
}
