# Usage: USER PROGRAM NAME READY LINES DATA WAL LOG... Runs the script on standard input as USER, until it ends or prints
# READY. This shell is the first process of new mount, network and PID namespaces, so nothing outlasts it. See isolate.go.
user=$1 program=$2 name=$3 ready=$4 lines=$5 data=$6 wal=$7
shift 7
export LC_ALL=C ETCD_UNSUPPORTED_ARCH=
top=/sys/trial
untried() { echo "untried $1" && exit 0; }
fails() { echo "exited 1" && echo "$1" && exit 0; }
as_member() (cd / && exec_as "$user" "$@")

[ $$ = 1 ] && mount -n --make-rprivate / 2>/dev/null || untried "the host does not allow private mounts"
! is_root "$user" || { exposed=$(exposed_part "$program") && [ -z "$exposed" ]; } ||
	untried "it runs as root, and another user can change $exposed"
as_member true 2>/dev/null || untried "no process can be started as user $user"
awk '$1 == "MemAvailable:" && $2 < 512 * 1024 { exit 1 }' /proc/meminfo || untried "the host has too little free memory"
[ "$(head -c 4 -- "$program" | tail -c 3)" = ELF ] || fails "exec $program: exec format error"

# The trial writes elsewhere, so test here whether the member could write its own files.
for file in "$data" "$@"; do
	[ ! -e "$file" ] || as_member test -w "$file" || fails "open $file: permission denied"
done
for file; do
	[ -d "${file%/*}/" ] || fails "open $file: no such file or directory"
	[ -e "$file" ] || as_member test -w "${file%/*}/" || fails "open $file: permission denied"
done

# Whatever the program takes for its data, it cannot open a real file for writing.
awk '$3 !~ /^(proc|sysfs|cgroup2?|devpts|nsfs|autofs|mqueue|binfmt_misc)$/ && $2 !~ /^\/(proc|sys)\// && $4 ~ /^rw/ { print $2 }' \
	/proc/self/mounts | while read -r point; do
	point=$(printf %b "$(printf %s "$point" | sed 's/\\\([0-7]\)/\\0\1/g')")
	mount -n -o remount,bind,ro -- "$point" 2>/dev/null || [ ! -w "$point" ] || exit 1
done || untried "a file system cannot be made read-only"
for dir in "$wal" "$data/member"; do
	[ ! -d "$dir" ] || mount -n -t tmpfs -o ro,size=4k hidden "$dir" || untried "$dir cannot be hidden"
done 2>/dev/null
for file; do
	[ ! -f "$file" ] || mount -n --bind /dev/null "$file" || untried "$file cannot be hidden"
done 2>/dev/null
[ ! -d /run/systemd/journal ] || mount -n -t tmpfs -o ro,size=4k hidden /run/systemd/journal || untried "the journal cannot be hidden"

umask 022
mount -n -t tmpfs -o size=320m,mode=755 trial /sys && mkdir -p $top/own && cat >$top/own/run && chmod 700 $top/own &&
	chown -R "$user" $top/own && ln -s "$program" "$top/$name" || untried "no scratch directory can be mounted"
ip link set lo up 2>/dev/null # without ip, the program can still listen on most kernels

{
	as_member sh $top/own/run >$top/output 2>&1 </dev/null
	echo $? >$top/status
} 2>/dev/null &
left=60 settling=
while [ ! -s $top/status ] && [ $left -gt 0 ]; do
	# A member loads its certificates for clients only after it has reported that it is ready.
	if [ -z "$settling" ] && grep -qsF "$ready" $top/output; then settling=yes left=3; fi
	left=$((left - 1))
	sleep 0.1 2>/dev/null || { sleep 1 && left=$((left - 9)); }
done
if [ -s $top/status ]; then echo "exited $(cat $top/status)"; else echo running; fi
head -n "$lines" $top/output | cut -c 1-4000
