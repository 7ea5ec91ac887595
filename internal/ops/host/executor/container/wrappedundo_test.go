package container

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/test/harness/hosttest"
)

func TestSwapBackInRunCommand(t *testing.T) {
	for name, c := range map[string]struct{ meanwhile, added string }{
		"untouched":          {"true", ""},
		"cannot be parsed":   {"echo docker run other >>vars", ""},
		"edited by the site": {"printf ' --max-wals 2' >>start", " --max-wals 2"},
		"swapped by 0.6.0":   {"rm etc/system/kv.service.d/" + executor.UndoName, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			script := "#!/bin/sh\n. " + dir + "/vars\nexec docker run --rm --name kv ${IMAGE} etcd"
			must(t, os.WriteFile(filepath.Join(dir, "start"), []byte(script), 0o755))
			hosttest.WriteFile(t, filepath.Join(dir, "vars"), "IMAGE=old:1\n")
			x := stoppedUnit(t, dir)
			must(t, x.Swap(t.Context(), executor.Program{Image: "new:1"}))
			hosttest.MustCommand(t, "sh", "-c", `cd "$0" && `+c.meanwhile, dir)
			if st := hosttest.Inspect(t, x); st.Running || st.Program.Image != "new:1" {
				t.Fatalf("after the swap: %+v", st)
			}
			must(t, x.Stop(t.Context()))
			must(t, x.Swap(t.Context(), executor.Program{Image: "old:1"}))
			if now, err := os.ReadFile(filepath.Join(dir, "start")); string(now) != script+c.added {
				t.Errorf("the script (%v):\n%s", err, now)
			}
			if left := hosttest.MustCommand(t, "find", dir, "-name", "theseus-*"); left != "" {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}

// stoppedUnit returns a unit that starts dir/start, with systemd's directories below dir. Its engine has every image
// and no container.
func stoppedUnit(t *testing.T, dir string) executor.Executor {
	t.Helper()
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.44")
		if strings.Contains(r.URL.Path, "/containers/") {
			http.NotFound(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"Id": "sha256:1", "Config": {}}`) // the client reports a short reply
	}))
	t.Cleanup(engine.Close)
	hosttest.WriteFile(t, filepath.Join(dir, "unit"), "[Service]\nExecStart="+dir+"/start\n")
	show := "#!/bin/sh\nprintf '%s\\n' LoadState=loaded ActiveState=inactive FragmentPath=" + dir + "/unit\n"
	must(t, os.WriteFile(filepath.Join(dir, "systemctl"), []byte(show), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	socket := "tcp://" + engine.Listener.Addr().String()
	x := open(t, executor.Spec{Kind: "docker", Container: "kv", Unit: "kv", Socket: socket}).(*wrapped)
	moved := strings.NewReplacer("/etc/systemd", dir+"/etc", "/run/systemd", dir+"/run")
	x.host.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, stderr io.Writer) (int, error) {
		var printed strings.Builder
		code, err := hostshell.RunHere(ctx, lists.Map(argv, moved.Replace), stdin, &printed, stderr)
		_, unwritten := io.WriteString(out, strings.ReplaceAll(printed.String(), dir+"/etc", "/etc/systemd"))
		return code, cmp.Or(err, unwritten)
	}
	return x
}
