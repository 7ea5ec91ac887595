# Debian's package with no settings: clients and peers on localhost.
dpkg -i /srv/packages/etcd-server_*.deb
