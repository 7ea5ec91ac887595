package discover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/host"
	"theseus/internal/ops/observe/hostscan"
)

func TestInventoryKeepsSecretsPrivate(t *testing.T) {
	dir := t.TempDir()
	survey := func(file string) *Survey {
		m := surveyed{endpoint: "http://127.0.0.1:2379", answers: true, found: &hostscan.Found{Spec: host.Spec{
			Kind: "process", PIDFile: dir + "/pid",
			Command: []string{"/bin/etcd", "--discovery-password", "hidden"}, Env: []string{"ETCD_ROOT_PASSWORD=hidden"},
		}}}
		m.Member = &pb.Member{Name: "a"}
		return &Survey{file: file, cluster: "c", members: []surveyed{m}}
	}
	file := filepath.Join(dir, "upgrade.yaml")
	if err := survey(file).Save(); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 || strings.Count(string(text), "hidden") != 2 {
		t.Errorf("%v, %v: %s", info.Mode(), err, text)
	}
	if printed := survey("-").Text(); strings.Contains(printed, "hidden") {
		t.Error(printed)
	}
}
