package embed

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"theseus/config"
)

// perPeer are there for each other member, of which this test has none.
var perPeer = []string{"theseus_server_corruption_found_total", "etcd_network_peer_round_trip_time_seconds_bucket"}

var metricName = regexp.MustCompile(`\b(etcd|theseus|grpc_server|process)_[a-z_]+\b`)

// TestPackagedExpressions: each metric that the alerts and the dashboard ask for is there
// from a member's first minute on, also what has not happened yet.
func TestPackagedExpressions(t *testing.T) {
	c, _ := pair(t)
	c.ListenPeerURLs[0].Scheme, c.AdvertisePeerURLs[0].Scheme, c.PeerTLS.Auto = "https", "https", true
	c.InitialCluster = c.Name + "=" + c.AdvertisePeerURLs[0].String()
	page := get(t, started(t, c), "/metrics")
	for _, path := range []string{"../packaging/prometheus/theseus.rules.yaml", "../packaging/grafana/theseus.json"} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if text, err = yaml.YAMLToJSON(text); err != nil {
			t.Fatal(err)
		}
		var tree any
		if err := json.Unmarshal(text, &tree); err != nil {
			t.Fatal(err)
		}
		all := expressions(tree)
		if len(all) < 5 {
			t.Errorf("%s: only %d expressions found", path, len(all))
		}
		for _, e := range all {
			for _, name := range metricName.FindAllString(e, -1) {
				if !slices.Contains(perPeer, name) && !strings.Contains(page, "\n"+name+"{") && !strings.Contains(page, "\n"+name+" ") {
					t.Errorf("%s: no member has %s, of %s", path, name, e)
				}
			}
		}
	}
}

// expressions are the values of all keys "expr" in a tree.
func expressions(tree any) (all []string) {
	switch tree := tree.(type) {
	case []any:
		for _, x := range tree {
			all = append(all, expressions(x)...)
		}
	case map[string]any:
		for key, x := range tree {
			if e, ok := x.(string); ok && key == "expr" {
				all = append(all, e)
			} else {
				all = append(all, expressions(x)...)
			}
		}
	}
	return all
}

// TestStaticPod: the manifest starts a member, and tells kubeadm, which looks for this
// annotation in each pod of etcd, where its clients reach it.
func TestStaticPod(t *testing.T) {
	text, err := os.ReadFile("../packaging/kubernetes/static-pod.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var pod struct {
		Metadata struct{ Annotations map[string]string }
		Spec     struct{ Containers []struct{ Command []string } }
	}
	if err := yaml.Unmarshal([]byte(strings.NewReplacer("NODE_IP", "10.0.0.1", "NODE", "cp1").Replace(string(text))), &pod); err != nil {
		t.Fatal(err)
	}
	c, err := config.Parse(pod.Spec.Containers[0].Command[1:], nil, os.ReadFile)
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := pod.Metadata.Annotations["kubeadm.kubernetes.io/etcd.advertise-client-urls"]; got != c.AdvertiseClientURLs[0].String() {
		t.Errorf("kubeadm reads %q, the member advertises %s", got, &c.AdvertiseClientURLs[0])
	}
}

// TestInstalledBesideEtcd: the package takes over no command that is there, be it a program
// or a link to one, and its own again at an update.
func TestInstalledBesideEtcd(t *testing.T) {
	root, tools := t.TempDir(), t.TempDir()
	bin := filepath.Join(root, "usr/bin")
	asked := filepath.Join(root, "asked")
	for _, name := range []string{"systemd-sysusers", "systemctl", "update-alternatives"} {
		text := "#!/bin/sh\n"
		if name == "update-alternatives" {
			text += "echo $3 >>" + asked + "\n"
		}
		if err := os.WriteFile(filepath.Join(tools, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.MkdirAll(bin, 0o755), os.WriteFile(filepath.Join(bin, "etcd"), nil, 0o755),
		os.Symlink("/opt/etcd/etcdctl", filepath.Join(bin, "etcdctl")), os.Symlink("/etc/alternatives/etcdutl", filepath.Join(bin, "etcdutl"))); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "../packaging/files/postinstall.sh", "configure")
	cmd.Env = []string{"DPKG_ROOT=" + root, "PATH=" + tools + ":" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got, err := os.ReadFile(asked); string(got) != "etcdutl\n" {
		t.Errorf("taken over: %q %v", got, err)
	}
}
