package opsim

import (
	"strings"
	"testing"
)

func noneForeign(*Host) bool { return false }

func kubernetesRestore(w *World) Script { return withControlPlane(w, servingRestore(w), noneForeign) }

func TestRestoreStopsAndStartsKubernetes(t *testing.T) {
	directed(t, kubernetesRestore, "stop kube-apiserver, kube-controller-manager on m1, m2, m3",
		"does stop-kube-apiserver m2", "does start-kube-apiserver m2", "alice exit 0")
}

func TestRestoreResumesWithKubernetes(t *testing.T) {
	for _, act := range []string{"stop-kube-apiserver m2", "stop m2", "start m2", "start-kube-apiserver m2"} {
		for _, fault := range []Fault{KillCommand, CtrlC, putManifestsBack} {
			directed(t, func(w *World) Script {
				w.injectAt(AfterAct, act, fault, "")
				return kubernetesRestore(w)
			}, "FAULT "+fault.Name, "alice exit 0")
		}
	}
}

func TestRefusalPutsKubernetesBack(t *testing.T) {
	directed(t, func(w *World) Script {
		w.injectAt(BetweenSteps, "-stop-kubernetes", AddBadFlag, "m2")
		return kubernetesRestore(w)
	}, "undone:  discard; restart-kubernetes")
}

func TestFailedStartDoesNotKeepKubernetesDown(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.injectAt(BeforeAct, "start m2", AddBadFlag, "m2")
		return kubernetesRestore(w)
	}) {
		first, _, failed := strings.Cut(transcript, "alice exit 1")
		if !failed || !strings.Contains(first, "does start-kube-apiserver m1") {
			t.Fatal(transcript)
		}
	}
}

func TestRestoreLeavesAForeignAPIServer(t *testing.T) {
	directed(t, func(w *World) Script {
		return withControlPlane(w, servingRestore(w), func(h *Host) bool { return h.Name == "m3" })
	}, "the API server on m3 is left running", "kube-controller-manager on m1, m2 stopped")
}

func TestRestoreRefusesAnAPIServerThatItsPlanLacks(t *testing.T) {
	directed(t, func(w *World) Script {
		s := withControlPlane(w, servingRestore(w), func(*Host) bool { return true })
		w.At(BetweenSteps, "-rebuild", func(Point) {
			for _, pod := range w.Host("m1").Pods {
				pod.Foreign = false
			}
		})
		return s
	}, "kube-apiserver on m1 has appeared", "does stop-kube-apiserver m1")
}

func TestRecoverNamesTheAPIServerThatIsGone(t *testing.T) {
	directed(t, func(w *World) Script {
		w.Bootstrap(3, Theseus)
		w.Host("m2").Stop()
		w.Host("m2").Wipe()
		w.Host("m3").PowerOff()
		return withControlPlane(w, (&disaster{w: w}).script("cluster recover --gone m3"), noneForeign)
	}, "does stop-kube-apiserver m2", "scheduler on m3 were not stopped")
}

func TestLosslessRecoverLeavesKubernetesRunning(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		w.Bootstrap(4, Theseus)
		for _, h := range w.Hosts[2:] {
			h.Stop()
			h.Wipe()
		}
		return withControlPlane(w, (&disaster{w: w}).script("cluster recover"), noneForeign)
	}, "No acknowledged write is lost") {
		if strings.Contains(transcript, "-kubernetes") {
			t.Fatal(transcript)
		}
	}
}

func TestSwapStopsAnAPIServerAgain(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenSteps, "-stop", func(at Point) {
			w.Inject(at, putManifestsBack, nil)
			h := w.Host("m2")
			h.Pods[0].saw = h.Data().Last // as if the members had run for a moment too
		})
		return kubernetesRestore(w)
	}, "Resuming an unfinished run", "alice exit 0")
}

func TestUndoStartsTheAPIServersOfAReplacedRun(t *testing.T) {
	directed(t, func(w *World) Script {
		w.At(BetweenSteps, "-stop-kubernetes", func(at Point) {
			w.Inject(at, KillCommand, nil)
			w.injectAt(BetweenSteps, "-rebuild", AddBadFlag, "m2")
		})
		return kubernetesRestore(w)
	}, "this replaces the plan of the unfinished run", "undone:  discard; restart-kubernetes")
}
