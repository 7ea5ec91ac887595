package hostshell

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"theseus/test/harness/short"
)

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestOutputMayGoToASlowDisk(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	stalling := writerFunc(func(p []byte) (int, error) {
		time.Sleep(1500 * time.Millisecond) // the fault
		return len(p), nil
	})
	if err := New(Login{}).Stream(t.Context(), nil, stalling, "echo", "data"); err != nil {
		t.Error(err)
	}
}

func TestCancelDoesNotWaitForChildren(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := writerFunc(func(p []byte) (int, error) {
		if cancel(); p[len(p)-1] == '!' {
			t.Error("the child was waited for")
		}
		return len(p), nil
	})
	const script = `(for i in $(seq 30); do printf .; sleep 1; done; printf !) & wait`
	if _, err := RunHere(ctx, []string{"sh", "-c", script}, nil, out, io.Discard); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
