package systemd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
)

func TestTrialUnitOfRootRunsNoUsersProgram(t *testing.T) {
	writable := filepath.Join(t.TempDir(), "etcd")
	must(t, os.WriteFile(writable, nil, 0o755))
	must(t, os.Chmod(writable, 0o777))
	must(t, os.Chmod(filepath.Dir(filepath.Dir(writable)), 0o755))
	x := &systemd{Host: executor.NewHost(executor.Spec{})}
	for _, c := range []struct {
		program, settings string
		runs              bool
	}{
		{writable, "", false},
		{writable, "User=root Group=etcd", false},
		{writable, "User=etcd", true},
		{writable, "DynamicUser=yes", true},
		{"/bin/true", "", true},
	} {
		got, err := x.trialCommand(t.Context(), c.program, strings.Fields(c.settings))
		if err != nil || strings.HasSuffix(got, " --version") != c.runs {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
