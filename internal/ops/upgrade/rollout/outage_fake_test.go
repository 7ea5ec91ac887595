package rollout

import (
	"context"
	"fmt"
	"io/fs"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/storage/vfs/vfstest"
)

// dataHost is a fake host that shows its member's definition and data, and takes calls for all members at once.
type dataHost struct {
	fakeHost

	looping bool   // its supervisor keeps starting it
	locked  bool   // another process has its data open
	copied  string // the fingerprint of the copy
	free    int64
	last    uint64 // the index at which its log ends, until it has a leader
}

func (x *dataHost) Definition(context.Context) (executor.Definition, error) {
	x.f.mu.Lock()
	defer x.f.mu.Unlock()
	return executor.Definition{
		Args:     []string{"--name", x.m.name, "--data-dir", "/data/" + x.m.name},
		Active:   x.m.running || x.looping,
		HostPath: func(_ context.Context, name string) (string, error) { return name, nil },
		ReadFile: func(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist },
	}, nil
}

func (x *dataHost) Stop(context.Context) error {
	x.f.mu.Lock()
	defer x.f.mu.Unlock()
	x.m.running, x.looping = false, false
	x.f.settle()
	return nil
}

func (x *dataHost) Start(context.Context) error {
	x.f.mu.Lock()
	defer x.f.mu.Unlock()
	if x.m.running {
		return nil
	}
	b := x.f.programs[x.m.program]
	if x.copied == "" && x.m.program != "/etcd-3.4" && x.f.leader == 0 {
		x.f.wrong("%s was started with %s, and its data has no copy", x.m.name, x.m.program)
	}
	if x.locked {
		x.f.wrong("%s was started while its data was in use", x.m.name)
	}
	x.m.starts++
	x.m.running = !b.crashes && x.m.program != x.m.rejects && !b.version.Trunc().Less(x.f.cluster)
	x.looping = !x.m.running
	led := x.f.leader != 0
	if x.f.settle(); x.last > 0 {
		x.f.at(fmt.Sprintf("started %s, leader %t", x.m.name, led))
	}
	return nil
}

// CheckStart accepts a program that the member rejects, whose failure then comes as a surprise.
func (x *dataHost) CheckStart(context.Context, executor.Program) error { return nil }

func (x *dataHost) Stage(_ context.Context, p executor.Program) (string, error) {
	return "etcd Version: " + x.f.programs[p.Binary].version.String(), nil
}

func (x *dataHost) DefinedVersion(ctx context.Context) (string, error) {
	return x.Stage(ctx, executor.Program{Binary: x.m.program})
}

func (x *dataHost) OpenData(context.Context) (hostdata.Dir, error) { return fakeDir{x: x}, nil }

// fakeDir has the operations that a repair without a rebuild needs. Any other panics.
type fakeDir struct {
	hostdata.Dir
	x *dataHost
}

func (d fakeDir) fingerprint() string                   { return fmt.Sprint("start ", d.x.m.starts) }
func (d fakeDir) Close() error                          { return nil }
func (d fakeDir) Discard(context.Context, string) error { return nil }
func (d fakeDir) AsidePath(label string) string         { return "/data/" + d.x.m.name + "/" + label }

func (d fakeDir) Usage(context.Context) (hostdata.Usage, error) {
	d.x.f.mu.Lock()
	defer d.x.f.mu.Unlock()
	place := hostdata.Place{FileSystem: d.x.m.name, ID: d.x.m.name, Free: d.x.free, FreeKnown: true}
	return hostdata.Usage{Exists: true, HasWAL: true, Bytes: 1 << 20, Fingerprint: hostdata.Fingerprint(d.fingerprint()),
		Place: place, WAL: place}, nil
}

func (d fakeDir) Unused(context.Context) error {
	d.x.f.mu.Lock()
	defer d.x.f.mu.Unlock()
	if d.x.locked {
		return hostdata.ErrRunning
	}
	return nil
}

func (d fakeDir) Progress(context.Context, string) (hostdata.Progress, error) {
	d.x.f.mu.Lock()
	defer d.x.f.mu.Unlock()
	return hostdata.Progress{Copied: d.x.copied == d.fingerprint()}, nil
}

func (d fakeDir) CopyAside(context.Context, string, hostdata.Fingerprint) error {
	d.x.f.mu.Lock()
	defer d.x.f.mu.Unlock()
	if d.x.m.running || d.x.looping {
		return hostdata.ErrRunning
	}
	d.x.copied = d.fingerprint()
	return nil
}

func (d fakeDir) Describe(context.Context) (facts.Offline, facts.V2Disk, error) {
	d.x.f.mu.Lock()
	defer d.x.f.mu.Unlock()
	o := facts.Offline{ID: d.x.m.id, ClusterID: 9, Cluster: d.x.f.cluster, Revision: 40}
	for _, m := range d.x.f.members {
		o.Peers = append(o.Peers, facts.Peer{ID: m.id, Name: m.name, Peers: []string{"http://" + m.name + ":2380"}})
	}
	if d.x.last > 0 {
		o.Log = d.x.f.logOf(d.x.m, d.x.last)
	}
	return o, facts.V2Disk{}, nil
}

// logOf returns the log of a member that ends at an index until the member has a leader.
func (f *fakeCluster) logOf(m *fakeMember, last uint64) facts.RaftLog {
	log := facts.RaftLog{ID: m.id, ClusterID: 9, Last: facts.Position{Term: 2, Index: last}}
	if m.running && f.leader != 0 {
		log.Last.Term++
	}
	for _, voter := range f.members {
		log.Voters = append(log.Voters, voter.id)
	}
	return log
}

// repairRun is a run on a fake cluster with data.
type repairRun struct {
	*fakeRun
	hosts map[string]*dataHost
}

func withData(x *fakeRun) repairRun {
	r := repairRun{x, map[string]*dataHost{}}
	for _, m := range x.f.members {
		r.hosts[m.name] = &dataHost{fakeHost: fakeHost{x.f, m}, free: 1 << 40}
	}
	return r
}

// deadCluster returns three members whose data is at 3.5, and whose program, etcd 3.4, refuses it. m1 is stopped, and
// the supervisors of the others keep starting them.
func deadCluster(t *testing.T) repairRun {
	f := newFake(3, "/etcd-3.4")
	f.cluster, f.leader = version.V3_5, 0
	f.programs["/etcd-3.5-bad"] = behaviour{version: version.V(3, 5, 30), crashes: true}
	x := withData(&fakeRun{f: f, disk: vfstest.NewCrash(1)})
	for _, m := range f.members {
		m.running, x.hosts[m.name].looping = false, m.name != "m1"
	}
	x.planTo(t, "/etcd-3.5")
	return x
}

// planTo makes the plan of a repair.
func (x repairRun) planTo(t *testing.T, program string) {
	t.Helper()
	known := plan.Facts{Cluster: "fake", Target: plan.Target{Version: x.f.programs[program].version, Binary: program}}
	for _, m := range x.f.members {
		v := x.f.Look(t.Context(), m.name)
		data, _, err := fakeDir{x: x.hosts[m.name]}.Describe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		data.Program.Version = x.f.programs[m.program].version
		v.Running, v.Binary, v.Offline = m.running, m.program, &data
		known.Members = append(known.Members, v)
	}
	p, remarks := plan.Make(known)
	if !hasStep(p.Steps, plan.CopyAside) {
		t.Fatalf("no repair: %+v", remarks)
	}
	x.plan = p
}

func (x repairRun) options() RunOptions {
	o := x.fakeRun.options()
	for name, h := range x.hosts {
		o.Hosts[name] = h
	}
	return o
}

// runKilled runs until a record, which die chooses. The disk then loses its power.
func (x repairRun) runKilled(t *testing.T, die func(record string) bool) (died bool, err error) {
	o := x.options()
	o.hook = func(what string) {
		if die(what) {
			panic(killed{what})
		}
	}
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case killed:
			died, x.disk = true, x.disk.Crash()
		default:
			panic(cause)
		}
	}()
	if x.back {
		_, err = Rollback(t.Context(), o, "")
	} else {
		_, err = Run(t.Context(), o)
	}
	return false, err
}

// nth chooses the record with that number.
func nth(n int) func(string) bool {
	return func(string) bool { n--; return n == -1 }
}
