package rollout

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/journal"
	"theseus/internal/storage/vfs/vfstest"
)

// A member changes after its own steps, where only the final verification can notice.
func TestResult_verifiedAtTheEnd(t *testing.T) {
	for text, change := range map[string]func(*fakeMember){
		"m2 runs etcd 3.7.3 instead of": func(m *fakeMember) { m.program = "/etcd-3.7" },
		"but had reached 40":            func(m *fakeMember) { m.lost = 1 },
		"connection refused":            func(m *fakeMember) { m.hidden = true },
	} {
		for verb, last := range map[string]string{"apply": "m1-ready", "finish": "-finish", "rollback": "-finish"} {
			synctest.Test(t, func(t *testing.T) {
				x := pinnedRun(t, 3, "/etcd-3.4")
				if verb != "apply" {
					x.mustApply(t)
				}
				m2, sound := x.f.member("m2"), fakeMember{}
				o := x.on(journal.Done, last, func() { sound = *m2; change(m2) })
				o.Finish = verb == "finish"
				command := func() (Summary, error) {
					if verb == "rollback" {
						return Rollback(t.Context(), o, "")
					}
					return Run(t.Context(), o)
				}
				_, err := command()
				if mustStop(t, err, "the result is not as planned", text).Block {
					t.Errorf("%s: a wrong result counts as a refusal", verb)
				}
				*m2 = sound
				x.must(t)(command())
			})
		}
	}
}

// The only member comes back with older data after the command was killed.
func TestResult_revisionOutlastsAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := pinnedRun(t, 1, "/etcd-3.4")
		runUntil(t, x, "m1-stop")
		x.f.member("m1").lost = 5
		_, err := Run(t.Context(), x.options())
		if stop := mustStop(t, err, "m1 is at revision 35, but had reached 40"); stop.Undid != "" {
			t.Errorf("the undo claims: %s", stop.Undid)
		}
	})
}

// unreadableHost fails to read its member's definition.
type unreadableHost struct {
	executor.Executor
	err error
}

func (x unreadableHost) Definition(context.Context) (executor.Definition, error) {
	return executor.Definition{}, x.err
}

func TestUncheckedDataIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := pinnedRun(t, 3, "/etcd-3.4")
		o, m2 := x.options(), &fakeHost{x.f, x.f.member("m2")}
		o.Hosts["m2"] = unreadableHost{m2, errors.New("sed: not found")}
		_, err := Run(t.Context(), o)
		_ = mustStop(t, err, "could not verify", "sed: not found")
		x.mustRun(t, "/etcd-3.4")
		o.Hosts["m2"] = unreadableHost{m2, launch.ErrOpaque}
		x.must(t)(Run(t.Context(), o))
	})
}

// m3 was down before the upgrade, so its rollback does not wait for it.
func TestRollbackIsIncompleteWithAMemberDown(t *testing.T) {
	for _, member := range []string{"", "m3"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(3, "/etcd-3.4")
			f.member("m3").running, f.broken["m3"] = false, true
			f.settle()
			x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, true, "/theseus"), only: "m3"}
			x.mustApply(t)
			f.member("m3").running = false
			f.settle()
			s, err := Rollback(t.Context(), x.options(), member)
			if err != nil || f.member("m3").running || s.Report.Outcome != outcome.Incomplete || s.Report.Gaps[0].Next.IsZero() {
				t.Errorf("--member %q: %+v, %v\n%s", member, s.Report, err, &x.out)
			}
		})
	}
}
