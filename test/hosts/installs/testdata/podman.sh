# Rootful Podman on the host's network, with a restart policy and the default peer URL.
. ./common.sh
# Podman needs these two files only because the host is itself a container.
cat >/etc/containers/storage.conf <<END
[storage]
driver = "vfs"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
END
cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
END
import_image podman
systemctl enable --quiet --now podman.socket
systemctl enable --quiet podman-restart.service
mkdir /var/lib/etcd
podman run -d --name etcd --net host --restart always -v /var/lib/etcd:/etcd-data "$IMAGE" /usr/local/bin/etcd \
	--name etcd1 --data-dir /etcd-data \
	--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$ADDRESS:2379"
