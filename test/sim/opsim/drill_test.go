package opsim

import (
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
)

// TestDrillLeavesTheOriginalsBackupAlone restores a cluster from a machine that reaches its backup service, but not
// its members.
func TestDrillLeavesTheOriginalsBackupAlone(t *testing.T) {
	type step struct {
		line string
		code int
		want string
	}
	const refused = command.CodeBlocked
	lastBackup := step{"cluster destroy test", refused, "would supersede it"}
	destroy := step{"cluster destroy test --no-backup", 0, ""}
	for name, steps := range map[string][]step{
		"listed": {
			{"cluster tls renew", 0, "backs up another running cluster"},
			{"cluster backup", refused, "this would replace it"},
			{"cluster backup --host=m9" + domain, refused, "would supersede it"},
			lastBackup, destroy,
		},
		"unlisted":         {{"cluster backup --remove", 0, "keeps running"}, lastBackup, destroy},
		"original is down": {{"cluster tls renew", 0, "was not updated"}, lastBackup, destroy},
	} {
		r := run(t, Scenario{name, func(w *World) Script {
			l := newLife(w)
			s := l.script()
			s.Commands = append(s.Commands, "cluster backup --host="+l.take(1))
			s.Next = nil
			s.Check = nil
			s.MayLose = func(*Entry) bool { return true } // the model expects one history
			original := func(change func(*Host)) {
				w.locked(func() {
					for _, h := range w.Hosts[:3] {
						change(h)
					}
					w.settle()
				})
			}
			restore := step{"cluster restore --hosts=" + l.take(3), 0, "STILL SERVES"}
			s.Work = func(o *Operator) {
				original(isolate)
				for _, step := range slices.Concat([]step{restore}, steps) {
					p := o.run(complete(strings.Fields(step.line)))
					w.locked(func() {
						kept := w.service.host != nil && hostName(w.service.endpoints[0]) == "m1"
						if p != nil && (!kept || p.Code != step.code || !strings.Contains(p.Output(), step.want)) {
							w.Failf(WrongResult, "want %+v; the service is unchanged: %t", step, kept)
						}
					})
					if name == "original is down" {
						original((*Host).Stop)
					}
				}
			}
			return s
		}}, 1)
		if r.Violation != nil {
			t.Error(r.Report())
		}
	}
}

// isolate puts a host out of the operator's reach.
func isolate(h *Host) {
	h.ClientBlocked = true
	h.SSHBlocked = true
	h.Unlisted = true
}
