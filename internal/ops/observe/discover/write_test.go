package discover

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
)

// TestInitSaysWhatIsMissing: an inventory with members that nobody could look at is one, and
// names from a hostile cluster stay within their comments.
func TestInitSaysWhatIsMissing(t *testing.T) {
	s := Survey{cluster: "prod", asked: "http://10.0.0.1:2379", file: "-", missed: []string{"root@s2:\ntarget: {binary: /evil}"}, members: []surveyed{
		{Member: &pb.Member{Name: "yes", PeerURLs: []string{"http://10.0.0.1:2380"}}, endpoint: "http://10.0.0.1:2379"},
		{Member: &pb.Member{ID: 7, PeerURLs: []string{"http://10.0.0.2:2380"}}},
	}}
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "upgrade.yaml")
	if err := os.WriteFile(file, []byte(s.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Load(file)
	if err != nil || len(inv.Members) != 1 || inv.Members[0].Name != "yes" || inv.Target != (inventory.Program{}) {
		t.Errorf("%+v, %v\n%s", inv, err, s.Text())
	}
	if n := len(slices.DeleteFunc(strings.Split(s.Text(), "\n"), func(l string) bool { return !strings.Contains(l, todo) })); n != 3 {
		t.Errorf("%d things to fill in:\n%s", n, s.Text())
	}
}

func TestNewCAIsALastResort(t *testing.T) {
	s := &Survey{file: "p.yaml", asked: "https://a:1"}
	if text := (&hostView{why: errKeyNotCopied}).remarks(s); strings.Contains(text, "rotate-ca") {
		t.Errorf("a host has a login:\n%s", text)
	}
	text := (&hostView{why: errors.New("expired"), expired: true}).remarks(s)
	if !strings.Contains(text, "are lost, run theseus cluster tls rotate-ca") {
		t.Errorf("an expiry does not show that a key is lost:\n%s", text)
	}
}

func TestDefaultPeerURLIsNoLogin(t *testing.T) {
	m := surveyed{Member: &pb.Member{PeerURLs: []string{"http://localhost:2380"}}}
	if !strings.Contains(m.how(), "--ssh user@HOST") {
		t.Error(m.how())
	}
}

func TestPrintedInventoryStillListsASecretVariable(t *testing.T) {
	spec := host.Spec{Env: []string{"ETCD_NAME=a", "ETCD_ROOT_PASSWORD=hidden"}}
	hideSecrets("a", &spec)
	if want := []string{"ETCD_NAME=a", "ETCD_ROOT_PASSWORD=***"}; !slices.Equal(spec.Env, want) {
		t.Errorf("host.env is %q", spec.Env)
	}
}
