package scratch

import (
	"strings"
	"testing"
)

func TestRoom(t *testing.T) {
	was := FreeBytes
	defer func() { FreeBytes = was }()
	FreeBytes = func(string) (int64, error) { return 100 << 20, nil }
	if err := Room("/a", 10<<20); err != nil {
		t.Error(err)
	}
	if err := Room("/a", 40<<20); err == nil || !strings.Contains(err.Error(), "100 MiB free, but 104 MiB is needed") {
		t.Error(err)
	}
}
