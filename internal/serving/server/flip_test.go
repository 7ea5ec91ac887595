package server

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/internal/storage/backend"
	"theseus/test/harness/tier"
)

// TestFlipIsFenced: a flipped bit among the values is found when the file is opened. The
// member starts fenced, never answers from it, and repairs itself. Killed before that is
// done it is fenced again, though it has written to the file.
func TestFlipIsFenced(t *testing.T) {
	c := newCluster(t, 3, checking)
	for i := range 50 {
		c.leader().put(fmt.Sprintf("k%02d", i), fmt.Sprintf("value-of-%02d-is-right", i)+strings.Repeat("-", 100))
	}
	c.agree()
	bad := c.follower()
	bad.restarted(func() { bad.flipValue("value-of-07-is-right") })
	if bad.fence.Why() == nil && bad.measured("theseus_server_repairs_total") == 0 {
		t.Fatal("it serves from a damaged file")
	}
	c.eventually("the repair", func() bool { return bad.measured("theseus_server_repairs_total") >= 1 && bad.fence.Why() == nil })
	if got := bad.get("k07"); !strings.HasPrefix(got, "value-of-07-is-right") {
		t.Errorf("after the repair k07 = %q", got)
	}
	c.agree()
	bad.restarted(func() {})
	if bad.fence.Why() != nil {
		t.Error("fenced again after the repair")
	}
}

// TestFlipAloneIsRefused: nobody is there to be repaired from.
func TestFlipAloneIsRefused(t *testing.T) {
	c := newCluster(t, 1, nil)
	m := c.members[0]
	for i := range 50 {
		m.put(fmt.Sprintf("k%02d", i), fmt.Sprintf("value-of-%02d-is-right", i)+strings.Repeat("-", 100))
	}
	c.eventually("the members in the database, which tell that it is alone", func() bool {
		_, ok := m.forVersions().StorageVersion()
		return ok
	})
	m.stop()
	m.flipValue("value-of-07-is-right")
	for range 2 { // and looking did not change that
		var damage *backend.DamageError
		if err := m.tryStart(); !errors.As(err, &damage) {
			t.Fatalf("it starts: %v", err)
		}
	}
}

// TestFlipAnywhere flips one bit at a time in the directory of a member that is alone,
// database, checksums, log and snapshots by their size: what is found is refused or
// told and mended, and whatever starts answers with every value that was acknowledged.
func TestFlipAnywhere(t *testing.T) {
	tier.Need(t, tier.Long)
	const flips = 100
	c := newCluster(t, 1, func(_ int, o *Options) { o.SnapshotCount, o.CatchUpEntries = 60, 10 })
	m := c.members[0]
	want := map[string]string{}
	for i := range 150 {
		k, v := fmt.Sprintf("k%03d", i%120), fmt.Sprintf("value-%03d-%s", i, strings.Repeat("x", 200))
		m.put(k, v)
		want[k] = v
	}
	m.stop()
	whole := m.o.DataDir
	// tells reports whether the member said what it met and mended.
	tells := func(log *observer.ObservedLogs) bool {
		return log.FilterMessageSnippet("checksums").Len() > 0 || log.FilterMessageSnippet("meta page").Len() > 0 ||
			log.FilterMessageSnippet("repaired the end of the log").Len() > 0 || log.FilterMessageSnippet("snapshot file").Len() > 0
	}
	files := filesOf(t, whole)
	rng := rand.New(rand.NewPCG(19, 1))
	found, harmless := map[string]int{}, 0
	for n := 0; n < flips; {
		m.o.DataDir = filepath.Join(t.TempDir(), "flipped")
		f := files[rng.IntN(len(files))]
		at, bit := rng.IntN(len(f.data)), byte(1)<<rng.IntN(8)
		f.data[at] ^= bit
		for _, f := range files {
			f.write(t, m.o.DataDir)
		}
		f.data[at] ^= bit
		core, told := observer.New(zap.InfoLevel)
		m.o.Logger = zap.New(core)
		err := m.tryStart()
		switch {
		case err != nil:
			n++
			found[kind(f.name)]++
		default:
			for k, v := range want {
				if got := m.get(k); got != v {
					t.Fatalf("a flip at %d of %s: %s is answered with %q", at, f.name, k, got)
				}
			}
			if tells(told) {
				n++
				found[kind(f.name)]++
			} else {
				harmless++
			}
			m.stop()
		}
		must(t, os.RemoveAll(m.o.DataDir))
	}
	for _, k := range []string{"db", ".sums", ".wal", ".snap"} {
		if found[k] == 0 {
			t.Errorf("no flip in a %s file was found", k)
		}
	}
	t.Logf("%d flips found, by kind of file %v; %d more were in what nothing reads", flips, found, harmless)
}

func kind(name string) string {
	if ext := filepath.Ext(name); ext != "" {
		return ext
	}
	return filepath.Base(name)
}

// dataFile is a file without the zeroes at its end.
type dataFile struct {
	name string
	data []byte
	size int64
}

func (f dataFile) write(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, f.name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, f.data, 0o600))
	must(t, os.Truncate(path, f.size))
}

// filesOf reads a data directory. Of the snapshots only the newest comes, since nothing
// reads the others, and the database three times, since it is what has no checksum of its own.
func filesOf(t *testing.T, dir string) (all []dataFile) {
	t.Helper()
	var shot dataFile
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		f := dataFile{name, bytes.TrimRight(data, "\x00"), int64(len(data))}
		switch {
		case len(f.data) == 0:
		case filepath.Ext(name) == ".snap":
			shot = f
		case e.Name() == "db":
			all = append(all, f, f, f)
		default:
			all = append(all, f)
		}
		return err
	}))
	return append(all, shot)
}
