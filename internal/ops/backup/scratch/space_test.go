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

func TestSmallDisksAreUsable(t *testing.T) {
	for capacity, want := range map[int64]int64{0: 64 << 20, 64 << 20: 4 << 20, 200 << 20: 64 << 20, 1 << 40: 256 << 20} {
		if got := reserveOf(capacity); got != want {
			t.Errorf("a disk of %d bytes keeps %d free, want %d", capacity, got, want)
		}
	}
	was := FreeBytes
	defer func() { FreeBytes = was }()
	FreeBytes = func(string) (int64, error) { return 10 << 20, nil }
	for size, fits := range map[int64]bool{24 << 10: true, 9 << 20: true, 10 << 20: false} {
		if err := RoomToDownload(t.TempDir(), size); (err == nil) != fits {
			t.Errorf("a download of %d bytes: %v", size, err)
		}
	}
}
