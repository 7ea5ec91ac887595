package sshd

import (
	"encoding/json"
	"os/exec"
	"sync"
	"testing"
)

// The go program is looked up before any test can change PATH.
var goLocations = sync.OnceValues(exec.Command("go", "env", "-json", "GOCACHE", "GOENV", "GOPATH").Output)

// SetHome changes HOME for the test, so that SSH clients read their files from there. Go keeps its caches and
// settings, or a build in the test would download and compile everything again.
func SetHome(t testing.TB, home string) {
	t.Helper()
	out, err := goLocations()
	if err != nil {
		t.Fatalf("go env: %v", err)
	}
	var locations map[string]string
	if err := json.Unmarshal(out, &locations); err != nil {
		t.Fatalf("go env: %v", err)
	}
	for name, path := range locations {
		t.Setenv(name, path)
	}
	// Otherwise the go command starts a telemetry process, which writes to home while the test removes it.
	t.Setenv("GO_TELEMETRY_CHILD", "2")
	t.Setenv("HOME", home)
}
