package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"theseus/internal/base/platform"
	harness "theseus/test/harness/cluster"
)

func TestLockedFileFollowsItsSize(t *testing.T) {
	if !platform.Linux {
		harness.Missing(t, "the benchmark needs Linux")
	}
	page := os.Getpagesize()
	path := filepath.Join(t.TempDir(), "db")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := openLockedFile(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.close() }()
	for _, pages := range []int{0, 2, 1, 4} {
		if err := errors.Join(os.Truncate(path, int64(pages*page)), l.lockNewPages()); err != nil {
			t.Fatal(err)
		}
		for i := range pages {
			// The kernel refuses to drop a locked page.
			if err := unix.Madvise(l.data[i*page:][:page], unix.MADV_DONTNEED); !errors.Is(err, unix.EINVAL) {
				t.Errorf("page %d of %d is not locked: %v", i, pages, err)
			}
		}
	}
}
