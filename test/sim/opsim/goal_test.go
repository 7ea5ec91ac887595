package opsim

import "testing"

// In these tests, a member that the command does not touch is not as it should be.

func TestStartIsIncompleteWhileARunningMemberDoesNotServe(t *testing.T) {
	for name, arrange := range map[string]func(*World){
		"nothing to do":    func(*World) {},
		"another is begun": func(w *World) { w.Host("m1").Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(w *World) Script {
				w.Bootstrap(3, Etcd35)
				arrange(w)
				w.Inject(Point{}, BlockClient, w.Host("m3"))
				return Script{Commands: []string{"cluster start"}}
			}, "incomplete: m3 does not answer", "alice exit 3")
		})
	}
}

func TestRemoveNeedsOnlyTheMembersThatServed(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*World)
		want    []string
	}{
		"another was down": {
			func(w *World) { w.Host("m4").Stop() }, []string{"verified: m5 stopped; m1, m2, m3 serving", "alice exit 0"},
		},
		"another goes down": {
			func(w *World) {
				w.At(BetweenSteps, "m5-move-aside", func(at Point) {
					follower := w.Host("m4")
					if w.Leader().Host == follower {
						follower = w.Host("m3")
					}
					w.Inject(at, BlockClient, follower)
				})
			},
			[]string{"incomplete: m", "alice exit 3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(w *World) Script {
				w.Bootstrap(5, Etcd35)
				c.arrange(w)
				return Script{Commands: []string{"cluster remove m5"}}
			}, c.want...)
		})
	}
}
