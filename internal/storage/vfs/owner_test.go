package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
)

func TestRootLeavesFilesToTheirOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "only root can change an owner")
	}
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "f")
	file, key := filepath.Join(dir, "inventory"), filepath.Join(dir, "a/b/key")
	if err := errors.Join(
		os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o666), os.Chown(file, 900, 900),
		WriteFileAtomic(OS, file, nil, 0o666),
		Beside(file).MkdirAll(filepath.Dir(key), 0o700),
		WriteFileAtomic(Beside(file), key, nil, 0o600), WriteFileAtomic(Beside(file), outside, nil, 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{file: 900, key: 900, dir + "/a": 900, dir: 0, outside: 0} {
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if uid, gid := ownerOf(info); uid != want || gid != want || (name == file && info.Mode() != 0o666) {
			t.Errorf("%s is %d:%d %v, want the owner %d", name, uid, gid, info.Mode(), want)
		}
	}
}
