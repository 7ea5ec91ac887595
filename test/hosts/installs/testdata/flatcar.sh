# As Flatcar's etcd-member: a wrapper computes the image, and passes its whole environment to docker run.
. ./common.sh
import_image docker
useradd --system etcd
install -d -o etcd -m 700 /srv/kv
mkdir /usr/lib/flatcar
cat >/usr/lib/flatcar/etcd-wrapper <<'END'
#!/bin/bash
on_host=$ETCD_DATA_DIR
ETCD_DATA_DIR=/var/lib/etcd
docker rm -f etcd-member
timeout 1d docker run --name etcd-member --network host --user "$(id -u "$ETCD_USER")" --env-file <(env) \
	--volume "$on_host:$ETCD_DATA_DIR" --entrypoint /usr/local/bin/etcd \
	"${ETCD_IMAGE:-$ETCD_IMAGE_URL:$ETCD_IMAGE_TAG}" "$@"
END
chmod 755 /usr/lib/flatcar/etcd-wrapper
cat >/usr/lib/systemd/system/etcd-member.service <<END
[Unit]
After=docker.service
[Service]
Environment=ETCD_IMAGE_URL=${IMAGE%:*} ETCD_IMAGE_TAG=${IMAGE##*:} ETCD_USER=etcd ETCD_NAME=%m ETCD_DATA_DIR=/srv/kv
ExecStart=/usr/lib/flatcar/etcd-wrapper --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$ADDRESS:2379
ExecStop=/usr/bin/docker stop etcd-member
Restart=always
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable --quiet --now etcd-member
