package volume

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"theseus/test/harness/short"
)

var (
	before = map[string]string{
		"d/member/snap/db": "old", "d/member/wal/0.wal": "0", "d/" + birthFile: "inside", "d.birth": "beside",
	}
	after = map[string]string{
		"d/member/snap/db": "new", "d/member/wal/0.wal": "", "d/.theseus-aside-L/member/snap/db": "old",
		"d/.theseus-aside-L/member/wal/0.wal": "0", "d/.theseus-aside-L/" + birthFile: "inside",
		"d/.theseus-aside-L/birth": "beside", "d/.theseus-aside-L/.moved": "", "d/.theseus-aside-L/.activated": "",
	}
	errKilled = errors.New("killed")
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run does the operations below root, and is killed before their nth change unless n is 0.
func run(t *testing.T, root string, n int, ops ...Op) error {
	t.Helper()
	d := dir{Request: Request{Path: root + "/d", Label: "L", Records: []string{root + "/d.birth"}}}
	d.beforeChange = func() error {
		if n--; n == 0 {
			return errKilled
		}
		return nil
	}
	for _, op := range ops {
		listing, err := d.list()
		must(t, err)
		upload := bytes.NewBufferString("3\nnew")
		w := tar.NewWriter(upload)
		must(t, w.WriteHeader(&tar.Header{Name: "member/wal/0.wal"}))
		must(t, errors.Join(w.WriteHeader(&tar.Header{Name: "complete"}), w.Close()))
		d.Op, d.Examined = op, fmt.Sprintf("%x", sha256.Sum256([]byte(listing)))
		if _, err := d.do(upload); err != nil {
			return err
		}
	}
	return nil
}

// TestKilledAnywhere ends a swap or its reversal before each change, and then finishes or reverts it.
func TestKilledAnywhere(t *testing.T) {
	short.SkipSlow(t)
	swap := []Op{Stage, Activate}
	for _, c := range []struct {
		first, then []Op
		want        map[string]string
	}{{swap, swap, after}, {append(swap, Revert), []Op{Revert}, before}} {
		for n, killed := 1, true; killed; n++ {
			root := t.TempDir()
			for name, text := range before {
				must(t, os.MkdirAll(filepath.Dir(root+"/"+name), 0o700))
				must(t, os.WriteFile(root+"/"+name, []byte(text), 0o600))
			}
			err := run(t, root, n, c.first...)
			if killed = errors.Is(err, errKilled); !killed && (err != nil || n < 10) {
				t.Fatalf("%v, change %d: %v", c.first, n, err)
			}
			must(t, run(t, root, 0, c.then...))
			got := map[string]string{}
			must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
				if err != nil || e.IsDir() {
					return err
				}
				text, err := os.ReadFile(root + "/" + name)
				got[name] = string(text)
				return err
			}))
			if !maps.Equal(got, c.want) {
				t.Fatalf("%v, killed before change %d, then %v: %v", c.first, n, c.then, got)
			}
		}
	}
}
