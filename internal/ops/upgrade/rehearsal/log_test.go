package rehearsal

import (
	"errors"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/clusterlock"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestRehearseWithLog begins copies with the cluster's own log, which a learner has brought: all
// of it, since no member has taken a snapshot. Of the learner nothing is left.
func TestRehearseWithLog(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, file := production(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")}, cluster.Theseus(t).Path)
	was := pids(c)
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	r := &rehearsal{dir: t.TempDir(), o: Options{Inventory: inv, WithLog: true, Out: t.Output()}}
	if r.facts, err = gather.All(t.Context(), inv, true); err != nil {
		t.Fatal(err)
	}
	other := *inv
	other.State = t.TempDir()
	turn := clusterlock.New(&other, clusterlock.Options{})
	defer turn.Close()
	if err := turn.Hold(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.learn(t.Context(), nil); !errors.As(err, new(*clusterlock.Held)) {
		t.Errorf("while another operator has the lock: %v", err)
	}
	turn.Release(t.Context())
	if err := errors.Join(MayLearn(r.facts), r.open(t.Context())); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := r.s.close(); err != nil {
			t.Error(err)
		}
	}()
	if r.res.Log == nil || r.res.Log.Snapshot != 0 || r.res.Log.Last < 50 {
		t.Errorf("log: %+v", r.res.Log)
	}
	if unlike, err := r.s.start(t.Context(), r.facts.Members[0].Cluster); unlike != "" || err != nil {
		t.Fatal(unlike, err)
	}
	if r.judgeData(t.Context()); len(r.res.Predictions) > 0 {
		t.Errorf("the data: %+v", r.res.Predictions)
	}
	copies, err := r.s.inv.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = copies.Close() }()
	for name, cli := range map[string]*clientv3.Client{"production": c.Client(), "the copy": copies} {
		if list, err := cli.MemberList(t.Context()); err != nil || len(list.Members) != 3 {
			t.Errorf("%s has the members %v, %v", name, list, err)
		}
	}
	if note, err := gather.ReadLearner(vfs.OS, inv.State); err != nil || note.Text != "" {
		t.Errorf("noted: %+v, %v", note, err)
	}
	untouched(t, c, was)
}
