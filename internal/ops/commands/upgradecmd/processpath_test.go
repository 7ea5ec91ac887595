package upgradecmd

import (
	"fmt"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/hosttest"
)

func TestProgramOfAPlainProcess(t *testing.T) {
	usual := t.TempDir() + "/theseus/c/build-1/etcd"
	for _, c := range []struct {
		name               string
		data               string
		earlierRun, beside bool
	}{
		{name: "the operator's directory", data: t.TempDir()},
		{name: "the member's directory", data: "data", beside: true},
		{name: "a run of an earlier release", data: t.TempDir(), earlierRun: true, beside: true},
	} {
		dir := t.TempDir()
		text := fmt.Sprintf(`{cluster: c, members: [{name: m, endpoint: "http://127.0.0.1:1",
  host: {kind: process, dir: ., pidFile: pid, command: [/bin/etcd, --data-dir=%s]}}]}`, c.data)
		v := new(verb)
		v.file = dir + "/upgrade.yaml"
		var err error
		if v.inv, err = inventory.Parse(nil, v.file, []byte(text)); err != nil {
			t.Fatal(err)
		}
		want := usual
		if c.beside {
			want = dir + "/programs-c/build-1/etcd"
		}
		if c.earlierRun {
			hosttest.MustCommand(t, "install", "-D", "/dev/null", want)
		}
		if got, err := v.processPath(t.Context(), []destination{{}}, usual); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", c.name, got, err, want)
		}
	}
}
