package hostscan

import (
	"path/filepath"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestWhichDefinitionsNeedNoSudo(t *testing.T) {
	dir := t.TempDir()
	hosttest.WriteFile(t, filepath.Join(dir, "compose.yaml"), "")
	for _, c := range []struct {
		files []string
		want  bool
	}{
		{[]string{"compose.yaml"}, true},
		{[]string{"compose.yaml", "/hidden/override.yaml"}, false},
		{nil, false},
	} {
		if got := ownsDefinition(t.Context(), host.Spec{}, executor.ComposeLabels{Dir: dir, Files: c.files}); got != c.want {
			t.Errorf("%q: got %t", c.files, got)
		}
	}
}
