package discover

import (
	"os"
	"os/exec"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// service returns the directory of a runit service for a command.
func (l *lab) service(command string, down bool) string {
	if _, err := exec.LookPath("runsv"); err != nil {
		cluster.Missing(l.t, "this test needs runit: %v", err)
	}
	dir := l.t.TempDir()
	if err := os.WriteFile(dir+"/run", []byte("#!/bin/sh\nexec "+command+" >>output 2>&1\n"), 0o755); err != nil {
		l.t.Fatal(err)
	}
	if down {
		hosttest.WriteFile(l.t, dir+"/down", "")
	}
	return dir
}

// No member has ever run: m1 is in a crash loop, m2 is stopped, and the host of m3 is dead. Staging has twins.
func TestClusterThatIsDown(t *testing.T) {
	tier.Need(t, tier.Long)
	l := newLab(t)
	prod := l.site()
	staging := l.site()
	stopped := l.service(l.member(2), true)
	l.host(prod, "db1", 1, "runsv "+l.service(l.member(1)+" --no-such-flag", false))
	l.host(prod, "second", 2, "runsv "+stopped)
	l.host(staging, "db2", 2, "runsv "+l.service(l.member(2), true))
	l.expect(staging, "upgrade init -o - --ssh db1", "ssh: second", "!ssh: db2", "name: m3", "forwardVia: db1")
	l.expect(staging, "top --once --ssh db1", "flag provided but not defined: -no-such-flag", "m3", "!inventory.yaml")
	if _, err := os.Stat(stopped + "/output"); err == nil {
		t.Error("looking has started m2")
	}
}

// The survivor accepts connections and never responds. Its flags no longer name the others, so only its data can.
func TestSurvivorWithoutQuorum(t *testing.T) {
	tier.Need(t, tier.Long)
	l := newLab(t)
	site := l.site()
	survivor := l.service(l.member(1), false)
	other := l.service(l.member(2), false)
	l.host(site, "db1", 1, "runsv "+survivor)
	l.host(site, "db2", 2, "runsv "+other)
	l.await(site, "192.0.2.1:2379")
	l.await(site, "192.0.2.2:2379")
	laptop := l.site()
	l.expect(laptop, "ctl put key value --ssh db1", "OK")
	hosttest.MustCommand(t, "sv", "-w", "60", "down", survivor, other)
	hosttest.MustCommand(t, "sed", "-i", "s/,m2=[^ ]*//", survivor+"/run")
	hosttest.MustCommand(t, "sv", "-w", "60", "up", survivor)
	l.expect(laptop, "top --once --ssh db1", "m2", "192.0.2.3")
}
