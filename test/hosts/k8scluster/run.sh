#!/usr/bin/env bash
# Builds what real Kubernetes nodes need, and runs tests on them. `make long` calls this with the arguments of go test.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# The tests name the same versions of Kubernetes.
node=v1.34.4 next=v1.35.4 helm=v4.3.3

make dist peers ARCH=amd64 RELEASES="3.5 3.5.9 3.6 3.7"
export HELM=$PWD/build/kubernetes/$node/bin/helm HELM4=$PWD/build/tools/$helm/helm
[ -x "$HELM4" ] || GOBIN=${HELM4%/*} go install -gcflags='all=-l -dwarf=false' -ldflags='-s -w' helm.sh/helm/v4/cmd/helm@$helm
test/hosts/k8scluster/build.sh build/kubernetes node $node
test/hosts/k8scluster/build.sh build/kubernetes upgrade $next
THESEUS_KUBERNETES=$PWD/build/kubernetes THESEUS_DIST=$PWD/build/dist runner test -p 1 -timeout 2h -v "$@"
