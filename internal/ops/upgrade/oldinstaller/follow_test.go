package oldinstaller

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// plainMember is a process with the flag --debug, which its upgrade removes.
type plainMember struct {
	t     *testing.T
	dir   string
	inv   *inventory.Inventory
	route []executor.Program // its own program, and two builds
}

var (
	removeDebug = &setting.Translation{
		Changes: []setting.Change{{Flag: "debug", Unset: true}},
		Undo:    []setting.Change{{Flag: "debug", Value: "true", Source: setting.FromFlag}},
	}
	restoreDebug = removeDebug.Reverse()
)

func newPlainMember(t *testing.T) *plainMember { return plainMemberOf(t, hosttest.Sleeper(t)) }

func plainMemberOf(t *testing.T, sleeper string) *plainMember {
	short.SkipSlow(t) // its launchers are sought on the whole machine
	p := &plainMember{t: t, dir: t.TempDir()}
	for _, name := range []string{"bin/etcd", "programs-c/build-1/etcd", "programs-c/build-2/etcd"} {
		p.route = append(p.route, executor.Program{Binary: p.dir + "/" + name})
		hosttest.MustCommand(t, "sh", "-ec", `install -D "$0" "$1"; echo "$1" >>"$1"`, sleeper, p.dir+"/"+name)
	}
	hosttest.MustCommand(t, "install", "-D", p.route[0].Binary, p.kept().Binary)
	spec := host.Spec{Kind: "process", Dir: p.dir, PIDFile: p.dir + "/pid",
		Command: []string{p.route[0].Binary, "--name", "a", "--data-dir", "kv", "--debug"}}
	p.inv = &inventory.Inventory{Cluster: "c", State: p.dir, Members: []inventory.Member{{Name: "a", Host: spec}}}
	t.Cleanup(func() { p.with(func(x executor.Executor) error { return x.Stop(context.Background()) }) })
	return p
}

func (p *plainMember) kept() executor.Program {
	return executor.Program{Binary: p.dir + "/pid" + executor.KeptSuffix + "/time/etcd"}
}

func (p *plainMember) with(do func(executor.Executor) error) {
	p.t.Helper()
	x := must(host.New(p.inv.Members[0].Host))
	if err := errors.Join(do(x), x.Close()); err != nil {
		p.t.Fatal(err)
	}
}

func (p *plainMember) member(move Move, changes *setting.Translation) Member {
	return Member{Inventory: p.inv, Name: "a", Move: move, Route: p.route, Settings: changes}
}

// swap does what a run does while the member is stopped.
func (p *plainMember) swap(m Member, to executor.Program) {
	p.t.Helper()
	ctx := p.t.Context()
	p.with(func(x executor.Executor) error { return errors.Join(x.Stop(ctx), x.Swap(ctx, to)) })
	command := &p.inv.Members[0].Host.Command
	*command = slices.DeleteFunc(*command, func(word string) bool { return word == "--debug" })
	if m.Move == Returned {
		*command = append(*command, "--debug")
	}
	if err := m.Follow(ctx); err != nil {
		p.t.Fatal(err)
	}
}

// end starts the member, and hands it back.
func (p *plainMember) end(m Member) {
	p.t.Helper()
	ctx := p.t.Context()
	p.with(func(x executor.Executor) error { return errors.Join(x.Start(ctx), x.Finish(ctx)) })
	m.Finish, m.First = true, true
	must(m.Protect(ctx))
	if left := m.Find(ctx); len(left) > 0 {
		p.t.Errorf("left to do: %+v", left)
	}
}

func (p *plainMember) expect(file, want string) {
	p.t.Helper()
	if got := string(must(os.ReadFile(p.dir + "/" + file))); got != want {
		p.t.Fatalf("%s is:\n%s\nwant:\n%s", file, got, want)
	}
}

func TestScriptFollowsEachSwap(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, word := range map[string]string{"relative": "./bin/etcd", "in a sourced file": "$SERVER"} {
		t.Run(name, func(t *testing.T) {
			p := newPlainMember(t)
			script := func(program, flags string) string {
				return "#!/bin/sh\n# etcd\n. ./vars\nexec " + program + " --name a" + flags + " --data-dir kv\n"
			}
			write(t, p.dir+"/vars", "SERVER="+p.route[0].Binary+"\n")
			write(t, p.dir+"/start.sh", script(word, " --debug"))

			p.swap(p.member(Upgraded, removeDebug), p.route[1])
			p.expect("start.sh", script(p.route[1].Binary, ""))
			p.swap(p.member(Returned, restoreDebug), p.route[0]) // an undo
			p.expect("start.sh", script(word, " --debug"))

			p.swap(p.member(Upgraded, removeDebug), p.route[1])
			p.swap(p.member(Upgraded, nil), p.route[2])
			p.expect("start.sh", script(p.route[2].Binary, ""))
			p.end(p.member(Upgraded, removeDebug))
			p.expect("start.sh", script(word, ""))
			hosttest.MustCommand(t, "cmp", p.route[0].Binary, p.route[2].Binary)

			p.swap(p.member(Upgraded, nil), p.route[1])
			p.swap(p.member(Returned, restoreDebug), p.kept())
			p.expect("start.sh", script(p.kept().Binary, " --debug"))
			p.end(p.member(Returned, restoreDebug))
			p.expect("start.sh", script(word, " --debug"))
			hosttest.MustCommand(t, "cmp", p.route[0].Binary, p.kept().Binary)
		})
	}
}

func TestScriptStartsTheseusThroughALink(t *testing.T) {
	p := newPlainMember(t)
	const script = "#!/bin/sh\nexec \"./bin/etcd\" --name a --debug --data-dir kv\n"
	write(t, p.dir+"/start.sh", script)
	p.route = []executor.Program{p.route[0], {Binary: p.dir + "/programs-c/build-1/theseus"}}
	hosttest.MustCommand(t, "cp", p.dir+"/programs-c/build-1/etcd", p.route[1].Binary)
	m := p.member(Upgraded, nil)
	m.Theseus = true
	p.swap(m, p.route[1])
	link := p.route[1].Binary + ".links/script/etcd"
	p.expect("start.sh", strings.Replace(script, "./bin/etcd", link, 1))
	hosttest.MustCommand(t, "cmp", link, p.route[1].Binary)
	if left := m.Find(t.Context()); len(left) > 0 {
		t.Errorf("left to do: %+v", left)
	}
	p.swap(p.member(Returned, nil), p.route[0])
	p.expect("start.sh", script)
}

func TestLaunchersOfAPlan(t *testing.T) {
	tier.Need(t, tier.Long)
	const command = "./bin/etcd --name a --data-dir kv --debug"
	for name, c := range map[string]struct {
		text       string
		compatible bool
		kind       Kind
		blocks     bool
		fix        string // FILE is the launcher, and NEW the planned program
	}{
		"editable": {text: "#!/bin/sh\nexec " + command + "\n", kind: Follows, fix: "change FILE together with the member"},
		"managed": {text: "#!/bin/sh\n# Ansible managed\nexec " + command + "\n", kind: Launcher, blocks: true,
			fix: "in line 3 of FILE, replace './bin/etcd' by 'NEW'; in line 3 of FILE, remove '--debug'"},
		"several members": {text: "#!/bin/sh\n./bin/etcd --name b --data-dir /other &\n" + command + " &\n", kind: Launcher, blocks: true,
			fix: "in line 3 of FILE, replace './bin/etcd' by 'NEW'; in the command in line 3 of FILE, remove '--debug'"},
		"same minor version": {text: "#!/bin/sh\n# Ansible managed\nexec " + command + "\n", compatible: true, kind: Launcher},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlainMember(t)
			write(t, p.dir+"/start.sh", c.text)
			m := p.member(Upgraded, removeDebug)
			m.Planned, m.Compatible, m.First = p.route[2], c.compatible, true
			fix := strings.NewReplacer("FILE", p.dir+"/start.sh", "NEW", m.Planned.Binary).Replace(c.fix)
			found := m.Find(t.Context())
			if len(found) != 1 || found[0].Kind != c.kind || Blocks(found[0]) != c.blocks || !strings.HasPrefix(found[0].Fix, fix) {
				t.Errorf("got %+v", found)
			}
			p.expect("start.sh", c.text)
		})
	}
}

func TestLauncherOfAProgramThatIsHandedBack(t *testing.T) {
	tier.Need(t, tier.Long)
	const command = "./bin/etcd --name a --data-dir kv"
	for name, c := range map[string]struct {
		text   string
		blocks bool
	}{
		"a managed script":         {text: "#!/bin/sh\n# Ansible managed\nexec " + command + "\n"},
		"a line":                   {text: "#!/bin/sh\nfor n in 1; do " + command + " & done\n"},
		"shared with other member": {text: "#!/bin/sh\n./bin/etcd --name b --data-dir /other &\n" + command + " &\n", blocks: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlainMember(t)
			write(t, p.dir+"/start.sh", c.text)
			m := p.member(Upgraded, nil)
			m.Planned, m.First = p.route[2], true
			if found := m.Find(t.Context()); slices.ContainsFunc(found, Blocks) != c.blocks {
				t.Errorf("got %+v", found)
			}
		})
	}
}
