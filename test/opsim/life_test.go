package opsim

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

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
