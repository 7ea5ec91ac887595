package rehearsal

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/gather"
	"theseus/test/harness/cluster"
	"theseus/test/harness/sshd"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestProgramsAreFetched(t *testing.T) {
	etcd := cluster.Etcd(t, "3.5")
	c, file := production(t, cluster.Options{Binary: etcd}, "")
	inv, err := inventory.Load(file)
	must(t, err)
	r := withAccount(t)
	r.o.Inventory = inv
	r.facts, err = gather.All(t.Context(), inv, true)
	must(t, err)
	want := facts.ReleaseOf(r.facts.Members[0])
	if res, err := BeforeRun(t.Context(), r.o, r.facts, r.m); err == nil || res.Passed {
		t.Errorf("a rehearsal without a target: %v", err)
	}

	r.facts.Members[0].Binary = "/only/on/the/host"
	old, err := r.oldPrograms(t.Context())
	if err != nil || !strings.HasPrefix(old[0].file, r.dir) {
		t.Errorf("from the member's process: %v, %v", old, err)
	}

	server := sshd.Start(t)
	far := inventory.Member{Host: host.Spec{SSH: server.Target, SSHKey: server.Dir + "/id"}}
	must(t, download(t.Context(), far, c.Members[0].PID(), "", r.dir+"/etcd"))
	t.Chdir(r.dir)
	if p, err := r.named(t.Context(), "", "./etcd", want); err != nil || !filepath.IsAbs(p.file) {
		t.Errorf("over SSH, and by a relative path: %v, %v", p, err)
	}

	must(t, os.WriteFile("wrapper", []byte("#!/bin/sh\nexec "+etcd.Path+` "$@"`), 0o700))
	if _, err := r.first(t.Context(), want.Is, fromHostFile(far, r.dir+"/wrapper", "etcd")); err == nil {
		t.Error("a script from the host was run")
	}
}

func TestForeignProgramIsSkipped(t *testing.T) {
	native, err := os.ReadFile("/bin/sh")
	must(t, err)
	const machine = 18 // the offset of e_machine
	for why, text := range map[string]string{
		"another processor": string(native[:machine]) + "\xee\xee" + string(native[machine+2:]),
		"another C library": strings.Replace(string(native), "/ld-", "/no-", 1),
	} {
		file := filepath.Join(t.TempDir(), "etcd")
		must(t, os.WriteFile(file, []byte(text), 0o700))
		_, err := withAccount(t).named(t.Context(), "", file, facts.Release{})
		if !errors.Is(err, ErrSkipped) || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v", why, err)
		}
	}
	if _, err := withAccount(t).named(t.Context(), "", "./mistyped", facts.Release{}); err == nil || errors.Is(err, ErrSkipped) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestOutagesAndSlowness(t *testing.T) {
	timeout := LoadFailed{Text: "write: context deadline exceeded"}
	outage := LoadFailed{Text: "write: connection refused", down: true}
	for _, c := range []struct {
		name    string
		members int
		stall   string
		gap     float64
		failure LoadFailed
		passes  bool
	}{
		{"a lone member's restart", 1, "2s", 40, outage, true},
		{"a restart with a quorum left", 3, "", 1, outage, false},
		{"a lone member's error at another time", 1, "", 1, LoadFailed{Text: "write: permission denied"}, false},
		{"a busy machine", 3, "", 5, timeout, true},
		{"the operator's own limit", 3, "2s", 5, timeout, false},
		{"a limit that the operator has raised", 3, "1m", 5, timeout, true},
		{"a cluster that hangs", 3, "", 40, timeout, false},
	} {
		r := rehearsal{o: Options{Inventory: &inventory.Inventory{}}, s: &scratch{members: make([]Member, c.members)}}
		r.o.Inventory.Limits.Stall = c.stall
		r.facts.Limits = facts.Limits{Stall: 2 * time.Second}
		if c.stall != "" {
			r.facts.Limits.Stall, _ = time.ParseDuration(c.stall)
		}
		r.judgeFailures(LoadResult{LongestGap: c.gap, Failures: []LoadFailed{c.failure}})
		if passes := len(r.res.Predictions) == 0; passes != c.passes || (passes && len(r.res.Felt) == 0) {
			t.Errorf("%s: predicted %v, expected %v", c.name, r.res.Predictions, r.res.Felt)
		}
	}
}

// A member on this machine may listen on etcd's ports at all addresses.
func TestCopiesAvoidEtcdsPorts(t *testing.T) {
	all, err := loopbacks(1)
	must(t, err)
	for _, address := range []string{all[0].client(), all[0].peer()} {
		if _, port, _ := net.SplitHostPort(address); port == "2379" || port == "2380" {
			t.Errorf("a copy listens at %s", address)
		}
	}
}
