package rehearsal

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"theseus/internal/ops/host/executor"
)

// onNoexec reports whether a file has the mode of a program, and still cannot be executed.
func onNoexec(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o100 != 0 && unix.Access(file, unix.X_OK) != nil
}

// runnable returns a copy of a program that is on a file system with noexec, as the cache in a home directory may be,
// or that is closed to the account. Otherwise, and if that copy cannot be made, it returns file.
func (r *rehearsal) runnable(file string) string {
	if found, err := executor.LookPathHere(file); err == nil {
		file = found
	}
	if !onNoexec(file) && r.account.runs(file) {
		return file
	}
	dir, err := os.MkdirTemp(r.dir, "program-")
	if err != nil {
		return file
	}
	copied := filepath.Join(dir, filepath.Base(file))
	if copyProgram(file, copied) != nil || markCopy(dir, copied) != nil {
		return file
	}
	return copied
}

// markCopy lets the account run a program in dir. The sticky bit keeps root from running it: see [executor.RootMayRun].
func markCopy(dir, file string) error {
	return errors.Join(os.Chmod(dir, 0o755), os.Chmod(file, 0o755|os.ModeSticky))
}

func copyProgram(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	return writeNew(to, in)
}

func writeNew(name string, in io.Reader) error {
	out, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
