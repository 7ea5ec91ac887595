// Package short leaves tests out of `go test -short`, which `make quick` runs.
package short

import "testing"

// SkipSlow skips a test that takes more than about half a second of CPU time, or waits for seconds.
func SkipSlow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow; `make test` runs it")
	}
}

// SkipExternal skips a test that needs more than Go and a shell.
func SkipExternal(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("needs etcd, Docker, root or another program; `make test` runs it")
	}
}
