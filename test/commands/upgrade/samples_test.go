package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestSamples starts real etcd from each sample that the project ships, with only its addresses,
// names and paths changed, and upgrades it to Theseus. It then rolls back.
func TestSamples(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	samples := map[string]func(l *live, text string){
		"config/one-member.yaml": func(l *live, text string) {
			l.configured(1, strings.ReplaceAll(text, "name: default", "name: m1"), "default=", "m1=", "localhost", l.net+".1")
		},
		"config/three-members-tls.yaml": func(l *live, text string) {
			pki := l.pki()
			for i := 1; i <= 3; i++ {
				own := fmt.Sprintf("%s.%d", l.net, i)
				l.configured(i, text, "name: m1", fmt.Sprintf("name: m%d", i), "m1=https://10.0.0.1", "m1=https://"+l.net+".1", "10.0.0.1", own, "10.0.0", l.net,
					"127.0.0.1", fmt.Sprintf("%s.1%d", l.net, i), "/etc/theseus/pki", pki)
			}
		},
		"files/theseus.default": func(l *live, text string) {
			l.member(1, func(dir string) host.Spec {
				env := []string{"ETCD_LISTEN_PEER_URLS=http://" + l.net + ".1:2380"} // the default port may be taken
				for line := range strings.Lines(strings.NewReplacer("NAME=default", "NAME=m1", "localhost", l.net+".1", "/var/lib/theseus", dir).Replace(text)) {
					if strings.HasPrefix(line, "ETCD_") {
						env = append(env, strings.TrimSpace(line))
					}
				}
				return host.Spec{Kind: "process", Command: []string{cluster.Etcd(l.t, "3.7").Path}, Env: env, PIDFile: filepath.Join(dir, "pid"), Log: filepath.Join(dir, "log")}
			})
		},
		"kubernetes/static-pod.yaml": func(l *live, text string) {
			before, after, _ := strings.Cut(text, "image: theseus:")
			_, after, _ = strings.Cut(after, "\n")
			text = strings.NewReplacer("NODE_IP", l.net+".1", "NODE", "m1", "127.0.0.1", l.net+".11", "/etc/kubernetes/pki/etcd", l.pki(),
				"/var/lib/etcd", filepath.Join(l.dir, "m1", "data")).Replace(before + "image: etcd:3.7\n" + after)
			l.manifest(1, []byte(text), map[string]string{"etcd:3.7": cluster.Etcd(l.t, "3.7").Path, "theseus:1": l.named(l.bin)})
			l.inv.Target.Image = "theseus:1"
		},
		"kubernetes/statefulset.yaml":  nil, // TestStatefulSetSample in internal/ops/host/executor/kube
		"files/theseus.service":        nil, // TestSystemdStage in internal/ops/host/executor/systemd
		"files/theseus-backup.service": nil, // starts no member
		"files/theseus-backup.default": nil,
		"kubernetes/etcd+json.json":    nil, // a patch for kubeadm, which starts no member
	}
	root := filepath.Join(cluster.Root(), "packaging")
	for _, pattern := range []string{"config/*", "kubernetes/*", "files/*.service", "files/*.default"} {
		files, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, file := range files {
			name := strings.TrimPrefix(file, root+"/")
			if setUp, known := samples[name]; !known {
				t.Errorf("no test upgrades the sample %s", name)
			} else if setUp != nil {
				t.Run(name, func(t *testing.T) { upgradeSample(t, file, setUp) })
			}
		}
	}
}

func upgradeSample(t *testing.T, file string, setUp func(l *live, text string)) {
	t.Parallel()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	l := prepare(t, "http")
	setUp(l, string(text))
	l.target(cluster.Theseus(t))
	l.up()
	if _, err := l.client().Put(t.Context(), "greeting", "hello"); err != nil {
		t.Fatal(err)
	}
	expect := func(version string) {
		t.Helper()
		l.versions(version)
		if got, err := l.client().Get(t.Context(), "greeting"); err != nil || len(got.Kvs) != 1 {
			t.Errorf("under %s: %v, %v", version, got, err)
		}
	}
	flags := []string{"--yes"}
	if filepath.Base(file) == "static-pod.yaml" { // the stand-in for the kubelet has no image store
		flags = append(flags, "--allow-unkept-program")
	}
	l.must("apply", flags...)
	expect("Theseus")
	l.must("rollback")
	expect("3.7.")
}

// configured makes the i-th member a process of etcd with a configuration file, in which the pairs
// of strings in replace are applied.
func (l *live) configured(i int, text string, replace ...string) {
	l.t.Helper()
	l.member(i, func(dir string) host.Spec {
		file := filepath.Join(dir, "config.yaml")
		if err := os.WriteFile(file, []byte(strings.NewReplacer(append(replace, "/var/lib/theseus", dir)...).Replace(text)), 0o600); err != nil {
			l.t.Fatal(err)
		}
		return host.Spec{Kind: "process", Command: []string{cluster.Etcd(l.t, "3.7").Path, "--config-file", file}, PIDFile: filepath.Join(dir, "pid"), Log: filepath.Join(dir, "log")}
	})
}

// pki switches the cluster to TLS, and returns a directory with the files that the samples name.
func (l *live) pki() string {
	l.t.Helper()
	a, dir := cluster.NewAuthority(l.t), l.t.TempDir()
	a.Issue("node", "node", 2, l.net+".1", l.net+".2", l.net+".3", l.net+".11", l.net+".12", l.net+".13", "127.0.0.1")
	for to, from := range map[string]string{"ca.crt": "ca.pem", "server.crt": "node.pem", "server.key": "node.key", "peer.crt": "node.pem", "peer.key": "node.key"} {
		if err := os.Symlink(a.Path(from), filepath.Join(dir, to)); err != nil {
			l.t.Fatal(err)
		}
	}
	l.scheme, l.login.TLS = "https", a.Client("node")
	l.inv.TLS.CACert, l.inv.TLS.Cert, l.inv.TLS.Key = a.Path("ca.pem"), a.Path("node.pem"), a.Path("node.key")
	return dir
}
