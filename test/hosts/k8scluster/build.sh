#!/usr/bin/env bash
# Builds the programs of a Kubernetes cluster from their Go modules, in DIR/VERSION. A finished build is kept.
#
#	build.sh DIR node VERSION       everything that a node runs, and Helm
#	build.sh DIR upgrade VERSION    kubeadm and the control plane
#	build.sh DIR apiserver VERSION  the API server and the controller manager
set -euo pipefail
at=$(mkdir -p "$1/$3" && cd "$1/$3" && pwd) kind=$2 version=$3
export GOWORK=off GOFLAGS="-mod=mod -trimpath -buildvcs=false" CGO_ENABLED=0 GO=${GO:-go}

for finished in node upgrade apiserver; do # each includes those after it
	[ ! -e "$at/$finished.done" ] || exit 0
	[ "$finished" != "$kind" ] || break
done
echo "Kubernetes $version: building; the first time takes a quarter of an hour or more" >&2
cd "$at"

# k8s.io/kubernetes replaces its own modules with directories that its archive lacks. Their tags are v0.Y.Z.
source=$(cd / && $GO mod download -json "k8s.io/kubernetes@$version" | sed -n 's/^\t"Dir": "\(.*\)",\?$/\1/p')
sed -E "s|^module .*|module node|; s|=> \./staging/src/(k8s.io/[^ ]*)|=> \1 v0.${version#v1.}|" "$source/go.mod" >go.mod
install -m 644 "$source/go.sum" go.sum
$GO mod edit -require "k8s.io/kubernetes@$version"
programs=(k8s.io/kubernetes/cmd/{kube-apiserver,kube-controller-manager})
[ "$kind" = apiserver ] || programs+=(k8s.io/kubernetes/cmd/{kubeadm,kube-scheduler})

if [ "$kind" = node ]; then
	# One module for all programs, so that their common packages are compiled once.
	$GO mod edit -require sigs.k8s.io/cri-tools@v1.34.0 -require helm.sh/helm/v3@v3.19.5 -require github.com/coredns/coredns@v1.12.4
	mkdir -p coredns pause
	{
		echo 'package main'
		echo 'import "github.com/coredns/coredns/coremain"'
		# Only the plugins that kubeadm configures. The others bring the SDKs of several clouds.
		printf 'import _ "github.com/coredns/coredns/plugin/%s"\n' cache errors forward health kubernetes loadbalance loop metrics ready reload
		echo 'func main() { coremain.Run() }'
	} >coredns/main.go
	cat >pause/main.go <<-'GO'
		package main

		import (
			"os"
			"os/signal"
			"syscall"
		)

		func main() {
			stop := make(chan os.Signal, 1)
			signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)
			<-stop
		}
	GO
	programs+=(k8s.io/kubernetes/cmd/{kubelet,kubectl} sigs.k8s.io/cri-tools/cmd/crictl helm.sh/helm/v3/cmd/helm ./coredns ./pause)
fi

minor=${version#v1.}
ldflags="-s -w"
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
	ldflags+=" -X $package.gitVersion=$version -X $package.gitMajor=1 -X $package.gitMinor=${minor%.*}"
done
# Without inlining, the build takes much less time.
$GO build -o bin/ -gcflags='all=-l -dwarf=false' -ldflags "$ldflags" "${programs[@]}"
touch "$kind.done"
