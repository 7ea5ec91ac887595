package sshd

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestSetHomeKeepsGoCaches(t *testing.T) {
	home := t.TempDir()
	SetHome(t, home)
	if got := os.Getenv("HOME"); got != home {
		t.Errorf("HOME is %s, want %s", got, home)
	}
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE", "GOMODCACHE", "GOENV").Output()
	if err != nil || strings.Contains(string(out), home) {
		t.Errorf("go env: %v\n%s", err, out)
	}
}
