#!/usr/bin/env bash
# Prints the newest patch of each minor version of etcd that the module proxy has, from 3.5 on.
set -euo pipefail

GOWORK=off go list -C / -m -versions go.etcd.io/etcd/server/v3 | tr ' ' '\n' |
	grep -Ex 'v3\.[0-9]+\.[0-9]+' | cut -c2- | sort -Vr | sort -t. -k2,2n -su | xargs
