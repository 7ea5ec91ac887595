#!/usr/bin/env bash
# Runs every fuzz target in turn, also after one fails. `make long AREA=fuzz` calls this.
#
#	fuzz.sh [TIME]      (default 10s a target)
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD each=${1:-10s} status=0
while IFS=: read -r file declaration; do
	target=${declaration#func }
	echo "fuzz: $file $target for $each"
	(cd "$(dirname "$file")" &&
		"$root/build/bin/runner" test -run '^$' -fuzzminimizetime 5x -fuzz "^$target\$" -fuzztime "$each") || status=1
done < <(grep -roE --include='*_test.go' --exclude-dir=build --exclude-dir=testdata '^func Fuzz\w*' . | sort)
exit $status
