# The half of package hostdata that runs on the member's host.
# Arguments: OPERATION DATA-DIR WAL-DIR LABEL OWNER FINGERPRINT [BIRTH-RECORD...]
# WAL-DIR is empty unless it is separate.
set -eu
export LC_ALL=C LANG=C # uutils reads only LANG
umask 077
op=$1 data=$2 wal=$3 label=$4 owner=$5 examined=$6
shift 6
# Theseus refuses a directory that has no member and other names than those with a dot.
upload=$data/.theseus-upload-$label
stage=$data/.theseus-stage-$label
aside=$data/.theseus-aside-$label
logs=${wal:-$data/member/wal}
# Holds a copy of the link member/wal while member is away. It is as deep, so a relative link leads to the same place.
links=$data/.theseus-links
linked=

fail() { echo "$2" >&2; exit "$1"; }
there() { [ -e "$1" ] || [ -L "$1" ]; }

# A directory that may not be searched must not pass for an empty one.
visible() {
	existing "$1"
	[ -d "$d" ] || fail 1 "$d is not a directory"
	[ -x "$d" ] && { [ "$d" != "$1" ] || [ -r "$d" ]; } || fail 1 "$d: Permission denied"
}

# The script of a killed tool may still run, and this waits for it.
lock() {
	exec 9<"$data"
	flock 9
}

# Prints the descriptors of all visible processes that are open for writing on a WAL segment.
wal_writers() {
	ls -ln /proc/[0-9]*/fd/ 2>/dev/null | awk '/^\/proc\/.*:$/ { dir = substr($0, 1, length($0) - 1) }
		/^l.w.*\.wal$/ { for (i = 2; i < NF; i++) if ($i == "->") { print dir $(i - 1); break } }'
}

# A server holds locks on its database and its WAL, whoever has started it. flock does not see those
# of the WAL. /proc/locks shows them for every user, but on Btrfs under another device number.
stopped() {
	for db in "$data/member/snap/db" "$data/member/snap/db.etcd2"; do
		[ ! -f "$db" ] || flock -s -n 8 8<"$db" || fail 50 "a process has $db open"
	done
	set -- "${wal:-$data/member/wal}"/*.wal
	[ -f "$1" ] || return 0
	locks=$(cat /proc/locks 2>/dev/null) || locks=unknown
	ids=$(stat -L -c '%d:%i' "$@")
	for id in $ids; do
		case $locks in *":${id#*:} "* | unknown) ;; *) shift && continue ;; esac
		device=${id%:*}
		id=$(printf '%02x:%02x:%s' $((device >> 8 & 4095)) $((device & 255 | device >> 12 & 1048320)) "${id#*:}")
		case $locks in *" $id "*) fail 50 "a process has $1 open" ;; esac
		for fd in $(wal_writers); do [ ! "$fd" -ef "$1" ] || fail 50 "a process has $1 open"; done
		shift
	done
}

# Succeeds only if it is certain that no process has locked the database, or that none has locked the WAL.
# A member that starts waits for the lock that this takes for a moment.
idle() {
	db=$data/member/snap/db
	has flock && [ -f "$db" ] && [ -r "$db" ] || return 1
	set -- "$db".tmp* # a defragmentation closes the database before it renames this
	if [ ! -e "$1" ] && flock -s -n 8 8<"$db"; then return 0; fi
	set -- "$logs"/*.wal
	[ -f "$1" ] && [ ! -L "$1" ] || return 1
	# A lock on the directory shows whether /proc/locks covers its file system, and as which device.
	locks=$(flock -s -n "$logs/." cat /proc/locks) || return 1
	inode=$(stat -L -c %i "$logs") && inodes=$(stat -c %i "$@") || return 1
	devices=$(echo "$locks" | sed -n "s/.*FLOCK.*READ.* \([0-9a-f:]*\):$inode .*/\1/p")
	for device in $devices; do
		for inode in $inodes; do case $locks in *" $device:$inode "*) return 1 ;; esac; done
	done
	# The locks of another PID namespace may be hidden, and then that of the database is too.
	case $locks in *":$(stat -L -c %i "$db") "*) ;; *) flock -s -n 8 8<"$db" || return 1 ;; esac
	[ -n "$devices" ]
}

# Fails unless the files are those that the caller has examined.
unchanged() {
	sum=$(list | sha256sum)
	[ "${sum%% *}" = "$examined" ] || fail 52 "they were written to, or replaced"
}

# Sets d to the nearest directory at or above $1 that exists.
existing() {
	d=$1
	until [ -e "$d" ]; do d=${d%/*}; d=${d:-/}; done
}

# Prints the device and inode of a directory, or of its nearest parent with the rest of its path, and its df.
locate() {
	existing "$1"
	stat -L -c '%d %i' "$d"
	printf '%s\0' "${1#"$d"}"
	! has df || df -Pk "$d" 2>/dev/null || :
	printf '\0'
}

# A rename would carry a mount along, and the next boot would put it over the new data.
unmounted() {
	real=$(cd "$data" && pwd -P)/member
	if cut -d' ' -f5 /proc/self/mountinfo | sed 's/\\040/ /g; s|.*|:&/|' | grep -qF ":$real/"; then
		fail 1 "a file system is mounted at or below $real: mount it at the data directory, or at a separate --wal-dir"
	fi
}

# The rename of member out of the staged directory is the moment of activation.
activated() { [ -e "$aside/.activated" ] || { [ -d "$stage" ] && [ ! -e "$stage/member" ]; }; }

mark() {
	: >"$aside/$1"
	flush "$aside/$1" "$aside"
}

flush_tree() {
	for entry in "$1"/* "$1"/.[!.]*; do [ ! -e "$entry" ] || flush_tree "$entry"; done
	flush "$1"
}

make_dir() {
	[ ! -d "$1" ] || return 0
	make_dirs "${1%/*}/"
	mkdir -p "$1"
	flush "${1%/*}/"
}

# Creates a missing data directory for the member's user, who could not enter one of root's.
make_data() {
	[ ! -d "$data" ] || return 0
	make_dir "$data"
	[ -z "$owner" ] || [ "$(id -u)" != 0 ] || chown "$owner" "$data"
}

# Gives a directory to the owner of $2, if only root could write to it.
hand_over() {
	case $(stat -L -c '%u %A' "$1") in
	'0 '?????-??-?) [ "$(stat -c %u "$2")" = 0 ] || { chmod 700 "$1/" && chown "$(stat -c %u:%g "$2")" "$1/"; } ;;
	esac
}

# Writes its input to the new file $1, and syncs that every 8 MiB. One sync of gigabytes would hold up
# the WAL of a member that runs on this disk.
receive() {
	full=0
	while :; do
		said=$(dd bs=262144 count=32 iflag=fullblock conv=fsync,notrunc 2>&1 >>"$1") || unwritten "$said"
		full=$((full + 262144 * 32))
		[ "$(stat -c %s "$1")" = "$full" ] || return 0
	done
}

unwritten() {
	echo "$1" | sed '/^[0-9]/d' >&2 # dd's counts
	fail 1 "cannot write the upload: check the disk, then run the command again"
}

# The input is a line with the size of the database, the database, and a tar archive of all other files.
# The database is not in the archive, because tar writes it in blocks of 10 KiB.
unpack() {
	early="the upload ended early: run the command again"
	read -r size || fail 1 "$early"
	receive "$upload/db"
	[ "$(stat -c %s "$upload/db")" -gt "$size" ] || fail 1 "$early"
	{ dd bs=1 skip="$size" count=0 2>/dev/null && cat; } <"$upload/db" | tar -xof - -C "$upload"
	# tar takes a connection that ends between two files for the end of the archive.
	[ -e "$upload/complete" ] || fail 1 "$early"
	said=$(dd if=/dev/null of="$upload/db" bs=1 seek="$size" 2>&1) || unwritten "$said" # cuts off the archive
	if [ "$size" = 0 ]; then rm "$upload/db"; else mv "$upload/db" "$upload/member/snap/db"; fi
}

# Puts a whole copy of file $1 at $2, which may be on another file system.
place() {
	tmp=${2%/*}/.theseus.tmp
	rm -f "$tmp"
	{ ln "$1" "$tmp" 2>/dev/null || cp -p "$1" "$tmp"; } && flush "$tmp" && mv "$tmp" "$2" && flush "${2%/*}"
}

# Moves file $1 to $2, or to $2.N if another file is there.
keep() {
	[ -f "$1" ] || return 0
	to=$2 n=0
	while there "$to" && ! cmp -s "$1" "$to"; do n=$((n + 1)) to=$2.$n; done
	there "$to" || place "$1" "$to"
	flush "${to%/*}"
	rm "$1"
	flush "${1%/*}/"
}

# Prints the directory that the link $1 leads to. It fails unless there is one outside member.
link_target() {
	[ -L "$1" ] && target=$(cd -P "$1" 2>/dev/null && pwd -P) || return 1
	case $target/ in "$(cd "$data" && pwd -P)"/member/*) return 1 ;; esac
	printf '%s\n' "$target"
}

# Treats the target of the link member/wal as a separate WAL directory, so that the WAL stays on its disk.
follow_link() {
	[ -z "$wal" ] || return 0
	if link_target "$data/member/wal" >/dev/null; then
		make_dir "$links"
		rm -f "$links/wal"
		cp -P "$data/member/wal" "$links/wal"
		flush "$links"
	elif there "$data/member/wal" && [ ! -d "$aside" ]; then
		rm -rf "$links" # the member has since got a WAL elsewhere
	fi
	[ -L "$links/wal" ] || return 0
	wal=$(link_target "$links/wal") ||
		fail 1 "the WAL directory that $links/wal leads to is missing: mount its disk, or create it"
	linked=yes
}

# Data that is set aside gets the files in the place of the link, whose target is about to hold another WAL.
drop_link() { [ -z "$linked" ] || [ ! -L "$aside/member/wal" ] || rm "$aside/member/wal"; }

# Gives the link to the member directory $1.
put_link() {
	[ -n "$linked" ] && [ -d "$1" ] || return 0
	there "$1/wal" || cp -P "$links/wal" "$1/wal"
	flush "$1"
}

forget_link() { [ ! -L "$data/member/wal" ] || rm -rf "$links"; }

# Moves all data aside, and last the birth records that are given as arguments, because they keep a
# member without data from founding a cluster.
# Nothing is kept inside the WAL directory, which etcd removes when it bootstraps.
move_aside() {
	stopped
	unmounted
	# A member that had started since an interrupted move would have created its directory again.
	{ [ -d "$aside" ] && ! there "$data/member"; } || unchanged
	make_dir "$aside"
	# A full disk must not stop the move halfway, so whatever takes space comes first.
	if [ -n "$wal" ] && [ ! -e "$aside/.moved" ]; then
		make_dir "$aside/.wal"
		for f in "$wal"/*.wal "$wal"/*.broken "$wal"/[01].tmp; do
			[ ! -f "$f" ] || cmp -s "$f" "$aside/.wal/${f##*/}" || place "$f" "$aside/.wal/${f##*/}" ||
				{ rm -rf "$aside/.wal"; fail 1 "cannot copy $f to $aside: free some space there"; }
		done
	fi
	if there "$data/member"; then
		to=$aside/member n=0
		while there "$to"; do n=$((n + 1)) to=$aside/member.$n; done
		mv "$data/member" "$to"
	fi
	flush "$aside" "$data"
	drop_link
	if [ -n "$wal" ]; then
		for f in "$wal"/*.wal "$wal"/*.broken "$wal"/[01].tmp; do
			[ -f "$f" ] || continue
			# An interrupted activation has installed this one.
			if [ -e "$aside/.moved" ] && cmp -s "$f" "$stage/wal/${f##*/}"; then continue; fi
			make_dir "$aside/member"
			make_dir "$aside/member/wal"
			to=$aside/member/wal/${f##*/}
			there "$to" || [ ! -f "$aside/.wal/${f##*/}" ] || mv "$aside/.wal/${f##*/}" "$to"
			keep "$f" "$to"
		done
		rm -rf "$aside/.wal"
	fi
	for f in .theseus-fence.json .theseus-replace.json; do keep "$data/$f" "$aside/$f"; done
	[ "$op" != activate ] || keep "$data/.theseus-birth.json" "$aside/.theseus-birth.json"
	for f; do keep "$f" "$aside/birth"; done
	mark .moved
}

# Succeeds if the files are still those that copy_aside has copied.
copied() { [ -f "$aside/.copied" ] && [ "$(cat "$aside/.copied")" = "$(list | sha256sum)" ]; }

# Creates the directory $2 with the owner and the mode of $1, if that exists.
copy_dir() {
	[ -d "$1" ] || return 0
	mkdir "$2"
	[ "$(id -u)" != 0 ] || chown "$(stat -L -c %u:%g "$1")" "$2"
	chmod "$(stat -L -c %a "$1")" "$2"
}

# A hard link would not do, because a member changes its files in place.
copy_file() {
	[ -f "$1" ] || return 0
	cp -aL "$1" "$2"
	flush "$2"
	cmp -s "$1" "$2" || fail 1 "the copy of $1 differs from it: check the disk"
}

# Copies the data and the birth records that are given as arguments, in the layout of move_aside.
copy_aside() {
	[ ! -d "$aside" ] || [ -f "$aside/.copied" ] || fail 1 "$aside holds data that was moved there"
	rm -rf "$upload"
	trap 'rm -rf "$upload"' EXIT # half a copy must not fill the disk
	copy_dir "$data" "$upload"
	chmod 700 "$upload"
	if [ -d "$data/member" ]; then copy_dir "$data/member" "$upload/member"; else copy_dir "$logs" "$upload/member"; fi
	copy_dir "$data/member/snap" "$upload/member/snap"
	copy_dir "$logs" "$upload/member/wal"
	for f in "$data"/member/snap/*; do
		case ${f##*/} in tmp* | db.tmp* | db.corrupt-* | *.broken) continue ;; esac
		copy_file "$f" "$upload/member/snap/${f##*/}"
	done
	for f in "$logs"/*.wal; do copy_file "$f" "$upload/member/wal/${f##*/}"; done
	for f in "$data"/member/*; do copy_file "$f" "$upload/member/${f##*/}"; done
	for f in .theseus-fence.json .theseus-replace.json .theseus-birth.json; do copy_file "$data/$f" "$upload/$f"; done
	for f; do copy_file "$f" "$upload/birth"; done
	list | sha256sum >"$upload/.copied"
	stopped
	unchanged
	flush_tree "$upload"
	if [ -d "$aside" ]; then
		n=1
		while there "$aside.$n"; do n=$((n + 1)); done
		mv "$aside" "$aside.$n"
	fi
	mv "$upload" "$aside"
}

# The member itself has created its directory, which is better evidence than a user's name: the
# engine may map the users of its containers.
pick_owner() {
	if [ -d "$data/member" ] && [ "$(stat -L -c %u "$data/member")" != 0 ]; then
		owner=$(stat -L -c %u:%g "$data/member")
	elif [ -z "$owner" ] || [ "${owner%%:*}" = 0 ] || [ "${owner%%:*}" = root ]; then
		owner=$(stat -L -c %u:%g "$data")
		[ "$(id -u)" = 0 ] || owner=
	fi
	[ "${owner%%:*}" != "$(id -u)" ] && [ "${owner%%:*}" != "$(id -un 2>/dev/null)" ] || owner=
}

# The staged directory goes by a rename, so that half of one is never taken for staged or activated.
discard() {
	rm -rf "$upload"
	[ -d "$stage" ] || return 0
	if activated; then mark .activated; fi
	mv "$stage" "$upload"
	flush "$data"
	rm -rf "$upload"
}

# Removes the new data, and undoes move_aside. Its argument is where the birth record belongs.
revert() {
	stopped
	unmounted
	unchanged
	if [ ! -e "$aside/.moved" ] && there "$data/member" && there "$aside/member"; then
		fail 52 "the member has run since its data was moved to $aside"
	fi
	discard
	if [ -e "$aside/.moved" ]; then
		rm -f "$aside/.activated"
		flush "$aside"
		! there "$data/member" || mv "$data/member" "$upload"
		[ -z "$wal" ] || rm -f "$wal"/*.wal "$wal"/[01].tmp
		existing "${wal:-$data}"
		flush "$data" "$d"
		rm -rf "$upload" "$aside/.moved"
		flush "$aside"
	fi
	drop_link
	rm -rf "$aside/.wal" "$aside/.theseus.tmp" "$aside/member/wal/.theseus.tmp" "${wal:-$data}/.theseus.tmp"
	if [ -n "$wal" ] && [ -d "$aside/member/wal" ]; then
		for f in "$aside"/member/wal/*; do keep "$f" "$wal/${f##*/}"; done
		rmdir "$aside/member/wal"
	fi
	for f in .theseus-fence.json .theseus-replace.json .theseus-birth.json; do keep "$aside/$f" "$data/$f"; done
	if [ -n "$1" ] && { ! there "$1" || cmp -s "$1" "$aside/birth"; }; then keep "$aside/birth" "$1"; fi
	put_link "$aside/member"
	! there "$aside/member" || mv "$aside/member" "$data/member"
	rmdir "$aside" 2>/dev/null || mv "$aside" "$aside.$$" # it has what the member created in between
	flush "$data"
}

list() {
	set --
	for f in "$data"/member/snap/* "$logs"/*.wal; do
		case ${f##*/} in tmp* | db.tmp* | db.corrupt-* | *.broken) continue ;; esac
		[ ! -f "$f" ] || set -- "$@" "$f"
	done
	# One process for all files. It fails if the member has just removed one, and then each gets its own.
	[ $# = 0 ] || all=$(stat -L -c '%s %y;' "$@" 2>/dev/null) || all=
	for f; do
		case $f in "$data"/member/snap/*) kind=snap ;; *) kind=wal ;; esac
		about=${all%%;*} all=${all#*;?}
		[ -n "$about" ] || about=$(stat -L -c '%s %y' "$f") || { [ ! -e "$f" ] && continue; } || exit 1
		printf '%s\0' "$kind" "${f##*/}" "$about"
	done
	[ ! -e "$data/.theseus-fence.json" ] || printf '%s\0' fence - 0
}

for dir in "$data" "$data/member/snap" "${wal:-$data/member/wal}"; do visible "$dir"; done

case $op in
list) list ;;
list-stopped)
	stopped
	list
	;;
usage)
	read -r machine 2>/dev/null </proc/sys/kernel/random/boot_id || machine=$(uname -n)
	use=unknown
	if idle 2>/dev/null && idle 2>/dev/null; then use=idle; fi # twice, because locks come and go during a read
	link=
	[ -n "$wal" ] || link=$(link_target "$logs") || [ ! -L "$logs" ] || link=broken
	printf '%s\n%s\n%s\n%s\0' "$machine" "${missing_tools-}" "$use" "$link"
	locate "$data"
	locate "${wal:-$data/member/wal}"
	for f in "$data/.theseus-birth.json" "$@"; do
		[ ! -f "$f" ] || head -c 65536 "$f" 2>/dev/null | sed -n 's/^ *"revision": *\([0-9]*\).*/\1/p' || true
	done
	f=$data/member/theseus-history.json
	[ ! -f "$f" ] || head -c 65536 "$f" 2>/dev/null | sed -n '/^{[[:graph:]]*$/p' || true
	echo
	(cd "$data" && ls -1dt .theseus-aside-*/.moved .theseus-stage-*) 2>/dev/null || true
	printf '\0'
	list
	;;
progress)
	visible "$aside"
	visible "$stage"
	[ ! -d "$stage" ] || echo staged
	[ ! -d "$aside" ] || [ -f "$aside/.copied" ] || echo begun
	if copied; then echo copied; fi
	[ ! -e "$aside/.moved" ] || echo moved
	if activated; then echo staged activated; fi
	;;
stage)
	make_data
	lock
	if activated; then exec cat >/dev/null; fi
	unmounted
	discard
	mkdir "$upload"
	unpack
	pick_owner
	[ -z "$owner" ] || chown -R "$owner" "$upload"
	if [ -n "$wal" ] && [ -d "$upload/member/wal" ]; then mv "$upload/member/wal" "$upload/wal"; fi
	flush_tree "$upload"
	mv "$upload" "$stage"
	flush "$data"
	;;
move-aside)
	make_data
	lock
	[ ! -e "$aside/.moved" ] || exit 0
	stopped
	# No data follows, so the birth record stays. A member that saw its own removal has renamed it.
	for f in "$data/.theseus-birth.json" "$@"; do
		there "$f" || [ ! -f "$f.removed" ] || { mv "$f.removed" "$f" && flush "${f%/*}/"; }
	done
	follow_link
	move_aside
	;;
copy-aside)
	lock
	stopped
	unchanged
	copied || copy_aside "$@"
	flush "$data"
	;;
activate)
	[ -d "$data" ] || fail 51 "$stage does not exist"
	lock
	if ! activated; then
		[ -d "$stage" ] || fail 51 "$stage does not exist"
		follow_link
		move_aside "$@"
		if [ -n "$linked" ] && [ -d "$stage/member/wal" ] && [ ! -d "$stage/wal" ]; then
			mv "$stage/member/wal" "$stage/wal"
			flush "$stage"
		fi
		put_link "$stage/member"
		hand_over "$data" "$stage/member"
		if [ -n "$wal" ]; then
			make_dir "$wal"
			hand_over "$wal" "$stage/member"
			for f in "$stage"/wal/*; do
				[ ! -f "$f" ] || [ -e "$wal/${f##*/}" ] || place "$f" "$wal/${f##*/}"
			done
			flush "$wal"
		fi
		mv "$stage/member" "$data/member"
	fi
	flush "$data"
	forget_link
	discard
	;;
revert)
	[ -d "$data" ] || exit 0
	lock
	record=
	for record; do :; done
	if [ -d "$aside" ]; then
		follow_link
		revert "$record"
	else
		discard
	fi
	forget_link
	;;
discard)
	[ -d "$data" ] || exit 0
	lock
	discard
	;;
esac
