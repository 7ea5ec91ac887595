# Helpers for the layouts' scripts. Those run as root on host number N, which has ADDRESS. ADDRESSES lists all hosts,
# and /srv/etcd holds the programs of the etcd release.

# members PREFIX SCHEME prints an initial cluster whose members are PREFIX1, PREFIX2 and so on.
members() {
	i=0
	for address in $ADDRESSES; do
		i=$((i + 1))
		echo "$1$i=$2://$address:2380"
	done | paste -sd,
}

# start_unit does not wait, because the first member is not ready until the second has started.
start_unit() {
	systemctl daemon-reload
	systemctl enable --quiet etcd
	systemctl start --no-block etcd
}

# import_image ENGINE sets IMAGE. Like etcd's release images, it has a command, no entry point and no shell.
import_image() {
	IMAGE=registry.example/coreos/etcd:v$(/srv/etcd/etcd --version | sed -n 's/^etcd Version: //p')
	import_program "$1" /srv/etcd/etcd "$IMAGE"
}

# import_program ENGINE PROGRAM NAME [FILE...] makes such an image of any etcd, with further files of this host.
import_program() (
	engine=$1 program=$2 name=$3
	shift 3
	tar -ch --no-recursion --transform 's,^etcd,usr/local/bin/&,' -C / usr usr/local usr/local/bin "$@" \
		-C "${program%/*}" etcd -C /srv/etcd etcdctl |
		"$engine" import -c 'CMD ["/usr/local/bin/etcd"]' -c 'EXPOSE 2379' -c 'EXPOSE 2380' -c 'WORKDIR /var/lib/etcd' \
			-c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' - "$name"
)
