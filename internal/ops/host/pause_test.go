package host

import (
	"bufio"
	"context"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestPause: what a client sends to a port that is paused arrives when the pause is over,
// what comes from the port that is let through arrives at once, and nothing is left behind.
func TestPause(t *testing.T) {
	short.SkipExternal(t)
	if out, err := exec.Command("nsenter", "-t", strconv.Itoa(os.Getpid()), "-n", "nft", "list", "tables").CombinedOutput(); err != nil {
		cluster.Missing(t, "it takes root and nftables: %v %s", err, out)
	}
	defer func(was int) { pauseLimit = was }(pauseLimit)
	pauseLimit = 60 // longer than anything here takes
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	heard := make(chan string, 2)
	dial := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		there, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = there.Close() })
		go func() {
			if line, err := bufio.NewReader(there).ReadString('\n'); err == nil {
				heard <- line
			}
		}()
		return c
	}
	client, ours := dial(), dial()
	hear := func(want string) {
		t.Helper()
		select {
		case line := <-heard:
			if line != want {
				t.Errorf("heard %q, want %q", line, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%q was not heard", want)
		}
	}
	at := l.Addr().(*net.TCPAddr).AddrPort()
	resume, err := Pause(t.Context(), Spec{}, os.Getpid(), []netip.AddrPort{at}, ours.LocalAddr().(*net.TCPAddr).AddrPort().Port())
	if err != nil {
		t.Fatal(err)
	}
	_, err1 := client.Write([]byte("client\n"))
	_, err2 := ours.Write([]byte("ours\n"))
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	hear("ours\n")
	resume()
	hear("client\n")
	left := func() bool {
		out, err := exec.Command("nft", "list", "tables").CombinedOutput()
		if err != nil {
			t.Fatalf("%v %s", err, out)
		}
		return strings.Contains(string(out), "theseus-pause")
	}
	pauseLimit = 1
	if _, err := Pause(t.Context(), Spec{}, os.Getpid(), []netip.AddrPort{at}, 0); err != nil { // by a tool that is killed
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := executor.Until(ctx, func() (bool, error) { return !left(), nil }); err != nil {
		t.Errorf("the rules outlive who asked for them: %v", err)
	}
}
