#!/usr/bin/env bash
# Prints a version's section of the changelog. Fails unless the program, the chart and the changelog
# are all ready to be released as that version.
#
#	notes.sh VERSION
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
version=${1:?usage: notes.sh VERSION}

fail() {
	echo "notes: $1: correct that, then tag the new commit" >&2
	exit 1
}

# expect FILE LINE
expect() { grep -qxF "$2" "$1" || fail "$1 lacks the line '$2'"; }

expect embed/embed.go "const Version = \"$version\""
expect packaging/chart/theseus/Chart.yaml "version: $version"
expect packaging/chart/theseus/Chart.yaml "appVersion: $version"
notes=$(awk -v version="$version" '/^## / { inside = $2 == version && !/unreleased/; next } inside' CHANGELOG.md)
[ -n "$notes" ] || fail "CHANGELOG.md has no section for $version, or calls it unreleased"
echo "$notes"
