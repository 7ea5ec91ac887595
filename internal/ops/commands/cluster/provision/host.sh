# Usage: OPERATION KIND SERVICE HOME CLAIM-FILE CLAIM BINARY IMAGE WAL-DIR [ARGUMENT...]. See machine.go.
# The executor's trial.sh comes before this script.
set -eu
export LC_ALL=C
PATH=$PATH:/usr/sbin:/sbin
op=$1 kind=$2 service=$3 home=$4 claim_file=$5 claim=$6 binary=$7 image=$8 wal=$9
shift 9
umask 022

fail() { echo "$1" >&2; exit 1; }
has_container() { docker container inspect "$service" >/dev/null 2>&1; }
claimed() { [ ! -L "$claim_file" ] || readlink "$claim_file"; }

# Prints the settings with the URLs at which the member of the created cluster $1 listens, whether or not it runs.
listeners() {
	if [ -e "/etc/systemd/system/theseus-$1.service" ]; then
		grep -s '^ETCD_LISTEN_' "/etc/theseus/$1.env"
	else
		has docker && docker container inspect -f '{{range .Args}}{{println .}}{{end}}' "theseus-$1" 2>/dev/null |
			grep -e '^--listen-'
	fi
}

# Sets neighbors to the services of the other created clusters whose ports are known, and reserved to their URLs.
find_neighbors() {
	for file in /etc/theseus/*.claim; do
		name=${file##*/}
		name=${name%.claim}
		[ -L "$file" ] && [ "$file" != "$claim_file" ] && urls=$(listeners "$name") || continue
		neighbors="$neighbors theseus-$name"
		reserved="$reserved $urls"
	done
}

survey_wal() {
	link=$home/data/member/wal
	[ ! -L "$link" ] || [ ! -d "$link" ] || echo "wal-link $(readlink -f -- "$link")"
	[ -d "$wal" ] || return 0
	echo wal-dir
	for file in "$wal"/*; do [ ! -e "$file" ] || [ "$file" = "$wal/lost+found" ] || echo wal-used; done
}

survey_supervisor() {
	for tool in useradd sha256sum tar; do has $tool || echo "missing $tool"; done
	[ ! -e "/etc/systemd/system/$service.service" ] || echo "defined the unit $service"
	! has docker || ! has_container || echo "defined the container $service"
	if [ "$kind" = systemd ]; then
		[ -d /run/systemd/system ] || echo "missing systemd"
	elif ! docker version >/dev/null 2>&1; then
		echo "missing a running Docker engine"
	elif [ -z "$binary" ]; then
		docker image inspect "$image" >/dev/null 2>&1 || echo no-image
	fi
	find_neighbors
	for dir in /var/lib/etcd/member /var/lib/etcd/*/member /var/lib/theseus*/*/member; do
		for name in $neighbors; do [ "$dir" != "/var/lib/$name/data/member" ] || continue 2; done
		[ ! -d "$dir" ] || echo "other ${dir%/member}"
	done
	for address in $(hostname -I 2>/dev/null || true); do echo "address $address"; done
	! has awk || awk '/\/32 host LOCAL/ { print "bound " last } { last = $2 }' /proc/net/fib_trie 2>/dev/null || true
}

# The arguments are the ports.
survey() {
	need cat chmod dirname ln mkdir mv readlink rm sync wc # for the installation
	echo "lacks ${missing_tools-}"
	echo "uid $(id -u)"
	echo "claim $(claimed)"
	echo "arch $(od -An -j18 -N2 -tu2 /bin/sh)"
	neighbors='' reserved=''
	[ "$kind" = process ] || survey_supervisor
	survey_wal
	for file in "$home/data" "$home/data.birth"; do
		[ -e "$file" ] || continue
		found=$(find -H "$file" ! -type d -size +0c)
		[ -z "$found" ] || echo "data $file"
	done
	for file in "$home"/data/member/wal/*.wal; do [ ! -e "$file" ] || echo started; done
	for dir in "$home"/destroy-*/data; do [ ! -d "$dir" ] || echo "kept $dir"; done
	for port; do
		listening="^ *[0-9]+: [0-9A-F]+:$(printf %04X "$port") [0-9A-F]+:0000 0A"
		! cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -Eq "$listening" || echo "busy $port"
		case "$reserved " in *":$port"[!0-9]*) echo "busy $port" ;; esac
	done
	dir=$home
	while [ ! -e "$dir" ]; do dir=$(dirname -- "$dir"); done
	! has df || df -Pk -- "$dir" | { read -r _ && read -r _ _ _ free _ && echo "free $free"; } || true
	echo "clock $(date +%s)"
}

# Creating a link is atomic, so of two runs only one gets the host.
take() {
	make_dirs "${claim_file%/*}"
	[ -L "$claim_file" ] || ln -sn -- "$claim" "$claim_file" || true
	[ "$(claimed)" = "$claim" ] || exit 50
	flush "${claim_file%/*}"
	make_dirs "$home"
	chmod 700 "$home"
	[ "$kind" != process ] || return 0
	id theseus >/dev/null 2>&1 ||
		useradd --system --home-dir /var/lib/theseus --no-create-home --shell /usr/sbin/nologin --user-group theseus
	chown theseus: "$home"
	# On a host that was installed afresh, the user may have another number than the files that are left.
	for file in "$home/data" "$home/data.birth" "$wal"; do
		[ ! -e "$file" ] || [ "$(stat -L -c %U -- "$file")" = theseus ] || chown -hR theseus: "$(readlink -f -- "$file")"
	done
	flush "$home"
}

# The arguments are an address and a port. A refusal comes from the other host, so the way there is open.
knock() {
	has bash && has timeout || fail "it lacks bash or timeout"
	code=0
	said=$(timeout 4 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1) || code=$?
	case $code:$said in
	0:* | *'Connection refused'*) ;;
	124:* | 143:*) echo "no response within 4s" ;;
	*) said=$(echo "$said" | head -n 1) && echo "${said##*: }" ;;
	esac
}

# The arguments are the directory of the certificates, and the member's flags.
define_container() {
	certs=$1
	shift
	! has_container || return 0
	docker run --rm --network none "$image" --version | grep -q '^theseus' ||
		fail "the entry point of $image is not a theseus that runs there; build it with CGO_ENABLED=0"
	docker create --name "$service" --network host --restart unless-stopped --stop-timeout 60 \
		--user "$(id -u theseus):$(id -g theseus)" --cap-drop ALL --security-opt no-new-privileges \
		--log-driver json-file --log-opt max-size=100m --log-opt max-file=3 \
		-v "$home:$home:z" -v "$certs:$certs:ro,z" ${wal:+-v "$wal:$wal:z"} \
		--tmpfs /tmp -e THESEUS_SERVICE=1 "$image" serve "$@" >/dev/null
}

remove_definition() {
	case $kind in
	systemd)
		case $(systemctl is-active -- "$service" || true) in activ* | deactivating) fail "$service is running" ;; esac
		[ ! -e "/etc/systemd/system/$service.service" ] || systemctl disable --quiet -- "$service"
		for dir in "/etc/systemd/system/$service.service.d" "/run/systemd/system/$service.service.d"; do
			rm -f -- "$dir"/*theseus-upgrade* "$dir/80-theseus-settings.conf" "$dir/theseus-removed"
			rmdir -- "$dir" 2>/dev/null || true
		done
		rm -f -- "/etc/systemd/system-generators/theseus-upgrade-$service.service"
		rm -rf -- "/opt/theseus-upgrade/kept-$service" "/var/lib/theseus-upgrade/kept-$service"
		;;
	docker)
		! has_container || docker rm "$service" >/dev/null
		for name in $(docker ps -a --format '{{.Names}}'); do
			case $name in "$service"-theseus-note | "$service"-theseus-kept-*) docker rm "$name" >/dev/null ;; esac
		done
		for name in $(docker images --format '{{.Repository}}:{{.Tag}}'); do
			case $name in
			"theseus-installed:$cluster" | "theseus-installed:$cluster"-build-* | "localhost/theseus-kept:$service")
				docker rmi "$name" >/dev/null 2>&1 || true
				;;
			esac
		done
		;;
	esac
}

# A volume or a link in the place of the data directory cannot be moved, and stays.
dispose_of_data() {
	if [ "$fate" = delete ]; then
		[ ! -d "$home/data" ] || find -H "$home/data" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf -- {} +
		rm -f -- "$home/data.birth" "$home/data.birth.removed"
		rmdir -- "$home/data" "$home" 2>/dev/null || true
		return
	fi
	for file in "$home/data" "$home/data.birth" "$home/data.birth.removed"; do
		[ -e "$file" ] && [ ! -L "$file" ] && [ "$(stat -c %d "$file")" = "$(stat -c %d "$home")" ] || continue
		make_dirs "$home/$label"
		mv -- "$file" "$home/$label/"
		flush "$home/$label" "$home"
	done
}

# The arguments are the fate of the data, its label, the cluster, and the member's files. The claim goes last.
remove() {
	fate=$1 label=$2 cluster=$3
	shift 3
	[ -n "$claim" ] && [ "$(claimed)" = "$claim" ] || return 0
	for file in "$home"/data/member/wal/*.wal; do
		[ ! -e "$file" ] || [ "$fate" != none ] || fail "the member has data in $home"
	done
	remove_definition
	rm -rf -- "$@"
	[ "$kind" != systemd ] || systemctl daemon-reload
	[ "$fate" = none ] || dispose_of_data
	if [ "$kind" != process ]; then
		dir=/opt/theseus/$cluster
		rm -f -- "$dir/theseus" "$dir"/theseus.new* "$dir"/build-*/theseus
		rm -rf -- "$dir"/build-*/theseus.links
		rmdir -- "$dir"/build-* "$dir" "/etc/theseus/pki/$cluster" 2>/dev/null || true
	fi
	rm -f -- "$claim_file"
}

case $op in
survey) survey "$@" ;;
take) take ;;
knock) knock "$@" ;;
enable)
	(exec_trial root host "$binary" --version) >/dev/null
	systemctl daemon-reload
	systemctl enable --quiet -- "$service"
	for link in /etc/systemd/system/*/"$service.service"; do [ ! -L "$link" ] || flush "${link%/*}"; done
	;;
define-container) define_container "$@" ;;
remove) remove "$@" ;;
esac
