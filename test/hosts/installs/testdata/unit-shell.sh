# A hardened unit whose shell finds etcd in PATH, so that the only path named etcd is the data directory.
. ./common.sh
install /srv/etcd/etcd /usr/local/bin/etcd
install -d -m 700 -o nobody /var/lib/etcd
cat >/etc/systemd/system/etcd.service <<'END'
[Install]
WantedBy=multi-user.target

[Service]
User=nobody
ProtectSystem=strict
ReadWritePaths=/var/lib/etcd
ExecStart=/bin/sh -c "exec etcd --data-dir /var/lib/etcd --name a"
Restart=always
RestartSec=3
END
start_unit
