package ctl_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"theseus/test/harness/cluster"
)

// TestInterruptedPrompt: who interrupts a command at its question for a password gets a
// terminal back that shows what is typed.
func TestInterruptedPrompt(t *testing.T) {
	terminal := newTerminal(t)
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGINT) // else it is ignored there, too, where a shell runs the tests in the background
	defer signal.Stop(caught)
	cmd := exec.Command(os.Args[0], "--user", "ann", "get", "k")
	cmd.Env = []string{execEnv + "=1", "ETCDCTL_ENDPOINTS=127.0.0.1:1"}
	cmd.Stdin = terminal
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	echo := func() bool {
		state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
		if err != nil {
			t.Fatal(err)
		}
		return state.Lflag&unix.ECHO != 0
	}
	if err := cluster.Eventually(t, func(context.Context) error {
		if echo() {
			return errors.New("the password would be shown")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Process.Signal(syscall.SIGINT)
	_ = cmd.Wait()
	if !echo() {
		t.Error("the terminal stays without echo")
	}
	if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); !status.Signaled() || status.Signal() != syscall.SIGINT {
		t.Errorf("ended by %v, not by the signal", cmd.ProcessState)
	}
}

// newTerminal is the inner end of a pseudo-terminal.
func newTerminal(t *testing.T) *os.File {
	t.Helper()
	outer, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		cluster.Missing(t, "no pseudo-terminal: %v", err)
	}
	t.Cleanup(func() { outer.Close() })
	number, err := unix.IoctlGetInt(int(outer.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(outer.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	inner, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { inner.Close() })
	return inner
}
