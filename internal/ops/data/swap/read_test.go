package swap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/survey"
)

// withFiles is a member whose files arrive as a function leaves them.
type withFiles struct {
	executor.Executor
	fetch func(to string) error
}

func (withFiles) Definition(context.Context) (executor.Definition, error) {
	return executor.Definition{Args: []string{"--data-dir", "/data"},
		HostPath: func(_ context.Context, name string) (string, error) { return name, nil },
		ReadFile: func(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist }}, nil
}

func (x withFiles) OpenData(context.Context) (hostdata.Dir, error) { return files{fetch: x.fetch}, nil }

type files struct {
	hostdata.Dir
	fetch func(to string) error
}

func (f files) Fetch(_ context.Context, to string) error { return f.fetch(to) }
func (files) Close() error                               { return nil }

func TestReadBlamesOnlyTheFiles(t *testing.T) {
	for name, c := range map[string]struct {
		fetch        func(to string) error
		fault, fails bool
	}{
		"no log":            {fetch: func(to string) error { return os.MkdirAll(filepath.Join(to, "member", "wal"), 0o700) }, fault: true},
		"no data":           {fetch: func(string) error { return hostdata.ErrNoData }},
		"a lost connection": {fetch: func(string) error { return errors.New("connection reset") }, fails: true},
		"a local failure":   {fetch: func(to string) error { return os.Symlink(to, to) }, fails: true},
	} {
		work := t.TempDir()
		hosts := survey.Opened(&inventory.Inventory{}, map[string]executor.Executor{"m1": withFiles{fetch: c.fetch}})
		read := Copy{Host: survey.Host{Name: "m1", Usage: hostdata.Usage{Exists: true}}, Dir: CopyDir(work, 0)}
		if err := Read(t.Context(), hosts, work, nil, &read); (err != nil) != c.fails || (read.Fault != nil) != c.fault {
			t.Errorf("%s: got the error %v and the fault %v", name, err, read.Fault)
		}
	}
}

func TestMembersOnOneFileSystemShareItsRoom(t *testing.T) {
	for fileSystems, fits := range map[[2]string]bool{{"a", "b"}: true, {"a", "a"}: false} {
		var hosts []survey.Host
		for i, name := range fileSystems {
			place := hostdata.Place{FileSystem: name, Free: 3 * rebuild.SpareBytes, FreeKnown: true}
			hosts = append(hosts, survey.Host{Name: fmt.Sprint("m", i), Usage: hostdata.Usage{Place: place, WAL: place}})
		}
		if err := CheckHostRoom(hosts, func(survey.Host) int64 { return rebuild.SpareBytes }); (err == nil) != fits {
			t.Errorf("on %s: got %v", fileSystems, err)
		}
	}
}
