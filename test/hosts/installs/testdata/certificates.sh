# Usage: certificates.sh DIRECTORY ADDRESSES
# Issues a member's and an administrator's certificate for each host, from one CA. Each is valid for all hosts.
cd "$1"
new() {
	name=$1
	shift
	openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj "/CN=etcd-$name" -keyout "$name-key.pem" -out "$name.pem" "$@"
}
names=DNS:localhost,IP:127.0.0.1
count=0
for address in $2; do
	count=$((count + 1))
	names=$names,DNS:host$count,IP:$address
done
new ca
for i in $(seq $count); do
	for role in member admin; do
		new "$role-host$i" -CA ca.pem -CAkey ca-key.pem -addext basicConstraints=CA:FALSE \
			-addext extendedKeyUsage=clientAuth,serverAuth -addext "subjectAltName=$names"
	done
done
