# The unit and the files of Canonical's snap. There is no snapd, so a script stands in for "snap run".
top=/snap/etcd/233
mkdir -p $top/bin /var/snap/etcd/233 /var/snap/etcd/common
ln -s 233 /snap/etcd/current
ln -s 233 /var/snap/etcd/current
cp /srv/etcd/etcd $top/bin
cat >/var/snap/etcd/common/etcd.conf.yml <<END
name: etcd0
data-dir: /var/snap/etcd/current/data
listen-client-urls: http://0.0.0.0:2379
advertise-client-urls: http://$ADDRESS:2379
END
cat >/usr/bin/snap <<END
#!/bin/sh
eval "exec $top/bin/\$2 --config-file /var/snap/\$2/common/etcd.conf.yml"
END
chmod +x /usr/bin/snap
cat >/etc/systemd/system/snap.etcd.etcd.service <<END
[Unit]
# Auto-generated, DO NOT EDIT
Description=Service for snap application etcd.etcd
[Service]
EnvironmentFile=-/etc/environment
ExecStart=/usr/bin/snap run etcd
Restart=on-failure
WorkingDirectory=/var/snap/etcd/233
Type=simple
END
systemctl daemon-reload
systemctl start snap.etcd.etcd
