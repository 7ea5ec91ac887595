# The settings of both kubespray layouts: mutual TLS, and one file for the variables of etcd and etcdctl.
. ./common.sh
ssl=/etc/ssl/etcd/ssl
useradd --system --shell /sbin/nologin etcd
chown -R etcd:root $ssl
chmod -R 700 $ssl
install /srv/etcd/etcdctl /usr/local/bin
cat >/etc/etcd.env <<END
ETCD_NAME=etcd$N
ETCD_DATA_DIR=/var/lib/etcd
ETCD_LISTEN_CLIENT_URLS=https://$ADDRESS:2379,https://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=https://$ADDRESS:2379
ETCD_LISTEN_PEER_URLS=https://$ADDRESS:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$ADDRESS:2380
ETCD_INITIAL_CLUSTER=$(members etcd https)
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_INITIAL_CLUSTER_TOKEN=site
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_AUTO_COMPACTION_RETENTION=8
ETCD_METRICS=basic
ETCD_ENABLE_V2=true
ETCD_PROXY=off
ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True
ETCDCTL_ENDPOINTS=https://127.0.0.1:2379
ETCDCTL_CACERT=$ssl/ca.pem
ETCDCTL_CERT=$ssl/admin-host$N.pem
ETCDCTL_KEY=$ssl/admin-host$N-key.pem
END
for prefix in ETCD ETCD_PEER; do
	echo "${prefix}_TRUSTED_CA_FILE=$ssl/ca.pem"
	echo "${prefix}_CERT_FILE=$ssl/member-host$N.pem"
	echo "${prefix}_KEY_FILE=$ssl/member-host$N-key.pem"
	echo "${prefix}_CLIENT_CERT_AUTH=True"
done >>/etc/etcd.env
chmod 640 /etc/etcd.env
