// Package smoke checks that the built binary works at all. It needs nothing but Go.
package smoke

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// TestOneMember uses a real member through the command line, the Go client and HTTP, kills it,
// and finds its data again.
func TestOneMember(t *testing.T) {
	member := cluster.New(t, cluster.Options{}).Members[0]
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ctl := func(want string, args ...string) {
		t.Helper()
		args = append([]string{"ctl", "--endpoints", member.ClientURL(), "--command-timeout", "1m"}, args...)
		out, err := exec.CommandContext(ctx, member.Binary.Path, args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("theseus %q: %v; want %q in\n%s", args, err, want, out)
		}
	}

	watch := member.Client().Watch(ctx, "greeting", clientv3.WithRev(1))
	ctl("OK", "put", "greeting", "hello")
	if got := <-watch; len(got.Events) != 1 || string(got.Events[0].Kv.Value) != "hello" {
		t.Fatalf("the watch got %v: %v", got.Events, got.Err())
	}
	if body, err := member.HTTP("/health"); err != nil || !strings.Contains(body, `"health":"true"`) {
		t.Fatalf("/health: %s: %v", body, err)
	}

	member.Kill()
	member.Start()
	member.WaitHealthy()
	ctl("greeting\nhello\n", "get", "greeting")
	ctl("Snapshot saved", "snapshot", "save", filepath.Join(t.TempDir(), "snapshot.db"))
	member.Stop()
}
