package profile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"theseus/internal/storage/vfs"
)

// ErrLink matches the error of [User.OpenFor] for a file that only root's rights would reach through a user's link.
var ErrLink = errors.New("controls a link on its path")

// OwnerOf returns a file's user and group.
func OwnerOf(info fs.FileInfo) User {
	stat := info.Sys().(*syscall.Stat_t)
	return User{UID: int(stat.Uid), GID: int(stat.Gid)}
}

// Give hands an open file over to u, if this process is root.
func (u User) Give(f *os.File) error {
	if os.Geteuid() != 0 || u.UID == 0 && u.GID == os.Getegid() {
		return nil
	}
	return f.Chown(u.UID, u.GID)
}

// WriteFile replaces a file atomically and durably. Another user may control the directory, so it follows no link,
// and reuses no temporary file.
func WriteFile(name string, data []byte, mode fs.FileMode, owner User) error {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*")
	if err != nil {
		return err
	}
	_ = owner.Give(f) // some file systems have no owners
	_, err = f.Write(data)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return vfs.OS.SyncDir(filepath.Dir(name))
}

// BootID identifies this start of the machine. It is empty if it cannot be read.
func BootID() string { return readLine("/proc/sys/kernel/random/boot_id") }
