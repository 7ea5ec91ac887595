package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Beside returns the file system for what is stored with a user's file. What root creates below that
// file's directory gets the file's owner, who could not use it otherwise.
func Beside(file string) FS {
	info, err := os.Stat(file)
	dir, absErr := filepath.Abs(filepath.Dir(file))
	if err != nil || absErr != nil || os.Geteuid() != 0 || !info.Mode().IsRegular() {
		return OS
	}
	if uid, gid := ownerOf(info); uid > 0 {
		return ownedFS{dir: dir, uid: uid, gid: gid}
	}
	return OS
}

// Within is [Beside] for what is stored in a directory that only its owner and root may write to.
func Within(dir string) FS {
	info, err := os.Stat(dir)
	dir, absErr := filepath.Abs(dir)
	if err != nil || absErr != nil || os.Geteuid() != 0 || info.Mode().Perm()&0o022 != 0 {
		return OS
	}
	if uid, gid := ownerOf(info); uid > 0 {
		return ownedFS{dir: dir, uid: uid, gid: gid}
	}
	return OS
}

// ownedFS changes owners where it can: some file systems have none.
type ownedFS struct {
	osFS
	dir      string
	uid, gid int
}

// isNew reports whether name is below the directory, and does not exist.
func (o ownedFS) isNew(name string) bool {
	name, _ = filepath.Abs(name)
	inside, _ := filepath.Rel(o.dir, name)
	_, err := os.Lstat(name)
	return errors.Is(err, os.ErrNotExist) && filepath.IsLocal(inside)
}

func (o ownedFS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	if flag&os.O_CREATE != 0 && o.isNew(name) {
		if f, err := os.OpenFile(name, flag|os.O_EXCL, perm); err == nil {
			_ = f.Chown(o.uid, o.gid)
			return osFile{f}, nil
		}
	}
	return OS.OpenFile(name, flag, perm)
}

func (o ownedFS) MkdirAll(name string, perm os.FileMode) error {
	if o.isNew(name) && o.MkdirAll(filepath.Dir(filepath.Clean(name)), perm) == nil && os.Mkdir(name, perm) == nil {
		_ = os.Lchown(name, o.uid, o.gid)
	}
	return OS.MkdirAll(name, perm)
}

// inherit gives f the owner of the file that it will replace, as far as this user may. If perm is that
// file's mode, the umask does not narrow it.
func inherit(f File, replaced string, perm os.FileMode) {
	file, ok := OSFile(f)
	if !ok {
		return
	}
	info, err := os.Stat(replaced)
	if err != nil {
		return
	}
	giveLike(file, info)
	if info.Mode().Perm() == perm {
		_ = file.Chmod(perm)
	}
}

// giveLike calls chown only if that would change something, and may. The system call filter of a member's unit
// kills a process that merely tries.
func giveLike(file *os.File, like os.FileInfo) {
	now, err := file.Stat()
	if err != nil {
		return
	}
	uid, gid := ownerOf(like)
	haveUID, haveGID := ownerOf(now)
	groups, _ := os.Getgroups() // without them, the group stays
	switch {
	case uid == haveUID && gid == haveGID:
	case os.Geteuid() == 0:
		_ = file.Chown(uid, gid)
	case gid != haveGID && slices.Contains(groups, gid):
		_ = file.Chown(-1, gid)
	}
}

func ownerOf(info os.FileInfo) (uid, gid int) {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid), int(st.Gid)
	}
	return -1, -1
}
