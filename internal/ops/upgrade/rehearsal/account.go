package rehearsal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"theseus/internal/ops/host/executor/process/profile"
)

// account is the user and group ID with which root runs the copies. The zero account stands for the tool's own user.
//
// It owns only the data directories, which makes the process executor start the copies as it. The directory above them
// stays root's, because root acts on the inventory and the journal in there.
type account int

// Neither distributions nor systemd assign these IDs, and containers usually map them.
const firstAccount, accounts = 60706, 478

// pickAccount returns an ID that no user, group or process has, if this is root. Services share the user nobody, and
// could read the copy.
func pickAccount() account {
	if os.Geteuid() != 0 {
		return 0
	}
	running := map[int]bool{}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		if info, err := os.Stat(dir); err == nil {
			running[profile.OwnerOf(info).UID] = true
		}
	}
	for _, n := range rand.Perm(accounts) {
		id := firstAccount + n
		_, noUser := user.LookupId(strconv.Itoa(id))
		_, noGroup := user.LookupGroupId(strconv.Itoa(id))
		if noUser != nil && noGroup != nil && !running[id] {
			return account(id)
		}
	}
	return 0
}

func (a account) uid() int {
	if a == 0 {
		return os.Geteuid()
	}
	return int(a)
}

// reads reports whether a may open a file or directory.
func (a account) reads(name string) bool {
	f, err := profile.User{UID: int(a), GID: int(a)}.Open(name, os.O_RDONLY)
	return err == nil && f.Close() == nil
}

// runs reports whether a may execute a program that the tool's user may.
func (a account) runs(file string) bool {
	info, err := os.Stat(file)
	return a == 0 || err == nil && info.Mode()&0o001 != 0 && a.reads(file)
}

// share lets a read a file or directory of root's.
func (a account) share(name string) error {
	if a == 0 {
		return nil
	}
	info, err := os.Stat(name)
	if err == nil {
		err = os.Chown(name, 0, int(a))
	}
	if err == nil {
		err = os.Chmod(name, info.Mode()|info.Mode()&0o500>>3)
	}
	if err != nil {
		return fmt.Errorf("prepare the copy for an unprivileged user: %w", err)
	}
	return nil
}

// give hands a directory of root's over to a, and creates it if it is missing. The top goes last, so that a cannot
// put a link in the way.
func (a account) give(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil || a == 0 {
		return err
	}
	var names []string
	err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		names = append(names, name)
		return err
	})
	for _, name := range slices.Backward(names) {
		err = errors.Join(err, os.Lchown(name, int(a), int(a)))
	}
	return err
}

// lend returns a name under which a can read a file. That may be a copy, which is then called spare.
func (a account) lend(file, spare string) (string, error) {
	if a == 0 || a.reads(file) {
		return file, nil
	}
	in, err := profile.User{}.OpenFor(file, os.O_RDONLY) // the member's user may have put a link there
	if err != nil {
		return "", err
	}
	defer func() { _ = in.Close() }()
	const maxPEMBytes = 16 << 20
	return spare, errors.Join(writeNew(spare, io.LimitReader(in, maxPEMBytes)), a.share(spare))
}

// admit gives the account the copies' data, and lets it read their certificates and configuration files.
func (s *scratch) admit() error {
	entries, err := os.ReadDir(s.dir)
	for _, entry := range entries {
		if name := filepath.Join(s.dir, entry.Name()); slices.Contains([]string{".pem", ".yaml"}, filepath.Ext(name)) && name != s.file() {
			err = errors.Join(err, s.account.share(name))
		}
	}
	for _, m := range s.members {
		err = errors.Join(err, s.account.give(s.dataDir(m)))
	}
	return err
}
