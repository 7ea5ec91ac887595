package judge

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/storage/wal"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
	"theseus/test/sim/judge/model"
)

// TestModelAgreesWithEtcd gives real members the data of drawn states. It starts them one by one, also those that the
// state leaves stopped, and requires the model's result after each: who runs, who serves, and with which keys, values
// and cluster version. It ends where the result depends on timing.
func TestModelAgreesWithEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	r := rand.New(rand.NewPCG(1, 2))
	for n := range 30 {
		s := model.Draw(r, 3)
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			t.Log(s)
			replay(t, s)
		})
	}
}

func replay(t *testing.T, s model.State) {
	c := s.Stopped()
	etcd := prepare(t, s, c)
	first := lists.Filter(c.All().List(), func(i int) bool { return s.Hosts[i].Started })
	for _, i := range lists.AppendNew(first, c.All().List()...) {
		if c.Start(i); c.Raced {
			return
		}
		if s.Hosts[i].Program.Crashes {
			continue
		}
		etcd.Members[i].Binary = binary(t, s.Hosts[i].Program.Version)
		etcd.Members[i].Start()
		t.Logf("after the start of %s: %s", names[i], c)
		// A member that has committed other entries than its leader may also exit.
		stuck := c.Where(func(m model.Member) bool {
			return m.Running && !m.Follows && c.Where(func(x model.Member) bool { return x.Leads && x.Log[0] == m.Log[0] }) != 0
		})
		want := lists.Map(c.All().List(), func(i int) shown { return predict(c, i) })
		must(t, cluster.Eventually(t, func(ctx context.Context) error {
			got := wait.Collect(etcd.Members, func(m *cluster.Member) shown { return look(ctx, m) })
			for _, i := range stuck.List() {
				got[i].Running = true
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("etcd shows %+v\nthe model has %+v", got, want)
			}
			return nil
		}))
		if stuck != 0 {
			return
		}
		if e := c.Write(model.Home); e != nil {
			put(t, etcd.Members[c.Serving(model.Home).List()[0]], e, 0)
		}
	}
}

// shown is what a member shows. The other fields are set only if it serves.
type shown struct {
	Running       bool
	Version, Keys string
}

func predict(c model.Cluster, i int) shown {
	m := c.Members[i]
	if !c.Serves(i) {
		return shown{Running: m.Running}
	}
	var keys []string
	for _, e := range m.Log {
		if e.Write {
			keys = append(keys, key(e)+"="+value(e, m.Value))
		}
	}
	return shown{true, minors[m.Applied().Version].MinorString(), strings.Join(keys, " ")}
}

// readTimeout is several election timeouts.
const readTimeout = 3 * time.Second

func look(ctx context.Context, m *cluster.Member) shown {
	if !m.Running() {
		return shown{}
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	version, err := clusterVersion(ctx, m)
	if err != nil {
		return shown{Running: true, Keys: "it does not listen yet"}
	}
	read, err := m.Client().Get(ctx, "", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return shown{Running: m.Running()}
	}
	var keys []string
	for _, kv := range read.Kvs {
		keys = append(keys, string(kv.Key)+"="+string(kv.Value))
	}
	return shown{true, version, strings.Join(keys, " ")}
}

// clusterVersion asks the peer port, which responds without a leader.
func clusterVersion(ctx context.Context, m *cluster.Member) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.PeerURL()+"/version", nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var versions struct{ Etcdcluster string }
	err = json.NewDecoder(response.Body).Decode(&versions)
	return strings.TrimSuffix(versions.Etcdcluster, ".0"), err
}

func key(e *model.Entry) string { return fmt.Sprintf("%d/%d/%d", e.Cluster, e.Term, e.Index) }

// value returns the value of a write, in a database that has v for the first key.
func value(e *model.Entry, v model.Value) string {
	if e.Revision > 1 || v == 0 {
		return ""
	}
	return fmt.Sprintf("value-number-%d", v)
}

func put(t *testing.T, m *cluster.Member, e *model.Entry, v model.Value) {
	t.Helper()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		_, err := m.Client().Put(ctx, key(e), value(e, v))
		return err
	}))
}

func binary(t *testing.T, v model.Version) cluster.Binary {
	return cluster.Etcd(t, minors[v].MinorString())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// prepare returns stopped members with the data of c.
func prepare(t *testing.T, s model.State, c model.Cluster) *cluster.Cluster {
	etcd := cluster.Prepare(t, cluster.Options{Size: len(s.Hosts), Binary: binary(t, s.Version), Args: []string{"--election-timeout=500", "--heartbeat-interval=50"}})
	whole := model.State{Version: s.Version, Hosts: make([]model.Host, len(s.Hosts))}.Stopped().Members[0].Log
	stages := record(t, etcd, whole, s)
	for i, m := range etcd.Members {
		must(t, os.RemoveAll(m.Dir))
		switch data := s.Hosts[i].Data; {
		case data == model.Empty:
			bootstrapAlone(t, m)
		case data == model.Foreign:
			foundAnother(t, m, c.Members[i].Disk)
		case data <= model.Changed && s.Unsynced:
			must(t, os.Rename(stages[model.Behind][i], m.Dir))
			appendUncommitted(t, m.Dir, stages[model.Current][i])
		case data == model.Changed:
			must(t, os.Rename(stages[model.Current][i], m.Dir))
		case data != model.Gone:
			must(t, os.Rename(stages[data][i], m.Dir))
		}
		if s.Hosts[i].Data == model.Changed {
			change(t, m.Dir, value(whole[2], model.Right), value(whole[2], c.Members[i].Value))
		}
	}
	return etcd
}

// record makes the writes of a log, and returns the copies that it has taken of each member's data after each.
func record(t *testing.T, etcd *cluster.Cluster, l model.Log, s model.State) map[model.Data][]string {
	writes := lists.Filter(l, func(e *model.Entry) bool { return e.Write })
	restart := func(args ...string) {
		for _, m := range etcd.Members {
			m.Kill()
			m.Args = args
			m.Start()
		}
		etcd.WaitHealthy()
	}
	restart("--snapshot-count=2")
	awaitAll(t, etcd, func(ctx context.Context, m *cluster.Member) error {
		if v, err := clusterVersion(ctx, m); err != nil || v != minors[s.Version].MinorString() {
			return cmp.Or(err, errors.New("the cluster version is "+v))
		}
		return nil
	})
	put(t, etcd.Members[0], writes[0], model.Right)
	for range 10 { // for a high term, and a Raft snapshot
		leader := etcd.Leader()
		must(t, cluster.Eventually(t, func(ctx context.Context) error {
			_, err := etcd.Members[etcd.Leader()].Client().MoveLeader(ctx, etcd.Members[(leader+1)%len(etcd.Members)].ID())
			return err
		}))
	}
	restart()

	stages := map[model.Data][]string{}
	for n, stage := range []model.Data{model.OldCopy, model.Behind, model.Current} {
		if n > 0 {
			put(t, etcd.Members[0], writes[n], model.Right)
		}
		// That is an entry too, with which each member syncs the commit index of the write.
		awaitAll(t, etcd, func(ctx context.Context, m *cluster.Member) error {
			_, err := m.Client().AlarmList(ctx)
			return err
		})
		awaitAll(t, etcd, func(ctx context.Context, m *cluster.Member) error {
			_, err := m.Client().Get(ctx, "any")
			return err
		})
		for _, m := range etcd.Members {
			dir := filepath.Join(t.TempDir(), "data")
			m.Pause()
			must(t, exec.CommandContext(t.Context(), "cp", "-a", "--sparse=always", m.Dir, dir).Run())
			m.Resume()
			stages[stage] = append(stages[stage], dir)
		}
	}
	for _, m := range etcd.Members {
		m.Kill()
	}
	return stages
}

func awaitAll(t *testing.T, etcd *cluster.Cluster, try func(context.Context, *cluster.Member) error) {
	t.Helper()
	for _, m := range etcd.Members {
		must(t, cluster.Eventually(t, func(ctx context.Context) error { return try(ctx, m) }))
	}
}

// bootstrapAlone starts a member without data while the others are down.
func bootstrapAlone(t *testing.T, m *cluster.Member) {
	m.Binary = binary(t, model.Old)
	m.Start()
	must(t, cluster.Eventually(t, func(context.Context) error {
		log, err := wal.Read(walDir(m.Dir), wal.Snapshot{}, wal.Options{})
		if err == nil && log.State.Commit == 0 {
			return errors.New("the log is empty")
		}
		return err
	}))
	m.Kill()
}

// foundAnother makes a member the only one of another cluster.
func foundAnother(t *testing.T, m *cluster.Member, d model.Disk) {
	m.Args = []string{"--initial-cluster", m.Name + "=" + m.PeerURL(), "--initial-cluster-token", "another"}
	m.Start()
	for _, e := range d.Log {
		if e.Write {
			put(t, m, e, d.Value)
		}
	}
	m.Stop()
	m.Args = nil
}

func walDir(dir string) string { return filepath.Join(dir, "member", "wal") }

// appendUncommitted gives the log in dir the further entries of a later copy, and keeps its commit index.
func appendUncommitted(t *testing.T, dir, later string) {
	all, err := wal.Read(walDir(later), wal.Snapshot{}, wal.Options{})
	must(t, err)
	w, had, err := wal.Open(walDir(dir), wal.Snapshot{}, wal.Options{})
	must(t, err)
	all.State.Commit = had.State.Commit
	further := lists.Filter(all.Entries, func(e raftpb.Entry) bool { return e.Index > had.State.Commit })
	must(t, errors.Join(w.Save(all.State, further), w.Sync(), w.Close()))
}

// change replaces a value in the database.
func change(t *testing.T, dir, from, to string) {
	file := filepath.Join(dir, "member", "snap", "db")
	db, err := os.ReadFile(file)
	must(t, err)
	if !bytes.Contains(db, []byte(from)) {
		t.Fatal("the database lacks the value")
	}
	must(t, os.WriteFile(file, bytes.ReplaceAll(db, []byte(from), []byte(to)), 0o600))
}
