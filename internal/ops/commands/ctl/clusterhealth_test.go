package ctl_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestClusterHealth asks as scripts for etcdctl 3.1 to 3.5 do, with the flags of that time.
func TestClusterHealth(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	m := c.Members[0]
	ask := func(args ...string) (string, int) {
		cmd := exec.Command(os.Args[0], args...)
		cmd.Env = []string{execEnv + "=1", "ETCDCTL_API=2"}
		out, _ := cmd.Output()
		return string(out), cmd.ProcessState.ExitCode()
	}
	id := fmt.Sprintf("%x", m.ID())
	want := fmt.Sprintf("member %s is healthy: got healthy result from %s\ncluster is healthy\n", id, m.ClientURL())
	if out, code := ask("--endpoint", m.ClientURL(), "--timeout=2s", "cluster-health"); out != want || code != 0 {
		t.Errorf("exit %d, %q, want %q", code, out, want)
	}
	want = fmt.Sprintf("%s: name=%s peerURLs=%s clientURLs=%s isLeader=true\n", id, m.Name, m.PeerURL(), m.ClientURL())
	if out, code := ask("-C", m.ClientURL(), "--no-sync", "member", "list"); out != want || code != 0 {
		t.Errorf("exit %d, %q, want %q", code, out, want)
	}
	if _, err := m.Client().MemberAdd(t.Context(), []string{"http://127.0.0.1:9"}); err != nil {
		t.Fatal(err)
	}
	out, code := ask("--endpoints", m.ClientURL(), "cluster-health")
	if !strings.Contains(out, "is unreachable: no available published client urls\n") || !strings.HasSuffix(out, "cluster is unavailable\n") || code != 5 {
		t.Errorf("without a quorum: exit %d, %q", code, out)
	}
}
