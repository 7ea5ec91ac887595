package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/fromhosts"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/tier"
)

// etcdRoute is an upgrade between two versions of etcd.
type etcdRoute struct {
	from, to string
	hops     []string // "/theseus" takes the route through Theseus
	via      plan.Via // what the rollback of the whole route needs
	restarts int      // of each member, in that rollback
}

var etcdRoutes = []etcdRoute{
	{"/etcd-3.4", "/etcd-3.5", nil, plan.ViaTheseus, 2},
	{"/etcd-3.4", "/etcd-3.7", []string{"/etcd-3.5", "/etcd-3.6"}, plan.ViaTheseus, 2},
	{"/etcd-3.5", "/etcd-3.7", []string{"/etcd-3.6"}, "", 2},
	{"/etcd-3.4", "/etcd-3.6", []string{"/theseus"}, plan.ViaTheseus, 2},
	{"/etcd-3.5", "/etcd-3.7", []string{"/theseus"}, plan.ViaTheseus, 2},
	{"/etcd-3.6", "/etcd-3.7", []string{"/theseus"}, "", 1},
	{"/etcd-3.6", "/etcd-3.4", []string{"/theseus"}, plan.ViaTheseus, 2},
}

func (e etcdRoute) String() string {
	return fmt.Sprint(e.from[1:], " to ", e.to[1:], " over ", e.hops)
}

func (e etcdRoute) begin(t *testing.T) (*fakeCluster, RunOptions) {
	f := newFake(3, e.from)
	x := &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, e.to, e.hops...)}
	o := x.options()
	o.InstallTheseus = func(context.Context) (plan.Target, error) {
		return plan.Target{Version: version.Current, Theseus: true, Binary: "/theseus"}, nil
	}
	return f, o
}

func expectBack(t *testing.T, f *fakeCluster, o RunOptions, program string) {
	t.Helper()
	s, err := Rollback(t.Context(), o, "")
	f.check(t)
	if err != nil || s.Result != rolledBack || !f.all(program) || f.standing != nil || t.Failed() {
		t.Fatalf("the rollback ended as %q, with the pin %v: %v\n%s", s.Result, f.standing, err, o.Out)
	}
}

func TestRollback_keepsThePlansPromise(t *testing.T) {
	for _, e := range etcdRoutes {
		synctest.Test(t, func(t *testing.T) {
			f, o := e.begin(t)
			if _, err := Run(t.Context(), o); err != nil {
				t.Fatal(e, err)
			}
			want := []string{"rollback"}
			if e.via != "" {
				want = viaWords(e.via)
				_, err := Rollback(t.Context(), o, "")
				stop, _ := errors.AsType[*runner.Stop](err)
				if stop == nil || !stop.Block || !strings.Contains(stop.Next, "--via theseus") || !f.all(e.to) {
					t.Fatalf("%s: without --via: %v", e, err)
				}
			}
			if got := RollbackWords(o.Plan); !slices.Equal(got, want) {
				t.Errorf("%s: the plan promises %q, want %q", e, got, want)
			}
			starts := f.members[0].starts
			o.Via = e.via
			expectBack(t, f, o, e.from)
			expectBack(t, f, o, e.from)
			if got := f.members[0].starts - starts; got != e.restarts {
				t.Errorf("%s: %d restarts, want %d", e, got, e.restarts)
			}
		})
	}
}

// The upgrade and its rollback are each killed at many records.
func TestRollback_fromAnywhereOnARoute(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, e := range etcdRoutes {
		synctest.Test(t, func(t *testing.T) {
			forward := func(o RunOptions) { _, _ = Run(t.Context(), o) }
			back := func(o RunOptions) { _, _ = Rollback(t.Context(), o, "") }
			for n, died := 4, true; died; n += 17 {
				f, o := e.begin(t)
				died = killAt(n, o, forward)
				o.Via = e.via
				killAt(n%97, o, back)
				expectBack(t, f, o, e.from)
			}
			for n, died := 0, true; died; n += 7 {
				f, o := e.begin(t)
				forward(o)
				o.Via = e.via
				died = killAt(n, o, back)
				expectBack(t, f, o, e.from)
			}
		})
	}
}

func TestRollback_viaTheseusLeavesNoMemberDown(t *testing.T) {
	for _, fails := range []string{"/theseus", "/etcd-3.4"} {
		synctest.Test(t, func(t *testing.T) {
			f, o := etcdRoutes[1].begin(t)
			if _, err := Run(t.Context(), o); err != nil {
				t.Fatal(err)
			}
			sound := f.programs[fails]
			f.programs[fails] = behaviour{version: sound.version, theseus: sound.theseus, crashes: true}
			o.Via = plan.ViaTheseus
			_, err := Rollback(t.Context(), o, "")
			if err == nil || slices.ContainsFunc(f.members, func(m *fakeMember) bool { return !m.running }) {
				t.Fatalf("%s crashes: %v\n%s", fails, err, o.Out)
			}
			f.programs[fails] = sound
			expectBack(t, f, o, "/etcd-3.4")
		})
	}
}

// The settings are undone only if the first operator does not take the members on Theseus for a migration.
func TestRollback_takesOverARollbackThroughTheseus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, base := etcdRoutes[1].begin(t)
		c := &team{f, t, map[string][]executor.Earlier{}, map[string]error{}}
		first, second := c.laptop(), c.laptop()
		first.Plan = base.Plan
		first.routes = new(memoryRoutes)
		first.InstallTheseus = base.InstallTheseus
		second.routes = first.routes
		second.InstallTheseus = base.InstallTheseus
		second.Via = plan.ViaTheseus
		c.must(Run(t.Context(), first))
		if !killAt(30, second, func(o RunOptions) { _, _ = Rollback(t.Context(), o, "") }) || f.all("/etcd-3.7") {
			t.Fatal("the second operator did not stop halfway")
		}
		expectBack(t, f, first, "/etcd-3.4")
		if run, err := Load(first.FS, first.Dir); err != nil || run.Plan.To != "etcd 3.7.3" {
			t.Errorf("it has rolled back to %q from %q: %v", run.Plan.From, run.Plan.To, err)
		}
	})
}

// memoryRoutes is the hosts' store of a fake cluster.
type memoryRoutes struct{ sync.Map }

func (m *memoryRoutes) Write(_ context.Context, member string, name fromhosts.File, text string) error {
	m.Store(member+string(name), text)
	return nil
}

func (m *memoryRoutes) Read(_ context.Context, member string, name fromhosts.File) (string, error) {
	stored, _ := m.Load(member + string(name))
	text, _ := stored.(string)
	return text, nil
}

func (m *memoryRoutes) Remove(_ context.Context, member string, name fromhosts.File) error {
	m.Delete(member + string(name))
	return nil
}

func TestLacksRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, base := etcdRoutes[1].begin(t)
		c := &team{f, t, map[string][]executor.Earlier{}, map[string]error{}}
		o := c.laptop()
		o.Plan = base.Plan
		o.routes = new(memoryRoutes)
		c.must(Run(t.Context(), o))
		names := slices.Collect(maps.Keys(o.Hosts))
		if lacksRoute(t.Context(), o.routes, o.Plan, names) {
			t.Error("the records are not found")
		}
		if err := o.routes.Remove(t.Context(), names[0], fromhosts.RouteFile); err != nil {
			t.Fatal(err)
		}
		if !lacksRoute(t.Context(), o.routes, o.Plan, names) {
			t.Errorf("the record of %s is not missed", names[0])
		}
	})
}

// One operator upgrades, a second begins the rollback, and a third completes it. Each is killed at some record.
func TestRollback_ofARouteWithoutItsJournal(t *testing.T) {
	for _, e := range etcdRoutes {
		synctest.Test(t, func(t *testing.T) {
			for n, died := 60, true; died; n += 23 {
				f, base := e.begin(t)
				c := &team{f, t, map[string][]executor.Earlier{}, map[string]error{}}
				routes := new(memoryRoutes)
				laptop := func() RunOptions {
					o := c.laptop()
					o.routes = routes
					o.Via = e.via
					o.InstallTheseus = base.InstallTheseus
					return o
				}
				first := laptop()
				first.Plan = base.Plan
				died = killAt(n, first, func(o RunOptions) { _, _ = Run(t.Context(), o) })
				if f.all(e.from) {
					continue
				}
				killAt(n%61, laptop(), func(o RunOptions) { _, _ = Rollback(t.Context(), o, "") })
				if !f.all(e.from) {
					expectBack(t, f, laptop(), e.from)
				}
				starts := f.members[0].starts
				if expectBack(t, f, first, e.from); f.members[0].starts != starts && (len(e.hops) > 0 || !died) {
					t.Fatalf("%s: the outdated journal has restarted a member\n%s", e, first.Out)
				}
			}
		})
	}
}

func TestOneMemberGoesBackAndForthAfterSeveralHops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, o := etcdRoute{from: "/etcd-3.4", to: "/etcd-3.7", hops: []string{"/etcd-3.5", "/etcd-3.6"}}.begin(t)
		_, forward := Run(t.Context(), o)
		_, back := Rollback(t.Context(), o, "m2")
		if err := errors.Join(forward, back); err != nil || f.member("m2").program != "/etcd-3.6" {
			t.Fatalf("m2 runs %s: %v", f.member("m2").program, err)
		}
		if _, err := Run(t.Context(), o); err != nil || !f.all("/etcd-3.7") {
			t.Errorf("%v\n%s", err, o.Out)
		}
	})
}
