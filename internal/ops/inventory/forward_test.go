package inventory

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestForwardNeedsAPod(t *testing.T) {
	const pod = "host: {kind: statefulset, namespace: prod, pod: etcd-0}"
	for entry, want := range map[string]string{
		pod:                     "",
		"forward: true, " + pod: "",
		"forward: true":         "requires host.kind statefulset",
		"forward: true, forwardTo: 'a:1', host: {kind: systemd, unit: etcd}":       "",
		"forward: true, forwardTo: a":                                              "use HOST:PORT",
		"forwardTo: 'a:1'":                                                         "requires forward: true",
		"forward: true, host: {kind: statefulset, pod: etcd-0}":                    "host.namespace: is missing",
		"forward: true, host: {kind: statefulset, namespace: a/b, pod: etcd-0}":    "use the name of a namespace",
		"forward: true, host: {kind: statefulset, namespace: prod, pod: etcd}":     "such as etcd-0",
		"forward: true, " + pod + `}, {name: b, endpoint: "https://etcd-0.etcd:1"`: "also the address of b",
	} {
		file := filepath.Join(t.TempDir(), "upgrade.yaml")
		text := `{cluster: prod, members: [{name: a, endpoint: "http://etcd-0.etcd:1", ` + entry + "}]}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		inv, err := LoadCluster(file)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", entry, err, want)
		}
		if err == nil && (inv.Connection().Forwarder != nil) != strings.Contains(entry, "forward") {
			t.Errorf("%s: the forwarder is %v", entry, inv.Connection().Forwarder)
		}
	}
}
