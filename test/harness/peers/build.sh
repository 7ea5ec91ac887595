#!/usr/bin/env bash
# Builds or unpacks real etcd releases, to be tested against as black boxes.
#
#	build.sh [VERSION]...     (default: all)
#
# A VERSION is a minor version from 3.0 to 3.7, 2.3, or a patch release. A patch of 3.5 or later
# that has no folder here is built from a module that is generated beside the binaries.
#
# Binaries go to ${THESEUS_PEERS:-<repository>/build/peers}/<version>/.
# A version that is already there, from the same sources and patches, is left alone.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
out=${THESEUS_PEERS:-$(cd "$here/../../.." && pwd)/build/peers}
mkdir -p "$out"
out=$(cd "$out" && pwd)

# The official releases have the encoding/json of Go 1.26 and older, which writes and reports some things differently.
export GOEXPERIMENT=nojsonv2

tmp=
trap '[ -z "$tmp" ] || rm -rf "$tmp"' EXIT

die() { echo "peers: $*" >&2; exit 1; }

# fresh VERSION STAMP NAME...: is VERSION there, whole, and made from STAMP?
fresh() {
	local ver=$1 stamp=$2 name
	shift 2
	[ "$(cat "$out/$ver/.stamp" 2>/dev/null)" = "$stamp" ] || return 1
	for name; do [ -x "$out/$ver/$name" ] || return 1; done
	echo "peers: $ver: up to date"
}

# settle VERSION STAMP NAME...: move the finished binaries from $tmp into place.
# Each is renamed over the old one, so one that is running is not disturbed.
settle() {
	local ver=$1 stamp=$2 name
	shift 2
	mkdir -p "$out/$ver"
	rm -f "$out/$ver/.stamp"
	for name; do mv -f "$tmp/$name" "$out/$ver/$name"; done
	echo "$stamp" >"$tmp/.stamp"
	mv -f "$tmp/.stamp" "$out/$ver/.stamp"
	rm -rf "$tmp"
	tmp=
	echo "peers: $ver: $out/$ver: $*"
}

# module VERSION FOLDER [NAME=PACKAGE]...: the server is the folder's own main package, if
# it has one; the rest are named.
module() {
	local ver=$1 dir=$2 names=() pair stamp
	shift 2
	[ ! -f "$dir/main.go" ] || set -- etcd=. "$@"
	for pair; do names+=("${pair%%=*}"); done
	stamp=$(cd "$dir" && { cat -- * && patches "$ver" && echo $GOEXPERIMENT; } | sha256sum | cut -d' ' -f1)
	if fresh "$ver" "$stamp" "${names[@]}"; then return; fi
	tmp=$(mktemp -d "$out/.build.XXXXXX")
	echo "peers: $ver: fetching and building what $(basename "$dir")/go.mod requires:"
	(
		cd "$dir"
		export GOWORK=off CGO_ENABLED=0
		go list -mod=readonly -m -f '{{if not .Main}}	{{.}}{{end}}' all | grep -E '/etcd( |/)' || true
		apply_patches "$ver"
		for pair; do
			nice go build -mod=readonly ${modfile:+-modfile="$modfile"} -trimpath -ldflags='-s -w' \
				-o "$tmp/${pair%%=*}" "${pair#*=}"
		done
	)
	settle "$ver" "$stamp" "${names[@]}"
}

# patch_release VERSION: the server of one patch release of 3.5 or later.
patch_release() {
	local ver=$1 dir=$here/v$1 server=go.etcd.io/etcd/server/v3
	[ -d "$dir" ] || dir=$out/.modules/v$ver
	if [ ! -f "$dir/go.sum" ]; then
		mkdir -p "$dir"
		printf 'module theseus/test/harness/peers/v%s\n\ngo 1.27.3\n\ntool %s\n\nrequire %s v%s\n' \
			"$ver" "$server" "$server" "$ver" >"$dir/go.mod"
		(cd "$dir" && GOWORK=off go mod tidy) || die "$ver: cannot fetch $server@v$ver; check that the release exists"
	fi
	module "$ver" "$dir" etcd=$server
}

# patches VERSION: print what an old release needs to work with today's Go, as lines of
# "MODULE FILE SED-SCRIPT". It runs in the release's folder.
patches() {
	local etcd=github.com/coreos/etcd codec=github.com/ugorji/go
	# Since Go 1.22 the codec of the v2 client ends every program at its start, because an alphabet
	# that only its code generator uses has one letter twice.
	local alphabet='s/0123456789__"/0123456789-_"/'
	if grep -q $codec go.mod; then echo $codec codec/gen.go "$alphabet"; fi
	case $1 in
	2.3) echo $etcd Godeps/_workspace/src/$codec/codec/gen.go "$alphabet" ;;
	3.0)
		# It is built with the grpc and the go-systemd of 3.1.
		echo $etcd etcdserver/etcdserverpb/rpc.pb.go '/grpc.SupportPackageIsVersion3/d'
		echo $etcd clientv3/balancer.go 's/Start(target string/&, _ grpc.BalancerConfig/'
		echo $etcd etcdmain/etcd.go 's/daemon.SdNotify(/&false, /'
		# gRPC over TLS needs h2, which the net/http of Go 1.6 offered without being asked.
		echo $etcd etcdmain/serve.go 's|tlsl := tls.NewListener|tlscfg.NextProtos = []string{"h2", "http/1.1"}; &|'
		;;
	esac
}

# apply_patches VERSION: patch temporary copies of the modules, and set modfile to a go.mod that uses them.
apply_patches() {
	local name file script copy
	while read -r name file script; do
		copy=$tmp/${name##*/}.src
		if [ ! -d "$copy" ]; then
			cp -r "$(go mod download -json "$name" | sed -n 's/^	"Dir": "\(.*\)",$/\1/p')" "$copy"
			chmod -R u+w "$copy"
			echo "module $name" >"$copy/go.mod"
			modfile=$tmp/go.mod
			[ -f "$modfile" ] || cp go.mod go.sum "$tmp/"
			go mod edit -replace "$name=$copy" "$modfile"
		fi
		sed -i "$script" "$copy/$file"
	done < <(patches "$1")
}

# candidate PACKAGE: the version that Debian's lists offer.
candidate() { apt-cache policy "$1" | sed -n 's/^ *Candidate: *//p'; }

# debian VERSION: Debian's packages, unpacked and not installed.
debian() {
	local ver=$1 have pkg
	# What is there is kept, even where the packages are no longer offered.
	if fresh "$ver" "debian $ver" etcd etcdctl; then return; fi
	command -v apt-get >/dev/null && command -v dpkg-deb >/dev/null ||
		die "$ver: needs apt-get and dpkg-deb"
	tmp=$(mktemp -d "$out/.build.XXXXXX")
	chmod 755 "$tmp"
	for pkg in etcd-server etcd-client; do
		have=$(candidate "$pkg")
		if [ -z "$have" ] || [ "$have" = "(none)" ]; then
			echo "peers: $ver: apt-get update (no list of packages yet)"
			apt-get update -qq
			have=$(candidate "$pkg")
		fi
		case $have in
		"$ver".*) ;;
		*) die "$ver: no $pkg $ver on offer (candidate: ${have:-none}); a Debian 12 source and apt-get update are needed" ;;
		esac
		echo "peers: $ver: fetching $pkg $have"
		(cd "$tmp" && apt-get -q -o APT::Sandbox::User=root download "$pkg=$have") ||
			die "$ver: cannot fetch $pkg; try apt-get update"
		dpkg-deb -x "$tmp/$pkg"_*.deb "$tmp/root"
	done
	mv "$tmp/root/usr/bin/etcd" "$tmp/root/usr/bin/etcdctl" "$tmp/"
	settle "$ver" "debian $ver" etcd etcdctl
}

[ $# -gt 0 ] || set -- 3.7 3.5 3.4 3.6 3.3 3.2 3.1 3.0 2.3 3.5.9 3.5.0 3.5.21 3.6.0 3.3.10 3.2.18 3.8.0-alpha.0
for ver; do
	case $ver in
	3.5 | 3.6 | 3.7)
		module "$ver" "$here/v${ver/./}" \
			etcdctl=go.etcd.io/etcd/etcdctl/v3 etcdutl=go.etcd.io/etcd/etcdutl/v3
		;;
	3.4) debian 3.4 ;;
	3.3) module 3.3 "$here/v33" etcdctl=github.com/coreos/etcd/etcdctl ;;
	2.3 | 3.0 | 3.1 | 3.2) module "$ver" "$here/v${ver/./}" etcd=github.com/coreos/etcd etcdctl=github.com/coreos/etcd/etcdctl ;;
	3.[5-9].*) patch_release "$ver" ;;
	3.2.18 | 3.3.10) module "$ver" "$here/v$ver" etcd=github.com/coreos/etcd ;;
	*) die "unknown version $ver: want 2.3, 3.0 to 3.7, 3.2.18, 3.3.10, or a patch of 3.5 or later" ;;
	esac
done
