package opsim

import (
	"strings"
	"testing"
)

// bareHosts returns a world of empty hosts, and the command line that creates a cluster on the first.
func bareHosts(w *World, names ...string) string {
	w.PeerTLS, w.Bare = true, &Bare{claims: map[*Host]string{}, founded: map[string]*Entry{}}
	for _, name := range names {
		h := w.AddHost(name, Theseus)
		h.Enabled, h.Supervised = false, true
	}
	return "cluster create test --hosts=" + names[0] + domain + " --ssh=root@ --docker"
}

func TestAbandonKeepsAMemberThatHasJustStarted(t *testing.T) {
	for name, killed := range map[string]bool{"at once": false, "after a kill": true} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(w *World) Script {
				line := bareHosts(w, "m1")
				w.At(BetweenSteps, "2-install", func(at Point) { w.Inject(at, CtrlC, nil) })
				w.At(BeforeAct, "stop m1", func(Point) {
					_ = w.Host("m1").Start() // as after a reboot; nothing is broken
					w.Host("m1").Server.boot()
				})
				if killed {
					w.injectAt(AfterAct, "stop m1", KillCommand, "m1")
				}
				abandon := func(*Process, string, [][]string) [][]string {
					return [][]string{complete([]string{"cluster", "abandon"})}
				}
				return Script{Commands: []string{line}, Follow: abandon, Announced: func(*Process, Quorum) bool { return true }}
			}, "does stop m1", "does start m1")
		})
	}
}

func TestNoStandbyIsSetUpWithoutRoom(t *testing.T) {
	for _, transcript := range directed(t, func(w *World) Script {
		line := bareHosts(w, "m1", "s1")
		return Script{Commands: []string{line, "cluster add s1 --standby --host=s1" + domain}, Announced: warnedOfOutage}
	}, "$ theseus cluster restart --set=max-learners=2") {
		if before, _, _ := strings.Cut(transcript, "$ theseus cluster restart"); strings.Contains(before, "claim s1") {
			t.Fatal(transcript)
		}
	}
}

func TestCreateRefusesTheHostsOfAFasterOperator(t *testing.T) {
	r := run(t, Scenario{t.Name(), func(w *World) Script {
		line := bareHosts(w, "m1")
		w.At(AtCall, "", func(at Point) {
			w.Inject(at, CtrlC, nil)
			w.Inject(at, Rival, nil)
		})
		return Script{Commands: []string{line}, Rival: line, NoFaults: true, MayRefuse: w.createdByRival}
	}}, 1)
	if r.Violation != nil || !strings.Contains(r.World.operators[0].Last().Output(), "has the data of a member") {
		t.Fatal(r.Report())
	}
}
