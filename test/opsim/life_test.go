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
