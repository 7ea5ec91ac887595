package upgrade

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/journal"
	"theseus/internal/vfs"
	"theseus/test/cluster"
)

// TestRehearseWithLog begins copies with the cluster's own log, which a learner has brought: all
// of it, since no member has taken a snapshot. Of the learner nothing is left.
func TestRehearseWithLog(t *testing.T) {
	t.Parallel()
	c, file := production(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")}, cluster.Theseus(t).Path)
	was, tmp := pids(c), t.TempDir()
	inv, err := LoadInventory(file)
	if err != nil {
		t.Fatal(err)
	}
	r := &rehearsal{o: RehearseOptions{Inventory: inv, Dir: tmp, WithLog: true, Out: t.Output()}}
	if r.facts, err = gatherAll(t.Context(), inv, true); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(mayLearn(r.facts), r.open(t.Context(), unpacked{})); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := r.s.close(false); err != nil || len(scratches(t, tmp)) > 0 {
			t.Errorf("%v, left behind: %v", err, scratches(t, tmp))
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
	if note, err := readLearner(vfs.OS, inv.State); err != nil || note.Text != "" {
		t.Errorf("noted: %+v, %v", note, err)
	}
	untouched(t, c, was)
}

// TestLearnerLeft: a learner that a killed rehearsal has left in the cluster is told of, blocks
// an upgrade, and is removed by the next one, or when asked for.
func TestLearnerLeft(t *testing.T) {
	t.Parallel()
	c, file := production(t, cluster.Options{}, cluster.Theseus(t).Path)
	inv, err := LoadInventory(file)
	if err != nil {
		t.Fatal(err)
	}
	const peer = "http://127.0.0.1:1"
	if err := journal.MakeDir(vfs.OS, inv.State); err != nil {
		t.Fatal(err)
	}
	if err := writeLearner(vfs.OS, inv.State, peer); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().MemberAddAsLearner(t.Context(), []string{peer}); err != nil {
		t.Fatal(err)
	}
	for _, k := range []struct {
		verb string
		code int
		says string
	}{
		{"check", 3, "LEARNER-LEFT"},
		{"status", 0, "--remove-learner removes it"},
		{"rehearse --remove-learner", 0, "removed     the learner at " + peer},
		{"rehearse --remove-learner", 0, ""},
	} {
		var out bytes.Buffer
		if code := Main(append(strings.Fields(k.verb), "-f", file), &out, &out); code != k.code || !strings.Contains(out.String(), k.says) {
			t.Errorf("%s: %d\n%s", k.verb, code, out.String())
		}
	}
	if list, err := c.Client().MemberList(t.Context()); err != nil || len(list.Members) != 1 {
		t.Errorf("members: %v, %v", list, err)
	}
	if _, err := os.Stat(filepath.Join(inv.State, learnerName)); !os.IsNotExist(err) {
		t.Errorf("the note: %v", err)
	}
}
