package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestSwapBackInServiceDir(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, c := range map[string]struct {
		meanwhile, added string
		linked           bool // run is the site's symbolic link again
	}{
		"untouched":           {"true", "", true},
		"cannot be parsed":    {"rm " + keptRun + "; echo 'exec $X' >" + keptRun, "", false},
		"edited by the site":  {"printf ' --max-wals 2' >>run", " --max-wals 2", false},
		"swapped by 0.6.0":    {"rm " + executor.UndoName, "", true},
		"record is cut short": {"echo { >" + executor.UndoName, "", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			old := versionPrinter(t)
			script := "#!/bin/sh\nexec '" + old.Binary + "' --name a"
			run := filepath.Join(dir, "run")
			hosttest.WriteFile(t, filepath.Join(dir, "site"), script)
			must(t, os.Symlink("site", run))
			stopped := serviceDir{status: []string{"echo", "down:"}}
			x, err := newServiceDir(executor.Spec{Kind: "runit", Service: dir}, stopped)
			must(t, err)
			t.Cleanup(func() { must(t, x.Close()) })
			next := versionPrinter(t)
			must(t, x.Swap(t.Context(), next))
			hosttest.MustCommand(t, "sh", "-c", `cd "$0" || exit; `+c.meanwhile, dir)
			if st := hosttest.Inspect(t, x); st.Program != next {
				t.Fatalf("after the swap: %+v", st)
			}
			must(t, x.Swap(t.Context(), old))
			if now, err := os.ReadFile(run); string(now) != script+c.added {
				t.Errorf("the script (%v):\n%s", err, now)
			}
			if _, err := os.Readlink(run); (err == nil) != c.linked {
				t.Errorf("read run as a link: %v", err)
			}
			if left := hosttest.MustCommand(t, "ls", "-A", dir); strings.Contains(left, "theseus") {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}

func versionPrinter(t *testing.T) executor.Program {
	t.Helper()
	file := filepath.Join(t.TempDir(), "etcd")
	must(t, os.WriteFile(file, []byte("#!/bin/sh\necho etcd Version: 3.5.0\n"), 0o755))
	return executor.Program{Binary: file}
}
