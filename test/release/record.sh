#!/usr/bin/env bash
# Records what a release stores, as test/release/testdata/VERSION.tar.gz. See README.md.
#
#   test/release/record.sh VERSION THESEUS ETCD NEWER
#
# THESEUS is the binary of that release, ETCD a binary of etcd 3.5, and NEWER one of etcd 3.6.
set -euo pipefail
# Launch records have the members' environment, and reports the name of the machine. This script runs from its text,
# because an upgrade would take its file for the members' launcher.
if [ -z "${RECORDING-}" ]; then
	exec unshare --uts --cgroup env -i RECORDING="$(cd "$(dirname "$0")" && pwd)/testdata/$1.tar.gz" \
		PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp/theseus-release-home THESEUS_OBSERVE=0 bash -c "$(cat "$0")" record "$@"
fi
out=$RECORDING
unset RECORDING
hostname recorder
mkdir -p "$HOME"
work=$(mktemp -d /tmp/release.XXXXXX)
cp "$2" "$work/theseus"
cp "$3" "$work/etcd"
cp "$4" "$work/newer"
cd "$work"
# shellcheck disable=SC2046 # several process IDs
trap 'kill -9 $(cat "$work"/*.pid 2>/dev/null) 2>/dev/null || true; rm -rf "$work" "$HOME"' EXIT

retry() {
	for _ in $(seq 300); do
		"$@" >/dev/null 2>&1 && return
		sleep 0.2
	done
	"$@"
}
stop() {
	kill "$(cat "$1.pid")"
	wait "$(cat "$1.pid")" || true
	rm "$1.pid"
}
crash() {
	for name in "$@"; do
		kill -9 "$(cat "$name.pid")"
		rm "$name.pid"
	done
	sleep 1 # until their ports and directories are free
}
url=http://127.0.91.9:2379
ctl() { ./theseus ctl --endpoints $url "$@"; }
serve() {
	./theseus serve --name m --data-dir data --snapshot-count 5 --listen-client-urls $url --advertise-client-urls $url \
		--listen-peer-urls http://127.0.91.9:2380 --initial-advertise-peer-urls http://127.0.91.9:2380 "$@" 2>>serve.log &
	echo $! >serve.pid
	retry ctl endpoint health
}

# A data directory and an archive of it. The comments give the revisions.
serve
ctl put compacted 1 # 2
ctl put a 1         # 3
ctl put a 2         # 4
ctl del compacted   # 5
ctl compaction 3
lease=$(ctl lease grant 86400 | cut -d' ' -f2)
ctl put leased yes --lease "$lease" # 6
ctl role add reader
ctl role grant-permission reader read a
ctl user add alice:secret
ctl user grant-role alice reader
mkdir archive
if ./theseus backup --help | grep -q 'backup run'; then # since 0.2.0
	./theseus backup run --archive dir:archive --cluster c --endpoints $url &
	echo $! >backup.pid
	retry sh -c 'ls archive/*.json'
	ctl put b 1 # 7, only in a segment
	retry ./theseus backup get b --archive dir:archive --revision 7
	if ./theseus backup log --help 2>&1 | grep -q -- --with-auth; then # since 0.3.0
		ctl role add writer # this user and role are only in a segment
		ctl role grant-permission writer write b
		ctl user add bob:archived
		ctl user grant-role bob writer
		sleep 5 # longer than --backup-lag
		retry sh -c './theseus backup log --archive dir:archive --with-auth | grep -q bob'
	fi
	stop backup
else
	./theseus backup take --archive dir:archive --cluster c --endpoints $url
	ctl put b 1 # 7
fi
stop serve
serve
ctl put c 1 # 8; the member is killed, so the next start recovers from the WAL
ctl endpoint hashkv -w json >hashkv.json
kill -9 "$(cat serve.pid)"
wait "$(cat serve.pid)" || true
rm serve.pid

# member NAME ADDRESS PROGRAM... sets command, and prints the member's entry for an inventory.
member() {
	command=("${@:3}" --name "$1" --data-dir "$work/$1" --initial-cluster "$cluster" --listen-client-urls "http://$2:2379"
		--advertise-client-urls "http://$2:2379" --listen-peer-urls "http://$2:2380" --initial-advertise-peer-urls "http://$2:2380")
	echo "  - {name: $1, endpoint: \"http://$2:2379\", host: {kind: process, dir: $work, pidFile: $work/$1.pid, command: [$(printf '"%s",' "${command[@]}")]}}"
}
start() {
	member "$@"
	("${command[@]}" >"$1.log" 2>&1 & echo $! >"$1.pid")
}

# The journal of an upgrade of three etcd members to this release.
cluster=s1=http://127.0.91.1:2380,s2=http://127.0.91.2:2380,s3=http://127.0.91.3:2380
mkdir upgrade-backups
printf 'cluster: c\nstate: journal\nbackup: {archive: "dir:%s/upgrade-backups"}\ntarget: {binary: %s/theseus}\nlimits: {stall: 30s}\nmembers:\n' "$work" "$work" >upgrade.yaml
for i in 1 2 3; do
	start "s$i" "127.0.91.$i" "$work/etcd" >>upgrade.yaml
done
retry ./theseus upgrade check
./theseus upgrade apply --yes
./theseus upgrade status -o json >status.json

recorded=(data data.birth archive journal hashkv.json status.json)

# A backup of another cluster under the same name, and a pinned upgrade with the program that it kept.
new_keys=()
if ./theseus cluster --help 2>&1 | grep -q retire; then # since 0.5.0
	new_keys=(--new-keys)
	./theseus backup take --archive dir:archive --cluster c --endpoints http://127.0.91.1:2379 || [ $? = 3 ] # incomplete since 0.9.0
	pinned=/tmp/theseus-release-pinned
	mkdir -p $pinned/backups
	cp theseus etcd $pinned
	ln -s $pinned/p1.pid pinned.pid
	cd $pinned
	cluster=p1=http://127.0.91.21:2380
	printf 'cluster: pinned\nbackup: {archive: "dir:%s/backups"}\ntarget: {binary: %s/theseus}\nlimits: {stall: 30s}\nmembers:\n' $pinned $pinned >upgrade.yaml
	work=$pinned start p1 127.0.91.21 $pinned/etcd >>upgrade.yaml
	retry ./theseus upgrade check
	./theseus upgrade apply --yes
	./theseus ctl -f upgrade.yaml put pinned 1
	kill -9 "$(head -1 p1.pid)"
	rm -f theseus etcd p1.pid ./*.log
	truncate -s 0 p1.pid.theseus-kept/*/etcd # the test fills it again
	cd "$work"
	mv $pinned pinned
	recorded+=(pinned)
fi

# A mixed cluster, with its rules record and an unfinished 'cluster add'. The new member cannot start.
if ./theseus cluster --help >/dev/null 2>&1; then # since 0.3.0
	cluster=m1=http://127.0.91.11:2380,m2=http://127.0.91.12:2380,m3=http://127.0.91.13:2380
	{
		printf 'cluster: mixed\nstate: mixed\nlimits: {stall: 10s}\nmembers:\n'
		start m1 127.0.91.11 "$work/theseus" serve
		start m2 127.0.91.12 "$work/theseus" serve
		start m3 127.0.91.13 "$work/etcd"
		cluster+=,m4=http://127.0.91.14:2380
		member m4 127.0.91.14 "$work/theseus" serve --rate-limits-file absent.yaml
	} >mixed.yaml
	retry ./theseus ctl --endpoints http://127.0.91.11:2379 endpoint health --cluster
	./theseus ctl --endpoints http://127.0.91.11:2379 put mixed 1
	sleep 6 # etcd refuses a new member until the others have been connected for 5 s
	if ./theseus cluster add m4 -f mixed.yaml --yes; then exit 1; fi
	grep -q newID mixed/cluster/journal.jsonl
	./theseus cluster add m4 -f mixed.yaml --dry-run -o json >add.json
	curl -sfi http://127.0.91.11:2380/version | sed -n 's/^X-Theseus-Rules: \(.*\)\r/\1/p' >rules.txt
	kill -9 "$(cat m1.pid)" "$(cat m2.pid)" "$(cat m3.pid)"
	recorded+=(m[1-4] m[1-4].birth mixed add.json rules.txt)
fi

# A created cluster with a CA rotation half done, and the journal and lock of a restart that was killed.
if ./theseus cluster --help 2>&1 | grep -q create; then # since 0.4.0
	created=/tmp/theseus-release-created
	mkdir $created
	cp theseus $created
	ln -s $created/data-local/m1/pid created.pid
	cd $created
	export THESEUS_INVENTORY=cluster.yaml
	./theseus cluster create --local 1 --port 9179 -f cluster.yaml --yes
	./theseus ctl put created 1
	./theseus cluster tls renew --valid-for 86400h --yes
	./theseus cluster tls rotate-ca client "${new_keys[@]}" --valid-for 86400h --yes
	./theseus cluster restart --set snapshot-count=777 --yes &
	until grep -q '"done".*stop' upgrade-local/cluster/journal.jsonl; do kill -0 $!; done
	kill -9 $!
	wait $! || true
	if grep -q '"intent".*start' upgrade-local/cluster/journal.jsonl; then exit 1; fi # killed too late
	find /dev/shm -name 'theseus-*.lock' -lname "*$created*" -printf '%p %l\n' -delete >"$work/lock.txt"
	rm -f theseus data-local/m1/{log,pid}
	cd "$work"
	mv $created created
	recorded+=(created lock.txt)
fi

# A restored member's history record, and an archive with an index, a status report and a damage record.
if ./theseus --help 2>&1 | grep -q '^ *migrate '; then # since 0.6.0
	mkdir -p history/archive
	./theseus backup restore --archive dir:archive --data-dir history/data --name m \
		--initial-cluster m=http://127.0.91.9:2380
	cd history
	ln -s ../theseus .
	ln -s history/serve.pid history/backup.pid ..
	serve
	backup=(--archive dir:archive --cluster c --endpoints "$url")
	./theseus backup run "${backup[@]}" --keep daily=36500 &
	echo $! >backup.pid
	retry sh -c 'ls archive/*.json archive/c.status/*.json'
	stop backup
	for i in $(seq 9); do
		ctl put n "$i"
		sleep 1 # the names sort by the second
		./theseus backup take "${backup[@]}"
	done
	stop serve
	snapshots=(archive/*.db)
	printf damage | dd of="${snapshots[-1]}" bs=1 seek=9000 conv=notrunc
	if ./theseus backup verify --archive dir:archive; then exit 1; fi
	ls archive/index/* archive/damage/* data/member/theseus-history.json
	rm theseus serve.log
	cd "$work"
	recorded+=(history)
fi

if ./theseus backup undelete --help 2>&1 | grep -q -- --saved; then # since 0.7.0
	mkdir -p emptied/archive
	cd emptied
	ln -s ../theseus .
	ln -sf emptied/serve.pid ..

	# Two backups of a member that lost its data in between. Revision and key count rise, so only the keys tell.
	backup=(--archive dir:archive --cluster c --endpoints "$url")
	serve
	for key in old1 old2 old3; do ctl put $key 1; done
	./theseus backup take "${backup[@]}"
	stop serve
	rm -r data data.birth
	serve --auth-token-ttl 311040000 # 3,600 days
	for key in new1 new2 new3 new4; do ctl put $key "value of $key"; done
	sleep 1 # the names sort by the second
	./theseus backup take "${backup[@]}" || [ $? = 3 ] # incomplete since 0.9.0
	grep -q '"endings"' archive/*.json

	# The saved value of a key whose history is then compacted.
	ctl del new1 # 6
	mkdir state
	TMPDIR=$PWD/state XDG_STATE_HOME=$PWD/state ./theseus backup undelete new1 --endpoints $url --dry-run
	mv "$(find state -name '*undelete-*.json.gz')" saved.json.gz
	rm -r state
	ctl put new2 2 # 7
	ctl compaction 7

	# A login, and the token file that keeps it.
	ctl user add root:secret
	ctl user grant-role root root
	ctl auth enable
	curl -sf $url/v3/auth/authenticate -d '{"name":"root","password":"secret"}' >login.json
	stop serve
	ls data/member/theseus-tokens.json
	rm theseus serve.log
	cd "$work"

	# Two members that kept their quorum when the third, an etcd, was forced and called them removed.
	cluster=o1=http://127.0.91.31:2380,o2=http://127.0.91.32:2380,o3=http://127.0.91.33:2380
	url=http://127.0.91.31:2379
	start o1 127.0.91.31 "$work/theseus" serve
	start o2 127.0.91.32 "$work/theseus" serve
	start o3 127.0.91.33 "$work/etcd"
	retry ctl endpoint health --cluster
	ctl put shared 1
	crash o1 o2 o3
	start o1 127.0.91.31 "$work/theseus" serve
	start o2 127.0.91.32 "$work/theseus" serve
	retry ctl endpoint health
	ctl put later 1
	start o3 127.0.91.33 "$work/etcd" --force-new-cluster
	retry grep -q overruled_member_ids o1/member/theseus-history.json
	retry grep -q overruled_member_ids o2/member/theseus-history.json
	url=http://127.0.91.33:2379
	retry ctl put forced 1 # makes it log that both removals are committed
	crash o1 o2 o3
	recorded+=(emptied o[1-3] o[12].birth)
fi

# site NAME enters a new directory, which has etcd 3.5 and 3.6 and the start of an inventory.
site() {
	dir=/tmp/theseus-release-$1
	mkdir -p "$dir"/{backups,bin,3.5,3.6}
	cp etcd "$dir/3.5/etcd"
	cp newer "$dir/3.6/etcd"
	ln -s "$dir/3.5/etcd" "$dir/bin/etcd"
	for i in 1 2 3; do ln -s "$dir/r$i.pid" "$1$i.pid"; done
	cd "$dir"
	printf 'cluster: %s\nbackup: {archive: "dir:%s/backups"}\nlimits: {stall: 30s}\nmembers:\n' "$1" "$dir" >upgrade.yaml
}
# upgraded NAME ADDRESS takes one member with a v2 key from etcd 3.5 to 3.6, on a new site.
upgraded() {
	site "$1"
	cluster=r1=http://$2:2380
	work=$dir start r1 "$2" "$dir/bin/etcd" --enable-v2=true --snapshot-count=100 >>upgrade.yaml
	retry curl -sf -X PUT "http://$2:2379/v2/keys/old" -d value=v2
	"$work/theseus" upgrade -f upgrade.yaml --to "$dir/3.6/etcd" --remove-v2-keys --yes
	"$work/theseus" ctl -f upgrade.yaml put "$1" 1
}
# keep NAME moves that directory into the recording. The test fills the programs again, as programs.txt says.
keep() {
	for pid in r?.pid; do [ ! -s "$pid" ] || kill -9 "$(head -1 "$pid")" || true; done
	sleep 1 # until they have ended
	rm -f r?.pid ./*.log
	find . -type f -perm -u+x -size +1M | sort | while read -r program; do
		if cmp -s "$program" "$work/etcd"; then echo "$program 3.5"; else echo "$program 3.6"; fi
	done >programs.txt
	cut -d' ' -f1 programs.txt | xargs truncate -s 0
	cd "$work"
	mv "/tmp/theseus-release-$1" "$1"
	recorded+=("$1")
}
# interrupt NAME KIND LATER kills the background command at its first record of that kind. It fails if the journal
# then matches the pattern LATER.
interrupt() {
	until grep -qs "\"kind\":\"$2\"" "upgrade-$1/journal.jsonl"; do kill -0 $!; done
	kill -9 $!
	wait $! || true
	if grep -q "$3" "upgrade-$1/journal.jsonl"; then exit 1; fi
	find /dev/shm -name 'theseus-*.lock' -lname "*theseus-release-$1*" -delete
}

if ./theseus upgrade --help 2>&1 | grep -q -- --remove-v2-keys; then # since 0.8.0
	unset THESEUS_INVENTORY

	# A finished upgrade to etcd: the route record, the saved v2 keys, wanted.json and the link that finish replaced.
	upgraded routed 127.0.91.41
	"$work/theseus" upgrade finish --yes
	ls r1.pid.theseus-kept/{route.json,v2-keys-*.json} upgrade-routed/wanted.json bin/.etcd.theseus-link
	keep routed

	# A rollback through a snapshot that was killed once it had staged the rebuilt data.
	upgraded staged 127.0.91.42
	"$work/theseus" upgrade rollback --via snapshot --yes &
	interrupt staged staged '"intent".*start-all'
	keep staged

	# A downgrade that has reached 3.4.
	mkdir -p lowered
	cd lowered
	ln -s ../theseus .
	ln -sf lowered/serve.pid ..
	url=http://127.0.91.9:2379
	serve
	ctl downgrade enable 3.4
	retry sh -c "curl -sf $url/version | grep -q 'etcdcluster.:.3.4'"
	ctl put lowered 1
	stop serve
	grep -q theseus-target data/member/snap/db
	rm theseus serve.log
	cd "$work"

	# The marks of a break, where a member was restored by hand, and of the history before it, which was given up.
	mkdir -p breaks/archive
	cd breaks
	ln -s ../theseus .
	ln -sf breaks/serve.pid ..
	backup=(--archive dir:archive --cluster c --endpoints "$url")
	serve
	for key in a b c; do ctl put $key 1; done
	ctl snapshot save early.db
	for key in d e; do ctl put $key 1; done
	./theseus backup take "${backup[@]}"
	stop serve
	rm -r data data.birth
	./theseus offline snapshot restore early.db --data-dir data --name m --initial-cluster m=http://127.0.91.9:2380 \
		--initial-advertise-peer-urls http://127.0.91.9:2380
	serve
	for key in f g; do
		ctl put $key 1
		sleep 2 # a mark has whole seconds
		./theseus backup take "${backup[@]}" || [ $? = 3 ] # incomplete since 0.9.0
	done
	stop serve
	manifests=(archive/*.json)
	cp "${manifests[0]}" last.json
	cp "${manifests[1]}" next.json
	./theseus backup prune --archive dir:archive --keep daily=1
	./theseus backup prune --archive dir:archive --id "$(basename "${manifests[0]}" .json)"
	ls archive/c.breaks/*.released # since 0.9.0, the manifests have this break, so it needs no mark "began"
	rm -r theseus serve.log early.db data data.birth
	cd "$work"
	recorded+=(lowered breaks)
fi

if ./theseus upgrade clean --help 2>&1 | grep -q 'upgrade clean'; then # since 0.9.0
	# An upgrade that has edited a configuration file: the edit record, the launch record and the report.
	site edited
	url=http://127.0.91.43:2379
	cat >etcd.yml <<-END
		name:   r1 # aligned
		data-dir: $dir/r1
		enable-v2:   false # 3.6 lacks this
		listen-client-urls: $url
		advertise-client-urls: $url
		listen-peer-urls: http://127.0.91.43:2380
	END
	cp etcd.yml original.yml
	echo "  - {name: r1, endpoint: \"$url\", host: {kind: process, dir: $dir, pidFile: $dir/r1.pid, command: [$dir/bin/etcd, --config-file, $dir/etcd.yml]}}" >>upgrade.yaml
	(RECORDED=yes "$dir/bin/etcd" --config-file "$dir/etcd.yml" >r1.log 2>&1 & echo $! >r1.pid)
	retry "$work/theseus" ctl -f upgrade.yaml put edited 1
	"$work/theseus" upgrade -f upgrade.yaml --to "$dir/3.6/etcd" --no-rehearsal --yes
	ls r1.pid.launch r1.pid.theseus-kept/edits.json upgrade-edited/reports/*.json
	if cmp -s etcd.yml original.yml; then exit 1; fi
	keep edited

	# The repair of a member that got etcd 3.6 by hand. It was killed once it had copied the data aside.
	site repaired
	cluster=r1=http://127.0.91.44:2380
	work=$dir start r1 127.0.91.44 "$dir/bin/etcd" --enable-v2=false >>upgrade.yaml
	retry "$work/theseus" ctl -f upgrade.yaml put repaired 1
	crash r1
	ln -sf "$dir/3.6/etcd" bin/etcd
	"$work/theseus" upgrade -f upgrade.yaml --to "$dir/3.5/etcd" --yes &
	interrupt repaired copies '"intent".*start-all'
	ls r1/.theseus-aside-*-copy/.copied
	keep repaired

	# A put-back that was killed just after its first member had crashed on etcd 3.6.
	site crashed
	cluster=r1=http://127.0.91.45:2380,r2=http://127.0.91.46:2380,r3=http://127.0.91.47:2380
	for i in 1 2 3; do work=$dir start "r$i" "127.0.91.$((44 + i))" "$dir/bin/etcd" >>upgrade.yaml; done
	retry "$work/theseus" ctl -f upgrade.yaml put crashed 1
	retry "$work/theseus" upgrade -f upgrade.yaml --to "$dir/3.6/etcd" --dry-run
	"$work/theseus" upgrade -f upgrade.yaml --to "$dir/3.6/etcd" --no-rehearsal --observe 5m --yes &
	until grep -qs '"kind":"serving"' upgrade-crashed/journal.jsonl; do kill -0 $!; sleep 0.2; done
	sleep 5 # until the member is being watched
	for pid in r?.pid; do
		if cmp -s "/proc/$(head -1 "$pid")/exe" 3.6/etcd; then kill -9 "$(head -1 "$pid")"; fi
	done
	interrupt crashed crashed put-back-end
	keep crashed
fi

tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -c "${recorded[@]}" | gzip -9n >"$out"
