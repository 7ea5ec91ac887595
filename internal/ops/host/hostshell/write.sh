# Usage: FILE SIZE, with SIZE bytes on standard input.
set -eu
export LC_ALL=C
umask 022
dir=$(dirname -- "$1")
# systemd and the kubelet ignore a name that begins with a dot.
new=$dir/.${1##*/}.new
trap 'rm -f -- "$new"' EXIT

fail() { echo "$1" >&2; exit 1; }

in_place=false
make_dirs "$dir"
rm -f -- "$new"
if [ -e "$1" ]; then
	# cp -a also copies the ACL, the SELinux label and other extended attributes, but does not fail if it cannot keep the owner.
	cp -aL -- "$1" "$new"
	owner=$(stat -L -c %u:%g -- "$1")
	[ "$(stat -c %u:%g -- "$new")" = "$owner" ] || chown -- "$owner" "$new" 2>/dev/null || in_place=true
	chmod u+w "$new"
fi
cat >"$new"
# A connection that ends early looks like the end of the input.
[ "$(wc -c <"$new")" -eq "$2" ] || fail "the upload is incomplete"
[ ! -e "$1" ] || chmod "$(stat -L -c %a -- "$1")" "$new"
flush "$new"
if $in_place; then
	[ -w "$1" ] || fail "Permission denied: it belongs to $owner: log in as root, or set host.sudo"
	# This write is not atomic, so the complete copy stays until it has succeeded.
	trap - EXIT
	{ flush "$dir" && cat -- "$new" >"$1" && flush "$1"; } || fail "it may be incomplete: copy $new over it"
	rm -- "$new"
else
	mv -f -- "$new" "$1"
fi
flush "$dir"
