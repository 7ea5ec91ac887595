# As in Kubernetes the Hard Way: one member on loopback, with all flags in the unit.
. ./common.sh
install /srv/etcd/etcd /srv/etcd/etcdctl /usr/local/bin
install -d -m 700 /var/lib/etcd
cat >/etc/systemd/system/etcd.service <<'END'
[Service]
Type=notify
ExecStart=/usr/local/bin/etcd \
  --name controller \
  --listen-client-urls http://127.0.0.1:2379 \
  --advertise-client-urls http://127.0.0.1:2379 \
  --listen-peer-urls http://127.0.0.1:2380 \
  --initial-advertise-peer-urls http://127.0.0.1:2380 \
  --initial-cluster controller=http://127.0.0.1:2380 \
  --initial-cluster-state new \
  --data-dir=/var/lib/etcd
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
END
start_unit
