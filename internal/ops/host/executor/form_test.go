package executor_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

func TestConfigFileTakesAnyValue(t *testing.T) {
	for _, text := range []string{
		"name: a\ninitial-cluster-token: t # why\n",
		"\ufeff---\r\ninitial-cluster-token: 't'\r\nname: a",
		hosttest.ForeignComment + " a\nname: a " + hosttest.ForeignComment + " b\ninitial-cluster-token: t\n",
		"initial-cluster-token: >-\n  t,\n  u\n\nname: a\n",
		"name: a\ninitial-cluster-token: |\n  t\n",
		"name: a\ninitial-cluster-token:\n  t,\n  u\n",
		"{\n\t\"initial-cluster-token\": \"t\",\n\t\"name\": \"a\"\n}\n",
	} {
		hosttest.CheckForm(t, executor.ConfigFile, []byte(text), bytes.Clone, nil)
	}
}

func TestRewriteRefusesAnEditWithoutAReverse(t *testing.T) {
	form, old := executor.ConfigFile, []byte("name: a\n")
	form.Edit = func([]byte, setting.Edits) ([]byte, error) { return []byte("name: b\n"), nil }
	before, _ := form.Read(old)
	e := &executor.Edit{Edits: before.Edits([]setting.Change{{Flag: "name", Value: "b"}})}
	if _, err := form.Rewrite(e, "it", old); !strings.Contains(hosttest.ErrorText(err), "could not be reversed") {
		t.Errorf("got %v", err)
	}
}

func FuzzPatch(f *testing.F) {
	f.Add("a\n\nb \xff\n\nc", "a\n\nc\nd\n")
	f.Add("", "a")
	f.Fuzz(func(t *testing.T, old, edited string) {
		e := executor.Edit{Files: []executor.FileEdit{{Old: []byte(old), Text: []byte(edited)}}}
		var p executor.Patch
		stored, err := json.Marshal(e.Reverse()[0])
		err = errors.Join(err, json.Unmarshal(stored, &p))
		if got, ok := p.Apply([]byte(edited)); err != nil || !ok || got == nil || string(got) != old {
			t.Errorf("got %q, %v, %v", got, ok, err)
		}
		if _, ok := p.Apply([]byte(old)); ok && old != edited {
			t.Error("the patch applies to another text")
		}
	})
}

func TestConfigFileComesBack(t *testing.T) {
	hosttest.CheckThereAndBack(t, executor.ConfigFile, func(r *rand.Rand, all []hosttest.Written) []byte {
		text := hosttest.Spelled(r, all, "FLAG: VALUE\n", "\n# above\nFLAG:   VALUE  # beside\n", "'FLAG': VALUE\n")
		return []byte(strings.ReplaceAll(text, "\n", []string{"\n", "\r\n"}[r.IntN(2)]))
	})
	hosttest.CheckThereAndBack(t, executor.ConfigFile, func(r *rand.Rand, all []hosttest.Written) []byte {
		return []byte("{" + hosttest.Spelled(r, all, "\n  \"FLAG\": \"VALUE\",", `"FLAG":"VALUE",`) + `"data-dir": "d"}`)
	})
}

var scriptForm = executor.TextForm(func(texts executor.Texts) (setting.Member, error) {
	read := func(file string) ([]byte, error) { return []byte(texts[file]), nil }
	return executor.Settings(launch.ReadScript(texts["/start"], launch.Launch{}, launch.ScriptFiles{Read: read}))
})

func TestStartScriptComesBack(t *testing.T) {
	hosttest.CheckThereAndBack(t, scriptForm, func(r *rand.Rand, all []hosttest.Written) executor.Texts {
		n := r.IntN(len(all))
		return executor.Texts{
			"/vars": "ETCD_CORS=*\n" + hosttest.Spelled(r, all[:n], "VARIABLE=VALUE\n", "# above\nexport VARIABLE='VALUE' # beside\n"),
			"/start": "set -a\n. /vars\nexec /release-4/etcd --data-dir d" +
				hosttest.Spelled(r, all[n:], " --FLAG=VALUE", " \\\n  --FLAG VALUE", `  "-FLAG=VALUE"`) + " >log\n",
		}
	})
}

// rewritten returns the script's texts with the changes, and the trail.
func rewritten(t *testing.T, old executor.Texts, changes []setting.Change, earlier ...executor.Trail) (executor.Texts, executor.Trail) {
	t.Helper()
	now, err := scriptForm.Read(old)
	e := &executor.Edit{Edits: now.Edits(changes), Earlier: earlier}
	edited, failed := scriptForm.Rewrite(e, "it", old)
	if err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	return edited, e.Trail
}

func TestReversalKeepsTheOperatorsChanges(t *testing.T) {
	there := []setting.Change{{Flag: "debug", Unset: true}, {Flag: "log-level", Value: "debug"}, {Flag: "enable-v2", Unset: true}}
	back := []setting.Change{{Flag: "debug", Value: "true"}, {Flag: "log-level", Unset: true}, {Flag: "enable-v2", Value: "true"}}
	edited, trail := rewritten(t, executor.Texts{"/start": "exec etcd --enable-v2 --name a --debug --cors x\n"}, there)
	if want := "exec etcd --name a --log-level=debug --cors x\n"; edited["/start"] != want {
		t.Errorf("got %q, want %q", edited, want)
	}
	for now, want := range map[string]string{
		"# new\nexec etcd --name b --log-level=debug --cors x":      "# new\nexec etcd --enable-v2 --name b --debug --cors x",
		"exec etcd --name a --log-level=debug --enable-v2 --cors x": "exec etcd --name a --debug=true --enable-v2 --cors x",
		"exec etcd --enable-v2 --name a --log-level debug":          "exec etcd --enable-v2 --name a --debug=true",
	} {
		if got, _ := rewritten(t, executor.Texts{"/start": now}, back, trail); got["/start"] != want {
			t.Errorf("%q gives %q, want %q", now, got, want)
		}
	}
}

func TestNewerNameGoesAndTheOlderStays(t *testing.T) {
	changes := []setting.Change{{Flag: "memory-mlock", Unset: true}, {Flag: "experimental-memory-mlock", Value: "true"}}
	edited, _ := rewritten(t, executor.Texts{"/start": "exec etcd --memory-mlock --experimental-memory-mlock\n"}, changes)
	if want := "exec etcd --experimental-memory-mlock\n"; edited["/start"] != want {
		t.Errorf("got %q, want %q", edited, want)
	}
}

func TestOnlySettingOfItsKindComesBack(t *testing.T) {
	for script, source := range map[string]setting.Source{
		"#!/bin/sh\nexport ETCD_ENABLE_V2=true\nexec etcd --name a\n":           setting.FromVariable,
		"#!/bin/sh\nexport ETCD_NAME=a\nexec /bin/etcd --enable-v2=true >log\n": setting.FromFlag,
		"#!/bin/sh\nBIN=/bin/etcd\nexec \"$BIN\" --enable-v2=true\n":            setting.FromFlag,
	} {
		edited, _ := rewritten(t, executor.Texts{"/start": script}, []setting.Change{{Flag: "enable-v2", Unset: true}})
		back, _ := rewritten(t, edited, []setting.Change{{Flag: "enable-v2", Value: "true", Source: source}})
		if strings.Contains(strings.ToLower(edited["/start"]), "v2") || back["/start"] != script {
			t.Errorf("%q becomes %q, and then %q", script, edited, back)
		}
	}
}

func TestFlagThatRepeatsItsVariableComesBack(t *testing.T) {
	old := executor.Texts{"/vars": "ETCD_NAME=a\nETCD_CORS=x\n", "/start": "set -a; . /vars\netcd --name=$ETCD_NAME --cors=${ETCD_CORS},y\n"}
	edited, trail := rewritten(t, old, []setting.Change{{Flag: "name", Value: "a", Once: true}, {Flag: "cors", Value: "x,y", Once: true}})
	if want := (executor.Texts{"/vars": "ETCD_NAME=a\nETCD_CORS=x,y\n", "/start": "set -a; . /vars\netcd\n"}); !maps.Equal(edited, want) {
		t.Errorf("got %q", edited)
	}
	if back, _ := rewritten(t, edited, nil, trail); !maps.Equal(back, old) {
		t.Errorf("it is restored as %q", back)
	}
}
