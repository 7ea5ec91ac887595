package opsim

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestInterruptedDestroyLeavesAServingCluster(t *testing.T) {
	r := run(t, Scenario{t.Name(), func(w *World) Script {
		s := newLife(w).script()
		s.Commands, s.Next = append(s.Commands, "cluster destroy test"), nil
		w.injectAt(BetweenSteps, "-stop", CtrlC, "m1")
		return s
	}}, 1)
	verified := func(p *Process) bool { return strings.Contains(p.Output(), "start m3; verify") }
	if r.Violation != nil || !slices.ContainsFunc(r.World.operators[0].History, verified) {
		t.Error(r.Report())
	}
}

// TestLateFaultsInALife gives the preconditions of retire and destroy a reason to refuse.
func TestLateFaultsInALife(t *testing.T) {
	for _, c := range []struct{ line, step, want string }{
		{"cluster retire m3", "m3-uninstall", "has left the cluster"},
		{"cluster destroy test", "-backup", "the members that the plan shows"},
	} {
		r := run(t, Scenario{t.Name(), func(w *World) Script {
			s := newLife(w).script()
			s.Commands, s.Next = append(s.Commands, "cluster remove m3", c.line), nil
			w.injectAt(BetweenSteps, c.step, PowerOff, "m1")
			return s
		}}, 1)
		refused := slices.ContainsFunc(slices.Collect(maps.Keys(r.World.Verdicts)), func(v Verdict) bool {
			return v == Verdict{v.What, false} && strings.HasSuffix(v.What, c.want)
		})
		if r.Violation != nil || !refused {
			t.Error(r.Report())
		}
	}
}

// TestServiceThatMissesAChange kills a move to a new host at the end of a plan, while the backup service's host
// refuses logins. The command that is run again must still report that the service has the old address.
func TestServiceThatMissesAChange(t *testing.T) {
	r := run(t, Scenario{t.Name(), func(w *World) Script {
		l := newLife(w)
		s := l.script()
		s.Commands, s.Next, s.Check = append(s.Commands, "cluster backup --host="+l.take(1)), nil, nil
		move := "cluster replace m3 --host=" + l.take(1)
		s.Work = func(o *Operator) {
			expect := func(line string, code int, want string) {
				p := o.run(complete(strings.Fields(line)))
				w.locked(func() {
					if p != nil && (p.Code != code || !strings.Contains(p.Output(), want)) {
						w.Failf(WrongResult, "%s: want exit code %d and %q", line, code, want)
					}
				})
			}
			block := func(blocked bool) { w.locked(func() { w.service.host.SSHBlocked = blocked }) }
			const missed = "the backup service was not updated"

			block(true)
			expect("cluster restart m1", 0, "warning: "+missed) // it lacks nothing yet
			w.locked(func() {
				loseHost(w.Host("m3"))
				w.injectAt(AtRecord, "end ", KillCommand, "")
			})
			expect(move, Killed, "")
			expect(move, 0, "incomplete: "+missed) // Process.exit has checked it like a success
			block(false)
			expect("cluster restart m1", 0, "")
			block(true)
			expect("cluster restart m1", 0, "warning: "+missed)
			block(false)
		}
		return s
	}}, 1)
	if r.Violation != nil {
		t.Error(r.Report())
	}
}
