# Debian's package, with settings that later releases have removed or renamed, and an etcdctl for the site's scripts.
install /srv/etcd/etcdctl /usr/local/bin
MORE_SETTINGS='ETCD_ENABLE_V2=true
ETCD_LOGGER=capnslog
ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=1h
DAEMON_ARGS="--log-package-levels=etcdserver=INFO --debug=false --experimental-initial-corrupt-check --experimental-backend-bbolt-freelist-type=map"'
. ./debian.sh
