package oldinstaller

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// trip takes a plain process over a route as a run does. Its start script is read by a real shell.
type trip struct {
	*plainMember
	from int                    // the minor version at the start
	done []*setting.Translation // of each hop
}

// newTrip returns a member of etcd 3.from with the settings of its files, in which PROGRAM stands for its program.
func newTrip(t *testing.T, sleeper string, from, hops int, files executor.Texts) *trip {
	p := &trip{plainMember: plainMemberOf(t, sleeper), from: from}
	for i := len(p.route); i <= hops; i++ {
		p.route = append(p.route, executor.Program{Binary: fmt.Sprintf("%s/programs-c/build-%d/etcd", p.dir, i)})
		hosttest.MustCommand(t, "sh", "-ec", `install -D "$0" "$1"; echo "$1" >>"$1"`, p.route[0].Binary, p.route[i].Binary)
	}
	p.route = p.route[:hops+1]
	for name, text := range files {
		write(t, p.dir+"/"+name, strings.ReplaceAll(text, "PROGRAM", p.route[0].Binary))
	}
	next, spec := p.nextStart(), &p.inv.Members[0].Host
	spec.Command = append([]string{p.route[0].Binary}, next.Args...)
	for name, value := range next.Env {
		spec.Env = append(spec.Env, name+"="+value)
	}
	return p
}

// nextStart runs the script with a function in the place of each program.
func (p *trip) nextStart() (l launch.Launch) {
	p.t.Helper()
	script := `cd "$0"; shopt -s expand_aliases; alias exec= nohup=
		show() { env | grep ^ETCD_; printf '%s\n' "word $1"; shift; for w; do printf '%s\n' "word $w"; done; }
		for p; do eval "function $p { show $p \"\$@\"; }"; done; set --; . ./start.sh; wait`
	args := []string{"bash", "-c", script, p.dir, p.kept().Binary}
	for _, program := range p.route {
		args = append(args, program.Binary)
	}
	lines := strings.Split(strings.TrimSpace(hosttest.MustCommand(p.t, args...)), "\n")
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "word ") })
	l.Env = setting.Environment(lines[:at])
	for _, line := range lines[at:] {
		l.Args = append(l.Args, strings.TrimPrefix(line, "word "))
	}
	l.Call.Program, l.Args = l.Args[0], l.Args[1:]
	return l
}

func (p *trip) release(hop int) version.Version { return version.V(3, p.from+hop, 0) }

func (p *trip) settings() setting.Member {
	spec := p.inv.Members[0].Host
	return setting.Read(spec.Command[1:], setting.Environment(spec.Env))
}

// step gives the stopped member a program and the changes of t, and lets its script follow.
func (p *trip) step(move Move, t *setting.Translation, hop int, to executor.Program) {
	p.t.Helper()
	ctx, spec := p.t.Context(), &p.inv.Members[0].Host
	p.with(func(x executor.Executor) error { return errors.Join(x.Stop(ctx), x.Swap(ctx, to)) })
	edits := p.settings().Edits(t.For(p.settings(), p.release(hop)))
	spec.Command, spec.Env = edits.Args(spec.Command), setting.Spliced(spec.Env, edits.LineSplices(spec.Env))
	m := p.member(move, t)
	m.Release = p.release(hop)
	if err := m.Follow(ctx); err != nil {
		p.t.Fatal(err)
	}
}

// up makes the next hop.
func (p *trip) up() {
	p.t.Helper()
	hop := len(p.done) + 1
	p.done = append(p.done, setting.Translate(p.settings(), setting.Hop{From: p.release(hop - 1), To: p.release(hop)}))
	p.step(Upgraded, p.done[hop-1], hop, p.route[hop])
}

// down takes the member from one hop back to an earlier one.
func (p *trip) down(from, to int) {
	p.t.Helper()
	move, program := Upgraded, p.route[to]
	if to == 0 {
		move, program = Returned, p.kept()
	}
	p.step(move, setting.Join(p.done[to:from]...).Reverse(), to, program)
}

// finish hands the member back, and returns what is left to do.
func (p *trip) finish(move Move) []Trap {
	p.t.Helper()
	ctx := p.t.Context()
	p.with(func(x executor.Executor) error { return errors.Join(x.Start(ctx), x.Finish(ctx)) })
	m := p.member(move, setting.Join(p.done...))
	m.Finish, m.First, m.Release = true, true, p.release(len(p.done))
	if move == Returned {
		m.Settings, m.Release = m.Settings.Reverse(), p.release(0)
	}
	must(m.Protect(ctx))
	return m.Find(ctx)
}

// expectStart requires that the script starts a program with the member's settings.
func (p *trip) expectStart(program executor.Program) {
	p.t.Helper()
	next := p.nextStart()
	hosttest.MustCommand(p.t, "cmp", next.Call.Program, program.Binary)
	if got, want := setting.Read(next.Args, next.Env).Values(), p.settings().Values(); !maps.Equal(got, want) {
		p.t.Fatalf("the script gives %v, and the member has %v:\n%s", got, want, p.text("start.sh"))
	}
}

func (p *trip) text(file string) string { return string(must(os.ReadFile(p.dir + "/" + file))) }

// randomLauncher spreads settings over a start script and the file that it sources.
func randomLauncher(r *rand.Rand, all []hosttest.Written) executor.Texts {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	var parts [4][]hosttest.Written
	sourced := r.IntN(2)
	for _, w := range all {
		at := 1 - sourced + r.IntN(3+sourced)
		if w.Name == "name" && sourced == 1 { // or else other members may share that file
			at = 0
		}
		parts[at] = append(parts[at], w)
	}
	script := "#!/bin/sh\n# start etcd\n" + strings.Repeat("set -a\n. ./vars\nset +a\n", sourced) +
		hosttest.Spelled(r, parts[1], "export VARIABLE=VALUE\n", "# above\nexport VARIABLE='VALUE' # beside\n") +
		"OPTIONS=\"" + hosttest.Spelled(r, parts[2], " --FLAG=VALUE", "\n  --FLAG VALUE") + "\"\n" +
		pick("exec PROGRAM", "nohup PROGRAM", "SERVER=PROGRAM\n\"$SERVER\"") + " --data-dir kv $OPTIONS" +
		hosttest.Spelled(r, parts[3], " --FLAG=VALUE", " \\\n\t--FLAG VALUE", `  "-FLAG=VALUE"`, " -FLAG VALUE") + pick("", "\n", " 2>&1\n")
	return executor.Texts{"start.sh": script, "vars": hosttest.Spelled(r, parts[0], "VARIABLE=VALUE\n", "VARIABLE=\"VALUE\"\n\n")}
}

// After each swap the script starts the member as it is, and the way back restores every byte.
func TestAnyRouteThereAndBack(t *testing.T) {
	sleeper := hosttest.Sleeper(t)
	seeds := uint64(1)
	if tier.Runs(tier.Long) {
		seeds = 8
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 0))
			from := 3 + int(seed%4)
			hops := max(1, 7-from-r.IntN(3)/2)
			p := newTrip(t, sleeper, from, hops, randomLauncher(r, hosttest.SettingsOf(r, from)))
			script, vars := p.text("start.sh"), p.text("vars")
			for hop := range hops {
				p.up()
				p.expectStart(p.route[hop+1])
			}
			if r.IntN(3) > 0 { // or else it is rolled back before its end
				if left := p.finish(Upgraded); len(left) > 0 {
					t.Fatalf("left to do: %+v\n%s", left, script)
				}
				p.expectStart(p.route[hops])
			}
			for at := hops; at > 0; {
				to := r.IntN(at)
				p.down(at, to)
				p.expectStart(append([]executor.Program{p.kept()}, p.route[1:]...)[to])
				at = to
			}
			if left := p.finish(Returned); len(left) > 0 {
				t.Errorf("left to do after the rollback: %+v", left)
			}
			p.expect("start.sh", script)
			p.expect("vars", vars)
			p.expectStart(p.kept())
		})
	}
}
