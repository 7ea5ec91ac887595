# Usage: scripted-image.sh ETCD IMAGE
# Imports an image in the style of Bitnami's: the entrypoint is one script, the command a second, and a third computes
# the settings. etcd is found in PATH, and does not run as root.
root=$(mktemp -d)
trap 'rm -r "$root"' EXIT
chmod 755 "$root"
cd "$root"
for tool in /bin/sh /bin/cat /bin/readlink /bin/setpriv; do
	ldd "$tool" | grep -o '/[^ ]*' | xargs cp -L --parents -t . "$tool"
done
install -D "$1" vendor/bin/etcd
install -d -o 1001 store/data
cat >vendor/settings.sh <<'END'
for default in DATA_DIR=/store/data LISTEN_CLIENT_URLS=http://0.0.0.0:2379 CERT_FILE= VOLUME_DIR=/store; do
	eval "export ETCD_$default"
done
export ETCD_ROOT_PASSWORD=from-a-secret
END
cat >vendor/entrypoint.sh <<'END'
#!/bin/sh
. /vendor/settings.sh
exec "$@"
END
cat >vendor/run.sh <<'END'
#!/bin/sh
[ ! -w / ] || exec setpriv --reuid 1001 --regid 1001 --clear-groups "$0" "$@"
exec "$(command -v etcd)" "$@"
END
chmod 755 vendor/*.sh
tar -c . | docker import -c 'ENTRYPOINT ["/vendor/entrypoint.sh"]' -c 'CMD ["/vendor/run.sh"]' -c 'USER 1001' \
	-c 'WORKDIR /vendor' -c 'ENV PATH=/vendor/bin:/bin' - "$2"
