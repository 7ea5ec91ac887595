# An old script's docker run: a terminal, DNS names, flags with one dash, and the peer port advertised to clients.
. ./common.sh
import_image docker
self=host$N$DOMAIN
names=$(seq -f "host%g$DOMAIN" "$(echo "$ADDRESSES" | wc -w)")
cat >/usr/local/bin/run-etcd <<END
#!/bin/sh
IMAGE=$IMAGE
docker rm -f etcd
docker run -d -it --name etcd --net host --restart always -v /opt/etcd/data:/data "\$IMAGE" /usr/local/bin/etcd \\
	-name "etcd$N" --data-dir /data \\
	-listen-client-urls http://0.0.0.0:2379 -advertise-client-urls "http://$self:2379,http://$self:2380" \\
	-listen-peer-urls http://0.0.0.0:2380 -initial-advertise-peer-urls "http://$self:2380" \\
	--initial-cluster "$(ADDRESSES=$names members etcd http)" \\
	--initial-cluster-state new
END
chmod +x /usr/local/bin/run-etcd
run-etcd
