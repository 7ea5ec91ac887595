package upgrade

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestOverviewWritesNothingBesideTheData(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}).Members[0]
	cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, "upgrade", "localhost", "--endpoints", m.ClientURL())
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "BY WAY OF") {
		t.Fatalf("%v:\n%s", err, out)
	}
	if files, err := filepath.Glob(filepath.Join(filepath.Dir(m.Dir), "*.pid")); err != nil || len(files) > 0 {
		t.Errorf("pid files were written: %q, %v", files, err)
	}
}

func TestReadingIsUnknownIfANamedHostDoesNotRespond(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")}).Members[0]
	const silent = "nobody@127.0.0.1:1"
	for _, line := range []string{"upgrade", "upgrade check", "upgrade status", "top --once", "cluster restart --dry-run"} {
		args := append(strings.Fields(line), "--ssh", "localhost", "--ssh", silent, "--endpoints", m.ClientURL())
		cmd := exec.CommandContext(t.Context(), cluster.Theseus(t).Path, args...)
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 4 || !strings.Contains(string(out), "unknown: the host "+silent) {
			t.Errorf("%s: %v:\n%s", line, err, out)
		}
	}
}
