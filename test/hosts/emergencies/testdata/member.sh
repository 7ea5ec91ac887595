# Shell functions for the member NAME on this host, under SUPERVISOR. /srv/etcd has the programs of the etcd release.
data=/var/lib/etcd pki=/etc/etcd/pki image=registry.example/etcd:3.5

prepare() {
	useradd --system etcd
	mkdir -p $data /etc/etcd /opt/etcd /opt/store
	mount -t tmpfs -o size=900m,mode=700,uid="$(id -u etcd)" data $data
	[ "$SUPERVISOR" = systemd ] || tar -ch -C /srv/etcd etcd | docker import - $image
}

# reset FLAG... leaves a stopped member without data, and nothing of an earlier repair.
reset() {
	stop 2>/dev/null || true
	[ "$SUPERVISOR" = systemd ] || docker ps -aq | xargs -r docker rm -f
	[ ! -d /mnt/volume ] || mountpoint -q $data || mount --bind /mnt/volume $data
	: >/etc/fstab
	rm -rf $data.theseus-aside-* /etc/systemd/system/multi-user.target.wants/etcd.service
	find $data -mindepth 1 -delete
	rm -rf $pki /etc/systemd/system/etcd.service.d /dev/shm/*theseus* /dev/shm/.*theseus*
	cp -r "/srv/shared/$NAME" $pki
	chown -R etcd $pki
	printf '%s\n' "$@" >/etc/etcd/flags
	install_program
	define
}

install_program() { cmp -s /srv/etcd/etcd /opt/etcd/etcd || cp /srv/etcd/etcd /opt/etcd; }

# define writes /etc/etcd/flags into the member's definition.
define() {
	if [ "$SUPERVISOR" = systemd ]; then
		cat >/etc/systemd/system/etcd.service <<END
[Service]
Type=notify
User=etcd
ExecStart=/opt/etcd/etcd $(paste -sd' ' /etc/etcd/flags)
Restart=always
RestartSec=3
[Install]
WantedBy=multi-user.target
END
		systemctl daemon-reload
		return
	fi
	cat >/opt/store/docker-compose.yml <<END
services:
  etcd:
    image: $image
    container_name: etcd
    restart: unless-stopped
    network_mode: host
    volumes: ["$data:$data", "$pki:$pki:ro"]
    command:
      - /etcd
$(sed 's/^/      - /' /etc/etcd/flags)
END
	(cd /opt/store && docker-compose up --no-start)
}

start() {
	if [ "$SUPERVISOR" = systemd ]; then systemctl start --no-block etcd; else docker start etcd; fi
}

# stop does not wait for a member that looks for a successor, or for its peers.
stop() {
	if [ "$SUPERVISOR" = systemd ]; then
		systemctl stop --no-block etcd
		systemctl kill -s KILL etcd || true
		systemctl stop etcd
		systemctl reset-failed
	else
		docker stop -t 0 etcd
	fi
}

restarts() {
	if [ "$SUPERVISOR" = systemd ]; then
		systemctl show --value -p NRestarts etcd
	else
		docker inspect -f '{{.RestartCount}}' etcd
	fi
}

# crash starts a member that cannot run, and returns when its supervisor has tried again.
crash() {
	start
	until [ "$(restarts)" -gt 0 ]; do sleep 0.5; done
}

# fail starts a unit that cannot run, and is not restarted.
fail() {
	start
	until systemctl -q is-failed etcd; do sleep 0.5; done
}

drop_in() {
	mkdir -p /etc/systemd/system/etcd.service.d
	printf '%s\n' '[Service]' "$@" >/etc/systemd/system/etcd.service.d/site.conf
	systemctl daemon-reload
}

run_at_boot() { [ "$SUPERVISOR" != systemd ] || { systemctl enable etcd && drop_in Restart=no; }; }

# unmount_volume leaves the data on a volume that only /etc/fstab names.
unmount_volume() {
	stop
	[ -d /mnt/volume ] || { mkdir /mnt/volume && mount --bind $data /mnt/volume; }
	umount $data
	chown etcd $data
	echo "/mnt/volume $data none bind,nofail 0 0" >/etc/fstab
}

lose_data() { stop && rm -r $data/member; }

# overwrite FILE OFFSET BYTES
overwrite() { head -c "$3" /dev/zero | tr '\0' x | dd of="$1" bs=4096 seek="$2" oflag=seek_bytes conv=notrunc; }

damage_database() { stop && overwrite $data/member/snap/db 8192 65536; }

# damage_wal changes an entry. After damage to a record's length, etcd would cut off the log and start.
damage_wal() {
	stop
	set -- $data/member/wal/*.wal
	overwrite "$1" "$(head -c 65536 "$1" | grep -abo /app/25 | cut -d: -f1)" 4
}
