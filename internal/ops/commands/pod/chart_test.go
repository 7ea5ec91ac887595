package pod

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/bitnami"
	"theseus/internal/ops/host/image"
)

func TestCommand(t *testing.T) {
	const chart, dir = image.Marker + " ETCD_ON_K8S=yes", bitnami.ScriptDir + "/"
	for _, c := range []struct{ argv, environ, want string }{
		{"theseus serve", chart, "run.sh"},
		{"theseus serve", image.Marker + " ALLOW_NONE_AUTHENTICATION=yes", "theseus serve"},
		{"theseus serve", "ETCD_ON_K8S=yes", "theseus serve"},
		{"theseus ctl get a", chart, "theseus ctl get a"},
		{"etcd --name a", chart, "etcd --name a"},
		{"theseus " + dir + "entrypoint.sh " + dir + "run.sh", chart, dir + "run.sh"},
		{dir + "entrypoint.sh " + dir + "preupgrade.sh", "", dir + "preupgrade.sh"},
		{dir + "entrypoint.sh", "", "run.sh"},
	} {
		if got := strings.Join(Command(strings.Fields(c.argv), strings.Fields(c.environ)), " "); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestConfigFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yaml")
	if err := os.WriteFile(file, []byte("name: from-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := load(nil, []string{"ETCD_NAME=a", "ETCD_LOG_LEVEL=warn"}, file)
	if err != nil {
		t.Fatal(err)
	}
	if c := p.Config; c.Name != "from-file" || c.LogLevel != "info" || c.DataDir != "/bitnami/etcd/data" {
		t.Errorf("name %q, log level %q, data directory %q", c.Name, c.LogLevel, c.DataDir)
	}
	if _, err := load(nil, []string{"ETCD_CFG_NAME=a"}, file); err == nil {
		t.Error("ETCD_CFG_NAME is ignored beside the file")
	}
}

// After a removal, the volume must not bootstrap an empty cluster even if the pod is now the only one.
func TestRemovedMemberOnlyJoins(t *testing.T) {
	dir := t.TempDir()
	environ, none := []string{"ETCD_DATA_DIR=" + dir}, filepath.Join(dir, "none")
	if err := os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700); err != nil {
		t.Fatal(err)
	}
	p, err := load(nil, environ, none)
	if err != nil {
		t.Fatal(err)
	}
	aside, err := p.SetAside()
	if err != nil || !exists(filepath.Join(aside, "member", "snap")) {
		t.Fatalf("the data is not in %q: %v", aside, err)
	}
	if p, err = load(nil, environ, none); err != nil || p.Config.ClusterState != "existing" {
		t.Errorf("the next start may bootstrap: %v", err)
	}
}

func TestRecordedClusterIsNotBootstrapped(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "etcd.yaml")
	if err := os.WriteFile(file, []byte("initial-cluster-state: new\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	environ := []string{"ETCD_DATA_DIR=" + dir, "ETCD_INITIAL_CLUSTER_STATE=new", "THESEUS_CLUSTER_STATE=existing"}
	for _, configFile := range []string{file, filepath.Join(dir, "none")} {
		if p, err := load(nil, environ, configFile); err != nil || p.Config.ClusterState != "existing" {
			t.Errorf("with %s, the pod may bootstrap: %v", configFile, err)
		}
	}
}
