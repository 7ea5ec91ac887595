package hostscan

import (
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/host"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

func TestFilesOfAProcessThatHasEnded(t *testing.T) {
	short.SkipExternal(t)
	program := hosttest.Sleeper(t)
	dir := filepath.Dir(program)
	key := filepath.Join(dir, "member.key")
	hosttest.WriteFile(t, key, "secret")
	spec := host.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid", Command: []string{program, "--data-dir=a"}}
	x, err := host.New(spec)
	must(t, err)
	t.Cleanup(func() { must(t, x.Close()) })
	must(t, x.Start(t.Context()))
	m := Found{Spec: spec, PID: hosttest.Inspect(t, x).PID, files: fileAccess{dir: dir}}
	must(t, x.Stop(t.Context()))

	for _, name := range []string{key, "member.key"} {
		if text, err := m.ReadFile(t.Context(), name); string(text) != "secret" {
			t.Errorf("ReadFile(%s) = %q, %v", name, text, err)
		}
		if text, err := os.ReadFile(PathOf(t.Context(), m, name)); string(text) != "secret" {
			t.Errorf("the path of %s has %q, %v", name, text, err)
		}
	}
}
