# etcd's archive, unpacked by hand, with a unit that runs as a user of its own. When etcd keeps failing, systemd gives
# up on the first host, and goes on restarting it on the others.
. ./common.sh
id etcd >/dev/null 2>&1 || useradd --system --shell /sbin/nologin etcd
install "${PROGRAM:-/srv/etcd/etcd}" /usr/local/bin/etcd
install -d -m 700 -o etcd -g etcd /var/lib/etcd
restart='RestartSec=5'
[ "$N" != 1 ] || restart='StartLimitInterval=1h
StartLimitBurst=5'
cat >/etc/systemd/system/etcd.service <<END
[Service]
Type=notify
User=etcd
${VARIABLE:+Environment=$VARIABLE}
ExecStart=/usr/local/bin/etcd \\
  --name etcd$N \\
  --data-dir /var/lib/etcd \\
  --listen-client-urls http://$ADDRESS:2379,http://127.0.0.1:2379 \\
  --advertise-client-urls http://$ADDRESS:2379 \\
  --listen-peer-urls http://$ADDRESS:2380 \\
  --initial-advertise-peer-urls http://$ADDRESS:2380 \\
  --initial-cluster $(members etcd http) \\
  --initial-cluster-state new ${FLAG:-}
Restart=on-failure
$restart

[Install]
WantedBy=multi-user.target
END
start_unit
