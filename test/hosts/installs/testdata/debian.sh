# Debian's package. Its unit names the member after the host, and the other settings are in /etc/default/etcd.
. ./common.sh
# The package would start a cluster of one.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
dpkg -i /srv/packages/etcd-server_*.deb
rm /usr/sbin/policy-rc.d
cat >>/etc/default/etcd <<END
ETCD_LISTEN_CLIENT_URLS="http://$ADDRESS:2379,http://127.0.0.1:2379"
ETCD_ADVERTISE_CLIENT_URLS="http://$ADDRESS:2379"
ETCD_LISTEN_PEER_URLS="http://$ADDRESS:2380"
ETCD_INITIAL_ADVERTISE_PEER_URLS="http://$ADDRESS:2380"
ETCD_INITIAL_CLUSTER="$(members host http)"
ETCD_INITIAL_CLUSTER_STATE="new"
ETCD_INITIAL_CLUSTER_TOKEN="site"
${MORE_SETTINGS:-}
END
start_unit
