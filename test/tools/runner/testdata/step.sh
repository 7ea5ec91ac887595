#!/bin/sh
WANTED=$1 exec "$RUNNER" test -vet off -run "$1" ./sample
