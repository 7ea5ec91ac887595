package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/data/offline"
	"theseus/internal/storage/timeline"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// mistake is one cell of the matrix that TestOperatorMistakes in package node runs in full.
type mistake struct {
	// do acts on members, which then run this build, and checks what becomes of each. c is the leader.
	do     func(f *forked, a, b, c *cluster.Member)
	always bool // it runs in CI, beside this build
}

var mistakes = map[string]mistake{
	"one restored": {do: func(f *forked, a, b, _ *cluster.Member) {
		f.restore(a, "")
		f.start(a)
		f.logs(a, "restore them from the same file")
		f.serves(b, "newest", 2)
	}},
	"two restored, one restarted": {do: func(f *forked, a, b, c *cluster.Member) {
		c.Kill()
		f.restore(a, "")
		f.restore(b, "")
		f.start(a)
		f.start(b)
		f.serves(a, "saved", 1)
		f.start(c)
		f.logs(c, "this member's history differs from")
		f.serves(b, "saved", 1)
	}},
	"restored as the default cluster of one": {do: func(f *forked, a, b, _ *cluster.Member) {
		a.Kill()
		check(f.t, os.RemoveAll(a.Dir))
		alone := offline.RestoreOptions{DataDir: a.Dir, Name: "default", PeerURLs: a.PeerURL()}
		alone.Cluster = "default=" + a.PeerURL()
		check(f.t, offline.Restore(f.snapshot, alone))
		f.start(a)
		f.logs(a, "but the members in --initial-cluster belong to cluster")
		f.serves(b, "newest", 2)
	}},
	"reverted": {do: func(f *forked, a, b, c *cluster.Member) {
		old := f.copyOf(a)
		f.put(c, "later")
		f.serves(a, "later", 3)
		f.putBack(a, old)
		f.start(a)
		f.logs(a, "remove this member from the cluster")
		f.serves(b, "later", 3)
	}},
	"cloned": {do: func(f *forked, a, b, _ *cluster.Member) {
		f.putBack(a, f.copyOf(b))
		f.start(a)
		f.logs(a, "give this member its own directory")
		f.serves(b, "newest", 2)
	}},
	"cloned, with flags of no member": {do: func(f *forked, a, b, _ *cluster.Member) {
		f.putBack(a, f.copyOf(b))
		f.start(a, "--name=default", "--initial-advertise-peer-urls="+a.PeerURL()+"0")
		f.logs(a, "is a copy of member")
		f.serves(b, "newest", 2)
	}},
	"cloned and forced elsewhere": {do: func(f *forked, a, _, _ *cluster.Member) {
		clone := cluster.Prepare(f.t, cluster.Options{}).Members[0]
		check(f.t, os.CopyFS(clone.Dir, os.DirFS(f.copyOf(a))))
		f.start(clone, "--force-new-cluster")
		f.serves(clone, "newest", 2)
		f.WaitHealthy()
		f.order = append(f.order, clone)
	}},
	"forced beside a quorum": {do: func(f *forked, a, b, _ *cluster.Member) {
		f.start(a, "--force-new-cluster")
		f.logs(a, "--force-new-cluster is refused")
		f.serves(b, "newest", 2)
	}},
	"forced beside a quorum, and confirmed": {do: func(f *forked, a, b, c *cluster.Member) {
		f.force(a)
		f.logs(b, "permanently removed") // as when etcd is forced
		f.logs(c, "permanently removed")
		f.put(a, "forced")
		f.restore(b, "")
		f.start(b)
		f.logs(b, "theseus cluster replace "+b.Name)
		f.serves(a, "forced", 3)
		f.whole = true
	}},
	"two forced": {always: true, do: twoForced},
}

// twoForced forces two members separately, and then adds the address of one to the cluster of the other.
func twoForced(f *forked, a, b, c *cluster.Member) {
	b.Stop()
	c.Kill()
	f.force(a)
	f.force(b)
	f.wantUnhealthy()
	f.put(a, "of a")
	f.put(b, "of b")
	client := a.Client()
	check(f.t, cluster.Change(f.t, func(ctx context.Context) error {
		_, err := client.MemberAddAsLearner(ctx, []string{b.PeerURL()})
		return err
	}))
	f.logs(b, "decide which history to keep")
	f.start(a) // which asks b whether it was removed
	f.serves(a, "of a", 3)
	f.serves(b, "of b", 3)

	b.Kill()
	check(f.t, errors.Join(os.RemoveAll(b.Dir), os.RemoveAll(b.Dir+".birth")))
	both := fmt.Sprintf("--initial-cluster=%s=%s,%s=%s", a.Name, a.PeerURL(), b.Name, b.PeerURL())
	f.start(b, both, "--initial-cluster-state=existing")
	check(f.t, cluster.Eventually(f.t, func(context.Context) error {
		if got, want := f.history(b), f.history(a); got.ID == 0 || got.ID != want.ID {
			return fmt.Errorf("the new member has the history %+v, and its leader %+v", got, want)
		}
		return nil
	}))
	f.whole = true
}

func TestOperatorMistakes(t *testing.T) {
	t.Parallel()
	for beside, binary := range map[string]func(testing.TB) cluster.Binary{
		"this build": cluster.Theseus,
		"etcd":       func(t testing.TB) cluster.Binary { return cluster.Etcd(t, "3.5") },
		"0.5.0":      func(t testing.TB) cluster.Binary { return cluster.Release(t, version.V(0, 5, 0)) },
	} {
		t.Run(beside, func(t *testing.T) {
			if beside != "this build" {
				tier.Need(t, tier.Long)
			}
			t.Parallel()
			others := binary(t)
			for name, m := range mistakes {
				t.Run(name, func(t *testing.T) { m.run(t, others) })
			}
		})
	}
}

func (m mistake) run(t *testing.T, others cluster.Binary) {
	if !m.always {
		tier.Need(t, tier.Long)
	}
	t.Parallel()
	f := fork(t, others)
	for _, member := range f.Members {
		f.serves(member, "newest", 2)
	}
	m.do(f, f.order[0], f.order[1], f.order[2])
	if !f.whole {
		f.wantUnhealthy()
	}
}

// wantUnhealthy checks that top and explain report a problem.
func (f *forked) wantUnhealthy() {
	f.t.Helper()
	var endpoints []string
	for _, m := range f.order {
		endpoints = append(endpoints, m.ClientURL())
	}
	for _, args := range [][]string{{"top", "--once"}, {"explain", "--for=1s"}} {
		args = slices.Concat(args, []string{"--endpoints", strings.Join(endpoints, ",")})
		cmd := exec.CommandContext(f.t.Context(), cluster.Theseus(f.t).Path, args...)
		out, err := cmd.CombinedOutput()
		f.t.Logf("%s", out)
		if cmd.ProcessState.ExitCode() != 3 {
			f.t.Errorf("%s: %v, want exit code 3", args[0], err)
		}
	}
}

// start restarts a member as this build.
func (f *forked) start(m *cluster.Member, flags ...string) {
	if m.Running() {
		m.Stop()
	}
	m.Binary = cluster.Theseus(f.t)
	m.Args = flags
	m.Start()
}

func (f *forked) force(m *cluster.Member) {
	check(f.t, os.WriteFile(filepath.Join(m.Dir, ".theseus-force-once"), nil, 0o600))
	f.start(m, "--force-new-cluster")
	f.serves(m, "newest", 2)
}

func (f *forked) put(m *cluster.Member, value string) {
	_, err := m.Client().Put(f.t.Context(), "key", value)
	check(f.t, err)
}

// copyOf returns a copy of a member's directory, for which it restarts the member.
func (f *forked) copyOf(m *cluster.Member) string {
	dir := filepath.Join(f.t.TempDir(), "copy")
	m.Stop()
	check(f.t, os.CopyFS(dir, os.DirFS(m.Dir)))
	m.Start()
	m.WaitHealthy()
	return dir
}

func (f *forked) putBack(m *cluster.Member, dir string) {
	m.Kill()
	check(f.t, errors.Join(os.RemoveAll(m.Dir), os.CopyFS(m.Dir, os.DirFS(dir))))
}

func (f *forked) history(m *cluster.Member) timeline.Record {
	r, err := timeline.Read(vfs.OS, filepath.Join(m.Dir, "member"))
	check(f.t, err)
	return r
}
