package release

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// installRecorded moves an upgraded member to where record.sh had it, and fills its programs again. The caller has
// reserved the recorded addresses.
func installRecorded(t *testing.T, dir, name string) (home string) {
	t.Helper()
	home = "/tmp/theseus-release-" + name
	run(t, dir, "rm", "-rf", home)
	t.Cleanup(func() {
		for _, name := range []string{"r1", "r2", "r3"} {
			killStarted(filepath.Join(home, name+".pid"))
		}
		_ = os.RemoveAll(home)
	})
	run(t, dir, "mv", "-T", name, home)
	for _, line := range lines(read(t, home, "programs.txt")) {
		path, release, _ := strings.Cut(line, " ")
		fill(t, filepath.Join(home, path), release)
	}
	return home
}

// checkRouteRecord rolls back the release's upgrade to etcd 3.6 without its journal, so that only the host's records
// know the earlier program, its settings and the v2 keys.
func checkRouteRecord(t *testing.T, dir string) {
	t.Helper()
	home, theseus := installRecorded(t, dir, "routed"), cluster.Theseus(t).Path
	run(t, home, theseus, "cluster", "start", "-f", "upgrade.yaml", "--yes")

	plan := exec.CommandContext(t.Context(), theseus, "upgrade", "plan")
	plan.Dir = home
	if out, err := plan.CombinedOutput(); err == nil || !strings.Contains(string(out), "--to "+home+"/3.6/etcd") {
		t.Errorf("a plan without a target does not name the command in wanted.json: %v\n%s", err, out)
	}

	run(t, home, "rm", "-r", "upgrade-routed")
	run(t, home, theseus, "upgrade", "rollback", "--yes")
	checkRolledBack(t, home, "routed", "http://127.0.91.41:2379")
}

// checkStagedRollback resumes the release's rollback through a snapshot, which has stopped the member.
func checkStagedRollback(t *testing.T, dir string) {
	t.Helper()
	home := installRecorded(t, dir, "staged")
	run(t, home, cluster.Theseus(t).Path, "upgrade", "rollback", "--via", "snapshot", "--yes")
	checkRolledBack(t, home, "staged", "http://127.0.91.42:2379")
}

func checkRolledBack(t *testing.T, home, key, url string) {
	t.Helper()
	if got := run(t, home, cluster.Theseus(t).Path, "ctl", "--endpoints", url, "get", key); got != key+"\n1\n" {
		t.Errorf("after the rollback, etcd read %q", got)
	}
	for path, want := range map[string]string{"/version": `"etcdserver":"3.5.`, "/v2/keys/old": `"value":"v2"`} {
		if got := get(t, url+path); !strings.Contains(got, want) {
			t.Errorf("after the rollback, %s is %s", path, got)
		}
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// checkDowngradeRecord starts a member whose downgrade to 3.4 is stored as disabled, with its target in a field of
// our own. Without that field, the cluster version would rise.
func checkDowngradeRecord(t *testing.T, dir string) {
	t.Helper()
	m := start(t, filepath.Join(dir, "lowered", "data"))
	status, err := m.Client().Status(t.Context(), m.ClientURL())
	if err != nil || !status.DowngradeInfo.GetEnabled() || status.DowngradeInfo.GetTargetVersion() != "3.4.0" {
		t.Errorf("status: %v, %v; want a downgrade to 3.4", status, err)
	}
	if got := keys(t, m, 0); got != "lowered=1@2" {
		t.Errorf("the keys are %s", got)
	}
}
