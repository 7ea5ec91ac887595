package opsim

import (
	"strings"
	"testing"
)

// forceAlone restarts h as a cluster of its own, and then corrects its definition.
func forceAlone(h *Host) {
	h.Stop()
	h.SetFlag("force-new-cluster", "true")
	_ = h.Start() // its image and its flags are in order
	h.SetFlag("force-new-cluster", "")
}

func TestStopRefusesTwoClusters(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.At(BetweenRuns, "", func(Point) { forceAlone(w.Host("m3")) })
		return Script{Commands: []string{"cluster start", "cluster stop --dry-run", "cluster stop"}, Announced: warnedOfOutage}
	}, "m3 serves a cluster that does not include m1, m2") {
		if strings.Contains(transcript, "does stop") {
			t.Fatal(transcript)
		}
	}
}

func TestUndoOfStopReportsAMemberThatExits(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.At(AfterAct, "stop m2", func(at Point) {
			w.Inject(at, CtrlC, nil)
			w.injectAt(BeforeAct, "start m2", MoveDataDir, "m2")
		})
		w.Host("m2").Supervised = false
		return Script{Commands: []string{"cluster stop"}, Announced: warnedOfOutage, MayStayDown: func(*Host) bool { return true }}
	}, "m2 exited after it started")
}

func TestStartExplainsAMemberThatCannotJoin(t *testing.T) {
	stopped := func(w *World, size int) Script {
		w.Bootstrap(size, Etcd34)
		for _, h := range w.Hosts {
			h.Stop()
		}
		return Script{Commands: []string{"cluster start"}}
	}
	t.Run("on another data directory", func(t *testing.T) {
		directed(t, func(w *World) Script {
			w.At(BeforeAct, "start m1", func(at Point) {
				h := w.Host("m1")
				w.Inject(at, MoveDataDir, h)
				h.wanted, h.Server = true, &Server{Host: h, Program: h.Program, Args: h.Args}
				h.Server.boot() // before its peers, which would tell it that it has run before
			})
			return stopped(w, 3)
		}, "m1 runs with --data-dir", "stop it, then run the command again")
	})
	t.Run("as a cluster of its own", func(t *testing.T) {
		directed(t, func(w *World) Script {
			w.injectAt(BeforeAct, "start m3", AddForce, "m3")
			return stopped(w, 3)
		}, "different leaders and members")
	})
	t.Run("beside a forced cluster", func(t *testing.T) {
		directed(t, func(w *World) Script {
			w.injectAt(BeforeAct, "start m2", AddForce, "m2")
			return stopped(w, 2)
		}, "m2 serves a cluster that does not include m1")
	})
}

func TestStartSaysHowToReplaceAMemberThatExits(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.Host("m2").Supervised = false
		w.Host("m2").Stop()
		w.At(AfterAct, "start m2", func(Point) { w.Host("m2").Stop() })
		return Script{Commands: []string{"cluster start"}}
	}, "m2 exited after it started", "then theseus cluster replace m2")
}

func TestStartRefusesACopyFromBeforeTheStop(t *testing.T) {
	refusedBy(t, "the data is no older than at the stop", func(w *World) Script {
		var older Data
		start := commandCase{line: "cluster start", after: "cluster stop"}
		s := start.scenario(t.Name(), func(w *World) {
			w.Host("m2").Dirs["/older"] = &older
			w.Inject(Point{Kind: BetweenRuns}, changeFlag("data-dir", "/older"), w.Host("m2"))
		}).Setup(w)
		older = *w.Host("m2").Data()
		w.Write()
		return s
	})
}

// afterStopOnCopies runs a command once all members are stopped and defined with earlier copies of their data.
func afterStopOnCopies(line string) func(*World) Script {
	return func(w *World) Script {
		copies := map[*Host]*Data{}
		s := commandCase{line: line, after: "cluster stop"}.scenario(line, func(w *World) {
			for _, h := range w.Hosts {
				h.Dirs["/older-"+h.Name] = copies[h]
				w.Inject(Point{Kind: BetweenRuns}, changeFlag("data-dir", "/older-"+h.Name), h)
			}
		}).Setup(w)
		for _, h := range w.Hosts {
			copies[h] = new(*h.Data())
		}
		w.Write()
		s.Follow = givingUp
		return s
	}
}

func TestNoCommandTrustsACopyFromBeforeTheStop(t *testing.T) {
	for _, line := range []string{resetLine, "cluster recover", "cluster restart --without-quorum"} {
		directed(t, afterStopOnCopies(line), "is an older copy", "exit 3")
	}
}

func TestStartGoesOnAfterAMemberFails(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		for _, h := range w.Hosts {
			h.Stop()
		}
		w.injectAt(BeforeAct, "start m1", BlockSSH, "m1")
		return Script{Commands: []string{"cluster start"}}
	}, "m2: started", "m3: started")
}

// m1 has an old copy and m3 is behind, so together they would outvote m2. The model fails the run if a write is lost.
func TestStartKeepsTheWritesThatOneMemberHas(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Etcd35)
		w.Host("m3").Stop()
		old := *w.Host("m1").Data()
		w.Write()
		w.Host("m1").Stop()
		w.Host("m2").Stop()
		*w.Host("m1").Data() = old
		return Script{Commands: []string{"cluster start"}}
	}, "until a quorum has the newest", "exit 0")
}
