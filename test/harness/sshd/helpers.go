package sshd

import (
	"context"
	"os"
	"testing"
	"time"

	"theseus/internal/base/wait"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeTest(t testing.TB, name, content string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// waitFor waits until what holds; the test's own deadline is the limit.
func waitFor(t testing.TB, what string, holds func() bool) {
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
