package release

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// checkOverruledPeer starts two members, and then the forced etcd that calls them removed. They have taken no write
// since their start, so only overruled_member_ids keeps them from stopping.
func checkOverruledPeer(t *testing.T, dir string) {
	t.Helper()
	members := cluster.Prepare(t, cluster.Options{Size: 3}).Members
	for i, m := range members {
		m.Name = fmt.Sprintf("o%d", i+1)
		m.Dir = filepath.Join(dir, m.Name)
		url := fmt.Sprintf("http://127.0.91.3%d:2380", i+1)
		m.Args = []string{"--listen-peer-urls", url, "--initial-advertise-peer-urls", url,
			"--initial-cluster", m.Name + "=" + url}
	}
	quorum := members[:2]
	forced := members[2]
	forced.Binary = cluster.Etcd(t, "3.5")
	for _, m := range quorum {
		m.Start()
	}
	for _, m := range quorum {
		m.WaitHealthy()
	}
	forced.Start()
	for _, m := range quorum {
		waitForDispute(t, m)
	}
	for _, m := range quorum {
		if got := keys(t, m, 0); got != "later=1@3 shared=1@2" {
			t.Errorf("%s has the keys %s", m.Name, got)
		}
	}
	for _, m := range members {
		m.Kill()
	}
}

// waitForDispute waits until a member has heard of its removal and has not accepted it.
func waitForDispute(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := cluster.Eventually(t, func(context.Context) error {
		if !m.Running() {
			t.Fatalf("%s has stopped:\n%s", m.Name, m.LogTail(10))
		}
		if !strings.Contains(m.Log(), "--force-new-cluster, which removed this member") {
			return fmt.Errorf("%s has not disputed its removal:\n%s", m.Name, m.LogTail(10))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
