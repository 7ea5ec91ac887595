# Defines how a program is run for a trial. See trial.go.

# Prints Go's name for the host's processor.
host_arch() {
	case $(uname -m) in
	x86_64) echo amd64 ;;
	aarch64) echo arm64 ;;
	arm*) echo arm ;;
	i?86) echo 386 ;;
	*) uname -m ;;
	esac
}

is_root() { case ${1%%:*} in 0 | root) ;; *) return 1 ;; esac }

has_setpriv() { setpriv --help 2>&1 | grep -q -e --reuid; }

# Prints the first file, directory or link through which a user other than root can change the program $1, or one that
# cannot be examined. A copy that mark_copy has marked counts too.
exposed_part() (
	case $1 in /*) rest=$1/ ;; *) rest=$PWD/$1/ ;; esac
	at='' closed=// links=0
	while [ -n "$rest" ]; do
		name=${rest%%/*} rest=${rest#*/}
		case $name in '' | .) continue ;; ..) at=${at%/*} && continue ;; esac
		part=$at/$name
		case $part in "$closed"/*) ;; *) # nobody else gets to what is below a closed directory
			case $(stat -c '%A %u' -- "$part" 2>/dev/null) in
			'drwx------ 0') closed=$part ;;
			l*' 0' | d????????[tT]' 0' | ?????-??-?' 0') ;;
			*) echo "$part" && exit ;;
			esac
			;;
		esac
		[ -L "$part" ] || { at=$part && continue; }
		links=$((links + 1))
		[ $links -le 40 ] || { echo "$part" && exit; }
		rest=$(readlink -- "$part")/$rest
		case $rest in /*) at= ;; esac
	done
	[ ! -k "$at" ] || echo "$at"
)

# Usage: ORIGINAL COPY. Root's copy of what another user could change is no safer than the original. It gets the sticky
# bit, which has no other meaning for a file.
mark_copy() { [ -z "$(exposed_part "$1")" ] || chmod +t -- "$2"; }

# Usage: USER[:GROUP] COMMAND... Replaces the shell by the command, without the login's variables. An empty USER is the login.
exec_as() {
	uid=${1%%:*} gid=
	case $1 in *:*) gid=${1#*:} ;; esac
	shift
	case $1 in *=*) set -- sh -c 'exec "$@"' sh "$@" ;; esac # env would take it for a variable
	set -- env -i "PATH=$PATH" "ETCD_UNSUPPORTED_ARCH=$ETCD_UNSUPPORTED_ARCH" "$@"
	if [ -z "$uid" ] || is_root "$uid"; then exec "$@"; fi
	if has_setpriv; then
		[ -n "$gid" ] || gid=$(id -g -- "$uid" 2>/dev/null) || gid=$uid
		groups=$(id -G -- "$uid" 2>/dev/null | tr ' ' ,)
		exec setpriv --reuid "$uid" --regid "$gid" --groups "${groups:-$gid}" "$@"
	fi
	name=$(awk -F: -v uid="$uid" '$3 == uid { print $1; exit }' /etc/passwd) # BusyBox has only su, which takes no number
	exec su -s /bin/sh -c 'exec "$@"' -- "${name:-$uid}" sh "$@"
}

# Usage: USER DIRECTORY PROGRAM ARGUMENT... Is exec_as in the directory, but returns if USER is root or may not execute
# the program.
exec_unprivileged() {
	if [ -z "$1" ] || is_root "$1" || ! (cd -- "$2" && exec_as "$1" test -x "$3") >/dev/null 2>&1; then return 0; fi
	cd -- "$2" || exit
	as=$1
	shift 2
	exec_as "$as" "$@"
}

# Usage: USER ARCH PROGRAM ARGUMENT... Runs the program in the place of the shell. USER is the member's, or empty for the
# program's owner. The ARCH "host" is that of the host.
#
# Root lets the member's user run it, or else the user nobody, who starts in its directory to get past closed ones above.
# Root itself is the last resort, and only if no other user can change the program.
exec_trial() {
	as=$1 ETCD_UNSUPPORTED_ARCH=$2 tried=$3
	shift 3
	[ "$ETCD_UNSUPPORTED_ARCH" != host ] || ETCD_UNSUPPORTED_ARCH=$(host_arch)
	[ "$(id -u)" = 0 ] || exec_as '' "$tried" "$@"
	case $tried in /*) ;; *) tried=$PWD/$tried ;; esac
	[ -n "$as" ] || as=$(stat -L -c %u:%g -- "$tried") || exit
	exec_unprivileged "$as" / "$tried" "$@"
	exposed=$(exposed_part "$tried")
	if [ -z "$exposed" ]; then
		if has_setpriv && said=$(cd -- "${tried%/*}/" && exec_as 65534:65534 timeout 30 "./${tried##*/}" "$@" 2>&1); then
			printf '%s\n' "$said"
			exit
		fi
		exec_as root "$tried" "$@"
	fi
	if is_root "$as"; then # the owners gain nothing: they can change the program anyway
		for other in 65534:65534 "$(stat -L -c %u -- "$tried")" "$(stat -c %u -- "$exposed")"; do
			exec_unprivileged "$other" "${tried%/*}/" "./${tried##*/}" "$@"
		done
		as=nobody
	fi
	echo "user ${as%%:*} cannot execute it, and root does not, because another user can change $exposed" >&2
	exit 47
}
