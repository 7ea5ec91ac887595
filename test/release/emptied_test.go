package release

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// checkLineage asks for the latest state of an archive whose cluster lost its data between two backups. Their
// revisions and key counts look like growth. Without the first snapshot's contents, only the lineage shows the loss.
func checkLineage(t *testing.T, dir string) {
	t.Helper()
	snapshots, err := filepath.Glob(filepath.Join(dir, "archive", "*.db"))
	if err != nil || len(snapshots) != 2 {
		t.Fatalf("snapshots: %q, %v", snapshots, err)
	}
	write(t, snapshots[0], strings.Repeat(" ", len(read(t, snapshots[0]))))
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, "backup", "restore", "--archive", "dir:archive",
		"--data-dir", "latest", "--name", "m", "--initial-cluster", "m=http://127.0.0.1:0")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 3 || !strings.Contains(string(out), "with 3 keys (revision 4, backup c-") {
		t.Errorf("the restore does not report the earlier history: %v\n%s", err, out)
	}
}

// checkToken starts the member to which the release's client had logged in, and returns it. That token must work.
func checkToken(t *testing.T, dir string) *cluster.Member {
	t.Helper()
	m := start(t, filepath.Join(dir, "data"))
	login := decode[struct{ Token string }](t, read(t, dir, "login.json"))
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL()}, Token: login.Token})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	if _, err := m.Client().Get(t.Context(), "new2"); err == nil {
		t.Error("a client without a token can read")
	}
	if got, err := client.Get(t.Context(), "new2"); err != nil || got.Count != 1 {
		t.Errorf("read with the release's token: %v, %v", got, err)
	}
	return m
}

// checkSavedKeys brings back a key whose history is compacted, so that only the release's file has its value.
func checkSavedKeys(t *testing.T, dir string, m *cluster.Member) {
	t.Helper()
	login := []string{"--endpoints", m.ClientURL(), "--user", "root:secret"}
	run(t, dir, m.Binary.Path, append([]string{"backup", "undelete", "new1", "--saved", "saved.json.gz"}, login...)...)
	got := run(t, dir, m.Binary.Path, append([]string{"ctl", "get", "new1", "--print-value-only"}, login...)...)
	if got != "value of new1\n" {
		t.Errorf("the saved key has the value %q", got)
	}
}
