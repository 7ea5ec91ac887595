# Looks for what starts a member, and changes nothing.
#
#	PID UNIT NAMES DIRECTORY...
#
# PID and UNIT may be empty. Each line of the output is a word and a value; see readLauncher.
pid=$1 unit=$2 names=$3
pattern=$names'|(^|[;&[:space:]])(\.|source) ' # a script that is close to the member may have all in a sourced file
shift 3
words() { tr '\0' '\n' <"$1"; } 2>/dev/null

# matching WORD LIMIT ARGUMENT...: the small files that find selects with those arguments, and that match the pattern,
# each after x if it is executable. Links are resolved, so that each file has one name.
matching() {
	word=$1 most=$2
	shift 2
	find "$@" -type f -size -128 ! -name '.*' ! -name '*~' ! -name '*.bak' ! -name '*.orig' ! -name '*.old' \
		! -name '*.rpm*' ! -name '*.dpkg-*' ! -name '*.log' ! -name '*.out' ! -name '*.md' ! -name '*.txt' ! -name '*.json*' \
		! -name '*theseus*' -exec grep -lE -- "$pattern" {} + 2>/dev/null | head -n "$most" |
		while IFS= read -r found; do
			mode=-
			[ ! -x "$found" ] || mode=x
			printf '%s %s %s\n' "$word" $mode "$(readlink -f -- "$found")"
		done
}

# list WORD PATH...: those at or in the paths.
list() {
	word=$1
	shift
	matching "$word" 50 -L "$@" -maxdepth 1
}

# scripts DIRECTORY...: the scripts up to three levels below them.
scripts() {
	matching other 300 -H "$@" -xdev -maxdepth 3 -mindepth 1 \
		\( -name '.*' -o -name '*theseus-*' -o -path /var/lib/dpkg \) -prune -o \( -perm -100 -o -name '*.sh' \)
}

[ -z "$pid" ] || words "/proc/$pid/environ" |
	sed -n 's/^SUPERVISOR_GROUP_NAME=/group /p; s/^SUPERVISOR_PROCESS_NAME=/process /p; s/^PATH=/path /p'

for depth in 1 2 3 4 5 6; do
	pid=$(sed -n 's/^PPid:[^0-9]*//p' "/proc/$pid/status" 2>/dev/null)
	[ "${pid:-0}" != 0 ] || break
	[ $depth != 1 ] || echo "parent $(readlink "/proc/$pid/exe")"
	dir=$(readlink "/proc/$pid/cwd") supervisor='' previous=''
	words "/proc/$pid/cmdline" | head -n 20 | while IFS= read -r arg; do
		case $arg in /*) file=$arg ;; *) file=$dir/${arg#./} ;; esac
		[ "${arg##*/}" != supervisord ] || supervisor=yes
		if [ -f "$file" ]; then
			list own "$file"
			[ "$supervisor$previous" != yes-c ] || { echo "config $file" && list other "${file%/*}"/*.d; }
		fi
		previous=$arg
	done
	! grep -qsE 'supervisord|sshd' "/proc/$pid/cmdline" || break
done

if [ -n "$unit" ] && has systemctl; then
	# A generator, such as Quadlet, writes its units anew at each daemon-reload, from the file in SourcePath.
	properties=SourcePath,FragmentPath,DropInPaths,EnvironmentFiles,ExecStart
	for file in $(systemctl show -p $properties -- "$unit" | tr '=' ' '); do
		case $file in
		/run/systemd/generator*) ;;
		/*.container) list own "$file" "$file.d" ;;
		/*) [ ! -f "$file" ] || list own "$file" ;;
		esac
	done
fi
for near; do list near "$near"; done # one by one, so that a crowded directory does not use up the limit
for file in $(grep -lsE -- "$names" /etc/default/* /etc/sysconfig/*); do list other "/etc/init.d/${file##*/}"; done
pattern=$names
list other /etc/init.d /etc/rc.d/init.d /usr/local/bin /usr/local/sbin /root /home/*
for near; do # with its neighbors, unless anyone may write there
	shift
	if [ -n "${near%/*}" ] && [ ! -k "${near%/*}" ]; then near=${near%/*}; fi
	[ "$near" = / ] || [ -k "$near" ] || [ "$near" = "${last-}" ] || set -- "$@" "$near"
	last=$near
done
scripts "$@" /opt /srv /usr/local /etc /root /home
pattern=$names'|^@reboot' # the rest may name only the start script
list other /etc/crontab /etc/cron.d /var/spool/cron /var/spool/cron/crontabs
pattern=.
list other /etc/supervisor /etc/supervisor/conf.d /etc/supervisord.conf /etc/supervisord.d /etc/monit/conf.d \
	/etc/monit.d /etc/rc.local /etc/rc.d/rc.local
