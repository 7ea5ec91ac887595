package rehearsal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"theseus/internal/base/platform"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/output/human"
)

// Space returns the free space that a copy of a cluster needs, in bytes.
func Space(dbBytes int64, members int) int64 { return int64(members) * 2 * (dbBytes + scratchLog) }

// spaceFor is [Space] for copies of these members.
func spaceFor(members []facts.Member, copies int) int64 {
	var size int64
	for _, m := range members {
		size = max(size, m.DBSize)
	}
	return Space(size, copies)
}

// TempDir returns the directory for a copy of these members. That is the system's temporary one, unless root has it to
// itself and a public one will do: the copies do not run as root. One that is too small stays, so
// that the operator chooses the disk.
func TempDir(members []facts.Member) string {
	own := os.TempDir()
	if os.Geteuid() != 0 || isOpen(own) || roomFor(own, spaceFor(members, 1)) != nil {
		return own
	}
	for _, dir := range []string{"/tmp", "/var/tmp"} {
		if isOpen(dir) && !isNoexec(dir) && roomFor(dir, spaceFor(members, len(members))) == nil {
			return dir
		}
	}
	return own
}

// isOpen reports whether the modes on the way to dir let every user pass. A missing one is reported when it is used.
func isOpen(dir string) bool {
	dir, _ = filepath.Abs(dir)
	dir, err := filepath.EvalSymlinks(dir)
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

// Obstacle returns what is known in advance to skip a rehearsal in dir, or nil. fetches says that a program
// would be copied there from a host or an image.
func Obstacle(dir string, needBytes int64, fetches bool) error {
	if !platform.Linux {
		return platform.ErrNotLinux
	}
	err := roomFor(dir, needBytes)
	if lack, ok := errors.AsType[lackOfSpace](err); ok {
		return lack
	}
	if fetches && isNoexec(dir) {
		return fmt.Errorf("%s is mounted noexec: set TMPDIR to another directory", dir)
	}
	return nil // unknown free space does not skip the rehearsal, but fails it
}

type lackOfSpace struct {
	dir        string
	need, free int64
}

func (l lackOfSpace) Error() string {
	return fmt.Sprintf("the temporary cluster needs %s, but %s has %s free: set TMPDIR to another directory",
		human.Bytes(l.need), l.dir, human.Bytes(l.free))
}

func roomFor(dir string, need int64) error {
	free, _, err := executor.Free(dir)
	if err != nil {
		return fmt.Errorf("check free space in %s: %w", dir, err)
	}
	if free < need {
		return fmt.Errorf("%w: %w", ErrSkipped, lackOfSpace{dir: dir, need: need, free: free})
	}
	return nil
}

// isNoexec is valid only on Linux.
func isNoexec(dir string) bool {
	const noexec = 8 // ST_NOEXEC, which the macOS build lacks
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && fs.Flags&noexec != 0
}
