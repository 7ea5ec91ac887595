package oldinstaller

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestProcessIsHandedBackToItsScript(t *testing.T) {
	tier.Need(t, tier.Long)
	sleeper := hosttest.Sleeper(t)
	const plain = "etcd-bin/c-a/etcd"
	for name, c := range map[string]struct {
		own, setUp string // the program of the inventory, and what the site has besides it
		named      string // the program in the script; DIR is the site's directory
		place      string // from where the script starts the new etcd
	}{
		"own program":        {own: "bin/etcd", named: "./bin/etcd", place: "bin/etcd"},
		"behind a link":      {own: "v3.4/etcd", setUp: "ln -s v3.4/etcd etcd", named: "./etcd", place: "etcd"},
		"named by version":   {own: "v3.4/etcd", named: "$PWD/v3.4/etcd", place: plain},
		"edited by the site": {own: "bin/etcd", named: "DIR/programs-c/build-1/etcd", place: "bin/etcd"},
		"shared": {own: "bin/etcd", setUp: `echo "$PWD/bin/etcd --data-dir other" >other.sh`,
			named: "./bin/etcd", place: plain},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			old := executor.Program{Binary: dir + "/" + c.own}
			next := executor.Program{Binary: dir + "/programs-c/build-1/etcd"}
			hosttest.MustCommand(t, "sh", "-ec", `cd "$3"; install -D "$0" "$1"; install -D "$0" "$2"; echo >>"$2"
				install -D "$0" pid`+executor.KeptSuffix+"/time/etcd; "+c.setUp, sleeper, old.Binary, next.Binary, dir)
			script := func(program, flags string) string {
				return "#!/bin/sh\ncd " + dir + "\nnohup " + program + " --data-dir kv" + flags + " >log 2>&1 &\n"
			}
			named := strings.Replace(c.named, "DIR", dir, 1)
			write(t, dir+"/start.sh", script(named, " --debug"))

			spec := host.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid", Command: []string{old.Binary, "--data-dir", "kv"}}
			x := must(host.New(spec))
			t.Cleanup(func() {
				if err := errors.Join(x.Stop(context.Background()), x.Close()); err != nil {
					t.Error(err)
				}
			})
			if err := errors.Join(hosttest.Move(t.Context(), x, next), x.Finish(t.Context())); err != nil {
				t.Fatal(err)
			}
			inv := &inventory.Inventory{Cluster: "c", State: dir, Members: []inventory.Member{{Name: "a", Host: spec}}}
			m := Member{Inventory: inv, Name: "a", Move: Upgraded, Finish: true, Route: []executor.Program{old, next},
				Settings: removeDebug}
			must(m.Protect(t.Context()))

			if left := m.Find(t.Context()); len(left) > 0 {
				t.Errorf("left to do: %+v", left)
			}
			if place := dir + "/" + c.place; !strings.HasSuffix(named, "/"+c.place) {
				named = place
			}
			if got := string(must(os.ReadFile(dir + "/start.sh"))); got != script(named, "") {
				t.Errorf("the script is:\n%s", got)
			}
			hosttest.MustCommand(t, "cmp", dir+"/"+c.place, next.Binary)
			if c.place != c.own {
				hosttest.MustCommand(t, "cmp", old.Binary, sleeper)
			}
		})
	}
}

func TestScriptAndTheFileThatItSources(t *testing.T) {
	tier.Need(t, tier.Long)
	sleeper := hosttest.Sleeper(t)
	for name, variables := range map[string]string{"own": "ETCD_NAME=a\nETCD_CORS=x\n", "shared": "\nETCD_CORS=x\n"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			program := executor.Program{Binary: dir + "/etcd"}
			hosttest.MustCommand(t, "cp", sleeper, program.Binary)
			script := "#!/bin/sh\nset -a; ETCD_NAME=a\n. ./vars\n./etcd --debug --cors=$ETCD_CORS,y --data-dir kv\n"
			if name == "own" {
				script = strings.Replace(script, "; ETCD_NAME=a", "", 1)
			}
			write(t, dir+"/start.sh", script)
			write(t, dir+"/vars", variables)
			spec := host.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid", Env: []string{"ETCD_NAME=a", "ETCD_CORS=x,y"}}
			inv := &inventory.Inventory{Cluster: "c", State: dir, Members: []inventory.Member{{Name: "a"}}}
			move := func(move Move, changes *setting.Translation, flags ...string) []Trap {
				spec.Command = append([]string{program.Binary, "--data-dir", "kv"}, flags...)
				inv.Members[0].Host = spec
				x := must(host.New(spec))
				hosttest.Do(t, "start", x.Start)
				defer func() {
					if err := errors.Join(x.Stop(t.Context()), x.Close()); err != nil {
						t.Error(err)
					}
				}()
				m := Member{Inventory: inv, Name: "a", Move: move, Finish: true, Route: []executor.Program{program}, Settings: changes}
				must(m.Protect(t.Context()))
				return m.Find(t.Context())
			}
			texts := func() string {
				return string(must(os.ReadFile(dir+"/vars"))) + string(must(os.ReadFile(dir+"/start.sh")))
			}

			there := setting.Join(removeDebug, &setting.Translation{
				Changes: []setting.Change{{Flag: "cors", Value: "x,y", Once: true}},
				Undo:    []setting.Change{{Flag: "cors", Value: "x,y", Source: setting.FromFlag}},
			})
			left := move(Upgraded, there)
			if name == "shared" {
				fix := "in line 2 of " + dir + "/vars, replace 'ETCD_CORS=x' by 'ETCD_CORS=x,y'; in line 4 of " + dir +
					"/start.sh, remove '--debug --cors=$ETCD_CORS,y'"
				if len(left) != 1 || !strings.HasPrefix(left[0].Fix, fix) || strings.Contains(left[0].Fix, "set --") || texts() != variables+script {
					t.Errorf("left to do: %+v, with\n%s", left, texts())
				}
				return
			}
			if want := "ETCD_NAME=a\nETCD_CORS=x,y\n#!/bin/sh\nset -a\n. ./vars\n./etcd --data-dir kv\n"; len(left) > 0 || texts() != want {
				t.Fatalf("left to do: %+v, with\n%s", left, texts())
			}
			left = move(Returned, there.Reverse(), "--debug")
			if len(left) > 0 || texts() != variables+script {
				t.Errorf("left to do after the rollback: %+v, with\n%s", left, texts())
			}
		})
	}
}
