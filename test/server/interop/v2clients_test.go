package interop

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

const v2GoSays = `leader m1
create "1" 0
error 105
compareAndSwap "2" 0
create "job" 0
get "" 2
update "2" 0
compareAndSwap "2" 0
create "job" 0
expire "" 0
guest {[/*] []}
users [root]
delete "" 0
`

const v2PythonSays = `leader m1 1
True True
compare failed
['create', 'set', 'expire']
locked True False
guest refused
`

// TestV2Clients runs programs with etcd's v2 Go client and with Debian's python3-etcd.
func TestV2Clients(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	cluster.Etcd(t, "3.5") // its module has the client
	sources, module := filepath.Join(cluster.Root(), "test/server/interop/testdata/v2client"), filepath.Join(cluster.Root(), "test/harness/peers/v35")
	overlay, program := filepath.Join(t.TempDir(), "overlay"), filepath.Join(t.TempDir(), "client")
	replaced, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(module, "client/main.go"): filepath.Join(sources, "main.go")}})
	must(t, err)
	must(t, os.WriteFile(overlay, replaced, 0o600))
	build := exec.Command("go", "build", "-mod=readonly", "-trimpath", "-ldflags=-s -w", "-overlay", overlay, "-o", program, "./client")
	build.Dir, build.Env = module, append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0", "GOFLAGS=")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the v2 client: %v\n%s", err, out)
	}
	endpoint := cluster.New(t, cluster.Options{Args: []string{"--enable-v2", "--bcrypt-cost", "4"}}).Members[0].ClientURL()
	expect := func(want, name string, args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), name, append(args, endpoint)...).CombinedOutput(); err != nil || string(out) != want {
			t.Fatalf("%s: %v:\n%s\nwant\n%s", name, err, out, want)
		}
	}
	expect(v2GoSays, program)
	if _, err := os.Stat("/usr/lib/python3/dist-packages/etcd"); err != nil {
		cluster.Missing(t, "python3-etcd is not installed")
	}
	expect(v2PythonSays, "/usr/bin/python3", filepath.Join(sources, "client.py"))
}
