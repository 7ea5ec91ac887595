# As kubespray's host deployment: etcd runs as root, without arguments.
. ./kubespray-common.sh
install /srv/etcd/etcd /usr/local/bin
cat >/etc/systemd/system/etcd.service <<END
[Unit]
After=network.target

[Service]
Type=notify
NotifyAccess=all
User=root
EnvironmentFile=/etc/etcd.env
ExecStart=/usr/local/bin/etcd
Restart=always
RestartSec=10s

[Install]
WantedBy=multi-user.target
END
start_unit
