package rollout

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/upgrade/plan"
)

func (x repairRun) mustRepair(t *testing.T) Summary {
	t.Helper()
	s, err := Run(t.Context(), x.options())
	if err != nil || s.Result != Ended {
		t.Fatalf("%s: %v\n%s", s.Result, err, &x.out)
	}
	x.mustRun(t, "/etcd-3.5")
	return s
}

// killAt runs until a record whose description begins and ends with the given texts.
func (x repairRun) killAt(t *testing.T, kind, step string) {
	t.Helper()
	died, err := x.runKilled(t, func(what string) bool {
		return strings.HasPrefix(what, "record "+kind) && strings.HasSuffix(what, step)
	})
	if !died {
		t.Fatalf("it has ended before %s %s: %v\n%s", kind, step, err, &x.out)
	}
}

// mustBeAsBefore checks the members of a deadCluster.
func (x repairRun) mustBeAsBefore(t *testing.T) {
	t.Helper()
	for _, m := range x.f.members {
		if looping := x.hosts[m.name].looping; m.running || m.program != "/etcd-3.4" || looping != (m.name != "m1") {
			t.Fatalf("%+v, looping is %t\n%s", m, looping, &x.out)
		}
	}
	x.f.check(t)
}

func TestRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, began := deadCluster(t), time.Now()
		s := x.mustRepair(t)
		if took := time.Since(began); took > time.Second {
			t.Errorf("it has waited for %s", took)
		}
		var text strings.Builder
		if err := ShowOutcome(&text, s); err != nil || strings.Count(text.String(), "-copy\n") != 3 {
			t.Errorf("the copies are not named: %v\n%s", err, &text)
		}
	})
}

func TestRepair_killedAnywhere(t *testing.T) {
	for kill, died := 0, true; died; kill++ {
		for _, reboot := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				x := deadCluster(t)
				died, _ = x.runKilled(t, nth(kill))
				for _, h := range x.hosts {
					if reboot && h.Start(t.Context()) != nil {
						t.Fatal("the fake does not start")
					}
				}
				back := reboot && x.f.leader != 0 && !x.f.all("/etcd-3.5")
				_, err := x.runKilled(t, nth(2))
				if err == nil {
					_, err = Run(t.Context(), x.options())
				}
				if back { // two members have their new program, and serve
					_ = mustStop(t, err, "back in service", "which they keep")
					return
				}
				if err != nil {
					t.Fatalf("point %d, reboot %t: %v\n%s", kill, reboot, err, &x.out)
				}
				x.mustRun(t, "/etcd-3.5")
			})
		}
	}
}

// Wherever the undo is killed, the same command completes it, and another release then repairs the cluster.
func TestRepair_targetCrashes(t *testing.T) {
	for kill, died := 0, true; died; kill++ {
		synctest.Test(t, func(t *testing.T) {
			x := deadCluster(t)
			x.planTo(t, "/etcd-3.5-bad")
			var err error
			if died, err = x.runKilled(t, nth(kill)); died {
				_, err = Run(t.Context(), x.options())
			}
			_ = mustStop(t, err, "/etcd-3.5-bad says its last words", "keep their data", "upgrade -f up.yaml --to VERSION")
			x.mustBeAsBefore(t)
			x.planTo(t, "/etcd-3.5")
			x.mustRepair(t)
		})
	}
}

func TestRepair_rolledBackFromAnywhere(t *testing.T) {
	for _, step := range []string{"stage", "stop-all", "copy-aside", "m1-swap", "m3-swap"} {
		synctest.Test(t, func(t *testing.T) {
			x := deadCluster(t)
			x.killAt(t, "done", step)
			_, err := Rollback(t.Context(), x.options(), "")
			_ = mustStop(t, err, "the repair is undone", "--to VERSION")
			x.mustBeAsBefore(t)
			x.mustRepair(t)
		})
	}
}

func TestRepair_refusedBeforeTheStop(t *testing.T) {
	for why, change := range map[string]func(repairRun){
		"back in service": func(x repairRun) {
			x.f.cluster = x.f.programs["/etcd-3.4"].version.Trunc()
			for _, m := range x.f.members {
				m.running = true
			}
			x.f.settle()
		},
		"free some space":          func(x repairRun) { x.hosts["m2"].free = 1 },
		"another process uses its": func(x repairRun) { x.hosts["m1"].locked = true },
	} {
		synctest.Test(t, func(t *testing.T) {
			x := deadCluster(t)
			change(x)
			leader := x.f.leader
			_, err := Run(t.Context(), x.options())
			if !mustStop(t, err, why, "no member was stopped").Block || x.f.leader != leader || !x.hosts["m2"].looping {
				t.Errorf("%s: %v\n%s", why, err, &x.out)
			}
			if run, err := Load(x.disk, "/state"); err != nil || len(run.Records) > 0 {
				t.Errorf("%s: the run stands in the way of the next: %v", why, err)
			}
		})
	}
}

// The members serve, so they keep their programs, but the run does not report success.
func TestRepair_notVerified(t *testing.T) {
	for why, change := range map[string]func(*fakeCluster){
		"is at revision 39, but had reached 40": func(f *fakeCluster) {
			for _, m := range f.members {
				m.lost = 1
			}
		},
		"inconsistent member":        func(f *fakeCluster) { f.badHash = "m2" },
		"m3 exited after it started": func(f *fakeCluster) { f.member("m3").rejects = "/etcd-3.5" },
	} {
		synctest.Test(t, func(t *testing.T) {
			x := deadCluster(t)
			change(x.f)
			s, err := Run(t.Context(), x.options())
			_ = mustStop(t, err, why, "which they keep")
			run, err := Load(x.disk, "/state")
			if err != nil || run.Progress.Ended != givenUp || x.f.leader == 0 || len(s.Copies) != 3 {
				t.Errorf("%s: %+v, %v\n%s", why, s, err, &x.out)
			}
		})
	}
}

func TestRepair_withoutAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := deadCluster(t)
		for i := range x.plan.Steps {
			x.plan.Steps[i].Without = []string{"m3"}
		}
		s, err := Run(t.Context(), x.options())
		if m3 := x.f.member("m3"); err != nil || m3.starts > 0 || x.hosts["m3"].looping || x.f.leader == 0 || len(s.Copies) != 2 {
			t.Errorf("%+v, %+v, %v\n%s", m3, s, err, &x.out)
		}
	})
}

// m1 was emptied and m3 is behind, so together they would outvote m2.
func TestRepair_startsTheNewestLogWithABareQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := deadCluster(t)
		x.hosts["m1"].last, x.hosts["m2"].last, x.hosts["m3"].last = 3, 40, 20
		var starts []string
		x.f.hook = func(what string) { starts = append(starts, what) }
		if _, err := Run(t.Context(), x.options()); err != nil || starts[len(starts)-1] != "started m1, leader true" {
			t.Errorf("%q: %v\n%s", starts, err, &x.out)
		}
	})
}

func TestRepair_refusesOneMember(t *testing.T) {
	_, err := StepsFor(plan.Plan{Steps: []plan.Step{{Kind: plan.StopAll}, {Kind: plan.Swap, Member: "m1"}}}, "m1")
	_ = mustStop(t, err, "without --member")
}

func TestProtectAfterOutage(t *testing.T) {
	steps := []plan.Step{{ID: "a", Kind: plan.Swap}, {ID: "b", Kind: Protect}, {ID: "c", Kind: plan.VerifyData}, {ID: "d"}}
	if got := strings.Join(ids(protectAfterOutage(steps)), ""); got != "acbd" {
		t.Error(got)
	}
}

func TestDataOf_twoClusters(t *testing.T) {
	_, err := dataOf([]facts.Member{
		{Name: "m1", Offline: &facts.Offline{ClusterID: 1}}, {Name: "m2", Offline: &facts.Offline{ClusterID: 2}},
	}, 0)
	if err == nil || !strings.Contains(err.Error(), "the data of m2 belongs to cluster 2") {
		t.Error(err)
	}
}

// Somebody has started the member by hand, outside its supervisor, while the run was interrupted.
func TestResume_checksBeforeItStarts(t *testing.T) {
	for _, kind := range []string{"rolling", "repair"} {
		synctest.Test(t, func(t *testing.T) {
			x := deadCluster(t)
			if kind == "rolling" {
				x = withData(twoHops(t))
			}
			x.killAt(t, "done", "m3-swap")
			x.hosts["m3"].locked = true
			_, err := Run(t.Context(), x.options())
			_ = mustStop(t, err, "another process uses its data")
			x.f.check(t)
		})
	}
}
