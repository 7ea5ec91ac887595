# As kubespray's Docker deployment: the unit runs a script around docker run, and first removes the container.
. ./kubespray-common.sh
import_image docker
cat >/usr/local/bin/etcd <<END
#!/bin/bash
/usr/bin/docker run \\
  --name=etcd$N --net=host --restart=on-failure:5 --memory=512M \\
  --env-file=/etc/etcd.env \\
  -v $ssl:$ssl:ro \\
  -v /var/lib/etcd:/var/lib/etcd:rw \\
  $IMAGE \\
  /usr/local/bin/etcd \\
  "\$@"
END
chmod 750 /usr/local/bin/etcd
cat >/etc/systemd/system/etcd.service <<END
[Unit]
Wants=docker.socket
After=docker.service

[Service]
User=root
EnvironmentFile=-/etc/etcd.env
ExecStartPre=-/usr/bin/docker rm -f etcd$N
ExecStart=/usr/local/bin/etcd
ExecStop=/usr/bin/docker stop etcd$N
Restart=always
RestartSec=15s
TimeoutStartSec=30s

[Install]
WantedBy=multi-user.target
END
start_unit
