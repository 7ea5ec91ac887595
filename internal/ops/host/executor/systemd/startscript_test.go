package systemd

import (
	"cmp"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

// scriptOf loads a script. Any file that it sources has the same settings.
func scriptOf(text string) (*startScript, error) {
	s := &startScript{file: "/start", text: text, argv: []string{"/start", "--name=a"}}
	s.lookPath = func(name string, l launch.Launch) string { return launch.From(cmp.Or(l.Dir, "/bin"))(name) }
	return s, s.load(func(string) ([]byte, error) { return []byte("BIN=/bin\nexport ETCD_DATA_DIR=/data\n"), nil })
}

func TestStartScriptSwapsAndRestores(t *testing.T) {
	for _, parts := range [][3]string{
		{"# /bin/etcd\n. /settings\nexec ", "/bin/etcd", ` "$@"`},
		{"/bin/etcd --version\nchown etcd /var/lib/etcd\n", "etcd", " \\\n --name $(hostname)\necho ended"},
		{"source /settings\ntest -x $BIN/etcd\nexec nice -n 5 ", `"$BIN/etcd"`, " >>/log 2>&1"},
		{"# caf\xe9\necho d\xe9j\xe0; exec ", "/bin/etcd", " # \xca\xfd"},
		{"exec ", "$(command -v etcd)", " --data-dir /var/lib/etcd"},
		{`cd "$(dirname "$0")"; exec `, "./bin/etcd", ""},
		{"export $(cat /settings | xargs)\nexec ", "etcd", ""},
		{"", "${ETCD:-/bin/etcd}", " 2>&1 | logger -t etcd"},
	} {
		original := strings.Join(parts[:], "")
		s, err := scriptOf(original)
		must(t, err)
		e, err := s.with("/opt/theseus", []string{"serve"}, "")
		must(t, err)
		if e.text != parts[0]+"/opt/theseus serve"+parts[2] {
			t.Errorf("%q became %q", original, e.text)
		}
		const later = "export ETCD_SNAPSHOT_COUNT=7\n"
		s, err = scriptOf(later + e.text)
		must(t, err)
		for program, word := range map[string]string{"/bin/etcd": parts[1], "/kept/etcd": "/kept/etcd"} {
			back, err := s.with(program, nil, e.replaced)
			if err != nil || back.text != later+parts[0]+word+parts[2] {
				t.Errorf("%q, back to %s: %q, %v", original, program, back.text, err)
			}
		}
	}
}

func TestStartScriptThatWritesTheConfiguration(t *testing.T) {
	script := func(line string) string {
		return "cat >/c.yml <<E\nname: a\n" + line + "E\nexec /bin/etcd --config-file /c.yml\n"
	}
	s, err := scriptOf(script("enable-v2: true\n"))
	must(t, err)
	e := &executor.Edit{Edits: s.Settings().Edits([]setting.Change{{Flag: "enable-v2", Unset: true}})}
	edited, err := executor.TextForm(s.settings).Rewrite(e, s.file, executor.Texts{s.file: s.text})
	if err != nil || edited[s.file] != script("") || !executor.OnHost(s.Launch, nil).WritesConfig {
		t.Errorf("got %q, %v", edited, err)
	}
}

func TestStartScriptRefusals(t *testing.T) {
	for _, c := range []struct{ text, program, advice string }{
		{"if [ -d /d ]; then exec etcd; else exec etcd --name b; fi", "/theseus", "in one place"},
		{`eval "etcd $FLAGS"`, "/theseus", "in one place"},
		{"C='etcd --name a'\nexec $C", "/theseus", "exec /PATH/TO/etcd"},
		{"exec $(ls /opt/*/etcd) --name a", "/theseus", "exec /PATH/TO/etcd"},
		{"exec -a kv etcd", "/theseus", "remove '-a NAME'"},
		{"exec etcd", "/a b/theseus", "special characters"},
		{"etcd", "/theseus", "KillMode=control-group"},
	} {
		s, err := scriptOf(c.text)
		if err == nil {
			err = s.stoppable(loaded{"KillMode": "mixed"})
		}
		if err == nil {
			_, err = s.with(c.program, nil, "")
		}
		if text := hosttest.ErrorText(err); !strings.Contains(text, c.advice) || !strings.Contains(text, "/start") {
			t.Errorf("%q: %v", c.text, err)
		}
	}
}

func TestStartScriptBehindAShell(t *testing.T) {
	for command, want := range map[string]string{
		"/bin/bash -eo pipefail /opt/etcd.sh a": "/opt/etcd.sh",
		"/bin/sh -ec 'exec /bin/etcd'":          "",
		"/bin/etcd --name a":                    "",
	} {
		e, err := parseExec(command)
		if err != nil || e.shellOperand() != want {
			t.Errorf("%s: %q, %v", command, e.shellOperand(), err)
		}
	}
}
