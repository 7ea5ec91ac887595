package runcli

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

func TestReadYes(t *testing.T) {
	for typed, want := range map[string]bool{"yes\n": true, "y\nyes\n": true, "y\n": false, "no\nyes\n": false, "\n": false} {
		if got := readYes(bufio.NewReader(strings.NewReader(typed)), io.Discard); got != want {
			t.Errorf("%q: got %t", typed, got)
		}
	}
}
