# One member in an image with entrypoint scripts, as applications ship it in their Compose files.
sh -eu scripted-image.sh /srv/etcd/etcd registry.example/vendor/etcd:3.5
mkdir /home/admin/store
cd /home/admin/store
cat >docker-compose.yml <<END
services:
  etcd:
    image: registry.example/vendor/etcd:3.5
    pull_policy: always
    restart: always
    environment:
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
    ports: ["2379:2379"]
    volumes: ["data:/store"]
volumes:
  data:
END
chown -R admin: .
runuser -u admin -- docker-compose up -d
