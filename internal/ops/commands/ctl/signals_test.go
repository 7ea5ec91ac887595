package ctl_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestInterrupted sends signals to commands that wait for what another holds: the shell
// has to learn that they do not have it, and nothing of them may stay behind.
func TestInterrupted(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	member := c.Members[0]
	client := member.Client()
	if _, err := client.Put(t.Context(), "taken/0", "by somebody"); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"lock", "taken"}, {"lock", "taken", "echo", "got it"}, {"elect", "taken", "me"}} {
		for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
			cmd := exec.Command(os.Args[0], args...)
			cmd.Env = []string{execEnv + "=1", "ETCDCTL_ENDPOINTS=" + member.ClientURL()}
			out, errOut := newBuffer(), newBuffer()
			cmd.Stdout, cmd.Stderr = out, errOut
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			waitKeys(t, client, 2) // its own stands behind the other's: it waits
			_ = cmd.Process.Signal(sig)
			_ = cmd.Wait()
			if code := cmd.ProcessState.ExitCode(); code != 1 || out.String() != "" || !strings.HasSuffix(errOut.String(), "Error: context canceled\n") {
				t.Errorf("%v, %v: exit %d, stdout %q, stderr %q", args, sig, code, out, errOut)
			}
			waitKeys(t, client, 1)
		}
	}
}

func waitKeys(t *testing.T, c *clientv3.Client, n int64) {
	t.Helper()
	err := cluster.Eventually(t, func(ctx context.Context) error {
		resp, err := c.Get(ctx, "taken/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil && resp.Count != n {
			err = fmt.Errorf("%d keys below taken/", resp.Count)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
