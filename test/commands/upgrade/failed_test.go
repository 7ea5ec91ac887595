package upgrade

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// byHand stops members, gives them a program and starts them, whether or not that works. Without a program, they stay down.
func (l *live) byHand(program string, members ...int) {
	l.t.Helper()
	onEach := func(do func(executor.Executor)) {
		hosts, err := l.inv.Hosts()
		noError(l.t, err)
		defer inventory.CloseHosts(hosts)
		for _, i := range members {
			do(hosts[l.inv.Members[i].Name])
		}
	}
	onEach(func(x executor.Executor) { noError(l.t, x.Stop(l.t.Context())) })
	if program == "" {
		return
	}
	for _, i := range members {
		l.inv.Members[i].Host.Command[0] = program
	}
	onEach(func(x executor.Executor) { _ = x.Start(l.t.Context()) }) // it may exit at once
}

// forAnotherProcessor returns a copy of an etcd whose header names a processor that no test machine has.
func forAnotherProcessor(t *testing.T, minor string) string {
	t.Helper()
	const machineOffset, s390 = 18, 22
	program, err := os.ReadFile(cluster.Etcd(t, minor).Path)
	noError(t, err)
	program[machineOffset] = s390
	file := filepath.Join(t.TempDir(), "etcd")
	noError(t, os.WriteFile(file, program, 0o755))
	return file
}

// TestFailedUpgrade_oldProgramOnNewerData has one member, for speed.
func TestFailedUpgrade_oldProgramOnNewerData(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	l := prepare(t, "http")
	l.process(1, cluster.Etcd(t, "3.6"), "--initial-cluster", "m1=http://"+l.net+".1:2380")
	l.up()
	l.awaitClusterVersion("3.6")
	l.fillWithHistory()
	before := l.appKeys()
	l.byHand(cluster.Etcd(t, "3.5").Path, 0)
	l.write()

	code, out := l.run("--to", cluster.Etcd(t, "3.6").Path, "-f", l.file, "--yes")
	if code != 0 {
		t.Fatalf("exit code %d\n%s", code, out)
	}
	says(t, out, ".theseus-aside-")
	l.versions("3.6")
	l.hasAppKeys(before)
}

func TestFailedUpgrade_finishedAndUndone(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	etcd := func(minor string) string { return cluster.Etcd(t, minor).Path }
	for _, c := range []struct {
		name, from string
		args       []string
		fail       func(*live)
		route      []string            // from the old release to the new one
		flags      map[string][]string // by direction
	}{
		{name: "a removed setting", from: "3.5", args: []string{"--enable-v2"}, route: []string{"3.5", "3.6"},
			fail: func(l *live) { l.byHand(etcd("3.6"), 0, 1, 2) }},
		{name: "v2 data", from: "3.5", args: []string{"--enable-v2"}, route: []string{"3.5", "3.6"},
			flags: map[string][]string{"finished": {"--remove-v2-keys"}},
			fail:  func(l *live) { l.setV2(0, "/net/config", "10.0.0.0/8", ""); l.byHand(etcd("3.6"), 0, 1, 2) }},
		{name: "another processor", from: "3.6", route: []string{"3.6", "3.7"},
			fail: func(l *live) { l.byHand(forAnotherProcessor(t, "3.7"), 0, 1, 2) }},
		{name: "an old program on newer data", from: "3.6", route: []string{"3.5", "3.6"},
			fail: func(l *live) { l.byHand(etcd("3.5"), 0, 1, 2) }},
		{name: "a skipped version", from: "3.4", route: []string{"3.4", "3.5", "3.6"},
			flags: map[string][]string{"undone": {"--via", "snapshot"}},
			fail:  func(l *live) { l.byHand(etcd("3.6"), 0, 1); l.byHand("", 2) }},
	} {
		undo := slices.Clone(c.route)
		slices.Reverse(undo)
		for direction, route := range map[string][]string{"finished": c.route, "undone": undo} {
			t.Run(c.name+"/"+direction, func(t *testing.T) {
				l := start(t, cluster.Etcd(t, c.from), cluster.Etcd(t, c.from), nil, slices.Concat(c.args, []string{rareSnapshots})...)
				l.fillWithHistory()
				before := l.appKeys()
				c.fail(l)
				l.arrives(route, c.flags[direction]...)
				l.hasAppKeys(before)
			})
		}
	}
}
