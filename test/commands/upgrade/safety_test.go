package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/runner"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// eachHost calls do with the executor of every member.
func (l *live) eachHost(do func(executor.Executor)) {
	l.t.Helper()
	hosts, err := l.inv.Hosts()
	noError(l.t, err)
	defer inventory.CloseHosts(hosts)
	for _, m := range l.inv.Members {
		do(hosts[m.Name])
	}
}

// starts identifies the members' current processes.
func (l *live) starts() (ids string) {
	l.t.Helper()
	l.eachHost(func(x executor.Executor) {
		st, err := x.Inspect(l.t.Context())
		noError(l.t, err)
		ids += fmt.Sprint(st.Running, st.ID, " ")
	})
	return ids
}

// restartAll stops all members, calls meanwhile, and starts them from the inventory as it is then.
func (l *live) restartAll(meanwhile func()) {
	l.t.Helper()
	l.eachHost(func(x executor.Executor) { noError(l.t, x.Stop(l.t.Context())) })
	meanwhile()
	l.write()
	l.startAll()
}

// A rollback stops nobody while the old program would reject a flag. It does not need the program's file.
func TestRollback_oldProgramWouldNotStart(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	old := cluster.Etcd(t, "3.4")
	program, err := os.ReadFile(old.Path)
	noError(t, err)
	old.Path = filepath.Join(t.TempDir(), "etcd")
	noError(t, os.WriteFile(old.Path, program, 0o700))
	l := start(t, old, cluster.Theseus(t), nil)
	l.must("apply")
	refused := func(names string) {
		t.Helper()
		before := l.starts()
		code, out := l.run("rollback", "-f", l.file)
		says(t, out, names)
		if code != 3 || l.starts() != before {
			t.Fatalf("exit code %d, or a member was restarted:\n%s", code, out)
		}
	}

	noError(t, os.Remove(old.Path))
	m2 := &l.inv.Members[1].Host
	plain := m2.Command
	l.restartAll(func() { m2.Command = append(plain, "--audit-log", filepath.Join(l.dir, "audit.log")) })
	l.healthy()
	refused("audit-log")

	m2.Command = plain
	l.write()
	l.must("rollback")
	l.versions("3.4.")
}

// startWithPeerTLS starts etcd 2.3, which does not compare a peer's source address with its certificate.
// Its peers connect from 127.0.0.1. issue gives them a certificate with their URLs and further addresses.
func startWithPeerTLS(t *testing.T, sources ...string) (l *live, issue func(sources ...string)) {
	l = prepare(t, "http")
	a := cluster.NewAuthority(t)
	issue = func(sources ...string) {
		a.Issue("peer", "peer", 100, append(sources, l.net+".1", l.net+".2", l.net+".3")...)
	}
	issue(sources...)
	for i := 1; i <= 3; i++ {
		l.process(i, cluster.Etcd(t, "2.3"),
			"--peer-cert-file", a.Path("peer.pem"), "--peer-key-file", a.Path("peer.key"),
			"--peer-trusted-ca-file", a.Path("ca.pem"), "--peer-client-cert-auth")
		command := l.inv.Members[i-1].Host.Command
		for j, word := range command {
			if strings.HasSuffix(word, ":2380") {
				command[j] = strings.ReplaceAll(word, "http:", "https:")
			}
		}
	}
	l.target(cluster.Theseus(t))
	l.startAll()
	l.await("/version", `"etcdcluster":"2.3`)
	l.setV2(0, "/k", "written by etcd", "")
	return l, issue
}

// Theseus members would reject each other. The run finds that out by itself, without the findings of check.
func TestApply_peersWouldRejectEachOther(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l, _ := startWithPeerTLS(t)
	inv, err := inventory.Load(l.file)
	noError(t, err)
	hosts, err := inv.Hosts()
	noError(t, err)
	defer inventory.CloseHosts(hosts)
	facts, err := gather.Gather(t.Context(), inv, hosts)
	noError(t, err)
	facts.Scratch = true // no backup
	p, _ := plan.Make(facts)
	_, err = rollout.Run(t.Context(), rollout.RunOptions{Inventory: inv, Hosts: hosts, Dir: inv.State, Plan: p, Yes: true})
	stop, ok := errors.AsType[*runner.Stop](err)
	if !ok || !strings.HasSuffix(stop.Step, "-stop") || !strings.Contains(stop.What, "127.0.0.1") {
		t.Fatalf("the run ended with %v", err)
	}
	l.setV2(0, "/k", "written afterwards", "")
	l.await("/v2/keys/k", "written afterwards")
}

// New certificates make the upgraded members reject each other, so that only etcd can elect a leader.
func TestRollback_withoutQuorum(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l, issue := startWithPeerTLS(t, "127.0.0.1")
	l.must("apply")
	l.restartAll(func() { issue() })
	l.await("/version", `"theseus"`)
	l.must("rollback")
	l.versions("2.3.")
	l.await("/v2/keys/k", "written by etcd")
}
