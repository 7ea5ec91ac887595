package oldinstaller

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

func localSite(t *testing.T) *site {
	inv := &inventory.Inventory{State: t.TempDir()}
	host := executor.NewHost(executor.Spec{Kind: string(executor.KindSystemd), Unit: "etcd"})
	return &site{Member: Member{Inventory: inv, Name: "m1", Theseus: true}, host: host}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// removeOne makes the fix of the only trap that a check finds.
func removeOne(t *testing.T, s *site, c check) {
	t.Helper()
	found := must(s.find(t.Context(), c))
	if len(found) != 1 || !found[0].Automatic {
		t.Fatalf("found %+v, want one automatic fix", found)
	}
	if err := found[0].remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := must(s.find(t.Context(), c)); left != nil {
		t.Fatalf("left: %+v", left)
	}
}

// A package that was removed long ago still has its purge script.
func TestRemovedPackageIsDisarmed(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil || os.Getuid() != 0 {
		cluster.Missing(t, "needs dpkg and root")
	}
	root := t.TempDir()
	t.Setenv("DPKG_ROOT", root)
	t.Setenv("DPKG_ADMINDIR", root+"/var/lib/dpkg")
	const script = "if [ \"$1\" = purge ]; then\n\trm -rf /var/lib/etcd\nfi\n"
	postrm := root + "/var/lib/dpkg/info/etcd-old.postrm"
	write(t, postrm, script)
	write(t, root+"/var/lib/dpkg/status",
		"Package: etcd-old\nStatus: deinstall ok config-files\nVersion: 1\nArchitecture: all\n")
	s := localSite(t)
	s.state.DataDir = "/var/lib/etcd2"
	if found := must(s.packages(t.Context())); found != nil {
		t.Fatalf("with the data elsewhere: %+v", found)
	}
	s.state.DataDir = "/var/lib/etcd/default"
	removeOne(t, s, s.packages)
	if got := string(must(os.ReadFile(postrm))); !strings.Contains(got, "\t: theseus-guard-etcd rm") {
		t.Errorf("disarmed:\n%s", got)
	}
	s.Theseus = false
	removeOne(t, s, s.packages)
	if got := string(must(os.ReadFile(postrm))); got != script {
		t.Errorf("restored:\n%s", got)
	}
}

func TestComposeFileOnHost(t *testing.T) {
	s := localSite(t)
	s.state.Program.Image = "theseus:1"
	s.origin.Remade = true
	s.origin.Service = "a"
	s.origin.Dir = t.TempDir()
	s.origin.Files = []string{"project/c.yml"}
	if found := must(s.find(t.Context(), s.compose)); len(found) != 1 || found[0].Automatic {
		t.Fatalf("without the file: %+v", found)
	}
	target := filepath.Join(t.TempDir(), "target")
	write(t, target, "services:\n  a:\n    image: etcd:v3\n")
	if err := os.Symlink(target, s.origin.Dir+"/c.yml"); err != nil {
		t.Fatal(err)
	}
	removeOne(t, s, s.compose)
	edited := string(must(os.ReadFile(target)))
	if !strings.Contains(edited, "theseus:1") {
		t.Fatal("the link was replaced")
	}
	write(t, target, "# Ansible managed\n"+edited)
	if found := must(s.find(t.Context(), s.compose)); len(found) != 1 || found[0].Kind != Managed {
		t.Fatalf("under Ansible: %+v", found)
	}
	state := s.Inventory.State
	for dir, offered := range map[string]bool{state: true, filepath.Join(state, "missing"): false} {
		s.Inventory.State = dir
		if fix := must(s.find(t.Context(), s.compose))[0].Fix; strings.Contains(fix, "touch") != offered {
			t.Errorf("with the state in %s: %s", dir, fix)
		}
	}
	s.Inventory.State = state
	write(t, s.marker(Managed), "")
	if found := must(s.find(t.Context(), s.compose)); found != nil {
		t.Fatalf("after the operator's confirmation: %+v", found)
	}
	s.origin.Version = "1.25.0"
	s.origin.Hash = "outdated"
	if found := must(s.find(t.Context(), s.compose)); len(found) != 1 || !strings.Contains(found[0].Fix, "--no-deps a") {
		t.Fatalf("with a container that Compose would re-create: %+v", found)
	}
	s.origin.Version = ""
	s.Theseus = false
	s.state.Program.Image = "etcd:v3"
	removeOne(t, s, s.compose)
}

func TestBirthRecordInsideDataDirectory(t *testing.T) {
	s := localSite(t)
	s.state.DataDir = filepath.Join(t.TempDir(), "data")
	write(t, s.state.DataDir+"/.theseus-birth.json", "{}")
	if found := must(s.birthRecord(t.Context())); len(found) != 1 {
		t.Errorf("found %+v", found)
	}
	record := t.TempDir() + "/m1"
	s.state.Running = true
	s.state.Env = map[string]string{"ETCD_BIRTH_RECORD": record}
	if found := must(s.birthRecord(t.Context())); len(found) != 1 {
		t.Errorf("with a record that was never written: %v", found)
	}
	write(t, record, "{}")
	if found := must(s.birthRecord(t.Context())); found != nil {
		t.Errorf("after the fix: %+v", found)
	}
}

func TestStaleScripts(t *testing.T) {
	for text, want := range map[string]string{
		"docker run --name etcd -v /srv/etcd:/d \\\n quay.io/coreos/etcd:v3.3 etcd": "line 2 of f, replace quay.io/coreos/etcd:v3.3 by",
		"I=r:5000/etcd:$V\ndocker run --name=$N $I -advertise-client-urls x":        "line 1 of f, replace r:5000/etcd:$V by",
		"# new:1\ndocker run --name 'etcd' $IMAGE http://etcd:2379":                 "in f, replace the image by new:1",
		"docker run --name etcd new:1":                                              "",
		"docker run --name etcd-backup etcd:v3 etcdctl":                             "",
	} {
		found, _ := staleScripts([]file{{"f", text}}, "etcd", "new:1", true)
		if got := Text(found); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s\ngot %s, want %q", text, got, want)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
