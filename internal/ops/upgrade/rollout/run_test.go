package rollout

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// killed is the panic that stands for kill -9.
type killed struct{ at string }

// fakeRun is one try on a fake cluster and a disk that can lose its power.
type fakeRun struct {
	f    *fakeCluster
	disk *vfstest.Crash
	plan plan.Plan
	back bool   // roll back
	who  string // only this member
	only string // apply upgrades only this member
	end  bool   // end the hold, too
	out  bytes.Buffer
}

func (x *fakeRun) options() RunOptions {
	return RunOptions{Inventory: x.f.inventory(), Hosts: x.f.hosts(), Plan: x.plan, Dir: "/state", FS: x.disk, Yes: true, Out: &x.out, File: "up.yaml",
		Backup: func(context.Context) (string, error) { return "b1", nil }, Member: x.only, wire: x.f,
		Consents: given(FlagUnkept)} // most fake hosts cannot keep programs
}

// given returns the consent of a flag that is on the command line.
func given(flag string) map[string]*consent.Consent {
	flags := pflag.NewFlagSet("", pflag.PanicOnError)
	c := consent.Flag(flags, flag, "")
	_ = flags.Parse([]string{"--" + flag}) // it would panic
	return map[string]*consent.Consent{flag: c}
}

// once runs until the end, or until the point with this number; -1 is never. It returns
// how many points were passed.
func (x *fakeRun) once(ctx context.Context, kill int) (points int, died bool, err error) {
	o := x.options()
	o.hook = func(what string) {
		if points++; points-1 == kill {
			panic(killed{what})
		}
	}
	x.f.hook = o.hook
	defer func() {
		x.f.hook = nil
		if k, ok := recover().(killed); ok {
			died, err = true, fmt.Errorf("killed at %s", k.at)
		}
	}()
	if x.back {
		_, err = Rollback(ctx, o, x.who)
	} else {
		_, err = Run(ctx, o)
	}
	if x.end && err == nil {
		o.Finish = true
		_, err = Run(ctx, o)
	}
	return points, false, err
}

// TestRun_killedAnywhere kills the tool at every record of the journal and after every
// call of an executor, takes the power away, and runs it again: it always ends as the
// run that nobody disturbed, and no second voter is ever down.
func TestRun_killedAnywhere(t *testing.T) {
	short.SkipSlow(t)
	for _, c := range []struct {
		name, from, to string
		hops           []string
		size           int
		dead           string
		stride         int // of the points
		hold           bool
	}{
		{name: "3.4 to Theseus", from: "/etcd-3.4", to: "/theseus", size: 3},
		{name: "3.4 to Theseus, held", from: "/etcd-3.4", to: "/theseus", size: 3, hold: true, stride: 2},
		{name: "five with a dead one", from: "/etcd-3.4", to: "/theseus", size: 5, dead: "m4", stride: 3},
		{name: "Theseus to 3.6", from: "/theseus", to: "/etcd-3.6", size: 3, stride: 2},
		{name: "3.4 to 3.6 by 3.5", from: "/etcd-3.4", to: "/etcd-3.6", hops: []string{"/etcd-3.5"}, size: 3, stride: 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			fresh := func() *fakeRun {
				f := newFake(c.size, c.from)
				if c.dead != "" {
					f.member(c.dead).running, f.broken[c.dead] = false, true
				}
				f.settle()
				return &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, c.hold, c.to, c.hops...), end: c.hold}
			}
			synctest.Test(t, func(t *testing.T) {
				x := fresh()
				points, _, err := x.once(t.Context(), -1)
				if err != nil {
					t.Fatal(err)
				}
				x.f.check(t)
				if !x.f.all(c.to) {
					t.Fatalf("not all run %s", c.to)
				}
				for kill := 0; kill < points; kill += cmp.Or(c.stride, 1) {
					x := fresh()
					for n := 0; ; n++ { // killed, and once more two points after it went on
						at := -1
						if n < 2 {
							at = kill * (1 - n)
							at += 2 * n
						}
						_, died, err := x.once(t.Context(), at)
						if !died {
							if err != nil {
								t.Fatalf("point %d: %v\n%s", kill, err, x.out.String())
							}
							break
						}
						x.disk = x.disk.Crash()
					}
					x.f.check(t)
					if !x.f.all(c.to) || x.f.standing != nil || t.Failed() {
						t.Fatalf("point %d: not all run %s, or the hold stands", kill, c.to)
					}
				}
				t.Logf("%d points", points)
			})
		})
	}
}

// TestRun_announcesMove: the members that are Theseus already are told before a real
// leader hands over, and nobody else is.
func TestRun_announcesMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		slices.Sort(f.announced)
		if got := slices.Compact(f.announced); !slices.Equal(got, []string{"m2", "m3"}) { // m1 leads, and goes last
			t.Errorf("told ahead: %v", got)
		}
	})
}

// TestRollback_killedAnywhere does the same on the way back, from every point of the way
// forward.
func TestRollback_killedAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	synctest.Test(t, func(t *testing.T) {
		fresh := func() *fakeRun {
			f := newFake(3, "/etcd-3.4")
			return &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		}
		x := fresh()
		points, _, err := x.once(t.Context(), -1)
		if err != nil {
			t.Fatal(err)
		}
		for kill := 4; kill <= points; kill += 3 {
			for again := range 12 {
				x := fresh()
				if _, died, err := x.once(t.Context(), kill); !died && err != nil {
					t.Fatal(err)
				}
				x.disk, x.back = x.disk.Crash(), true
				for n := 0; ; n++ {
					at := 3 * again
					if n > 0 {
						at = -1
					}
					_, died, err := x.once(t.Context(), at)
					if !died {
						if err != nil {
							t.Fatalf("forward %d, back %d: %v\n%s", kill, 3*again, err, x.out.String())
						}
						break
					}
					x.disk = x.disk.Crash()
				}
				x.f.check(t)
				if !x.f.all("/etcd-3.4") || t.Failed() {
					t.Fatalf("forward %d, back %d: not all run the old program\n%s", kill, 3*again, x.out.String())
				}
			}
		}
	})
}

// TestHold: when all have moved the run waits, the version where it was. One member goes
// back and forth, or all go back, and nothing is lowered.
func TestHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, true, "/theseus")}
		waits := func(why string) {
			t.Helper()
			s, _, err := readStatus(x.disk, "/state", "up.yaml")
			if err != nil || s.State != resultHeld || s.At != "" || !strings.Contains(s.Next, "finish -f up.yaml") || f.standing == nil || f.cluster != version.V3_4 || !f.all("/theseus") {
				t.Fatalf("%s: %+v, cluster at %s: %v", why, s, f.cluster, err)
			}
		}
		for _, why := range []string{"moved", "moved, and asked again"} {
			s, err := Run(t.Context(), x.options())
			if err != nil || s.Result != resultHeld || s.Held == nil || s.Held.Version != "3.4" {
				t.Fatalf("%s: %+v: %v", why, s, err)
			}
			waits(why)
		}
		x.back, x.who = true, "m2"
		if _, _, err := x.once(t.Context(), -1); err != nil || f.member("m2").program != "/etcd-3.4" || f.standing == nil {
			t.Fatalf("m2 runs %s: %v", f.member("m2").program, err)
		}
		x.back, x.who = false, ""
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		waits("back and forth")
		f.member("m3").hidden = true
		o := x.options()
		o.Finish = true
		var s *runner.Stop
		if _, err := Run(t.Context(), o); !errors.As(err, &s) || !strings.Contains(s.What, "stays pinned: m3 ") || !strings.Contains(s.Next, "finish -f up.yaml retries") {
			t.Errorf("finish with a member that does not answer: %v %+v", err, s)
		}
		f.member("m3").hidden = false
		waits("a finish that failed")
		before := *x
		x.back = true
		if _, _, err := x.once(t.Context(), -1); err != nil || !f.all("/etcd-3.4") || f.standing != nil || f.lowered > 0 {
			t.Fatalf("not all back, the hold stands, or the version was lowered %d times: %v", f.lowered, err)
		}
		if s, _, err := readStatus(x.disk, "/state", "up.yaml"); err != nil || s.State != "rolled back" {
			t.Errorf("status %+v: %v", s, err)
		}
		x = &before
		x.back, x.end = false, true
		if _, _, err := x.once(t.Context(), -1); err != nil || !f.all("/theseus") || f.cluster != version.V3_7 {
			t.Fatalf("forth again and finished: at %s: %v", f.cluster, err)
		}
		f.check(t)
	})
}

func TestRun_reportsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, true, "/theseus")}
		expect := func(what string, o RunOptions, fails, changes bool) {
			t.Helper()
			changed := false
			o.Changing = func() { changed = true }
			if _, err := Run(t.Context(), o); (err != nil) != fails || changed != changes {
				t.Fatalf("%s: changed: %t, error: %v", what, changed, err)
			}
		}
		noBackup := x.options()
		noBackup.Backup = nil
		expect("a failed backup", noBackup, true, false)
		expect("the run", x.options(), false, true)
		expect("the same run again", x.options(), false, false)
	})
}

// TestHold_anew: a newer Theseus is tried under the hold that stands, and the way back from
// it keeps the hold.
func TestHold_anew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, true, "/theseus")}
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		x.plan = f.planOf(t, true, "/theseus2")
		o := x.options()
		o.Anew = true
		if s, err := Run(t.Context(), o); err != nil || s.Result != resultHeld || !f.all("/theseus2") {
			t.Fatalf("%+v: %v", s, err)
		}
		x.back = true
		if _, _, err := x.once(t.Context(), -1); err != nil || !f.all("/theseus") || f.standing == nil || f.cluster != version.V3_4 || f.lowered > 0 {
			t.Fatalf("cluster at %s, lowered %d times: %v", f.cluster, f.lowered, err)
		}
		f.check(t)
	})
}

// TestRollback_memberRecovered: a member that was down when the upgrade began and serves now is started again.
func TestRollback_memberRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(5, "/etcd-3.4")
		f.member("m4").running, f.broken["m4"] = false, true
		f.settle()
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		for _, x.back = range []bool{false, true} {
			if _, _, err := x.once(t.Context(), -1); err != nil {
				t.Fatal(err)
			}
			if !f.member("m4").running {
				t.Fatalf("m4 is down:\n%s", x.out.String())
			}
		}
	})
}

// TestRollback_oneMember takes one member back and forth in the middle and at the end.
func TestRollback_oneMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		x.back, x.who = true, "m2"
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		if f.member("m2").program != "/etcd-3.4" || f.member("m1").program != "/theseus" || f.cluster.Minor != 4 {
			t.Fatalf("m2 runs %s, the cluster is at %s", f.member("m2").program, f.cluster)
		}
		if s, _, err := readStatus(x.disk, "/state", "up.yaml"); err != nil || s.State != "m2 was taken back, as asked" || s.At != "" || !strings.Contains(s.Next, "apply -f up.yaml upgrades it again") {
			t.Errorf("status %+v: %v", s, err)
		}
		x.back = false
		x.out.Reset()
		s, err := Run(t.Context(), x.options())
		if err != nil {
			t.Fatal(err)
		}
		if m := s.Members[1]; m.Moves != 1 {
			t.Errorf("m2 was away %+v", m)
		}
		if s, _, err := readStatus(x.disk, "/state", "up.yaml"); err != nil || s.State != Ended {
			t.Errorf("status %+v: %v", s, err)
		}
		if f.check(t); !f.all("/theseus") || f.cluster.Minor != 7 {
			t.Fatalf("not forward again: %+v at %s", f.member("m2"), f.cluster)
		}
	})
}

// TestMeasure adds up a member's absences: one in which the tool was killed and asked
// again, one more, and one that had begun before the run.
func TestMeasure(t *testing.T) {
	var steps []plan.Step
	var recs []record
	for _, x := range []struct {
		id   string
		kind plan.Kind
		rec  journal.Kind
		at   int64
	}{
		{"1", plan.Stop, journal.Intent, 10}, {"1", plan.Stop, journal.Intent, 12}, {"1", plan.Stop, journal.Done, 13}, {"2", plan.Ready, journal.Done, 17},
		{"3", plan.Stop, journal.Intent, 20}, {"3", plan.Stop, journal.Failed, 25},
		{"3", plan.Stop, journal.Intent, 30}, {"3", plan.Stop, journal.Done, 31}, {"4", plan.Ready, recordServing, 32},
		{"4", plan.Ready, journal.Done, 80}, {"5", plan.Ready, journal.Done, 90},
	} {
		steps = append(steps, plan.Step{ID: x.id, Kind: x.kind, Member: "m"})
		recs = append(recs, record{Kind: x.rec, Step: x.id, Time: time.Unix(x.at, 0)})
	}
	all := measure(recs, ByID(steps, nil), []string{"m"})
	if want := (MemberSummary{Name: "m", Moves: 3, Down: 9, Longest: 7, Ending: 4, Incomplete: true}); all[0] != want {
		t.Errorf("%+v, want %+v", all[0], want)
	}
	all[0].Incomplete = false
	var b strings.Builder
	if err := ShowSummary(&b, Summary{Members: all}); err != nil || !strings.Contains(b.String(), "down 9s in 3 restarts (longest 7s)\n") {
		t.Errorf("%v %s", err, b.String())
	}
}

func TestMeasureCountsAnOutage(t *testing.T) {
	steps := []plan.Step{{ID: "1", Kind: plan.StopAll}, {ID: "2", Kind: plan.StartAll}}
	recs := []record{
		{Kind: journal.Intent, Step: "1", Time: time.Unix(10, 0)}, {Kind: journal.Done, Step: "2", Time: time.Unix(18, 0)},
	}
	all := measure(recs, ByID(steps, nil), []string{"m"})
	if want := (MemberSummary{Name: "m", Moves: 1, Down: 8, Longest: 8}); all[0] != want {
		t.Errorf("%+v, want %+v", all[0], want)
	}
}

// TestRun_faults breaks a step in each way, and looks at what is left and what is said.
func TestRun_faults(t *testing.T) {
	for _, c := range []struct {
		name, to string
		set      func(f *fakeCluster)
		at       string // of what is passed when set is called; default: the begin
		step     string // that fails
		seen     string // in what is said
		undid    bool
	}{
		{name: "crash at start", to: "/crashes", step: "-ready", seen: "exited after it started", undid: true},
		{name: "never healthy", to: "/sick", step: "-ready", seen: "m2 sees no leader", undid: true},
		{name: "no client is sent there", to: "/unready", step: "-ready", seen: "pod m2 is not Ready", undid: true},
		{name: "wrong program", to: "/lies", step: "-ready", seen: "runs the wrong version", undid: true},
		{name: "stuck stop", to: "/theseus", set: func(f *fakeCluster) { f.member("m2").stuck = true }, step: "-stop", seen: "never kills a member"},
		{name: "partition", to: "/theseus", set: func(f *fakeCluster) { f.member("m3").hidden = true }, step: "-gate", seen: "does not answer"},
		{name: "alarm", to: "/theseus", set: func(f *fakeCluster) { f.alarms = []facts.Alarm{{Member: 1, Name: "CORRUPT"}} }, step: "-gate", seen: "CORRUPT"},
		{name: "another member dies after the gate", to: "/theseus", set: func(f *fakeCluster) { f.member("m3").running, f.broken["m3"] = false, true }, at: "record done 05-m2-gate", step: "-stop", seen: "not stopped: 1 of 3 voters healthy without m2"},
		{name: "the plan is of yesterday", to: "/theseus", set: func(f *fakeCluster) { f.member("m2").program = "/etcd-3.4w" }, step: "-stop", seen: "create a new plan"},
		{name: "hash", to: "/theseus", set: func(f *fakeCluster) { f.badHash = "m3" }, step: "-gate", seen: "has hash 42 and m3 has 43"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(3, "/etcd-3.4")
				x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, c.to)}
				f.hook = nil
				o := x.options()
				o.hook = func(what string) {
					if c.set != nil && strings.HasPrefix(what, cmp.Or(c.at, "record begin")) {
						c.set(f)
					}
				}
				_, err := Run(t.Context(), o)
				var s *runner.Stop
				if !errors.As(err, &s) {
					t.Fatalf("error %v", err)
				}
				if text := s.Message(); !strings.HasSuffix(s.Step, c.step) || !strings.Contains(text, c.seen) || !strings.Contains(text, "theseus upgrade apply -f up.yaml") {
					t.Errorf("step %s:\n%s", s.Step, text)
				}
				if (s.Undid != "" && !strings.Contains(s.Undid, "nothing")) != c.undid {
					t.Errorf("undone: %q", s.Undid)
				}
				f.check(t)
				if n := f.downVoters(); n > 0 {
					t.Errorf("%d voters are down\n%s", n, x.out.String())
				}
				for _, m := range f.members {
					if !strings.HasPrefix(m.program, "/etcd-3.4") {
						t.Errorf("%s runs %s", m.name, m.program)
					}
				}
			})
		})
	}
}

// TestRun_noHashes moves members that tell no hash: nothing is called equal that was not
// compared, and another number of keys is found.
func TestRun_noHashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.2")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		f.badCount = "m3"
		var s *runner.Stop
		if _, err := Run(t.Context(), x.options()); !errors.As(err, &s) || !strings.Contains(s.Message(), "m1 has 7 keys and m3 has 6") {
			t.Fatalf("another number of keys: %v", err)
		}
		f.badCount = ""
		x.out.Reset()
		if _, err := Run(t.Context(), x.options()); err != nil || !f.all("/theseus") {
			t.Fatal(err)
		}
		text := x.out.String()
		for _, want := range []string{"hash unknown, key counts equal (7), canary", "caught up, hashes equal on 2 of 3 members, key counts", "caught up, hashes equal\n"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is not in\n%s", want, text)
			}
		}
		f.check(t)
	})
}

// TestRun_diskFull fills the tool's disk at every write: it stops before it acts, or it
// brings the member that is down back.
func TestRun_diskFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for full := 1; ; full++ {
			f := newFake(3, "/etcd-3.4")
			x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
			n := 0
			o := x.options()
			o.FS = vfstest.NewFault(x.disk, func(op vfstest.Op, _ string) error {
				if op != vfstest.OpWrite && op != vfstest.OpPreallocate {
					return nil
				}
				if n++; n >= full {
					return syscall.ENOSPC
				}
				return nil
			})
			_, err := Run(t.Context(), o)
			f.check(t)
			if f.downVoters() > 0 {
				t.Fatalf("write %d: a member was left down", full)
			}
			if err == nil {
				break
			}
			if _, _, err := x.once(t.Context(), -1); err != nil || !f.all("/theseus") {
				t.Fatalf("write %d: not done after there was room: %v\n%s", full, err, x.out.String())
			}
		}
	})
}

// TestRun_interrupted ends the context in every step: no member is left down, and a
// second call goes on.
func TestRun_interrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for at := range 40 {
			f := newFake(3, "/etcd-3.4")
			x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
			ctx, cancel := context.WithCancel(t.Context())
			n := 0
			o := x.options()
			o.hook = func(string) {
				if n++; n == at {
					cancel()
				}
			}
			f.hook = o.hook
			_, err := Run(ctx, o)
			cancel()
			if f.check(t); f.downVoters() > 0 {
				t.Fatalf("point %d: a member was left down: %v", at, err)
			}
			if _, _, err := x.once(t.Context(), -1); err != nil && !strings.Contains(err.Error(), "nothing") || !f.all("/theseus") {
				t.Fatalf("point %d: %v", at, err)
			}
		}
	})
}

// TestUndo_killedAnywhere has a target that crashes, and kills the tool at every point
// of finding that out and undoing it.
func TestUndo_killedAnywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for kill := 0; ; kill++ {
			f := newFake(3, "/etcd-3.4")
			x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/crashes")}
			_, died, err := x.once(t.Context(), kill)
			over := !died
			for died {
				x.disk = x.disk.Crash()
				_, died, err = x.once(t.Context(), -1)
			}
			var s *runner.Stop
			if !errors.As(err, &s) || !strings.Contains(s.Undid, "m2 runs its previous version again") {
				t.Fatalf("point %d: %v\n%s", kill, err, x.out.String())
			}
			if f.check(t); !f.all("/etcd-3.4") || t.Failed() {
				t.Fatalf("point %d: not all run the old program", kill)
			}
			if over {
				return
			}
		}
	})
}

// TestRollback_lastMemberSick has a target that gets sick on the last member, when the
// cluster version has risen: undoing is refused with the reason, and the rollback lowers
// the version first.
func TestRollback_lastMemberSick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
		o := x.options()
		o.hook = func(what string) {
			if strings.HasPrefix(what, "record done") && strings.HasSuffix(what, "m1-start") {
				f.programs["/broken"] = behaviour{version: f.programs["/theseus"].version, theseus: true, sick: true}
				f.member("m1").program = "/broken"
				f.settle()
			}
		}
		_, err := Run(t.Context(), o)
		var s *runner.Stop
		if !errors.As(err, &s) || !strings.Contains(s.Undid, "must be downgraded before") || !strings.Contains(s.Next, "rollback") {
			t.Fatalf("%v\n%s", err, x.out.String())
		}
		x.back = true
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatalf("%v\n%s", err, x.out.String())
		}
		if f.check(t); !f.all("/etcd-3.4") || f.cluster.Minor != 4 {
			t.Fatalf("at %s\n%s", f.cluster, x.out.String())
		}
	})
}

// TestRollback_onlyRestore says so, and does nothing, where no member can lower the
// cluster version: real 3.5.
func TestRollback_onlyRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/etcd-3.5")}
		if _, _, err := x.once(t.Context(), -1); err != nil {
			t.Fatal(err)
		}
		x.back = true
		_, _, err := x.once(t.Context(), -1)
		var s *runner.Stop
		if !errors.As(err, &s) || !s.Block || !strings.Contains(s.What, "cannot downgrade it online") || !strings.Contains(s.Next, "snapshot restore /b/b1.db --name m2 --initial-cluster m1=http://m1:2380,m2=http://m2:2380,m3=http://m3:2380 ") {
			t.Fatalf("%v", err)
		}
		if f.check(t); !f.all("/etcd-3.5") {
			t.Error("something was done")
		}
		text, err := vfs.ReadFile(x.disk, "/state/summary.json")
		if err != nil || !strings.Contains(string(text), `"result": "done"`) {
			t.Errorf("the summary of the run that was done: %v %s", err, text)
		}
	})
}

// TestRun_sizes moves clusters of one to seven, with a learner.
func TestRun_sizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for size := 1; size <= 7; size++ {
			for _, learner := range []bool{false, true} {
				if voters := size - map[bool]int{true: 1}[learner]; voters == 2 || voters == 0 {
					continue // check blocks two voters
				}
				f := newFake(size, "/etcd-3.4")
				if learner {
					f.members[size-1].learner = true
				}
				x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/theseus")}
				if _, _, err := x.once(t.Context(), -1); err != nil || !f.all("/theseus") {
					t.Fatalf("size %d: %v\n%s", size, err, x.out.String())
				}
				f.check(t)
			}
		}
	})
}

// TestRun_point asks before the step from which only the backup leads back, and while no
// member is down for it.
func TestRun_point(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(3, "/etcd-3.4")
		x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, "/etcd-3.5")}
		o := x.options()
		o.Yes = false
		_, err := Run(t.Context(), o)
		var s *runner.Stop
		if !errors.As(err, &s) || !s.Block || !strings.Contains(s.What, "not confirmed") || !strings.Contains(s.Next, "--yes") {
			t.Fatalf("%v", err)
		}
		for _, m := range f.members {
			if !m.running {
				t.Errorf("%s is down while the question waits", m.name)
			}
		}
		asked := 0
		o.Ask = func(string) bool { asked++; return true }
		if _, err := Run(t.Context(), o); err != nil || asked != 1 || !f.all("/etcd-3.5") {
			t.Fatalf("asked %d times: %v", asked, err)
		}
		f.check(t)

		f = newFake(3, "/etcd-3.2") // held, it is 'finish' that asks
		x = &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.planOf(t, true, "/theseus")}
		o = x.options()
		o.Yes = false
		if s, err := Run(t.Context(), o); err != nil || s.Result != resultHeld {
			t.Fatalf("%+v: %v", s, err)
		}
		o.Finish = true
		if _, err := Run(t.Context(), o); !errors.As(err, &s) || !s.Block || !strings.Contains(s.Next, "finish -f up.yaml --yes") || f.standing == nil {
			t.Fatalf("%v: %+v", err, s)
		}
	})
}

func TestSummaryExplainsLostLeases(t *testing.T) {
	for lost := range 2 {
		var b strings.Builder
		err := ShowSummary(&b, Summary{Clients: Felt{LeasesLost: lost}})
		if err != nil || strings.Count(b.String(), "own test leases") != lost {
			t.Errorf("%v\n%s", err, &b)
		}
	}
}
