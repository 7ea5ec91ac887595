#!/usr/bin/env bash
# Shows that the packages in build/dist can be made again: builds this commit in a clone
# elsewhere, for another user's umask and time zone and with empty caches of Go, and compares
# every file. It takes some minutes.
#
#	twice.sh [TARGET]...     (as build.sh was called)
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
if [ -n "$(git -C "$root" status --porcelain --untracked-files=no)" ]; then
	echo "twice: the second build uses a clone: commit or stash your changes first" >&2
	exit 1
fi
tmp=$(mktemp -d)
trap 'chmod -R u+w "$tmp"; rm -rf "$tmp"' EXIT
modules=$(cd "$root" && go env GOMODCACHE GOPROXY | paste -sd' ')
(
	umask 077
	export TZ=Asia/Kathmandu GOCACHE=$tmp/cache GOMODCACHE=$tmp/modules GOFLAGS=
	export GOPROXY="file://${modules% *}/cache/download,${modules#* }"
	git clone -q "$root" "$tmp/a clone"
	"$tmp/a clone/packaging/build.sh" "$@"
)
diff -r "$root/build/dist" "$tmp/a clone/build/dist"
echo "twice: all $(find "$root/build/dist" -type f | wc -l) files are identical"
