# docker run with two client ports, and with flags for automatic TLS that its HTTP URLs do not use.
. ./common.sh
import_image docker
docker run -d --name etcd --net host --restart always -v /var/lib/etcd:/etcd-data "$IMAGE" /usr/local/bin/etcd \
	--name etcd1 --data-dir /etcd-data --auto-tls --peer-auto-tls \
	--listen-client-urls http://0.0.0.0:2379,http://0.0.0.0:4001 \
	--advertise-client-urls "http://$ADDRESS:2379,http://$ADDRESS:4001" \
	--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$ADDRESS:2380" \
	--initial-cluster "$(members etcd http)" --initial-cluster-state new
