#!/usr/bin/env bash
# Shows that the packages in build/dist can be made again: builds this commit in a clone
# elsewhere, for another user's umask and time zone and with empty caches of Go, and compares
# every file. It takes some minutes.
#
#	twice.sh [TARGET]...     (some or all of those in build/dist)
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
cd "$tmp/a clone/build/dist"
files=0
for file in *; do
	[ "$file" != SHA256SUMS ] || continue
	cmp "$file" "$root/build/dist/$file"
	files=$((files + 1))
done
if grep -vxFf "$root/build/dist/SHA256SUMS" SHA256SUMS; then
	echo "twice: build/dist/SHA256SUMS lacks these lines" >&2
	exit 1
fi
echo "twice: all $files files and their checksums are identical"
