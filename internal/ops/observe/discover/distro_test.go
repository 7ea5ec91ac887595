package discover

import (
	"fmt"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// rancherNode writes the files of a server below $top, from the certificates in $pki.
const rancherNode = `tls=$top/server/tls/etcd data=$top/server/db/etcd
mkdir -p $tls $data $top/bin
cp $pki/ca.pem $tls/server-ca.crt
for name in server-client client; do cp $pki/$name.pem $tls/$name.crt; cp $pki/$name.key $tls; done
cat >$data/config <<END
name: cp1-1234abcd
data-dir: $data
advertise-client-urls: https://192.0.2.1:2379
listen-client-urls: https://127.0.0.1:2379,https://192.0.2.1:2379
listen-client-http-urls: https://127.0.0.1:2382
listen-metrics-urls: http://127.0.0.1:2381
client-transport-security:
  cert-file: $tls/server-client.crt
  key-file: $tls/server-client.key
  client-cert-auth: true
  trusted-ca-file: $tls/server-ca.crt
END
`

// nodes start a real etcd with the files, process titles and parents that each distribution gives it.
var nodes = map[string]string{
	"RKE2": "top=/var/lib/rancher/rke2\n" + rancherNode + `echo 0::/kubepods.slice/pod.scope >cgroup
mount --bind cgroup /proc/$$/cgroup
exec $etcd --config-file=$data/config`,
	"k3s": "top=/var/lib/rancher/k3s\n" + rancherNode + `ln -s $etcd k3s-server
ETCD_CONFIG_FILE=$data/config exec -a '/usr/local/bin/k3s server' ./k3s-server`,
	"k0s": `tls=/var/lib/k0s/pki/etcd
mkdir -p $tls; cp $pki/ca.pem $tls/ca.crt; cp $pki/server-client.* $tls
cp $pki/client.pem $tls/../apiserver-etcd-client.crt; cp $pki/client.key $tls/../apiserver-etcd-client.key
cp "$(command -v xargs)" k0s
./k0s $etcd --name=cp1 --data-dir=/var/lib/k0s/etcd --client-cert-auth=true --trusted-ca-file=$tls/ca.crt \
	--{listen,advertise}-client-urls=https://127.0.0.1:2379 \
	--cert-file=$tls/server-client.pem --key-file=$tls/server-client.key`,
}

// TestDistributions follows the advice of migrate.
func TestDistributions(t *testing.T) {
	tier.Need(t, tier.Long)
	a := cluster.NewAuthority(t)
	a.Issue("server-client", "etcd-server", 2, "127.0.0.1", "192.0.2.1")
	a.Issue("client", "etcd-client", 3)
	for name, script := range nodes {
		t.Run(name, func(t *testing.T) {
			if name == "k0s" {
				tier.Need(t, tier.Long)
			}
			l := newLab(t)
			site := l.site()
			laptop := l.site()
			dir := t.TempDir()
			hosttest.WriteFile(t, dir+"/node", script)
			l.host(site, "cp1", 1, fmt.Sprintf("etcd=%s pki=%s bash -e %s/node", l.etcd, a.Path(""), dir))
			l.await(site, "https://127.0.0.1:2379",
				"--cacert", a.Path("ca.pem"), "--cert", a.Path("client.pem"), "--key", a.Path("client.key"))
			l.expect(laptop, "top --once --ssh cp1", "leader", "!note:")
			if name == "RKE2" {
				l.expect(laptop, "upgrade init -o - --ssh cp1 --copy-secrets",
					"RKE2 runs it", "kind: manual", "/agent/pod-manifests/etcd.yaml", "httpPort: 2382", "client.key")
				return
			}
			out, err := l.run(laptop, dir, "migrate cp1 --yes")
			commands := strings.Split(out, "\n  theseus ")[1:]
			if err == nil || !strings.Contains(out, name+" runs etcd") || len(commands) != 4 {
				t.Fatalf("%v:\n%s", err, out)
			}
			// The exit code of explain depends on the load of this machine.
			for i, want := range []string{"next:", "healthy", "of 2.0 GiB", "matches 1 live member"} {
				line, _, _ := strings.Cut(commands[i], "\n")
				out, err := l.run(laptop, dir, line)
				if !strings.Contains(out, want) {
					t.Errorf("%s: %v:\n%s", line, err, out)
				}
			}
			l.expect(laptop, "migrate --dry-run -f "+dir+"/"+name+".yaml", "cannot be replaced")
		})
	}
}

func TestStoppedK3s(t *testing.T) {
	a := cluster.NewAuthority(t)
	a.Issue("server-client", "etcd-server", 2, "127.0.0.1")
	a.Issue("client", "etcd-client", 3)
	l := newLab(t)
	site := l.site()
	l.host(site, "cp1", 1, "top=/var/lib/rancher/k3s pki="+a.Path("")+"\n"+rancherNode+"true")
	l.expect(site, "top --once --ssh cp1", "cp1-1234abcd", "k3s", "!theseus cluster")
}

func TestK3sWithSQLite(t *testing.T) {
	l := newLab(t)
	site := l.site()
	l.host(site, "cp1", 1, `bash -c "exec -a 'k3s server' sleep 600"`)
	l.expect(site, "migrate cp1", "SQLite", "!start it")
}
