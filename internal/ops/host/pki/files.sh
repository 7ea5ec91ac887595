# Usage: OPERATION FILE SIZE OWNER [KEY-FILE LABEL], with SIZE bytes on standard input. See host.go.
set -eu
export LC_ALL=C
op=$1 file=$2 size=$3 owner=$4
[ ! -L "$file" ] || file=$(readlink -f -- "$file")
dir=$(dirname -- "$file")
input="$dir/.theseus-$$.input" new="$dir/.theseus-$$.new"
new_key=
trap 'rm -f -- "$input" "$new" "$new_key"' EXIT

# A connection that ends early looks like the end of the input.
receive() {
	rm -f -- "$1"
	(umask 077 && cat >"$1")
	[ "$(wc -c <"$1")" -eq "$size" ] || { echo "the upload is incomplete" >&2; exit 1; }
}

# The argument, if any, is a key file that $new_key replaces at the same time.
activate() {
	if [ -e "$file" ]; then
		aside="$file.old-$(date -u +%Y%m%dT%H%M%SZ)"
		[ ! -e "$aside" ] || aside="$aside-$$"
		cp -aL -- "$file" "$aside"
		flush "$aside"
	fi
	flush "$new"
	trap '' HUP PIPE
	[ $# = 0 ] || mv -f -- "$new_key" "$1"
	mv -f -- "$new" "$file"
	flush "$dir"
}

give() {
	chmod "$mode" "$1"
	[ -z "$owner" ] || chown -- "$owner" "$1"
}

# cp does not fail if it cannot keep the owner, and the member might then be unable to read the file.
owner_of() { ls -lnd -- "$1" | { read -r _ _ user group _ && echo "$user:$group"; }; }

keys_in() { sed -n '/-BEGIN .*PRIVATE KEY-/,/-END .*PRIVATE KEY-/p' "$1"; }

# stage FILE COPY writes standard input to COPY, with the owner and the mode of FILE.
stage() {
	(umask 077 && cp -aL -- "$1" "$2")
	[ "$(owner_of "$2")" = "$(owner_of "$1")" ] || chown -- "$(owner_of "$1")" "$2"
	if [ -w "$2" ]; then
		cat >"$2"
	else
		chmod u+w "$2"
		cat >"$2"
		chmod u-w "$2"
	fi
}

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
	keys_in "$file" >>"$input"
	[ "$(cat -- "$input")" != "$(cat -- "$file")" ] || exit 0
	stage "$file" "$new" <"$input"
	activate
	;;
replace-pair)
	key=$(readlink -f -- "$5")
	kept=$key.old-$6 new_key=${key%/*}/.theseus-$$.key
	receive "$input"
	if [ ! -e "$kept" ]; then
		(umask 077 && cp -aL -- "$key" "$new_key")
		flush "$new_key"
		mv -- "$new_key" "$kept"
	fi
	grep -q 'PRIVATE KEY-' "$input" || keys_in "$kept" >>"$input"
	if [ "$key" -ef "$file" ]; then
		stage "$file" "$new" <"$input"
		activate
		exit
	fi
	keys_in "$input" | stage "$key" "$new_key"
	sed '/-BEGIN .*PRIVATE KEY-/,$d' "$input" | stage "$file" "$new"
	flush "$new_key"
	activate "$key"
	flush "${key%/*}"
	;;
esac
