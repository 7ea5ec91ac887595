package rehearsal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// describeCluster starts a cluster of real processes and writes its inventory.
func describeCluster(t *testing.T, o cluster.Options, target string) (*cluster.Cluster, string) {
	t.Helper()
	c := cluster.New(t, o)
	dir := t.TempDir()
	inv := &inventory.Inventory{Cluster: "prod", Target: inventory.Program{Binary: target}}
	inv.Backup.Archive = "dir:" + filepath.Join(dir, "archive")
	for _, m := range c.Members {
		pid := filepath.Join(dir, m.Name+".pid")
		if err := os.WriteFile(pid, fmt.Append(nil, m.PID()), 0o600); err != nil {
			t.Fatal(err)
		}
		inv.Members = append(inv.Members, inventory.Member{Name: m.Name, Endpoint: m.ClientURL(),
			Host: host.Spec{Kind: "process", Command: append([]string{m.Binary.Path}, m.Flags()...), PIDFile: pid}})
	}
	text, err := yaml.Marshal(inv)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "upgrade.yaml"), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, filepath.Join(dir, "upgrade.yaml")
}

// production is such a cluster with some keys.
func production(t *testing.T, o cluster.Options, target string) (*cluster.Cluster, string) {
	t.Helper()
	c, file := describeCluster(t, o, target)
	cli := c.Client()
	for i := range 50 {
		if _, err := cli.Put(t.Context(), fmt.Sprintf("k%02d", i), strings.Repeat("v", i)); err != nil {
			t.Fatal(err)
		}
	}
	return c, file
}

// untouched checks that production is as it was: the same processes, the same revision.
func untouched(t *testing.T, c *cluster.Cluster, pids []int) {
	t.Helper()
	for i, m := range c.Members {
		if !m.Running() || m.PID() != pids[i] {
			t.Errorf("%s was touched", m.Name)
		}
	}
	r, err := c.Client().Get(t.Context(), "k", nil...)
	if err != nil || r.Header.Revision != 51 {
		t.Errorf("production is at %v %v, want revision 51", r, err)
	}
}

func pids(c *cluster.Cluster) (all []int) {
	for _, m := range c.Members {
		all = append(all, m.PID())
	}
	return all
}

// scratches are the directories that rehearsals leave in dir.
func scratches(t *testing.T, dir string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, scratchPrefix+"*"))
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// TestRehearse carries the way from real etcd 3.4 to Theseus out on a copy, with the
// members' flags, and finds nothing.
func TestRehearse(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, file := production(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4"), Args: []string{"--snapshot-count=5000", "--quota-backend-bytes", "100000000"}}, cluster.Theseus(t).Path)
	was, tmp := pids(c), openDir(t)
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Rehearse(t.Context(), Options{Inventory: inv, Dir: tmp, To: cluster.Etcd(t, "3.5").Path})
	if left := scratches(t, tmp); err == nil || len(left) > 0 {
		t.Fatalf("with the wrong target: %v, left behind: %v", err, left)
	}
	var out bytes.Buffer
	r, err := Rehearse(t.Context(), Options{Inventory: inv, Dir: tmp, Out: &out})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if !r.Passed || len(r.Predictions) > 0 {
		t.Errorf("predicted: %+v\nremarks: %+v\n%s", r.Predictions, r.Remarks, out.String())
	}
	if r.Load == nil || r.Load.Acked < 10 || r.Load.Lost+r.Load.Missed > 0 {
		t.Errorf("load: %+v", r.Load)
	}
	if r.Back == "" || strings.Contains(r.Back, " ") {
		t.Errorf("nobody went back and forth: %q", r.Back)
	}
	if diff := cmp.Diff([]string{"--snapshot-count=5000", "--quota-backend-bytes", "100000000"}, r.Members[0].Flags); diff != "" {
		t.Error("flags:", diff)
	}
	if left := scratches(t, tmp); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	untouched(t, c, was)
	if testing.Verbose() {
		_ = Show(&out, r)
		t.Log(out.String())
	}
}

// TestRehearseHops carries other ways out on copies: real etcd to real etcd, and from
// Theseus back. It takes a minute or two, since real etcd ends slowly with streams open.
func TestRehearseHops(t *testing.T) {
	tier.Need(t, tier.Long)
	theseus := cluster.Theseus(t)
	for _, k := range []struct {
		from, to cluster.Binary
	}{
		{cluster.Etcd(t, "3.5"), theseus}, {cluster.Etcd(t, "3.6"), theseus}, {cluster.Etcd(t, "3.6"), cluster.Etcd(t, "3.7")}, {theseus, cluster.Etcd(t, "3.6")},
	} {
		t.Run(k.from.Name+" to "+k.to.Name, func(t *testing.T) {
			_, file := production(t, cluster.Options{Size: 3, Binary: k.from}, k.to.Path)
			inv, err := inventory.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			r, err := Rehearse(t.Context(), Options{Inventory: inv, Dir: openDir(t), Out: &out})
			_ = Show(&out, r)
			if err != nil || len(r.Predictions) > 0 || r.Load == nil {
				t.Errorf("%v\n%s", err, out.String())
			}
		})
	}
}

// TestRehearseInterrupted ends a rehearsal in its middle: nothing of it is left.
func TestRehearseInterrupted(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c, file := production(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.4")}, cluster.Theseus(t).Path)
	was, tmp := pids(c), openDir(t)
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	enough := errors.New("enough")
	w := writer(func(p []byte) {
		if bytes.Contains(p, []byte("[2/")) {
			cancel(enough)
		}
	})
	if _, err := Rehearse(ctx, Options{Inventory: inv, Dir: tmp, Out: w}); !errors.Is(err, enough) {
		t.Errorf("error is %v", err)
	}
	if left := scratches(t, tmp); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	untouched(t, c, was)
	all, err := backup.List(t.Context(), inv.Backup.Archive)
	if err != nil || len(all) != 1 {
		t.Fatalf("backups: %v %v", all, err)
	}
	r, err := Rehearse(t.Context(), Options{Inventory: inv, Dir: tmp, Backup: all[0].ID, Keep: true})
	if err != nil || !r.Passed || r.Backup != all[0].ID || r.Kept == "" {
		t.Errorf("from the backup that stayed: %v %+v", err, r)
	}
	if left := scratches(t, tmp); len(left) != 1 || left[0] != r.Kept {
		t.Errorf("kept: %v, want %s", left, r.Kept)
	}
}

type writer func([]byte)

func (w writer) Write(p []byte) (int, error) { w(p); return len(p), nil }

// TestLoadDuring tells the failures that real etcd is the cause of from those of ours.
func TestLoadDuring(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	old, new := &plan.Target{}, &plan.Target{Theseus: true}
	steps, recs := map[string]plan.Step{}, []journal.Record[plan.Step]{}
	for i, s := range []plan.Step{{Kind: plan.MoveLeader, Member: "a"}, {Kind: plan.Stop, Member: "a"}, {Kind: plan.Swap, Member: "a", Before: old, Target: new},
		{Kind: plan.Start, Member: "a"}, {Kind: plan.Ready, Member: "a", Target: new}, {Kind: plan.Stop, Member: "a"},
		{Kind: plan.Stop, Member: "b"}} {
		s.ID = fmt.Sprint(i)
		steps[s.ID] = s
		recs = append(recs, journal.Record[plan.Step]{Kind: journal.Intent, Step: s.ID, Time: at(10 * i)},
			journal.Record[plan.Step]{Kind: "reached", Time: at(10 * i)},
			journal.Record[plan.Step]{Kind: journal.Done, Step: s.ID, Time: at(10*i + 8)})
	}
	for _, k := range []struct {
		began, ended int
		text, step   string
		felt         bool
	}{
		{1, 2, "write: raft proposal dropped", "0", true},
		{8, 12, "write: context deadline exceeded", "0", true},
		{11, 12, "write: context deadline exceeded", "1", false},
		{12, 13, "write: error reading from server: EOF", "1", true},
		{12, 13, "write: raft: stopped", "1", true},
		{12, 13, "get: server closed the stream without sending trailers", "1", true},
		{19, 19, "write: error reading from server: EOF", "1", true},     // between two steps
		{32, 33, "write: read tcp: connection reset by peer", "3", true}, // nothing else has served yet
		{42, 43, "write: error reading from server: EOF", "4", false},
		{51, 52, "write: raft: stopped", "5", false},
		{51, 52, "write: error reading from server: EOF", "5", false}, // Theseus is ended
		{61, 62, "write: raft proposal dropped", "6", true},           // no step has moved the leadership
	} {
		r := LoadResult{Failures: []LoadFailed{{began: at(k.began), Time: at(k.ended), Text: k.text}}}
		r.during(recs, steps)
		if f := r.Failures[0]; f.felt != k.felt || !strings.HasPrefix(f.Step, k.step+" ") {
			t.Errorf("%+v: step %q, felt %v", k, f.Step, f.felt)
		}
	}
}

var closed = tlsEdit{throwaway: []port{clientPort, peerPort}}

// TestTransfer says which flags go along to a copy.
func TestTransfer(t *testing.T) {
	flags, env, left := transfer(
		[]string{"--name", "s1", "-data-dir=/var/lib/etcd", "--quota-backend-bytes", "8000000000", "--enable-pprof", "--cert-file=/x", "--client-cert-auth",
			"--auto-compaction-retention=1h", "--initial-cluster", "a=b", "--proxy-refresh-interval=3", "--birth-record=/var/lib/etcd.birth", "--unheard-of", "x", "stray"},
		map[string]string{"ETCD_HEARTBEAT_INTERVAL": "200", "ETCD_INITIAL_CLUSTER_TOKEN": "t", "HOME": "/root", "GOGC": "50"}, closed)
	if diff := cmp.Diff([]string{"--quota-backend-bytes", "8000000000", "--enable-pprof", "--auto-compaction-retention=1h", "--unheard-of", "x", "stray"}, flags); diff != "" {
		t.Error("flags:", diff)
	}
	if diff := cmp.Diff([]string{"ETCD_HEARTBEAT_INTERVAL=200", "GOGC=50"}, env); diff != "" {
		t.Error("environment:", diff)
	}
	var names []string
	for _, l := range left {
		name, _, _ := strings.Cut(l, ":")
		names = append(names, name)
	}
	want := []string{"--name", "--data-dir", "--cert-file", "--client-cert-auth", "--initial-cluster", "--proxy-refresh-interval", "--birth-record", "ETCD_INITIAL_CLUSTER_TOKEN"}
	if !slices.Equal(want, names) {
		t.Errorf("left out %v, want %v", names, want)
	}
}

// TestTransfer_tls: where copies speak TLS, its flags go along, with files of their own.
func TestTransfer_tls(t *testing.T) {
	flags, env, left := transfer([]string{"--cert-file=/c", "--key-file", "/k", "--client-cert-auth", "--cipher-suites", "A,B", "--client-crl-file", "/r"},
		map[string]string{"ETCD_PEER_CERT_FILE": "/p", "ETCD_PEER_AUTO_TLS": "true"},
		tlsEdit{clones: map[string]string{"cert-file": "c", "key-file": "c", "peer-cert-file": "p"}, protocol: true})
	if diff := cmp.Diff([]string{"--cert-file", "c", "--key-file", "c", "--client-cert-auth", "--cipher-suites", "A,B"}, flags); diff != "" {
		t.Error("flags:", diff)
	}
	if diff := cmp.Diff([]string{"ETCD_PEER_AUTO_TLS=true", "ETCD_PEER_CERT_FILE=p"}, env); diff != "" {
		t.Error("environment:", diff)
	}
	if len(left) != 1 || !strings.HasPrefix(left[0], "--client-crl-file: ") {
		t.Errorf("left out: %q", left)
	}
}

// TestTransferFile: a copy starts with the real member's configuration file, but for what
// is of the real cluster, and a wrong value in it is as wrong there.
func TestTransferFile(t *testing.T) {
	text := "name: a\ndata-dir: /d\ngrpc-keepalive-interval: 10s # wrong\nclient-transport-security: {cert-file: /c}\nsnapshot-count: 5000\n"
	file, left, err := transferFile(text, []string{"--name", "copy", "--data-dir", "/scratch"}, tlsEdit{throwaway: []port{clientPort}})
	if err != nil {
		t.Fatal(err)
	}
	const section = "client-transport-security: {cert-file: throwaway-member.pem, key-file: throwaway-member.pem, " +
		"trusted-ca-file: throwaway-ca.pem, client-cert-auth: true}\n"
	if want := "grpc-keepalive-interval: 10s # wrong\nsnapshot-count: 5000\n" + section + "name: \"copy\"\ndata-dir: \"/scratch\"\n"; string(file) != want {
		t.Errorf("got\n%swant\n%s", file, want)
	}
	if len(left) != 3 || !strings.HasPrefix(left[2], "client-transport-security: ") {
		t.Errorf("left out: %q", left)
	}
	file, left, err = transferFile("peer-transport-security: {cert-file: /c, key-file: /k, client-cert-auth: true}\npeer-crl-file: /r\n", nil,
		tlsEdit{clones: map[string]string{"peer-cert-file": "twin", "peer-key-file": "twin"}})
	if want := "peer-transport-security: {cert-file: \"twin\", key-file: \"twin\", client-cert-auth: true}\n"; err != nil || string(file) != want || len(left) != 1 {
		t.Errorf("%v, left out %q, got\n%swant\n%s", err, left, file, want)
	}
	if _, _, err := transferFile("- a", nil, closed); err == nil {
		t.Error("a list is taken for a configuration")
	}
}

// TestRehearse_beforeDowngrades checks that a rehearsal rolls a member back under the version
// pin, for releases that have no other rollback path.
func TestRehearse_beforeDowngrades(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	minors := []string{"3.3"}
	if tier.Runs(tier.Long) {
		minors = append(minors, "3.2", "3.1")
	}
	for _, minor := range minors {
		t.Run(minor, func(t *testing.T) {
			_, file := production(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, minor)}, cluster.Theseus(t).Path)
			inv, err := inventory.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			r, err := Rehearse(t.Context(), Options{Inventory: inv, Dir: openDir(t), Out: &out})
			if err == nil {
				err = Show(&out, r)
			}
			if err != nil || !r.Passed || r.Run.Result != rollout.Ended || !strings.Contains(out.String(), "was rolled back and upgraded again") {
				t.Errorf("%v\n%s", err, out.String())
			}
		})
	}
}
