#!/bin/sh
# Usage: rootfs.sh DIRECTORY CODENAME
# Builds the root file system of the test hosts. Any change to this file makes the tests build it again.
set -eu
root=$1
debootstrap --variant=minbase "$2" "$root" http://deb.debian.org/debian
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d" # start no service on the machine that builds
chmod +x "$root/usr/sbin/policy-rc.d"
DEBIAN_FRONTEND=noninteractive chroot "$root" sh -ec '
apt-get update
apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
	systemd systemd-sysv dbus openssh-server sudo docker.io docker-compose podman curl
# Since Debian 13, the client is a package of its own.
command -v docker || apt-get install -y --no-install-recommends docker-cli
# A test enables the engine that it needs.
systemctl disable docker.service docker.socket containerd.service
rm -f /etc/systemd/system/*.wants/podman* /etc/systemd/system/*.wants/cni-*
# A test installs this package itself.
mkdir /srv/packages
cd /srv/packages
apt-get download etcd-server
apt-get clean
rm -r /usr/sbin/policy-rc.d /var/lib/apt/lists/*
'
