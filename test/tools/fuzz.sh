#!/usr/bin/env bash
# Runs every fuzz target in turn, also after one fails. `make fuzz` builds the runner and calls this.
#
#	fuzz.sh [TIME]      (default 30s a target)
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD each=${1:-30s} status=0
while IFS=: read -r file declaration; do
	target=${declaration#func }
	echo "fuzz: $file $target for $each"
	(cd "$(dirname "$file")" &&
		"$root/build/runner" test -vet off -run '^$' -fuzzminimizetime 5x -fuzz "^$target\$" -fuzztime "$each") || status=1
done < <(grep -roE --include='*_test.go' --exclude-dir=build --exclude-dir=testdata '^func Fuzz\w*' . | sort)
exit $status
