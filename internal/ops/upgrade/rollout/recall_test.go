package rollout

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/health"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// team is a fake cluster whose hosts remember the programs that were kept, for several operators.
type team struct {
	*fakeCluster
	t      *testing.T
	kept   map[string][]executor.Earlier
	unread map[string]error
}

type recallingHost struct {
	keepingHost
	team *team
}

func (x recallingHost) Keep(_ context.Context, st executor.State, _ string) (executor.Program, error) {
	x.f.mu.Lock()
	defer x.f.mu.Unlock()
	x.team.kept[x.m.name] = append([]executor.Earlier{{Name: st.Program, Copy: st.Program}}, x.team.kept[x.m.name]...)
	return st.Program, nil
}

func (x recallingHost) Recall(context.Context) ([]executor.Earlier, error) {
	x.f.mu.Lock()
	defer x.f.mu.Unlock()
	return x.team.kept[x.m.name], x.team.unread[x.m.name]
}

func withTeam(t *testing.T, test func(*team)) {
	synctest.Test(t, func(t *testing.T) {
		c := &team{newFake(3, "/etcd-3.4"), t, map[string][]executor.Earlier{}, map[string]error{}}
		test(c)
		c.check(t)
	})
}

// laptop returns the options of an operator with an empty state directory.
func (c *team) laptop() RunOptions {
	o := (&fakeRun{f: c.fakeCluster, disk: vfstest.NewCrash(1)}).options()
	for _, m := range c.members {
		o.Hosts[m.name] = recallingHost{keepingHost{&fakeHost{c.fakeCluster, m}}, c}
	}
	return o
}

func (c *team) must(_ Summary, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// migrate runs a new plan from a new laptop, which it returns.
func (c *team) migrate(program, member string) RunOptions {
	c.t.Helper()
	laptop := c.laptop()
	o := laptop
	o.Plan = c.planOf(c.t, true, program)
	o.Member = member
	c.must(Run(c.t.Context(), o))
	return laptop
}

func (c *team) finish(o RunOptions) (Summary, error) {
	o.Finish = true
	return Run(c.t.Context(), o)
}

func (c *team) rollBack(o RunOptions) {
	c.t.Helper()
	s, err := Rollback(c.t.Context(), o, "")
	if err != nil || s.Result != rolledBack || !c.all("/etcd-3.4") || c.standing != nil {
		c.t.Fatalf("the rollback ended as %q, with the pin %v: %v\n%s", s.Result, c.standing, err, o.Out)
	}
}

func (c *team) expectState(o RunOptions, want string) {
	c.t.Helper()
	stored, err := Load(o.FS, o.Dir)
	check := health.Checker{Probe: c.fakeCluster, Names: inventory.Names(o.Inventory)}
	now := observe(c.t.Context(), o.Inventory, c.fakeCluster, check.Observe(c.t.Context()))
	found := skim(c.t.Context(), stored, now, o.Hosts, fromhosts.Status)
	if got := statusOf(Stored(found.Run), "").State; got != want || len(found.Records) == 0 || err != nil {
		c.t.Errorf("the state is %q, want %q: %v", got, want, err)
	}
}

// killAt runs a command up to its nth record, and reports whether it got that far.
func killAt(n int, o RunOptions, command func(RunOptions)) (died bool) {
	o.hook = func(what string) {
		if n--; n < 0 {
			panic(killed{what})
		}
	}
	defer func() {
		cause := recover()
		if _, died = cause.(killed); cause != nil && !died {
			panic(cause)
		}
	}()
	command(o)
	return false
}

func TestRecall_migrationKilledAnywhere(t *testing.T) {
	short.SkipSlow(t)
	for n, died := 0, true; died; n++ {
		withTeam(t, func(c *team) {
			first := c.laptop()
			first.Plan = c.planOf(t, true, "/theseus")
			died = killAt(n, first, func(o RunOptions) { c.must(Run(c.t.Context(), o)) })
			if c.standing != nil {
				c.rollBack(c.laptop())
				c.rollBack(first)
			}
		})
	}
}

func TestRecall_rollbackKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	for n, died := 0, true; died; n++ {
		withTeam(t, func(c *team) {
			laptops := []RunOptions{c.migrate("/theseus", ""), c.laptop(), c.laptop()}
			died = killAt(n, laptops[1], c.rollBack)
			if c.standing != nil {
				c.rollBack(laptops[n%len(laptops)])
			}
		})
	}
}

func TestRecall_secondMigration(t *testing.T) {
	for _, test := range []struct{ firstMember, program string }{
		{"m2", "/theseus"}, {"m2", "/theseus2"}, {"", "/theseus"},
	} {
		for laptop := range 2 {
			withTeam(t, func(c *team) {
				laptops := []RunOptions{c.migrate("/theseus", test.firstMember), c.migrate(test.program, "")}
				c.expectState(laptops[laptop], resultHeld)
				c.rollBack(laptops[laptop])
				c.expectState(laptops[1-laptop], rolledBack)
			})
		}
	}
}

func TestRecall_outdatedJournal(t *testing.T) {
	withTeam(t, func(c *team) {
		first := c.migrate("/theseus", "")
		c.must(Rollback(c.t.Context(), c.laptop(), "m2"))
		c.expectState(first, "unfinished")
		starts := c.member("m2").starts
		c.rollBack(first)
		if c.member("m2").starts != starts {
			t.Error("m2 was restarted, although it ran etcd")
		}
		second := c.migrate("/theseus", "")
		c.expectState(first, resultHeld)
		c.must(c.finish(first))
		if c.standing != nil || c.cluster != version.V3_7 {
			t.Errorf("after finish, the cluster is at %s", c.cluster)
		}
		c.expectState(c.laptop(), Ended)
		c.rollBack(c.laptop())
		c.expectState(second, rolledBack)
	})
}

func TestRecall_memberDown(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "")
		c.member("m3").running = false
		c.settle()
		o := c.laptop()
		c.unread["m3"] = errors.New("no route to host")
		if _, err := Rollback(c.t.Context(), o, ""); err == nil || !strings.Contains(err.Error(), "no route") {
			t.Errorf("with a host that cannot be read: %v", err)
		}
		clear(c.unread)
		p, err := PreviewRollback(c.t.Context(), o, "")
		if stored, _ := Load(o.FS, o.Dir); err != nil || p.Steps[0].Member != "m3" || len(stored.Records) > 0 {
			t.Errorf("the dry run has the steps %v, and left %d records: %v", ids(p.Steps), len(stored.Records), err)
		}
		if _, err := PreviewRollback(c.t.Context(), o, "m2"); err == nil {
			t.Error("the dry run would stop m2 while m3 is down")
		}
		c.rollBack(o)
	})
}

func TestRollbackAfterFinishStartsAStoppedMemberFirst(t *testing.T) {
	withTeam(t, func(c *team) {
		o := c.migrate("/theseus", "")
		c.must(c.finish(o))
		c.member("m3").running = false
		c.settle()
		started := false
		o.hook = func(string) {
			if c.lowered > 0 && !started {
				t.Error("the downgrade was requested before m3 was started")
			}
			started = started || c.member("m3").running
		}
		c.rollBack(o)
	})
}

func TestRecall_memberWithoutEarlierProgram(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "")
		delete(c.kept, "m2")
		o := c.laptop()
		for _, want := range []string{"Theseus still runs on m2", "no earlier program for m2"} {
			s, err := Rollback(c.t.Context(), o, "")
			if err == nil || !strings.Contains(err.Error(), want) || s.Result == rolledBack || c.standing == nil {
				t.Errorf("result %q, pin %v: %v; want %q", s.Result, c.standing, err, want)
			}
		}
	})
}

func TestRecall_updateUnderThePin(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "")
		o := c.migrate("/theseus2", "")
		for range 2 {
			c.must(Rollback(c.t.Context(), o, ""))
			if !c.all("/theseus") {
				t.Fatal("the rollback of an update went further")
			}
		}
		o.ToEtcd = true
		c.rollBack(o)
	})
}

func TestRecall_finishAsksOnlyIfItCan(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "")
		c.cluster = version.V3_3
		o := c.laptop()
		o.Yes = false
		asked := false
		o.Ask = func(string) bool {
			asked = true
			return false
		}
		for _, c.badHash = range []string{"m2", ""} {
			if _, err := c.finish(o); err == nil || asked != (c.badHash == "") || c.standing == nil {
				t.Errorf("with other data on %q: asked = %t, pin %v: %v", c.badHash, asked, c.standing, err)
			}
		}
	})
}

func TestRecall_allDown(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "")
		for _, m := range c.members {
			m.running = false
		}
		c.settle()
		o := c.laptop()
		o.Yes = false
		if _, err := Rollback(c.t.Context(), o, ""); err == nil || c.member("m3").program != "/theseus" {
			t.Fatalf("without a confirmation: %v", err)
		}
		o.Yes = true
		c.rollBack(o)
	})
}

// A rehearsal on a half-migrated cluster takes one member back, and then goes on with its plan.
func TestRecall_oneMemberKeepsThePlan(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "m2")
		o := c.migrate("/theseus", "m3")
		c.must(Rollback(c.t.Context(), o, "m3"))
		c.must(Run(c.t.Context(), o))
	})
}

func TestRecall_rebuiltPlanIsNotApplied(t *testing.T) {
	withTeam(t, func(c *team) {
		c.migrate("/theseus", "m2")
		o := c.laptop()
		c.must(Rollback(c.t.Context(), o, "m2"))
		if _, err := Run(c.t.Context(), o); err == nil || c.member("m1").starts > 0 || !c.all("/etcd-3.4") {
			t.Errorf("it went forward: %v", err)
		}
	})
}

func TestRecall_journalOfAnEtcdUpgrade(t *testing.T) {
	withTeam(t, func(c *team) {
		for _, m := range c.members {
			m.program = "/etcd-3.4w"
		}
		first := c.migrate("/etcd-3.4", "")
		c.migrate("/theseus", "")
		c.expectState(first, resultHeld)
		c.rollBack(first)
	})
}
