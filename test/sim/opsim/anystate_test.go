package opsim

import "testing"

// Members on etcd 3.7 exit when a 3.5 starts beside them, so they go back through 3.6, with a plan for each hop.
func TestMembersThatSkippedAVersionGoBack(t *testing.T) {
	r := run(t, Scenario{"skipped", func(w *World) Script {
		w.Bootstrap(5, latest[1])
		return w.afterUpgradeByHand(latest[1], 2, func(n int) {
			h := w.Hosts[n]
			h.Stop()
			h.Program = latest[3]
			h.startOrOwe()
		})
	}}, 1)
	if r.Violation != nil || r.World.Operators()[0].Last().Code != 0 {
		t.Error(r.Report())
	}
}

func TestRepairChecksItsHostsAgain(t *testing.T) {
	for what, c := range map[string]lateFault{
		"all members can be stopped and started again": {step: "m3-stage", fault: denyData},
		"each member's data can be copied":             {step: "m3-stage", fault: FillDisk},
		"the rebuilt data has every write":             {step: "m3-swap", fault: loseUpload},
	} {
		refusedBy(t, what, func(w *World) Script {
			w.Bootstrap(3, latest[2])
			target := latest[2]
			if c.step == "m3-swap" {
				target = latest[1]
			}
			w.injectAt(BetweenSteps, c.step, c.fault, "m1")
			return w.afterUpgradeByHand(target, 3, func(n int) {
				w.Hosts[n].Stop()
				w.Hosts[n].Program = missingProgram
			})
		})
	}
}

var loseUpload = Fault{Name: "delete the uploaded data on", OnHost: func(h *Host) func() {
	clear(h.progress)
	return func() {}
}}
