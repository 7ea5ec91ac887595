package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"theseus/test/harness/short"
)

// TestLittleAddressSpace: a database is opened, written and defragmented where there is less
// room for its maps than they take elsewhere, as on a small arm64 machine. The limit is for
// the whole process, so that is another one.
func TestLittleAddressSpace(t *testing.T) {
	if os.Getenv("THESEUS_LITTLE_SPACE") == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestLittleAddressSpace$")
		cmd.Env = append(os.Environ(), "THESEUS_LITTLE_SPACE=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	var pages uint64
	statm, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(statm), &pages)
	}
	if err != nil {
		t.Fatal(err)
	}
	limit := pages*uint64(os.Getpagesize()) + 100<<30
	if err := unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		t.Fatal(err)
	}
	b, err := Open(Options{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Defrag(t.Context(), nil); err != nil {
		t.Error(err)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

// TestOutgrowsItsMap: a file grows to many times its map, while it is read and imaged.
func TestOutgrowsItsMap(t *testing.T) {
	short.SkipSlow(t)
	b := open(t, Options{NoSync: true, MapBytes: leastMap})
	g := grower{t: t, b: b}
	g.grow(100 << 10)
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	readers.Go(func() {
		for ctx.Err() == nil {
			n := 0
			err := b.Scan("key", nil, nil, func(_, v []byte) bool {
				if _, want := grown(n); !bytes.Equal(v, want) {
					t.Errorf("record %d is not what was put", n)
				}
				n++
				return true
			})
			image, failed := b.Snapshot()
			if failed == nil {
				_, failed = image.WriteTo(io.Discard)
				failed = errors.Join(failed, image.Close())
			}
			if err := errors.Join(err, failed); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 24 {
		g.grow(leastMap / 2)
	}
	if err := b.Defrag(ctx, func() { g.grow(leastMap / 4) }); err != nil {
		t.Fatal(err)
	}
	g.grow(8 * leastMap)
	g.check()
}

// Without a step the copy is synced beside the next of its large steps.
func TestDefragInHaste(t *testing.T) {
	b, err := Open(Options{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	const records = 4 * hasteBytes / 4000
	key := func(i int) []byte { return fmt.Appendf(nil, "%08d", i) }
	b.Begin()
	for i := range records {
		b.Put("key", key(i), bytes.Repeat(key(i), 500))
	}
	b.End()
	if err := errors.Join(b.Flush(), b.Defrag(t.Context(), nil)); err != nil {
		t.Fatal(err)
	}
	for i := range records {
		if !bytes.Equal(b.Get("key", key(i)), bytes.Repeat(key(i), 500)) {
			t.Fatalf("record %d is not in the copy", i)
		}
	}
}
