package opsim

import (
	"strings"
	"testing"
	"time"

	"theseus/test/harness/short"
)

// lastPodSurvives recovers an OrderedReady StatefulSet whose first two members are in a crash loop.
func lastPodSurvives(w *World) Script {
	s := w.bootstrapSet(3, Theseus, ordered)
	w.Hosts[0].Wipe()
	w.Hosts[1].Wipe()
	return s.adapt((&disaster{w: w}).script("cluster recover"))
}

// linger starts a member without data that does not exit by itself, so that a command sees it run.
func linger(h *Host) {
	h.starts++
	h.Server = &Server{Host: h, Program: h.Program, Args: h.Args}
}

func TestHelperThatIsNeverScheduled(t *testing.T) {
	short.SkipSlow(t)
	directed(t, func(w *World) Script {
		w.injectAt(BetweenSteps, "etcd-0-activate", CutOffNode, "etcd-1")
		return lastPodSurvives(w)
	}, "pod etcd-1-volume-xxxxx, which mounts it")
}

func TestUndoStartsAPodThatIsStillStopping(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BeforeAct, "DELETE pods etcd-2", func(at Point) {
			reconnect := w.Inject(at, CutOffNode, w.Hosts[2])
			w.At(AfterAct, "PUT pods etcd-2", func(Point) { reconnect() })
		})
		return lastPodSurvives(w)
	}, "the member is still running", "verified:")
}

func TestUndoAcceptsACrashLoopThatItFound(t *testing.T) {
	directed(t, func(w *World) Script {
		script := lastPodSurvives(w)
		w.At(AtRecord, "intent 1-stop", func(Point) {
			linger(w.Hosts[0])
			w.set.catchUp()
		})
		w.injectAt(BetweenSteps, "1-stop", FillDisk, "etcd-1")
		return script
	}, "the run was undone and has ended", "verified:")
}

func TestRecoverWaitsOutASecondCrashLoop(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		script := lastPodSurvives(w)
		first, second := w.Hosts[0], w.Hosts[1]
		first.Supervised, second.Supervised = false, false
		linger(first)
		w.set.catchUp()
		w.After(2*time.Second, func() {
			first.Kill()
			linger(second)
		})
		w.After(7*time.Second, second.Kill)
		return script
	}, "verified:") {
		if strings.Contains(transcript, "cannot be asked") {
			t.Fatal(transcript)
		}
	}
}

func TestAdviceStartsAPlaceholder(t *testing.T) {
	directed(t, func(w *World) Script {
		s := w.bootstrapSet(3, Theseus, parallel)
		for _, h := range w.Hosts { // as a run leaves them that was killed on another machine
			s.delete(s.pod(h.Name), true)
			p := s.createMember(h)
			p.Spec.Scheduler, p.Meta.Finalizers = "theseus-stopped", []string{"theseus.upgrade/stopped"}
		}
		return s.adapt((&disaster{w: w}).script("cluster recover"))
	}, "needs no recovery", "the controller creates pod etcd-2")
}
