package kube

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestImageMustFindTheSameData(t *testing.T) {
	const runtime = `case $2 in *:3.4) dir=/data ;; esac
echo '{"status": {"id": "sha256:1"}, "info": {"imageSpec": {"config": {"WorkingDir": "'$dir'"}}}}'`
	const env = "    env:"
	for name, c := range map[string]struct{ flag, more, want string }{
		"absolute":          {flag: "--data-dir=/data"},
		"default":           {flag: "--debug", want: "--data-dir would no longer be /data/one.etcd: set workingDir: /data"},
		"relative WAL":      {flag: "--data-dir=/data\n    - --wal-dir=wal", want: "--wal-dir"},
		"with a workingDir": {flag: "--data-dir=d", more: "    workingDir: /data\n"},
	} {
		manifest := filepath.Join(t.TempDir(), "manifests", "etcd.yaml")
		must(t, os.Mkdir(filepath.Dir(manifest), 0o700))
		hosttest.WriteFile(t, manifest, strings.NewReplacer("--data-dir=DATA", c.flag, "DATA", "/data", env, c.more+env).Replace(podText))
		x := open(t, executor.Spec{
			Kind: "staticpod", Manifest: manifest,
			Crictl: []string{"sh", "-c", runtime, "sh"}, TryImage: []string{"sh", "-c", "echo etcd Version: 3.5.0", "{image}"},
		})
		_, err := x.Stage(t.Context(), executor.Program{Image: "etcd:3.5"})
		if (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestTrialPodGetsOnlyTheArchitecture(t *testing.T) {
	m, err := parseManifest([]byte(strings.Replace(podText, "env: [", "env: [{name: ETCD_UNSUPPORTED_ARCH, value: arm64}, ", 1)))
	must(t, err)
	text, err := json.Marshal(tryPod("trial", trialOf{member: m.member}))
	must(t, err)
	if !strings.Contains(string(text), `"env":[{"name":"ETCD_UNSUPPORTED_ARCH","value":"arm64"}]`) {
		t.Errorf("got %s", text)
	}
}
