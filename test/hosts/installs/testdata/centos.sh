# As on CentOS 7: the unit runs a shell, and fills three flags from the variables of the same names.
. ./common.sh
install /srv/etcd/etcd /srv/etcd/etcdctl /usr/bin
useradd --system --home-dir /var/lib/etcd --shell /sbin/nologin etcd
install -d -o etcd -g etcd /var/lib/etcd
mkdir /etc/etcd
cat >/etc/etcd/etcd.conf <<END
ETCD_NAME="etcd$N"
ETCD_DATA_DIR="/var/lib/etcd/default.etcd"
#ETCD_WAL_DIR=""
ETCD_LISTEN_CLIENT_URLS="http://$ADDRESS:2379,http://localhost:2379"
ETCD_ADVERTISE_CLIENT_URLS="http://$ADDRESS:2379"
ETCD_LISTEN_PEER_URLS="http://$ADDRESS:2380"
ETCD_INITIAL_ADVERTISE_PEER_URLS="http://$ADDRESS:2380"
ETCD_INITIAL_CLUSTER="$(members etcd http)"
ETCD_INITIAL_CLUSTER_STATE="new"
END
cat >/usr/lib/systemd/system/etcd.service <<'END'
[Unit]
After=network.target

[Service]
Type=notify
User=etcd
WorkingDirectory=/var/lib/etcd/
EnvironmentFile=-/etc/etcd/etcd.conf
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --data-dir=\"${ETCD_DATA_DIR}\" --listen-client-urls=\"${ETCD_LISTEN_CLIENT_URLS}\""
Restart=on-failure

[Install]
WantedBy=multi-user.target
END
start_unit
