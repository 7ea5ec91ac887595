# Usage: check|remove OWN PLACE... Finds what needs each of the directories on standard input, and with "remove" deletes
# those that nothing needs. They are no arguments, so that no command line of this script names them. OWN has a line
# for each directory with the cluster's own records. Prints three NUL-terminated fields for each directory: a verdict,
# its path, and the reason. See programs.go.
# shellcheck disable=SC3013,SC2062 # dash, bash and BusyBox have -ef; the globs after grep are files
export LC_ALL=C
set -f
op=$1 own=$2
shift 2
dirs=$(cat)
nl='
'
IFS=$nl
need find grep sed tr readlink stat rm head awk
names=$(printf '%s\n' "$dirs" | sed 's|.*/||')

# Prints "F FILE" for each small text file that has one of the names, "L LINK" for each link whose target has one,
# "T LINK" for each link that leads somewhere, and the errors of the search. The first argument is the depth.
# It skips the layers of a container engine, which has the directory "l" among them.
search() {
	depth=$1 limit=
	shift
	! has timeout || limit="timeout${nl}60"
	# shellcheck disable=SC2016,SC2086 # the inner shells expand their own arguments
	$limit find -H "$@" -maxdepth "$depth" \( -name .cache -o -name .git -o -name node_modules -o -path '*/go/pkg' \
		-o -path /var/lib/containerd -o -path /var/lib/kubelet -o -path /var/lib/dpkg -o -name io.containerd.snapshotter.v1.overlayfs \
		-o -type d \( -name overlay -o -name overlay2 \) -exec sh -c '[ -d "$1/l" ]' sh {} \; \) -prune -o \
		-type l -exec sh -c 'n=$1; shift;
			for l; do [ ! -e "$l" ] || printf "T %s\n" "$l"; done
			ls -ld -- "$@" | sed -n "s/.* -> //p" | grep -qF -e "$n" || exit 0
			for l; do ! readlink -- "$l" | grep -qF -e "$n" || printf "L %s\n" "$l"; done' sh "$names" {} + -o \
		-type f -size +0 -size -256 ! -name '*.log' ! -name '*.out' ! -name log ! -name '*history' ! -name .viminfo ! -name '*~' \
		! -name '*.jsonl' ! -name plan.json ! -name '2*T*-plan.json' ! -name summary.json ! -name '2*T*-summary.json' ! -name '*.launch' \
		-exec sh -c 'n=$1; shift; grep -lIF -e "$n" -- "$@" | sed "s/^/F /"' sh "$names" {} + 2>&1
	[ $? -le 1 ] || echo "the search for launchers did not finish"
}

# Prints where the links on standard input lead, if a unit or a service may be at the other end.
targets() {
	sed -n 's/^T //p' | grep -E '^/etc/|/systemd/|/service/|/local/s?bin/|\.(service|sh)$' |
		grep -vE '^/etc/(ssl|pki|alternatives|fonts)/' |
		while IFS= read -r link; do
			target=$(readlink -f -- "$link") || continue
			case $target in /proc/* | /sys/* | /dev/* | /usr/share/*) ;; *) printf '%s\n' "$target" ;; esac
		done | awk '!seen[$0]++'
}

# Succeeds if the text on standard input names $dir. A directory of the same name elsewhere does not count.
names_it() {
	for word in $(tr " \t\"'=:,;(" '[\n*]' | grep -F -e "${dir##*/}" | sed 's/^[-@+!]*//'); do
		named=${word%%"${dir##*/}"*}${dir##*/}
		case $named in /*) [ ! -d "$named" ] || [ "$named" -ef "$dir" ] || continue ;; esac
		return 0
	done
	return 1
}

# Prints the lines of a file that could start a program. In notes and saved output, only a command or an assignment does.
active_lines() {
	case $1 in
	/etc/* | */systemd/* | */cron/* | *.sh | *.env | *.conf | *.ini | *.y*ml | *.toml | *.json | *.js | *.hcl | *.nomad | \
		*.service | *.program | */Makefile | */Procfile) ;;
	*) [ -x "$1" ] || [ "$(head -c 2 -- "$1")" = '#!' ] ||
		{ grep -E '^[[:space:]]*(["$./~]|(exec|nohup|setsid|sudo|env|cd|export) |[A-Za-z_0-9]+ *=)' -- "$1"; return; } ;;
	esac
	grep -vE '^[[:space:]]*#' -- "$1"
}

is_own() {
	for records in $own; do case $1 in "$records"/*) return 0 ;; esac; done
	return 1
}

launcher() {
	for line in $found; do
		file=${line#? }
		case $file in "$dir"/*) continue ;; esac
		case $line in
		'F '*) ! is_own "$file" && active_lines "$file" | names_it && echo "$file names it" && return ;;
		'L '*) readlink -f -- "$file" | names_it && echo "$file is a link to it" && return ;;
		esac
	done
}

process() (
	set +f
	for p in /proc/[0-9]*; do
		for program in "$dir"/*; do [ ! "$p/exe" -ef "$program" ] || { echo "process ${p#/proc/} runs it" && return; }; done
	done
	for file in $(printf '%s\n' "${dir##*/}" | grep -lsF -f - /proc/[0-9]*/cmdline /proc/[0-9]*/mountinfo); do
		# A shell may start it again, and a container may have mounted it. A search like this one names only its last part.
		p=${file%/*}
		tr '\0' '\n' <"$file" 2>/dev/null | grep -F -e "/${dir##*/}" | (set -f && names_it) &&
			echo "process ${p#/proc/} names it" && return
	done
)

# Prints why the directory may have something other than programs.
other_files() {
	find "$dir" ! -type d ! -type l ! -perm -100 ! -name '*.new' 2>&1 | head -n 1 | sed 's/$/ is not a program/'
}

# Succeeds if no other user but root could start a program in $dir.
is_private() {
	above=$dir
	while [ -n "$above" ]; do
		case $(stat -L -c '%u %A' -- "$above") in "$(id -u) d"?????-??-) return 0 ;; esac
		above=${above%/*}
	done
	return 1
}

# Prints the first failure of the search that matters.
failure() {
	errors=$(printf '%s\n' "$found" | grep -vE '^[FL] |^$|No such file or directory')
	if [ "$(id -u)" != 0 ] && is_private; then
		errors=$(printf '%s\n' "$errors" | awk '!/Permission denied/ || /\/systemd\/system|\/init\.d\//')
	fi
	printf '%s\n' "$errors" | head -n 1
}

places=$(for place; do [ ! -e "$place" ] || printf '%s\n' "$place"; done)
# shellcheck disable=SC2086 # one place a line
found=$(search 6 $places)
linked=$(printf '%s\n' "$found" | targets)
# shellcheck disable=SC2086 # as above
[ -z "$linked" ] || found=$found$nl$(search 1 $linked)
found=$(printf '%s\n' "$found" | grep -v '^T ')
for dir in $dirs; do
	verdict=needed why=$(launcher)
	[ -n "$why" ] || why=$(other_files)
	[ -n "$why" ] || why=$(process)
	[ -n "$why" ] || verdict=unknown why=$(failure)
	[ -n "$why" ] || verdict=unused
	if [ "$op $verdict" = "remove unused" ]; then
		verdict=removed why=$(rm -rf -- "$dir" 2>&1 | head -n 1)
		[ ! -e "$dir" ] || verdict=failed
	fi
	printf '%s\0' "$verdict" "$dir" "$why"
done
