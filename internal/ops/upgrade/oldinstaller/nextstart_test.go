package oldinstaller

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

// These members go from etcd 3.6 to 3.7 and back, while their launchers are not what the tool has left.
func TestLauncherAfterARollback(t *testing.T) {
	const (
		head    = "#!/bin/sh\n"
		managed = head + "# Ansible managed\n"
		command = "exec PROGRAM --name a --data-dir kv "
	)
	sleeper := hosttest.Sleeper(t)
	flags := strings.NewReplacer("OLD", "--experimental-corrupt-check-time", "NEW", "--corrupt-check-time")
	for name, c := range map[string]struct {
		script, want string // before and after the end of the rollback; want is empty if it stays
		kind         Kind
		fatal        bool
		says         string
	}{
		"both names":       {script: head + command + "NEW=1h OLD=1h\n", want: head + command + "OLD=1h\n"},
		"managed":          {script: managed + command + "NEW=1h\n", kind: Script, fatal: true, says: "by 'OLD=1h'"},
		"managed and back": {script: managed + command + "OLD=1h\n"},
		"a newer gate": {script: head + command + "OLD=1h --feature-gates=PriorityRequest=true\n",
			kind: Script, fatal: true, says: "remove or correct --feature-gates"},
		"its own value": {script: head + command + "OLD=1h --max-wals=9\n", kind: OwnSettings, says: "other values of --max-wals"},
		"two members": {script: head + "/other/etcd --name b --data-dir /other &\nPROGRAM --name a --data-dir kv NEW=1h &\n",
			kind: Script, fatal: true, says: "remove 'NEW=1h'"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newTrip(t, sleeper, 6, 1, executor.Texts{"start.sh": flags.Replace(head + command + "OLD=1h\n")})
			written := func(text string) string { return strings.ReplaceAll(flags.Replace(text), "PROGRAM", p.route[0].Binary) }
			p.up()
			p.down(1, 0)
			write(t, p.dir+"/start.sh", written(c.script))
			left := p.finish(Returned)
			p.expect("start.sh", written(cmp.Or(c.want, c.script)))
			expected := func(t Trap) bool {
				return t.Kind == c.kind && t.Fatal == c.fatal && strings.Contains(t.Why+t.Fix, written(c.says))
			}
			if slices.ContainsFunc(left, expected) != (c.kind != "") || len(left) > 1 || (c.kind == "" && len(left) > 0) {
				t.Errorf("left to do: %+v", left)
			}
		})
	}
}

func TestDefinitionThatChangedAfterTheStart(t *testing.T) {
	p := newTrip(t, hosttest.Sleeper(t), 6, 1, executor.Texts{"start.sh": "PROGRAM --name a --data-dir kv --experimental-memory-mlock"})
	p.up()
	p.with(func(x executor.Executor) error { return x.Start(t.Context()) })
	m := p.member(Upgraded, p.done[0])
	m.Release = p.release(1)
	fixes := func() string {
		var found []Trap
		err := m.visit(t.Context(), func(s *site) (err error) {
			found, err = s.find(t.Context(), s.definition)
			return err
		})
		return Text(must(lists.Filter(found, Blocks), err))
	}
	if got := fixes(); got != "" {
		t.Errorf("before the change: %s", got)
	}
	p.inv.Members[0].Host.Command[5] = "--experimental-memory-mlock"
	if err := os.Remove(p.dir + "/pid.program"); err != nil {
		t.Fatal(err)
	}
	got := fixes()
	if !strings.Contains(got, "instead of "+p.route[0].Binary) || !strings.Contains(got, "remove --experimental-memory-mlock") {
		t.Errorf("after the change: %s", got)
	}
}

func TestCommandLineWithoutALauncher(t *testing.T) {
	sleeper := hosttest.Sleeper(t)
	const kept = "#!/bin/sh\nexport ETCD_CORS='*'\nexec PROGRAM --name 'a b' --data-dir kv --discovery-password hunter2"
	for name, c := range map[string]struct{ flag, there, back string }{
		"unchanged": {},
		"renamed":   {" --experimental-memory-mlock", " --memory-mlock=true", " --experimental-memory-mlock=true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newTrip(t, sleeper, 6, 1, executor.Texts{"start.sh": kept + c.flag})
			write(t, p.dir+"/start.sh", "")
			check := func(left []Trap, flag string) {
				t.Helper()
				want := "\n      cd " + p.dir + " && ETCD_CORS='*' " + p.route[0].Binary +
					" --name 'a b' --data-dir kv --discovery-password '***'" + flag + "\n"
				text := Text(slices.DeleteFunc(left, func(t Trap) bool { return t.Kind == NoLauncher }))
				if (flag == "" && text != "") || (flag != "" && !strings.HasSuffix(text, want)) || slices.ContainsFunc(left, Blocks) {
					t.Errorf("got %s\nwant %s", text, want)
				}
			}
			p.up()
			check(p.finish(Upgraded), c.there)
			p.down(1, 0)
			check(p.finish(Returned), c.back)
		})
	}
}
