package ctl_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/internal/serving/rpc"
	"theseus/test/harness/short"
)

// The client's hundred attempts, 25 ms apart, take longer than 2 s. With a user, it is the login that is refused.
func TestHealthGivesTheReasonOfABlockedMember(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	const reason = "this member has no data"
	front := rpc.NewHeldFront(rpc.HeldOptions{Brief: func() string { return "not ready" }, Reason: func() string { return reason }})
	t.Cleanup(front.Stop)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			front.Serve(conn, nil)
		}
	}()
	for _, flag := range []string{"--command-timeout=2s", "--user=root:secret"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(os.Args[0], "--endpoints", listener.Addr().String(), flag, "endpoint", "health")
			cmd.Env = []string{execEnv + "=1"}
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), "is unhealthy: failed to commit proposal: "+reason) {
				t.Errorf("%v; want a failure with the reason, got:\n%s", err, out)
			}
		})
	}
}
