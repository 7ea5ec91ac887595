# Usage: PID PROGRAM USER[:GROUP] DATA WAL TLSFILE... Any argument may be empty. Prints one fact a line; see files.go.
pid=$1 program=$2 user=$3 data=$4 wal=$5
shift 5
export LC_ALL=C

# nearest prints the path, or the closest directory above it that exists.
nearest() {
	at=$1
	until [ -e "$at" ]; do at=$(dirname -- "$at"); done
	printf '%s\n' "$at"
}

# visible succeeds if a path that seems to be absent is not just hidden from this login.
visible() {
	at=$(nearest "$1")
	[ ! -d "$at" ] || { [ -x "$at" ] && [ -r "$at" ]; }
}

describe() {
	use=$1
	shift
	stat -L -c "file $use %u %g %f %U %n" -- "$@" 2>/dev/null
}

# used succeeds if a database has been a member's. An etcd that fails to join leaves one of about 16 MiB that
# lists no members. One of over 32 MiB, or one that cannot be read, counts as used.
used() {
	[ -s "$1" ] || return 1
	[ -n "$(find -L "$1" -size +65536 2>/dev/null)" ] || grep -qsF peerURLs "$1" || [ $? != 1 ]
}

# detached succeeds if the process has WAL segments open, and none of them is at its path.
detached() {
	# shellcheck disable=SC2012 # one process for all descriptors
	ls -l "/proc/$pid/fd/" | sed -n 's/.* \([0-9]*\) -> \(.*\.wal\)\( (deleted)\)*$/\1 \2/p' | {
		found=1
		while read -r fd file; do
			fd=/proc/$pid/fd/$fd
			[ -e "$fd" ] && [ ! "$fd" -ef "/proc/$pid/root$file" ] && [ ! "$fd" -ef "$file" ] || exit 1
			found=0
		done
		exit $found
	}
}

# volumes prints the mount point, the source, the options and the unit of each file system that the host is set to mount.
volumes() {
	awk '$1 !~ /^#/ && $2 ~ /^\/./ { sub(/\/+$/, "", $2); gsub(/\\040/, " ", $2); print $2 "\t" $1 "\t" $4 }' /etc/fstab
	for unit in /etc/systemd/system/*.mount; do
		[ ! -f "$unit" ] || printf '%s\t%s\tdefaults\t%s\n' "$(sed -n 's/^Where=//p' "$unit")" "$(sed -n 's/^What=//p' "$unit")" "${unit##*/}"
	done
}

resolved() { readlink -m -- "$1" || readlink -f -- "$1" || printf '%s\n' "$1"; }

unmounted() {
	volumes | while IFS='	' read -r mount source options unit; do
		real=$(resolved "$mount")
		: "${places:=:$(resolved "$data")/member/snap/:$(resolved "$wal")/}"
		case $places in *":$real/"*) ;; *) continue ;; esac
		cut -d' ' -f2 /proc/mounts | sed 's/\\040/ /g' | grep -qxF -- "$real" ||
			printf 'unmounted %s\t%s\t%s\t%s\n' "$mount" "$source" "$options" "$unit"
	done
}

if read -r line 2>/dev/null <"/proc/$pid/stat" && read -r up _ </proc/uptime; then echo "process $up $line"; fi
echo "hostname $(uname -n)"
[ ! -f "$program" ] || [ -x "$program" ] || [ "$(id -u)" != 0 ] || echo notexecutable
case $program in /*) [ -x "$program" ] || { [ -e "$program" ] && [ "$(id -u)" != 0 ]; } || ! visible "$program" ||
	echo noprogram ;; esac
if [ "$(head -c 4 -- "$program" | tail -c 3)" = ELF ]; then
	echo "binary $(uname -m)"
	[ "$(readlink "/proc/$pid/exe")" != "$program (deleted)" ] || echo "replaced /proc/$pid/exe"
fi 2>/dev/null
awk '/32 host/ { print "address " last } { last = $2 }' /proc/net/fib_trie 2>/dev/null
sed 's/ .*//; s/..../&:/g; s/:$//; s/^/address /' /proc/net/if_inet6 2>/dev/null

if [ -n "$user" ]; then
	name=${user%%:*} group=${user#*:}
	echo "user $(id -u -- "$name" || echo "$name") $(id -G -- "$name") $group $(getent group "$group" | cut -d: -f3)"
fi 2>/dev/null
describe tls "$@"
[ -n "$data" ] || exit 0

unmounted 2>/dev/null
if detached 2>/dev/null; then echo detached; fi
describe data "$data" "$data/member" "$data/member/snap" "$data/member/snap/db"
set -- "$wal"/*.wal
describe wal "$wal" "$@"
if ! visible "$wal"; then
	echo hidden
	exit 0
fi
if [ ! -e "$1" ]; then
	set -- "$data"/member/wal/*.wal
	if [ -e "$1" ]; then echo straywal; else echo nodata; fi
	[ -e "$1" ] || ! used "$data/member/snap/db" || echo onlydatabase
fi
# shellcheck disable=SC2012 # only ls sorts by time
echo "swaps $(cd "$data" 2>/dev/null && ls -1dt .theseus-aside-*/.moved .theseus-stage-* 2>/dev/null | tr '\n' ' ')"
for dir in "$data/member/snap" "$wal"; do
	dir=$(nearest "$dir")
	mount=$(df -Pk -- "$dir" | sed -n '2s/.*[%-] \(\/.*\)/\1/p')
	mode=$(awk -v at="$mount" '$2 == at { mode = substr($4, 1, 2) } END { print mode }' /proc/mounts)
	echo "disk $(stat -f -c '%S %a %b %d %c' -- "$dir") ${mode:-rw} $mount"
done
