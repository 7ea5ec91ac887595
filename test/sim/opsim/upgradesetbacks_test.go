package opsim

import (
	"testing"
)

func TestPrintedAdviceCompletesAnUpdate(t *testing.T) {
	const apply = "upgrade apply --binary=newer"
	for name, c := range map[string]struct {
		line    string
		trouble trouble
		after   string // the end of the ID of the step that the trouble follows; empty for before the command
		want    string
	}{
		"dead host":              {apply, deadHost, "", "$ theseus cluster replace m2 --host"},
		"lost data":              {apply, lostDisk, "", "$ theseus cluster replace m2"},
		"alarm":                  {apply, spaceAlarm, "-backup", "$ theseus ctl alarm disarm"},
		"dead host in rollback":  {"upgrade rollback", deadHost, "", "$ theseus cluster replace m2 --host"},
		"moved after going back": {"upgrade rollback", deadHost, "-m2-ready", "$ theseus cluster replace m2 --host"},
	} {
		t.Run(name, func(t *testing.T) {
			directed(t, func(w *World) Script {
				life := newLife(w)
				u := &upgrader{earlier: life.script().Commands, line: c.line}
				u.literal = &literal{w: w, spare: life.spare}
				if c.line != apply {
					u.earlier = append(u.earlier, apply)
				}
				strike := func(at Point) { u.befall(at, c.trouble, w.Host("m2")) }
				return u.after(func(*Operator) string {
					w.locked(func() {
						if c.after == "" {
							strike(Point{Kind: BetweenRuns})
						} else {
							w.At(BetweenSteps, c.after, strike)
						}
					})
					return u.line
				})
			}, c.want)
		})
	}
}

func TestReplaceWhileTheClusterVersionChanges(t *testing.T) {
	lines := []string{"upgrade apply", "upgrade finish", "upgrade rollback"}
	for _, c := range []struct {
		line    int
		at      PointKind
		step    string
		trouble trouble
	}{{1, AtRecord, "-release", lostDisk}, {2, BetweenSteps, "-lower", corruptData}} {
		directed(t, func(w *World) Script {
			w.Bootstrap(3, Etcd36)
			w.planMigration(Etcd36, Theseus)
			u := &upgrader{&literal{w: w}, lines[:c.line], lines[c.line]}
			return u.after(func(*Operator) string {
				w.locked(func() { w.At(c.at, c.step, func(at Point) { u.befall(at, c.trouble, w.Host("m3")) }) })
				return u.line
			})
		}, "$ theseus cluster replace m3")
	}
}
