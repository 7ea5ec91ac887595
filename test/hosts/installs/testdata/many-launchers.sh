# One host with several clusters of one member, each named node1, and each started in another way.
. ./common.sh
import_image docker
install /srv/etcd/etcd /usr/local/bin/etcd
mkdir -p /opt/kv /var/lib/kv

# flags PORT prints the flags of the member with that client port.
flags() {
	peer=http://127.0.0.1:$(($1 + 1))
	echo "--name node1 --data-dir /var/lib/kv/$1 --initial-cluster node1=$peer" \
		"--listen-client-urls http://127.0.0.1:$1 --advertise-client-urls http://127.0.0.1:$1" \
		"--listen-peer-urls $peer --initial-advertise-peer-urls $peer"
}

# unit NAME COMMAND
unit() { printf '[Service]\nRestart=always\nExecStart=%s\n' "$2" >"/etc/systemd/system/$1.service"; }

# script NAME LINE
script() { printf '#!/bin/bash\n%s\n' "$2" >"/opt/kv/$1" && chmod +x "/opt/kv/$1"; }

unit etcd@ "/usr/local/bin/etcd \$FLAGS
EnvironmentFile=/opt/kv/%i"
echo "FLAGS=$(flags 2379)" >/opt/kv/main
echo "FLAGS=$(flags 2383)" >/opt/kv/events

echo "/usr/local/bin/etcd $(flags 2401)" >/opt/kv/job
unit supervisor '/usr/bin/xargs -a /opt/kv/job env'

echo "exec /usr/local/bin/etcd $(flags 2403)" | base64 >/opt/kv/encoded
script opaque "eval \"\$(base64 -d /opt/kv/encoded)\""
unit opaque /opt/kv/opaque

script wrapper "exec docker run --rm --name \"\$(echo KV | tr A-Z a-z)\" --net host -v /var/lib/kv:/var/lib/kv \
\"\$(docker images --format '{{.Repository}}:{{.Tag}}' | grep coreos)\" /usr/local/bin/etcd $(flags 2405)"
unit wrapper /opt/kv/wrapper

script inner "/usr/local/bin/etcd $(flags 2407); exit"
script outer '/opt/kv/inner; exit'
unit nested /opt/kv/outer

systemctl daemon-reload
systemctl start etcd@main etcd@events supervisor opaque wrapper nested
