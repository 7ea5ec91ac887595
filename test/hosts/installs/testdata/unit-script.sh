# A hand-made install: the unit runs a script that sources settings, and then runs etcd without exec.
. ./common.sh
install -D /srv/etcd/etcd /opt/kv/bin/etcd
install -d -m 700 -o nobody /var/lib/kv
cat >/etc/default/kv <<'END'
BIN=/opt/kv/bin
export ETCD_DATA_DIR=/var/lib/kv
URL=http://127.0.0.1:2379
END
cat >/opt/kv/start.sh <<'END'
#!/bin/bash
set -e
. /etc/default/kv
"$BIN/etcd" --name "$(uname -n)" \
  --listen-client-urls "$URL" --advertise-client-urls "$URL"
END
chown nobody /opt/kv/start.sh
chmod 750 /opt/kv/start.sh
cat >/etc/systemd/system/etcd.service <<'END'
[Service]
User=nobody
ExecStart=/opt/kv/start.sh
Restart=always

[Install]
WantedBy=multi-user.target
END
start_unit
