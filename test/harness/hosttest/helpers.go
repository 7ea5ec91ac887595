package hosttest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
)

func WriteFile(t testing.TB, name, content string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func ErrorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// WaitFor waits until what holds; the test's own deadline is the limit.
func WaitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range wait.Every(ctx, 20*time.Millisecond, nil) {
		if holds() {
			return
		}
	}
	t.Fatalf("%s: %v", what, ctx.Err())
}

func Inspect(t *testing.T, x executor.Executor) executor.State {
	t.Helper()
	st, err := x.Inspect(t.Context())
	must(t, err)
	return st
}

// The other samples in packaging are upgraded by TestSamples in test/commands/upgrade.

func Sample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(Repository(t, "packaging/"+name))
	must(t, err)
	return string(text)
}

// Move takes one member through the steps of an upgrade.
func Move(ctx context.Context, x executor.Executor, p executor.Program) error {
	if err := x.Stop(ctx); err != nil {
		return err
	}
	if st, err := x.Inspect(ctx); err != nil || st.Running {
		return fmt.Errorf("it runs after Stop: %+v, %w", st, err)
	}
	if err := x.Swap(ctx, p); err != nil {
		return err
	}
	return x.Start(ctx)
}

// Refused fails the test unless err is a StartError with that cause, and contains text.
func Refused(t *testing.T, err error, cause executor.StartCause, text string) {
	t.Helper()
	if e, ok := errors.AsType[*executor.StartError](err); !ok || e.Cause != cause || !strings.Contains(err.Error(), text) {
		t.Errorf("got %#v, want cause %d and %q", err, cause, text)
	}
}

// StartFails starts a member whose program exits at once, and checks that the error has its last words.
// On a busy machine the program may outlast Start, and then the member is stopped and started again.
func StartFails(t *testing.T, x executor.Executor, text string) {
	t.Helper()
	var err error
	WaitFor(t, "a start that fails with "+text, func() bool {
		must(t, x.Stop(t.Context()))
		err = x.Start(t.Context())
		return strings.Contains(ErrorText(err), text)
	})
	Refused(t, err, executor.Exited, text)
}

// Repository returns a path below the repository's root.
func Repository(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(cluster.Root(), name)
}

// Command runs a command of the machine that the test is on.
func Command(t testing.TB, limit time.Duration, argv ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func MustCommand(t testing.TB, argv ...string) string {
	t.Helper()
	out, err := Command(t, time.Minute, argv...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Do fails the test on an error of one of the executor's methods.
func Do(t *testing.T, what string, f func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	defer func(from time.Time) { t.Logf("%s took %v", what, time.Since(from).Round(time.Millisecond)) }(time.Now())
	if err := f(ctx); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
