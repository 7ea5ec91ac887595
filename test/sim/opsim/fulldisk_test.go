package opsim

import "testing"

// lastSurvivor is a recovery from m1, which still runs.
func lastSurvivor(w *World) Script {
	w.Bootstrap(3, Theseus)
	lose(w.Hosts[1:]...)
	return (&disaster{w: w}).script("cluster recover")
}

func TestRecoverIsUndoneWhenTheOperatorsDiskFills(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(AfterAct, "stop m1", func(at Point) { w.Inject(at, FillJournal, nil) })
		return lastSurvivor(w)
	}, "the run was undone and has ended")
}

func TestAFailedJournalNamesTheMembersThatAreDown(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenSteps, "-stop", func(at Point) {
			// The resumed process has reserved no space yet.
			w.At(AtRecord, "resume ", func(at Point) { w.Inject(at, FillJournal, nil) })
			w.Inject(at, KillCommand, nil)
		})
		return lastSurvivor(w)
	}, "the run is unfinished; m1 is down")
}
