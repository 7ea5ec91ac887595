package upgrade

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// deadOn35 returns a cluster that is down, with the data of etcd 3.6 and the program of 3.5, and the keys that it had.
func deadOn35(t *testing.T) (*live, []string) {
	t.Helper()
	etcd := cluster.Etcd(t, "3.6")
	l := start(t, etcd, etcd, nil)
	l.fillWithHistory()
	keys := l.appKeys()
	hosts, err := l.inv.Hosts()
	noError(t, err)
	defer inventory.CloseHosts(hosts)
	for _, h := range hosts {
		noError(t, h.Stop(t.Context()))
		noError(t, h.Swap(t.Context(), executor.Program{Binary: cluster.Etcd(t, "3.5").Path}))
	}
	return l, keys
}

// applyKilledIn runs apply, and kills it as soon as it has begun the step whose ID ends in suffix.
func (l *live) applyKilledIn(suffix string) {
	l.t.Helper()
	var out bytes.Buffer
	cmd := exec.CommandContext(l.t.Context(), l.bin, "upgrade", "apply", "-f", l.file, "--yes")
	cmd.Stdout, cmd.Stderr = &out, &out
	noError(l.t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	begun := regexp.MustCompile(`"intent","step":"[^"]*` + suffix + `"`)
	for range wait.Every(l.t.Context(), 5*time.Millisecond, nil) {
		text, _ := os.ReadFile(filepath.Join(l.dir, "upgrade-live", "journal.jsonl")) // it may not be there yet
		if begun.Match(text) {
			noError(l.t, cmd.Process.Kill())
			l.t.Log("apply:", <-ended)
			return
		}
		if len(ended) > 0 {
			l.t.Fatalf("apply has ended before %s: %v\n%s", suffix, <-ended, &out)
		}
	}
}

// keepsEarlierData checks that each host has a database from before, and that the output names it.
func (l *live) keepsEarlierData(out string) {
	l.t.Helper()
	for _, m := range l.inv.Members {
		aside := filepath.Join(l.dir, m.Name, "data", ".theseus-aside-")
		if found, _ := filepath.Glob(aside + "*/member/snap/db"); len(found) == 0 {
			l.t.Errorf("%s has no earlier data", m.Name)
		}
		if !strings.Contains(out, m.Name+": "+aside) {
			l.t.Errorf("the earlier data of %s is not named:\n%s", m.Name, out)
		}
	}
}

// With 3.6 the members start on their data, and for 3.5 it is rebuilt.
func TestRepair_killed(t *testing.T) {
	tier.Need(t, tier.Long)
	for release, steps := range map[string][]string{
		"3.6": {"m2-swap", "start-all"},
		"3.5": {"switch-data", "start-all"},
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			l, keys := deadOn35(t)
			l.target(cluster.Etcd(t, release))
			for _, step := range steps {
				l.applyKilledIn(step)
			}
			l.keepsEarlierData(l.must("apply", "--yes"))
			l.versions(release + ".")
			l.hasAppKeys(keys)
		})
	}
}

func TestRepair_afterATargetThatCrashes(t *testing.T) {
	tier.Need(t, tier.Long)
	l, keys := deadOn35(t)
	good := cluster.Etcd(t, "3.6")
	bad := cluster.Binary{Path: filepath.Join(l.dir, "etcd")}
	script := fmt.Sprintf("#!/bin/sh\ncase \"$*\" in *--version* | *--help*) exec %s \"$@\" ;; esac\n"+
		"echo 'panic: no luck' >&2\nexit 2\n", good.Path)
	noError(t, os.WriteFile(bad.Path, []byte(script), 0o700))
	l.target(bad)
	code, out := l.run("apply", "-f", l.file, "--yes")
	if code != 1 {
		t.Fatalf("exit code %d\n%s", code, out)
	}
	t.Log(out)
	says(t, out, "--to VERSION")

	l.target(good)
	out = l.must("apply", "--yes")
	t.Log(out)
	l.keepsEarlierData(out)
	l.versions("3.6.")
	l.hasAppKeys(keys)
}

func TestMember_pausesAfterOneHop(t *testing.T) {
	tier.Need(t, tier.Long)
	l := start(t, cluster.Etcd(t, "3.5"), cluster.Etcd(t, "3.7"), []cluster.Binary{cluster.Etcd(t, "3.6")})
	l.inv.Limits.Stall = "1m" // a busy machine is not the subject
	l.write()
	l.fillWithHistory()
	keys := l.appKeys()
	l.must("apply", "--yes", "--member", "m2")
	says(t, l.must("status"), "unfinished", "3.5.", "3.6.")
	l.must("rollback", "--yes")
	l.versions("3.5.")
	l.must("apply", "--yes", "--member", "m1")
	l.must("apply", "--yes", "--member", "m3")
	l.must("apply", "--yes")
	l.versions("3.7.")
	l.hasAppKeys(keys)
}
