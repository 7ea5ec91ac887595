package inventory

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/base/yamledit"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

const commands = `cluster: test
members:
  - {name: a, host: {"kind":"process","command":["etcd","--max-wals","7","--max-txn-ops","200"],"dir":"/a"}}
  - name: b # the second
    host:
      command:
        - etcd
        - --max-wals=7
      env: [ETCD_MAX_TXN_OPS=200]
  - {name: c, host: &shared {command: [etcd, --max-wals=7]}}
`

func TestEditCommand(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "real.yaml"), filepath.Join(dir, "link.yaml")
	if err := errors.Join(os.WriteFile(file, []byte(commands), 0o600), os.Symlink(file, link)); err != nil {
		t.Fatal(err)
	}
	edit := func(name string) (string, string, error) {
		m, _, err := entryIn([]byte(commands), name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := EditCommand(link, name, setting.Read(m.Host.Command, setting.Environment(m.Host.Env)).Edits(
			[]setting.Change{{Flag: "max-txn-ops", Value: "300"}, {Flag: "max-wals", Unset: true},
				{Flag: "cors", Value: "*"}}))
		return f.Path, string(f.Text), err
	}
	for name, want := range map[string]*strings.Replacer{
		"a": strings.NewReplacer(`"--max-wals","7",`, "", `"200"`, `"300", "--cors=*"`),
		"b": strings.NewReplacer("- --max-wals=7", `- "--cors=*"`, "OPS=200", "OPS=300"),
	} {
		if path, text, err := edit(name); err != nil || filepath.Base(path) != "real.yaml" ||
			text != want.Replace(commands) {
			t.Errorf("the edit of %s gives %s, %v:\n%s", name, path, err, text)
		}
	}
	if _, _, err := edit("c"); !errors.Is(err, yamledit.ErrLayout) {
		t.Errorf("the edit of an entry with an anchor: %v", err)
	}
}

func TestInventoryTakesAnyValue(t *testing.T) {
	form := executor.Form[[]byte]{
		Edit: func(text []byte, edits setting.Edits) ([]byte, error) { return withEdits(text, "a", edits) },
		Read: func(text []byte) (setting.Member, error) {
			m, _, err := entryIn(text, "a")
			if err != nil {
				return setting.Member{}, err
			}
			from := launch.Launch{Env: setting.Environment(m.Host.Env)}
			return executor.Settings(launch.ReadCommand(m.Host.Command, from, launch.ScriptFiles{}))
		},
	}
	for _, host := range []string{
		" {command: [nice, etcd, --initial-cluster-token, t,]}",
		" " + hosttest.ForeignComment + "\n    command: [etcd, --initial-cluster-token=t]",
		" {command: [env, ETCD_INITIAL_CLUSTER_TOKEN=t, etcd]}",
		"\n    command: [etcd]\n    env:\n    - 'ETCD_INITIAL_CLUSTER_TOKEN=t' # why\n",
	} {
		hosttest.CheckForm(t, form, []byte("members:\n- name: a\n  host:"+host), bytes.Clone, nil)
	}
}
