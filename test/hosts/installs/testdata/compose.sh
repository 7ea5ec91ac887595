# Compose v1: three services on a bridge. They advertise their service names, and publish their client ports.
. ./common.sh
[ -n "${IMAGE:-}" ] || import_image docker
mkdir /home/admin/store
cd /home/admin/store
{
	printf 'version: "3.7"\nservices:\n'
	for i in 1 2 3; do
		cat <<END
  etcd$i:
    image: $IMAGE
    restart: unless-stopped
    command:
      - /usr/local/bin/etcd
      - --name=etcd$i
      - --data-dir=/etcd-data
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd$i:2379
      - --listen-peer-urls=http://0.0.0.0:2380
      - --initial-advertise-peer-urls=http://etcd$i:2380
      - --initial-cluster=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
      - --initial-cluster-state=new${FLAG:+
      - $FLAG}${VARIABLE:+
    environment:
      - $VARIABLE}
    ports: ["${i}2379:2379"]
    volumes: ["data$i:/etcd-data"]
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]
      interval: 15s
END
	done
	printf 'volumes:\n  data1:\n  data2:\n  data3:\n'
} >docker-compose.yml
chown -R admin: .
runuser -u admin -- docker-compose up -d
