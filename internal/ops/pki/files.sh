# Usage: OPERATION FILE SIZE OWNER, with SIZE bytes on standard input. See host.go.
set -eu
export LC_ALL=C
op=$1 file=$2 size=$3 owner=$4
[ ! -L "$file" ] || file=$(readlink -f -- "$file")
dir=$(dirname -- "$file")
input="$dir/.theseus-$$.input" new="$dir/.theseus-$$.new"
trap 'rm -f -- "$input" "$new"' EXIT

# A connection that ends early looks like the end of the input.
receive() {
	rm -f -- "$1"
	(umask 077 && cat >"$1")
	[ "$(wc -c <"$1")" -eq "$size" ] || { echo "the upload is incomplete" >&2; exit 1; }
}

activate() {
	if [ -e "$file" ]; then
		aside="$file.old-$(date -u +%Y%m%dT%H%M%SZ)"
		[ ! -e "$aside" ] || aside="$aside-$$"
		cp -p -- "$file" "$aside"
		flush "$aside"
	fi
	flush "$new"
	mv -f -- "$new" "$file"
	flush "$dir"
}

give() {
	chmod "$mode" "$1"
	[ -z "$owner" ] || chown -- "$owner" "$1"
}

# cp -p does not fail if it cannot keep the owner, and the member might then be unable to read the file.
owner_of() { ls -lnd -- "$1" | { read -r _ _ user group _ && echo "$user:$group"; }; }

case $op in
install | install-secret)
	mode=644
	[ "$op" = install ] || mode=600
	make_dirs "$dir"
	receive "$new"
	if [ -e "$file" ] && [ "$(cat -- "$new")" = "$(cat -- "$file")" ]; then
		give "$file"
		flush "$file" "$dir"
		exit 0
	fi
	[ "$op" = install ] || [ ! -e "$file" ] || exit 50
	give "$new"
	activate
	;;
writable)
	[ -f "$file" ] || { echo "it is not a regular file" >&2; exit 1; }
	[ -w "$dir" ] || { echo "$dir is read-only, or: Permission denied" >&2; exit 1; }
	user=$(id -u) owner=$(owner_of "$file")
	[ "$user" = 0 ] || [ "$user" = "${owner%:*}" ] || { echo "it has another owner: Permission denied" >&2; exit 1; }
	;;
replace)
	receive "$input"
	(umask 077 && cp -p -- "$file" "$new")
	[ "$(owner_of "$new")" = "$(owner_of "$file")" ] || chown -- "$(owner_of "$file")" "$new"
	sed -n '/-BEGIN .*PRIVATE KEY-/,/-END .*PRIVATE KEY-/p' "$file" >>"$input"
	[ "$(cat -- "$input")" != "$(cat -- "$file")" ] || exit 0
	if [ -w "$new" ]; then
		cat -- "$input" >"$new"
	else
		chmod u+w "$new"
		cat -- "$input" >"$new"
		chmod u-w "$new"
	fi
	activate
	;;
esac
