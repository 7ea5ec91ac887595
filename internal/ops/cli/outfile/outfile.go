// Package outfile writes a command's output to the place that the user named.
//
// A regular file is written as NAME.part and renamed, so it is either unchanged or complete.
// A symbolic link is followed and stays a link. A pipe, a character device and standard
// output ("-") are written directly; their reader must also check the exit code.
package outfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"theseus/internal/storage/pace"
)

// readerWait is how long a named pipe may be without a reader.
const readerWait = 10 * time.Second

// maxLinks bounds a chain of symbolic links, as the kernel does.
const maxLinks = 40

// File is an output in progress. The caller must call Close, after Commit if all went well.
type File struct {
	io.Writer
	// Part is the temporary file; "" if the output is written directly.
	Part string
	// Stdout means that the output is standard output, so messages must go elsewhere.
	Stdout bool

	file   *os.File // nil for standard output
	target string   // what Part becomes
	done   bool
}

// Direct reports whether Create would write to path directly, without making a file.
func Direct(path string, stdout io.Writer) bool {
	info, err := os.Stat(path)
	return path == "-" || err == nil && (isStdout(info, stdout) || info.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice) != 0)
}

// Create begins an output. A new file is readable only by its owner.
func Create(path string, stdout io.Writer) (*File, error) {
	info, err := os.Stat(path)
	switch {
	case path == "-", err == nil && isStdout(info, stdout):
		return &File{Writer: stdout, Stdout: true}, nil
	case err != nil || info.Mode().IsRegular():
		return createPart(path)
	case info.IsDir():
		return nil, fmt.Errorf("%s is a directory: give a file name", path)
	case info.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice) == 0:
		return nil, fmt.Errorf("%s is a socket or a block device: give a file or a pipe", path)
	}
	f, err := openDirect(path, readerWait)
	if err != nil {
		return nil, err
	}
	return &File{Writer: f, file: f}, nil
}

func isStdout(info fs.FileInfo, stdout io.Writer) bool {
	f, ok := stdout.(interface{ Stat() (fs.FileInfo, error) })
	if !ok {
		return false
	}
	own, err := f.Stat()
	return err == nil && os.SameFile(info, own)
}

// openDirect opens a pipe or a device. A blocking open would wait for a reader forever.
func openDirect(path string, wait time.Duration) (*os.File, error) {
	for end := time.Now().Add(wait); ; time.Sleep(20 * time.Millisecond) {
		f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if !errors.Is(err, syscall.ENXIO) {
			return f, err
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("nothing reads from %s after %s: start the reader first", path, wait)
		}
	}
}

func createPart(path string) (*File, error) {
	target, err := resolve(path)
	if err != nil {
		return nil, err
	}
	part := target + ".part"
	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, fmt.Errorf("could not open %s (%w)", part, err)
	}
	if err := own(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &File{Writer: pace.Writer(f), Part: part, file: f, target: target}, nil
}

// own locks and empties the temporary file. Two commands that shared it would mix their output.
func own(f *os.File) error {
	locked := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // other errors: the file system has no locks
	opened, err := f.Stat()
	if err != nil {
		return err
	}
	named, err := os.Lstat(f.Name())
	switch {
	case errors.Is(locked, syscall.EWOULDBLOCK), err != nil, !os.SameFile(opened, named):
		return fmt.Errorf("another command is writing %s: wait for it, or choose another name", f.Name())
	case !opened.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file: move it, or choose another name", f.Name())
	}
	return f.Truncate(0)
}

// resolve follows symbolic links to a name that need not exist yet. It does not clean the
// path, because ".." after a linked directory is not a textual matter.
func resolve(path string) (string, error) {
	for range maxLinks {
		to, err := os.Readlink(path)
		if err != nil {
			return path, nil // not a link; opening it reports any other trouble
		}
		if dir, _ := filepath.Split(path); !filepath.IsAbs(to) {
			to = dir + to
		}
		path = to
	}
	return "", fmt.Errorf("%s: %w", path, syscall.ELOOP)
}

// Commit makes a regular file durable and gives it its name.
func (f *File) Commit() error {
	if f.Part == "" {
		return nil
	}
	if err := f.file.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.Part, f.target); err != nil {
		return fmt.Errorf("could not rename %s to %s (%w)", f.Part, f.target, err)
	}
	f.done = true
	dir, _ := filepath.Split(f.target)
	d, err := os.Open(dir + ".")
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Close ends the output, and removes a regular file that was not committed.
func (f *File) Close() {
	if f.Part != "" && !f.done {
		_ = os.Remove(f.Part) // the next run reuses one that stays
	}
	if f.file != nil {
		_ = f.file.Close() // Commit has synced what matters
	}
}
