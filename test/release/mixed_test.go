package release

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
)

// recordedHost is the peer address that record.sh gave to member m1, m2, m3 or m4.
func recordedHost(m *cluster.Member) string { return "127.0.91.1" + m.Name[1:] }

// reserveRecordedAddresses waits until no other test uses the addresses and paths in the recordings.
func reserveRecordedAddresses(t *testing.T) {
	t.Helper()
	if err := cluster.Eventually(t, func(context.Context) error {
		lock, err := net.ListenPacket("udp", "127.0.91.11:2379")
		if err == nil {
			t.Cleanup(func() { _ = lock.Close() })
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// recordedCluster returns the members of the recorded mixed cluster, stopped. They find each
// other only at their recorded peer URLs.
func recordedCluster(t *testing.T, dir string) []*cluster.Member {
	t.Helper()
	members := cluster.Prepare(t, cluster.Options{Size: 4}).Members
	var initial []string
	for i, m := range members {
		m.Name = fmt.Sprintf("m%d", i+1)
		m.Dir = filepath.Join(dir, m.Name)
		url := "http://" + recordedHost(m) + ":2380"
		initial = append(initial, m.Name+"="+url)
		m.Args = []string{"--listen-peer-urls", url, "--initial-advertise-peer-urls", url,
			"--initial-cluster", strings.Join(initial, ",")}
	}
	return members
}

func checkMixedCluster(t *testing.T, dir string) {
	t.Helper()
	members := recordedCluster(t, dir)
	members[0].Start()
	checkRulesRecord(t, dir, members[0])
	members[2].Binary = cluster.Etcd(t, "3.5")
	for _, m := range members[1:] {
		m.Start()
	}
	for _, m := range members[:3] {
		m.WaitHealthy()
	}
	checkClusterPlan(t, dir, members)
}

// checkRulesRecord asks a member that runs alone, so that its record can only come from its disk.
func checkRulesRecord(t *testing.T, dir string, m *cluster.Member) {
	t.Helper()
	want := strings.TrimSpace(read(t, dir, "rules.txt"))
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+recordedHost(m)+":2380/version", nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		if got := resp.Header.Get("X-Theseus-Rules"); got != want || want == "" {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	}); err != nil {
		t.Errorf("rules record: %v", err)
	}
}

// checkClusterPlan resumes the release's `cluster add m4`, which has added m4 as a learner.
func checkClusterPlan(t *testing.T, dir string, members []*cluster.Member) {
	t.Helper()
	inventory := "cluster: mixed\nstate: mixed\nmembers:\n"
	for _, m := range members {
		inventory += inventoryEntry(t, dir, m)
	}
	write(t, filepath.Join(dir, "mixed.yaml"), inventory)
	add := func(flags ...string) string {
		t.Helper()
		return run(t, dir, members[0].Binary.Path, append([]string{"cluster", "add", "m4", "-f", "mixed.yaml"}, flags...)...)
	}
	type plan struct {
		Format int
		Steps  []map[string]json.RawMessage
		Data   map[string]json.RawMessage
	}
	got, want := decode[plan](t, add("--dry-run", "-o", "json")), decode[plan](t, read(t, dir, "add.json"))
	if diff := cmp.Diff(want, got); diff != "" || len(want.Steps) == 0 {
		t.Errorf("the plan of cluster add (-release +now):\n%s", diff)
	}
	add("--yes")
	m4 := members[3]
	if status, err := m4.Status(t.Context()); err != nil || status.IsLearner {
		t.Fatalf("m4 is not a voter: %v, %v", status, err)
	}
	if got := keys(t, m4, 0); got != "mixed=1@2" {
		t.Errorf("m4 has the keys %s", got)
	}
}
