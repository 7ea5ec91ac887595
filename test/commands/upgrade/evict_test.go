package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
)

func dataDir(m inventory.Member) string {
	return filepath.Join(filepath.Dir(m.Host.PIDFile), "data")
}

func database(m inventory.Member) string {
	return filepath.Join(dataDir(m), "member", "snap", "db")
}

// blockStart takes the process executor's lock, which lets it stop the member but not start it.
func blockStart(m inventory.Member) (unlock func(), err error) {
	f, err := os.Open(m.Host.PIDFile + ".lock")
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// evictStopped drops a stopped member's files from the page cache. It first waits for the lock of
// the database, which the kernel releases only after it has unmapped the file.
func evictStopped(ctx context.Context, m inventory.Member) error {
	f, err := os.Open(database(m))
	if err != nil {
		return err
	}
	defer f.Close()
	unlocked := func() (bool, error) { return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil, nil }
	return errors.Join(executor.Until(ctx, unlocked), evictFiles(dataDir(m)))
}

// evictRunning drops a running member's files from the page cache. fadvise skips mapped pages, so
// the member's mapping of its database is paged out first.
func evictRunning(m inventory.Member) error {
	pid := pidOf(m)
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, " "+database(m)+"\n") {
			continue
		}
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
			return err
		}
		if err := pageOut(pid, from, to); err != nil {
			return fmt.Errorf("page out the database of %s, which needs root: %w", m.Name, err)
		}
	}
	return evictFiles(dataDir(m))
}

func pageOut(pid int, from, to uintptr) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	for from < to { // one call takes at most 2 GiB
		iovec := [2]uintptr{from, min(to-from, 1<<30)}
		_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(fd), uintptr(unsafe.Pointer(&iovec)), 1, unix.MADV_PAGEOUT, 0, 0)
		if errno != 0 {
			return errno
		}
		from += iovec[1]
	}
	return nil
}

func evictFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // a running member has purged it
			return nil
		}
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}
