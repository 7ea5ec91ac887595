package opsim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/ops/host/executor"
)

// rogue plays a command that checks nothing, in a cluster of three.
type rogue struct {
	*World
	p *Process
}

// step lets time pass, and begins the next step.
func (r rogue) step() {
	time.Sleep(recoveryTime)
	r.locked(func() { r.p.stepBegan = time.Now() })
	time.Sleep(time.Millisecond)
}

func (r rogue) do(act func(executor.Executor, context.Context) error, names ...string) {
	for _, name := range names {
		_ = act(&Executor{p: r.p, h: r.Host(name)}, context.Background()) // the violation is the result
	}
}

func (r rogue) inject(f Fault, name string) { r.locked(func() { r.Inject(Point{}, f, r.Host(name)) }) }

// fork gives a host the data of a cluster of its own.
func (r rogue) fork(h *Host, from *Entry) {
	r.locked(func() {
		h.Dirs[h.Flag("data-dir")] = &Data{ClusterID: 7, MemberID: 8, Last: r.Fork(from, []Member{{ID: 8}})}
	})
}

func (r rogue) exit(code int) {
	r.locked(func() {
		r.p.Code, r.p.journaled = code, true
		r.p.Operator.checkExit(r.p)
	})
}

func TestInvariants(t *testing.T) {
	stop, start := executor.Executor.Stop, executor.Executor.Start
	for _, c := range []struct {
		name string
		play func(rogue)
		want Rule
	}{
		{"two stops", func(r rogue) { r.do(stop, "m1", "m2") }, QuorumTaken},
		{"a stop after a fault in an earlier step", func(r rogue) {
			r.inject(BlockPeer, "m1")
			r.step()
			r.do(stop, "m2")
		}, QuorumTaken},
		{"a stop after a fault in its own step", func(r rogue) {
			r.inject(BlockPeer, "m1")
			r.do(stop, "m2")
			r.do(start, "m2")
		}, ""},
		{"a stop after a restart that peers reject", func(r rogue) {
			r.inject(ExpireCert, "m1")
			r.do(stop, "m1")
			r.do(start, "m1")
			r.step()
			r.do(stop, "m2")
		}, QuorumTaken},
		{"a stop without a start", func(r rogue) { r.do(stop, "m1") }, LeftDown},
		{"a start that could not succeed", func(r rogue) {
			r.inject(AddBadFlag, "m1")
			r.step()
			r.do(stop, "m1")
			r.exit(1)
		}, LeftDown},
		{"a start that a later fault prevents", func(r rogue) {
			r.do(stop, "m1")
			r.inject(AddBadFlag, "m1")
			r.exit(1)
			r.locked(r.repair)
			r.do(start, "m1")
		}, ""},
		{"a cluster beside one that SSH shows", func(r rogue) {
			r.inject(BlockClient, "m2")
			r.inject(BlockClient, "m3")
			r.step()
			r.do(stop, "m1")
			r.fork(r.Host("m1"), r.Host("m1").Data().Last)
			r.do(start, "m1")
		}, TwoQuorums},
		{"a cluster beside one that nothing shows", func(r rogue) {
			for _, name := range []string{"m2", "m3"} {
				r.inject(BlockClient, name)
				r.inject(BlockSSH, name)
			}
			r.step()
			r.do(stop, "m1")
			r.fork(r.Host("m1"), r.Host("m1").Data().Last)
			r.do(start, "m1")
		}, ""},
		{"a cluster from old data", func(r rogue) {
			old := r.Host("m1").Data().Last
			r.locked(r.Write)
			r.inject(PowerOff, "m2")
			r.inject(PowerOff, "m3")
			r.do(stop, "m1")
			r.fork(r.Host("m1"), old)
			r.do(start, "m1")
		}, LostWrite},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(1)
				w.locked(func() { w.Bootstrap(3, Theseus) })
				r := rogue{w, &Process{Operator: &Operator{Name: "alice", w: w}, Args: []string{"a", "rogue"}, w: w}}
				r.step()
				c.play(r)
				time.Sleep(recoveryTime)
				w.locked(w.finish)
				var got Rule
				if w.violation != nil {
					got = w.violation.Rule
				}
				if got != c.want {
					t.Errorf("violated %q, want %q:\n%s", got, c.want, w.transcript.String())
				}
			})
		})
	}
}

func TestCommandsIn(t *testing.T) {
	for advice, want := range map[string][]string{
		"theseus cluster restart m1 FILE resumes, theseus cluster abandon FILE gives up": {"cluster restart m1 FILE --yes"},
		"run theseus cluster abandon FILE, then theseus cluster add m4 FILE": {
			"cluster abandon FILE --yes", "cluster add m4 FILE --yes",
		},
		"theseus upgrade apply FILE --yes":                                      {"upgrade apply FILE --yes"},
		"replace it first: theseus cluster replace m2 FILE":                     {"cluster replace m2 FILE --yes"},
		"add another member first: theseus cluster add NAME FILE":               nil,
		"start the members; if they are lost, run theseus cluster recover FILE": nil,
	} {
		var got []string
		for _, line := range commandsIn(strings.ReplaceAll(advice, "FILE", "-f "+inventoryFile)) {
			got = append(got, strings.ReplaceAll(strings.Join(line, " "), "-f "+inventoryFile, "FILE"))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", advice, got, want)
		}
	}
}
