# Usage: obstacle FILE [DIRECTORY...], foresee FILE PID, users FILE OWN PATH..., or replace FILE SOURCE USER ARCH. The
# directories hold copies, two levels down. foresee is obstacle as it will be once the process PID has ended and its
# program has been kept. trial.sh and filecaps.sh come before this script.
# shellcheck disable=SC3013 # dash, bash and BusyBox have -ef
set -eu
export LC_ALL=C
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
umask 022
op=$1 file=$2
shift 2
ending=

same() {
	[ -f "$1" ] && [ -f "$2" ] || return 1
	if has cmp; then cmp -s -- "$1" "$2"; else sum=$(sha256sum <"$1") && [ "$sum" = "$(sha256sum <"$2")" ]; fi
}

# Where /bin is a link to /usr/bin, a package may list either name.
packaged() {
	for name in "$file" "$real" "${real#/usr}" "/usr$real"; do
		[ "$name" -ef "$file" ] || continue
		if has dpkg-query && dpkg-query -S "$name"; then return 0; fi
		if has rpm && rpm -qf "$name"; then return 0; fi
		if has apk && apk info -W "$name"; then return 0; fi
		if has pacman && pacman -Qo "$name"; then return 0; fi
	done >/dev/null 2>&1
	return 1
}

in_use() {
	for exe in /proc/[0-9]*/exe; do [ "$exe" = "/proc/$ending/exe" ] || [ ! "$exe" -ef "$file" ] || return 0; done
	return 1
}

has_copy() {
	for dir; do
		for copy in "$dir"/*/*; do ! same "$copy" "$file" || return 0; done
	done
	return 1
}

# The directory counts under both of its names. That of a link's target does not, because the target stays.
versioned() {
	printf '%s/\n' "${file%/*}" "$(readlink -f -- "${file%/*}")" |
		grep -qE '[0-9]\.[0-9]|[/_-]v[23]([_-]?[0-9]+)*[/_-]|etcd[_-]?[23]([_-]?[0-9]+)+[/_-]'
}

obstacle() {
	[ -e "$file" ] || [ ! -L "$file" ] || { echo "is a broken link" && return; }
	[ -e "$file" ] || return 0
	real=$(readlink -f -- "$file")
	if versioned; then
		echo "has a version in its path"
	elif packaged; then
		echo "belongs to a package"
	elif [ "$(head -c 4 -- "$file" | tail -c 3)" != ELF ]; then
		echo "is a script"
	elif [ ! -w "${file%/*}" ] || { [ "$(id -u)" != 0 ] && [ "$(id -u)" != "$(stat -c %u -- "$file")" ]; }; then
		echo "cannot be written"
	elif [ "$(id -u)" != 0 ] && [ -n "$(capabilities_of "$file")" ]; then
		echo "has file capabilities, which only root can set"
	elif in_use; then
		echo "is run by another process"
	elif [ -z "$ending" ] && ! has_copy "$@"; then
		echo "has no copy for a rollback"
	fi
}

# Succeeds for what may not be read. A broken link, or one that masks a unit, starts nothing.
unreadable() {
	[ ! -r "$1" ] || return 1
	[ -e "$1" ] || stat -L -- "$1" 2>&1 | grep -q 'Permission denied'
}

# Usage: users OWN PATH... Prints the files at or below the paths that name the program, also through a link, and those
# that cannot be read. It prints "? FILE" for each that mentions etcd, and so may find it in the PATH or compute its path.
# It follows links, such as those of "systemctl link". OWN is the name of the member's unit, whose aliases do not count.
users() {
	own=$1
	shift
	find -L "$@" 2>/dev/null | while IFS= read -r user; do ! unreadable "$user" || echo "$user"; done
	find -L "$@" -type f -exec grep -lsI etcd -- {} + 2>/dev/null | while IFS= read -r user; do
		case $user in *.service) for dir; do [ ! "$user" -ef "$dir/$own" ] || continue 2; done ;; esac
		grep -vE '^[[:space:]]*([#;]|Condition|Assert)' -- "$user" | tr " \t\"'=" '[\n*]' | sed -n 's/^[-@+!:]*\(\/.*\/etcd\)$/\1/p' |
			while IFS= read -r name; do
				if [ "$name" = "$file" ] || [ "$name" -ef "$file" ]; then echo "$user" && break; fi
			done
		echo "? $user"
	done
}

# A link gives way to a plain file, and its target stays as it is. The link is kept beside that file, and comes back
# when its target is the wanted program again.
replace() {
	! same "$file" "$1" || return 0
	link=${file%/*}/.${file##*/}.theseus-link
	if [ -L "$link" ] && same "$link" "$1"; then
		mv -f -- "$link" "$file"
		flush "${file%/*}"
		return
	fi
	make_dirs "${file%/*}"
	new=${file%/*}/.${file##*/}.new
	trap 'rm -f -- "$new"' EXIT
	rm -f -- "$new"
	mode=755
	if [ -e "$file" ]; then
		mode=$(stat -L -c %a -- "$file")
		cp -aL -- "$file" "$new" # with its label and other extended attributes
		chmod u+w "$new"
	fi
	cat -- "$1" >"$new"
	chmod "$mode" "$new"
	copy_capabilities "$1" "$new"
	copy_capabilities "$file" "$new"
	same "$new" "$1" || { echo "the copy differs" >&2 && exit 1; }
	(exec_trial "$2" "$3" "$new" --version) >/dev/null
	flush "$new"
	[ ! -L "$file" ] || ln -sfn -- "$(readlink -- "$file")" "$link"
	mv -f -- "$new" "$file"
	flush "${file%/*}"
}

case $op in
obstacle) obstacle "$@" ;;
foresee) ending=$1 && obstacle ;;
users) users "$@" ;;
replace) replace "$@" ;;
esac
