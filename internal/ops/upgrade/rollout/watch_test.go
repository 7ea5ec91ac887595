package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/run/runner"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/tier"
)

// watchedRun is an upgrade of the fake cluster from etcd 3.6, in the order m2, m3, ..., m1.
type watchedRun struct {
	*fakeRun
	t      *testing.T
	wire   wire     // nil: the fake cluster
	events []string // the stops and starts, with the program of each start
	at     map[string]time.Time
	on     map[string]func() // by event; each is called once
	boots  map[string]int
	logs   map[string][]string
	logged map[string]version.Version // a cluster version that only a member's log on disk has
	last   map[string]uint64          // where the logs end, if that matters
}

// watchedHost has a boot ID, data and a log of its own.
type watchedHost struct {
	*fakeHost
	x *watchedRun
}

func (h watchedHost) BootID(context.Context) (string, error) {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	return fmt.Sprint(h.x.boots[h.m.name]), nil
}

func (h watchedHost) Logs(context.Context, int) ([]string, error) {
	h.f.mu.Lock()
	defer h.f.mu.Unlock()
	return slices.Clone(h.x.logs[h.m.name]), nil
}

func (h watchedHost) Definition(context.Context) (executor.Definition, error) {
	return executor.Definition{Args: []string{"--name=" + h.m.name, "--data-dir=/" + h.m.name},
		HostPath: func(_ context.Context, name string) (string, error) { return name, nil },
		ReadFile: func(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist }}, nil
}

func (h watchedHost) DefinedVersion(context.Context) (string, error) {
	return "etcd Version: " + h.f.programs[h.m.program].version.String(), nil
}

func (h watchedHost) OpenData(context.Context) (hostdata.Dir, error) { return watchedData{h: h}, nil }

// watchedData has the part of a data directory that a put-back uses.
type watchedData struct {
	hostdata.Dir
	h watchedHost
}

func (d watchedData) Usage(context.Context) (hostdata.Usage, error) {
	var u hostdata.Usage
	u.Exists, u.HasWAL, u.FreeKnown, u.Free = true, true, true, 1<<40
	return u, nil
}

func (d watchedData) Describe(context.Context) (facts.Offline, facts.V2Disk, error) {
	o := facts.Offline{Cluster: cmp.Or(d.h.x.logged[d.h.m.name], d.h.f.cluster)}
	if last := d.h.x.last[d.h.m.name]; last > 0 {
		o.Log = d.h.f.logOf(d.h.m, last)
	}
	return o, facts.V2Disk{}, nil
}

func (d watchedData) CopyAside(context.Context, string, hostdata.Fingerprint) error {
	if d.h.m.running {
		return hostdata.ErrRunning
	}
	d.h.x.events = append(d.h.x.events, "copied "+d.h.m.name)
	return nil
}

func (watchedData) Progress(context.Context, string) (hostdata.Progress, error) {
	return hostdata.Progress{}, nil
}

func (watchedData) AsidePath(label string) string         { return "/" + label }
func (watchedData) Discard(context.Context, string) error { return nil }
func (watchedData) Unused(context.Context) error          { return nil }
func (watchedData) Close() error                          { return nil }

func newWatchedRun(t *testing.T, size int, from, to string, hops ...string) *watchedRun {
	f := newFake(size, from)
	x := &watchedRun{t: t, at: map[string]time.Time{}, on: map[string]func(){}, boots: map[string]int{}, logs: map[string][]string{}}
	x.fakeRun = &fakeRun{f: f, disk: vfstest.NewCrash(1), plan: f.plan(t, to, hops...)}
	f.hook = func(what string) {
		verb, name, _ := strings.Cut(what, " ")
		if verb == "started" {
			what += " " + f.member(name).program
		}
		if verb == "started" || verb == "stopped" {
			x.events, x.at[what] = append(x.events, what), time.Now()
		}
		if do := x.on[what]; do != nil {
			delete(x.on, what)
			do()
		}
	}
	return x
}

// later changes the cluster a while after an event.
func (x *watchedRun) later(event string, delay time.Duration, do func()) {
	x.on[event] = func() { x.after(delay, do) }
}

func (x *watchedRun) after(delay time.Duration, do func()) {
	time.AfterFunc(delay, func() {
		x.f.mu.Lock()
		defer x.f.mu.Unlock()
		do()
		x.f.settle()
	})
}

// end ends a member's process, which logs a line unless that is empty.
func (x *watchedRun) end(name, line string) {
	x.f.member(name).running, x.f.broken[name] = false, true
	if line != "" {
		x.logs[name] = append(x.logs[name], line)
	}
	x.f.settle()
}

func (x *watchedRun) restart(name string) {
	m := x.f.member(name)
	m.running, m.starts = true, m.starts+1
	x.logs[name] = append(x.logs[name], "Running: etcd")
	x.f.settle()
}

func (x *watchedRun) run(observe time.Duration, hook func(string)) error {
	o := x.options()
	o.Observe, o.hook, o.wire = observe, hook, cmp.Or(x.wire, o.wire)
	for name, host := range o.Hosts {
		o.Hosts[name] = watchedHost{host.(*fakeHost), x}
	}
	_, err := Run(x.t.Context(), o)
	return err
}

func (x *watchedRun) stopped(err error) *runner.Stop {
	x.t.Helper()
	stop, ok := errors.AsType[*runner.Stop](err)
	if !ok {
		x.t.Fatalf("the run ended with %v\n%s", err, &x.out)
	}
	x.f.check(x.t)
	return stop
}

func TestWatchWaitsOnceForEachRelease(t *testing.T) {
	for _, c := range []struct {
		name, from, to string
		hops           []string
		observe        time.Duration
		broken         bool
		waits          int
	}{
		{name: "one hop", from: "/etcd-3.6", to: "/etcd-3.7", observe: time.Minute, waits: 1},
		{name: "two hops", from: "/etcd-3.5", to: "/etcd-3.7", hops: []string{"/etcd-3.6"}, observe: time.Minute, waits: 2},
		{name: "a migration", from: "/etcd-3.4", to: "/theseus", observe: time.Minute, waits: 1},
		{name: "turned off", from: "/etcd-3.6", to: "/etcd-3.7"},
		{name: "a downgrade", from: "/etcd-3.7", to: "/etcd-3.6", observe: time.Minute},
		{name: "back to etcd", from: "/theseus", to: "/etcd-3.7", observe: time.Minute},
		{name: "a repair", from: "/etcd-3.6", to: "/etcd-3.7", observe: time.Minute, broken: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newWatchedRun(t, 3, c.from, c.to, c.hops...)
				if c.broken {
					x.end("m3", "")
					x.plan = x.f.plan(t, c.to)
				}
				began := time.Now()
				if err := x.run(c.observe, nil); err != nil || !x.f.all(c.to) {
					t.Fatalf("%v\n%s", err, &x.out)
				}
				told := strings.Count(x.out.String(), "for its first 1m0s on ")
				if took := time.Since(began); int(took/time.Minute) != c.waits || told != c.waits {
					t.Errorf("it took %s, want %d waits\n%s", took, c.waits, &x.out)
				}
				if c.waits == 1 && x.at["stopped m3"].Sub(x.at["started m2 "+c.to]) < c.observe {
					t.Errorf("m3 was stopped early: %v", x.at)
				}
			})
		})
	}
}

func TestCrashPutsTheHopBack(t *testing.T) {
	const old, next = " /etcd-3.6", " /etcd-3.7"
	for _, c := range []struct {
		name    string
		size    int
		observe time.Duration
		arrange func(x *watchedRun)
		after   string   // the last event before the crash is noticed
		want    []string // the events that follow it
	}{
		{"while it is watched", 3, time.Minute,
			func(x *watchedRun) { x.later("started m2"+next, 20*time.Second, func() { x.end("m2", "panic: boom") }) },
			"started m2" + next, []string{"started m2" + old}},
		{"restarted by its supervisor", 3, time.Minute,
			func(x *watchedRun) {
				x.later("started m2"+next, 20*time.Second, func() { x.end("m2", "panic: boom"); x.restart("m2") })
			},
			"started m2" + next, []string{"stopped m2", "started m2" + old}},
		{"the failed member goes first", 5, 0,
			func(x *watchedRun) { x.on["started m4"+next] = func() { x.end("m2", "panic: boom"); x.restart("m2") } },
			"started m4" + next, []string{"stopped m2", "started m2" + old, "stopped m4", "started m4" + old, "stopped m3", "started m3" + old}},
		{"the last member is not started", 3, 0,
			func(x *watchedRun) { x.on["stopped m1"] = func() { x.end("m2", "panic: boom") } },
			"stopped m1", []string{"started m1" + old, "started m2" + old, "stopped m3", "started m3" + old}},
		{"the quorum is gone", 3, 0,
			func(x *watchedRun) { x.on["started m3"+next] = func() { x.end("m2", "panic: boom"); x.end("m3", "") } },
			"started m3" + next, []string{"copied m2", "started m2" + old, "started m3" + old}},
		{"another crashes meanwhile", 5, 0,
			func(x *watchedRun) {
				x.on["started m5"+next] = func() { x.end("m2", "panic: boom") }
				x.on["started m2"+old] = func() { x.end("m3", "") }
			},
			"started m5" + next, []string{"started m2" + old, "started m3" + old, "stopped m5", "started m5" + old, "stopped m4", "started m4" + old}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newWatchedRun(t, c.size, "/etcd-3.6", "/etcd-3.7")
				c.arrange(x)
				stop := x.stopped(x.run(c.observe, nil))
				got := x.events[slices.Index(x.events, c.after)+1:]
				if !slices.Equal(got, c.want) || !x.f.all("/etcd-3.6") {
					t.Errorf("got %q, want %q\n%s%s", got, c.want, &x.out, stop.Message())
				}
				if !strings.Contains(stop.What, "m2, on etcd 3.7.3, has crashed: panic: boom") ||
					!slices.Contains(stop.Seen, "panic: boom") || !strings.HasPrefix(stop.Undid, "etcd 3.6.16 is back on m2") {
					t.Errorf("the report:\n%s", stop.Message())
				}
				began := time.Now()
				if err := x.run(time.Hour, nil); err != nil || !x.f.all("/etcd-3.7") || time.Since(began) < time.Hour {
					t.Errorf("the next try took %s: %v\n%s", time.Since(began), err, &x.out)
				}
			})
		})
	}
}

// leaderOrSilence is a cluster whose members answer nobody without a leader, as etcd does after a start.
type leaderOrSilence struct{ *fakeCluster }

func (c leaderOrSilence) Look(ctx context.Context, name string) view {
	v := c.fakeCluster.Look(ctx, name)
	if v.Leader == 0 {
		return view{Name: name, Endpoint: v.Endpoint, Err: "no response"}
	}
	return v
}

// Both upgraded members crash while the last one is stopped.
func TestPutBackDoesNotWaitWithoutAQuorum(t *testing.T) {
	for _, newest := range []string{"m2", "m3"} {
		synctest.Test(t, func(t *testing.T) {
			x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
			x.wire, x.last = leaderOrSilence{x.f}, map[string]uint64{"m1": 20, "m2": 20, "m3": 20}
			x.last[newest] = 40
			x.on["stopped m1"] = func() { x.end("m2", "panic: boom"); x.end("m3", "panic: boom") }
			stop := x.stopped(x.run(0, nil))
			starts := lists.Filter(x.events, func(e string) bool { return strings.HasSuffix(e, "/etcd-3.6") })
			if !x.f.all("/etcd-3.6") || len(starts) != 3 || !strings.Contains(starts[1], newest) {
				t.Fatalf("%q\n%s%s", x.events, &x.out, stop.Message())
			}
			if down := x.at[starts[1]].Sub(x.at["stopped m1"]); down > 10*time.Second {
				t.Errorf("the cluster was down for %s", down)
			}
		})
	}
}

// The others run, but elect nobody with the member that has gone back.
func TestInterruptEndsAWaitWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newWatchedRun(t, 3, "/etcd-3.4", "/crashes")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		x.on["stopped m2"] = func() { x.f.etcdVotersNeeded = 4; interrupt() }
		o, began := x.options(), time.Now()
		o.wire = leaderOrSilence{x.f}
		_, err := Run(ctx, o)
		if stop := x.stopped(err); !x.f.all("/etcd-3.4") || time.Since(began) > time.Minute {
			t.Errorf("%q in %s\n%s", x.events, time.Since(began), stop.Message())
		}
	})
}

func TestCrashAfterTheVersionHasRisen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
		x.on["started m1 /etcd-3.7"] = func() { x.end("m2", "panic: boom"); x.restart("m2") }
		stop := x.stopped(x.run(0, nil))
		if !x.f.all("/etcd-3.7") || !strings.Contains(stop.Undid, "has risen to 3.7") ||
			!strings.Contains(stop.Next, "theseus upgrade rollback -f up.yaml") {
			t.Errorf("%q\n%s", x.events, stop.Message())
		}
	})
}

func TestVersionHasRisenOnlyInALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
		x.on["stopped m1"] = func() { x.f.lowering = x.f.cluster } // keeps the version down
		x.on["started m1 /etcd-3.7"] = func() {
			x.end("m2", "panic: boom")
			x.end("m3", "panic: boom")
			x.logged = map[string]version.Version{"m3": version.V(3, 7, 0)}
		}
		stop := x.stopped(x.run(0, nil))
		if len(x.events) != 6 || !strings.Contains(stop.Undid, "has risen to 3.7") {
			t.Errorf("%q\n%s", x.events, stop.Message())
		}
	})
}

func TestVersionRisesDuringPutBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
		x.on["stopped m1"] = func() { x.f.lowering = x.f.cluster } // keeps the version down
		x.on["started m1 /etcd-3.7"] = func() {
			x.end("m2", "panic: boom")
			x.restart("m2")
			x.on["stopped m2"] = func() {
				x.f.cluster, x.f.lowering = version.V(3, 7, 0), version.Version{}
			}
		}
		stop := x.stopped(x.run(0, nil))
		if !x.f.all("/etcd-3.7") || slices.Contains(x.events, "started m2 /etcd-3.6") || !strings.Contains(stop.Undid, "has risen to 3.7") {
			t.Errorf("%q\n%s", x.events, stop.Message())
		}
	})
}

func TestInterruptionOnlyPauses(t *testing.T) {
	for name, interrupt := range map[string]func(x *watchedRun){
		"a reboot":  func(x *watchedRun) { x.end("m2", ""); x.boots["m2"]++ },
		"a restart": func(x *watchedRun) { x.end("m2", "received signal; shutting down") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
				x.later("started m2 /etcd-3.7", 10*time.Second, func() {
					interrupt(x)
					x.after(5*time.Minute, func() { x.restart("m2") })
				})
				if err := x.run(time.Minute, nil); err != nil || !x.f.all("/etcd-3.7") || len(x.events) != 6 {
					t.Fatalf("%v, after %q\n%s", err, x.events, &x.out)
				}
				if waited := x.at["stopped m3"].Sub(x.at["started m2 /etcd-3.7"]); waited < 6*time.Minute {
					t.Errorf("m3 was stopped after %s", waited)
				}
			})
		})
	}
}

// TestPutBackKilledAnywhere kills the tool at each record after the crash is in the journal.
func TestPutBackKilledAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	for kill, died := 0, true; died; kill++ {
		synctest.Test(t, func(t *testing.T) {
			x := newWatchedRun(t, 3, "/etcd-3.6", "/etcd-3.7")
			x.on["stopped m1"] = func() { x.end("m2", "") }
			points := 0
			func() {
				defer func() { _, died = recover().(killed) }()
				_ = x.run(0, func(what string) { // the next run's result is checked
					if run, _ := Load(x.disk, "/state"); strings.Contains(x.out.String(), "; putting ") {
						if _, open := unfinishedPutBack(run.Records); open {
							if points++; points > kill {
								panic(killed{what})
							}
						}
					}
				})
			}()
			if !died {
				if kill < 20 {
					t.Fatalf("only %d points", kill)
				}
				return
			}
			x.disk = x.disk.Crash()
			stop := x.stopped(x.run(0, nil))
			if !x.f.all("/etcd-3.6") || !strings.Contains(stop.What, "m2, on etcd 3.7.3, has crashed") {
				t.Fatalf("point %d: %q\n%s", kill, x.events, stop.Message())
			}
		})
	}
}
