package cluster

import (
	"os"
	"testing"

	"theseus/test/harness/short"
)

// Missing ends a test that needs something this machine lacks. It skips the test, but fails it in
// CI, where a skipped test would go unnoticed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	short.SkipExternal(t)
	if os.Getenv("CI") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
