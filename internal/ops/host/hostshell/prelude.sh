# Precedes every script, after a line that sets host_tools. See script.go.
missing_tools=
for host_tool in ${host_tools:?}; do
	command -v "$host_tool" >/dev/null && continue
	missing_tools="$missing_tools $host_tool"
	# The signal ends the script even from a condition, a pipeline or a command substitution.
	eval "$host_tool() { kill -USR1 $$; exit 127; }"
	trap 'exit 127' USR1
done
[ -z "$missing_tools" ] || echo "missing tools:$missing_tools" >&2

has() {
	case "$missing_tools " in *" $1 "*) return 1 ;; esac
	command -v "$1" >/dev/null
}

need() { for host_tool; do has "$host_tool" || exit 127; done; }

make_dirs() {
	[ -d "$1" ] || { make_dirs "$(dirname -- "$1")" && (umask 022 && mkdir -p -- "$1") && flush "$1/.."; }
}

# Without -d, the sync of uutils flushes every disk and hides write errors. That is the last resort, for
# a sync without the option, a directory that may not be read, or a file system without fdatasync.
flush() {
	flush_error=$(LC_ALL=C LANG=C sync -d -- "$@" 2>&1) && return
	case $flush_error in
	*' option'* | *'Permission denied' | *'Invalid argument') sync ;;
	*) echo "$flush_error" >&2 && return 1 ;;
	esac
}
