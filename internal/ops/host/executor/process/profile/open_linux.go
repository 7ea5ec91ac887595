package profile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Unnamed is the flag that opens a temporary file without a name in a directory.
const Unnamed = unix.O_TMPFILE

// Open opens a file with no more than u's rights. A new file has mode 0600.
func (u User) Open(name string, flags int) (f *os.File, err error) {
	self := Self()
	if self.UID != 0 || u.UID == 0 {
		return os.OpenFile(name, flags, 0o600)
	}
	runtime.LockOSThread() // these credentials belong to the thread
	if err = u.setFileCredentials(); err == nil {
		f, err = os.OpenFile(name, flags, 0o600)
	}
	if self.setFileCredentials() == nil { // otherwise no other goroutine may get this thread
		runtime.UnlockOSThread()
	}
	return f, err
}

func (u User) setFileCredentials() error {
	if err := errors.Join(unix.Setgroups(u.Groups), unix.Setfsgid(u.GID), unix.Setfsuid(u.UID)); err != nil {
		return fmt.Errorf("change to user %s: %w", u.Name(), err)
	}
	if now, _ := unix.SetfsuidRetUid(-1); now != u.UID { // setfsuid reports no error
		return fmt.Errorf("change to user %s: %w", u.Name(), unix.EPERM)
	}
	return nil
}

// OpenFor opens a file, named by its absolute path, that a process of u will get. Root's rights are used only if
// the path has no link that an unprivileged user can have placed. Otherwise it takes u's, or that user's if u is root.
func (u User) OpenFor(name string, flags int) (*os.File, error) {
	if os.Geteuid() != 0 {
		return os.OpenFile(name, flags, 0o600)
	}
	f, planter, err := u.walk(name, flags)
	if planter.UID == 0 {
		return f, err
	}
	if u.UID == 0 {
		u = Account(planter)
	}
	if f, err = u.Open(name, flags); errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w for user %s: user %s %w", err, u.Name(), planter.Name(), ErrLink)
	}
	return f, err
}

// walk opens name one component at a time, so that none can be exchanged after it was examined. It stops at a
// symbolic or hard link that an unprivileged user controls, and returns that user.
func (u User) walk(name string, flags int) (*os.File, User, error) {
	const maxLinks = 40
	var held []*os.File
	defer func() {
		for _, f := range held {
			_ = f.Close() // nothing was written
		}
	}()
	openAt := func(dir int, part string, flags int) (*os.File, error) {
		fd, err := unix.Openat(dir, part, flags|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
		return os.NewFile(uintptr(fd), name), nil
	}
	dir, parent := unix.AT_FDCWD, fs.FileInfo(nil)
	for rest, links := components(name), 0; links < maxLinks; {
		part, last := rest[0], len(rest) == 1
		entry, err := openAt(dir, part, unix.O_PATH|unix.O_NOFOLLOW)
		if last && errors.Is(err, fs.ErrNotExist) && flags&os.O_CREATE != 0 {
			f, err := openAt(dir, part, flags|os.O_EXCL)
			return f, User{}, err
		}
		if err != nil {
			return nil, User{}, err
		}
		held = append(held, entry)
		var stat unix.Stat_t
		var system unix.Statfs_t
		info, err := entry.Stat()
		if err := cmp.Or(err, unix.Fstat(int(entry.Fd()), &stat), unix.Fstatfs(int(entry.Fd()), &system)); err != nil {
			return nil, User{}, err
		}
		symbolic := info.Mode()&fs.ModeSymlink != 0
		if symbolic || !info.IsDir() && stat.Nlink > 1 {
			if planter := u.controller(parent, info); planter.UID != 0 {
				return nil, planter, nil
			}
		}
		switch {
		case last && (!symbolic || system.Type == unix.PROC_SUPER_MAGIC): // as for /dev/stdout, which may be a pipe
			at, part := unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", entry.Fd())
			if symbolic {
				at, part = dir, rest[0]
			}
			f, err := openAt(at, part, flags&^os.O_CREATE)
			return f, User{}, err
		case symbolic:
			target := make([]byte, unix.PathMax)
			n, err := unix.Readlinkat(int(entry.Fd()), "", target)
			if err != nil {
				return nil, User{}, err
			}
			rest, links = append(components(string(target[:n])), rest[1:]...), links+1
		default:
			dir, parent, rest = int(entry.Fd()), info, rest[1:]
		}
	}
	return nil, User{}, &fs.PathError{Op: "open", Path: name, Err: unix.ELOOP}
}

// components splits a path. The first component of an absolute one is "/".
func components(name string) []string {
	parts := strings.FieldsFunc(name, func(r rune) bool { return r == '/' })
	if filepath.IsAbs(name) {
		return append([]string{"/"}, parts...)
	}
	return parts
}

// controller returns who can have given a link its name in dir: its owner, the directory's, or u. It returns root if
// only root can.
func (u User) controller(dir, link fs.FileInfo) User {
	writable := dir.Mode()&0o002 != 0 || dir.Mode()&0o020 != 0 && slices.Contains(u.AllGroups(), OwnerOf(dir).GID)
	switch {
	case OwnerOf(link).UID != 0:
		return OwnerOf(link)
	case OwnerOf(dir).UID == 0 && writable && dir.Mode()&fs.ModeSticky == 0:
		return u
	}
	return OwnerOf(dir)
}
