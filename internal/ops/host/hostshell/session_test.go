package hostshell

import (
	"context"
	"errors"
	"io"
	"testing"

	"theseus/test/harness/sshd"
)

// TestCancelSparesOtherCommands cancels a command that does not exit, beside one that must go on.
func TestCancelSparesOtherCommands(t *testing.T) {
	withEachClient(t, func(t *testing.T) {
		s := shellOf(t, sshd.Start(t))
		finish := startCat(t, s)
		ctx, cancel := context.WithCancel(t.Context())
		err := s.Stream(ctx, nil, onOutput(cancel), "sh", "-c", "echo started; exec sleep 60")
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the canceled command: %v", err)
		}
		_, err = s.Run(t.Context(), "true")
		must(t, err)
		must(t, finish())
	})
}

// TestSessionLimit runs more commands at once than sshd allows on one connection.
func TestSessionLimit(t *testing.T) {
	withEachClient(t, func(t *testing.T) {
		s := shellOf(t, sshd.Start(t, func(*sshd.Server) string { return "MaxSessions 1\n" }))
		finish := startCat(t, s)
		_, err := s.Run(t.Context(), "true")
		must(t, err)
		must(t, finish())
	})
}

// startCat starts a command that runs until finish is called, which returns its result.
func startCat(t *testing.T, s *Shell) (finish func() error) {
	t.Helper()
	input, feed := io.Pipe()
	started, signal := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer signal()
		ended <- s.Stream(t.Context(), input, onOutput(signal), "sh", "-c", "echo started; exec cat")
	}()
	<-started.Done()
	return func() error { return errors.Join(feed.Close(), <-ended) }
}

// onOutput is a callback for each write. The output is discarded.
type onOutput func()

func (f onOutput) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}
