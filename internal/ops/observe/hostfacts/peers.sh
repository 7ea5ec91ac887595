# Usage: PID CONTAINED CERT KEY, and then for each attempt: SCHEME HOST PORT PROXYHOST PROXYPORT. PID, the files and the
# proxy may be empty, and the scheme tcp only connects. Makes the attempts side by side, and prints their lines behind their numbers. It follows
# hostshell.ConnectFunctions; see peers.go.
# shellcheck disable=SC2034 # those functions share their variables
pid=$1 contained=$2 cert=$3 key=$4 enter='' limit=timeout
shift 4
export LC_ALL=C
untried() { echo "untried $1" && exit 0; }
fails() { echo "result $1" && exit 0; }

# lookup prints the addresses of a name as the member finds them. A container has its own resolver files.
lookup() {
	if [ "$contained" != true ]; then
		timeout 4 getent ahosts "$1" | awk '{ print $1 }'
	elif ! awk -v name="$1" '{ sub(/#.*/, ""); for (i = 2; i <= NF; i++) if (tolower($i) == tolower(name)) { print $1; found = 1 } }
		END { exit !found }' "/proc/$pid/root/etc/hosts"; then
		# shellcheck disable=SC2086 # a command with its arguments
		$enter unshare -m sh -c 'mount -n --make-rprivate / && mount -n -t tmpfs etc /etc && cat "$1" >/etc/resolv.conf || exit 47
			found=$(timeout 4 getent -s dns ahosts "$2")
			[ $? != 1 ] || exit 47 # wrong usage: the getent of musl has no options
			echo "${found%% *}"' sh "/proc/$pid/root/etc/resolv.conf" "$1"
	fi
}

# relay copies its input to the peer, and the response to its output. It prints its own PID first.
relay() {
	if [ "$scheme" = https ]; then
		set -- -connect "$address"
		[ -z "$proxy" ] || set -- -connect "$peer" -proxy "$address"
		# With the certificate's own file as CA file, openssl also sends the intermediates in it.
		[ -z "$cert" ] || set -- "$@" -cert "$cert" -key "$key" -pass pass: -CAfile "$cert"
		set -- openssl s_client -ign_eof -showcerts -servername "$name" "$@"
	elif has bash; then
		set -- bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && exec cat <&3' "$host" "$port"
	else
		set -- nc "$host" "$port"
	fi
	# shellcheck disable=SC2086 # a command with its arguments
	sh -c 'echo $$; exec "$@" 2>&1' sh $enter timeout 3 "$@"
	case $? in 124 | 143) echo "timed out" ;; esac
}

# send PATH PADDING prints the head of the response to a request. etcd may take seconds to close the connection.
send() {
	target=$1 blank=$(printf '\r')
	[ -z "$proxy" ] || [ "$scheme" = https ] || target=http://$peer$1
	printf 'GET %s HTTP/1.0\r\nHost: %s\r\nX-Padding: %s\r\n\r\n' "$target" "$peer" "$2" | relay | {
		read -r job
		lines=0
		while IFS= read -r line; do
			if [ "$line" = "$blank" ] || [ $((lines += 1)) -gt 500 ]; then kill "$job" && break; fi
			printf '%s\n' "$line"
		done
	}
}

joined() { case $1 in *:*) echo "[$1]:$2" ;; *) echo "$1:$2" ;; esac }

attempt() {
	scheme=$1 name=$2 peer=$(joined "$2" "$3") proxy=$4 host=${4:-$2} port=${5:-$3}
	timeout 5 true || untried "the host lacks timeout"
	if [ -n "$pid" ] && [ ! "/proc/$pid/net/tcp" -ef /proc/self/net/tcp ]; then
		enter="nsenter -t $pid -n"
		$enter true || untried "this login cannot enter the member's network"
	fi
	echo "step lookup"
	found=$host
	case $host in
	*:*) ;;
	*[!0-9.]*)
		if has getent; then
			found=$(lookup "$host") || untried "the container's resolver cannot be used from its host"
			[ -n "$found" ] || fails "unknown the name has no address"
			found=$(echo "$found" | awk '!first { first = $1 } !/:/ && !v4 { v4 = $1 } END { print v4 ? v4 : first }')
			[ "$contained" != true ] || host=$found
		elif [ "$contained" = true ]; then untried "the host lacks getent"; fi
		;;
	esac
	address=$(joined "$host" "$port")
	echo "address $found"
	$enter ip route get "$found" | sed -n 's/.* src \([^ ]*\).*/source \1/p'
	echo "step connect"
	said=
	result=$(connect && echo "took $said") || exit
	echo "$result"
	case $result in
	result*)
		[ "$scheme" != tcp ] || exit
		sed '1d; s/^/route /; 200q' "/proc/${pid:-self}/net/route"
		if [ "$contained" = true ] && [ -n "$enter" ]; then # compare the container's network with that of its host
			[ "$(cat /proc/sys/net/ipv4/ip_forward)" != 0 ] || echo noforwarding
			[ -n "$(enter='' && connect)" ] || echo hostconnects
		fi
		exit
		;;
	esac

	if [ "$scheme" = tcp ]; then
		echo "step done" && exit
	elif [ "$scheme" = https ]; then
		has openssl || untried "the host lacks openssl"
		[ -z "$cert" ] || { [ -r "$cert" ] && [ -r "$key" ]; } || untried "this login may not read the peer key"
		echo "step handshake"
	else
		has bash || has nc || untried "the host lacks bash and nc"
		echo "step request"
	fi
	said=$(send /version)
	echo "$said" | sed -n '/^-----BEGIN CERTIFICATE-/,/^-----END CERTIFICATE-/s/^/pem /p'
	case $scheme:$said in
	*"HTTP/1."[01]" "* | *"timed out") ;;
	https:*) timeout 2 getent hosts "$found" | awk '{ print "reverse", $2; exit }' ;;
	esac
	case $said in
	*"HTTP/1."[01]" 200"*) ;;
	*"HTTP/1."[01]" 407"*) untried "its proxy wants a login" ;;
	*"HTTP/1."[01]" "*) echo "step request" && fails "foreign $(echo "$said" | grep -o 'HTTP/1\.[01] .*' | head -n 1)" ;;
	*"timed out") fails "timeout no response within 3s" ;;
	*" alert "*) fails "rejected $(echo "$said" | sed -n 's/.* alert \([a-z ]*\):.*/alert: \1/p' | head -n 1)" ;;
	*"wrong version number"* | *"packet length too long"*) fails "rejected the port speaks no TLS" ;;
	*"CONNECTED("*) fails "rejected the connection was closed" ;;
	*) [ "$scheme" = http ] || untried "openssl has failed"; fails "rejected the connection was closed without an HTTP response" ;;
	esac

	echo "step large"
	said=$(send /members "$(printf '%08000d' 0)")
	case $said in
	*X-Etcd-Cluster-I[dD]:*) echo "$said" | sed -n 's/^X-Etcd-Cluster-I[dD]: *\([0-9a-f]*\).*/cluster \1/p' ;;
	*"HTTP/1."[01]" 200"*) echo "step request" && fails "foreign its response has no cluster ID" ;;
	*"HTTP/1."[01]" "*) ;; # a proxy may limit the size of a header, but has received it
	*"timed out") fails "timeout no response within 3s" ;;
	*) fails "rejected the connection was closed" ;;
	esac
	echo "step done"
}

n=0
while [ $# -gt 0 ]; do
	(attempt "$@") 2>/dev/null | while read -r line; do printf '%s %.500s\n' $n "$line"; done &
	n=$((n + 1))
	shift 5
done
wait
