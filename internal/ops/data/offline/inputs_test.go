package offline_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"

	"theseus/internal/ops/data/offline"
	"theseus/test/harness/cluster"
)

func succeeds(t *testing.T, stdin []byte, args ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	if code := offline.Main(args, bytes.NewReader(stdin), &out, &errs); code != 0 {
		t.Fatalf("%v: exit code %d\n%s", args, code, &errs)
	}
	return out.String()
}

func compress(t *testing.T, format string, data []byte) []byte {
	var b bytes.Buffer
	var w io.Writer
	var c io.Closer
	switch format {
	case "gzip":
		g := gzip.NewWriter(&b)
		w, c = g, g
	case "zstd":
		z := must[*zstd.Encoder](t)(zstd.NewWriter(&b))
		w, c = z, z
	default:
		z := zip.NewWriter(&b)
		w, c = must[io.Writer](t)(z.Create("etcd-snapshot")), z
	}
	_, err := w.Write(data)
	if err := errors.Join(err, c.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestCompressedSnapshots(t *testing.T) {
	t.Parallel()
	plain := snapshot(t, "3.5", history(t))
	data := must[[]byte](t)(os.ReadFile(plain))
	hash := succeeds(t, nil, "hashkv", plain)
	for _, format := range []string{"gzip", "zstd", "zip"} {
		dir := t.TempDir()
		file, packed := filepath.Join(dir, "snapshot"), compress(t, format, data)
		if err := os.WriteFile(file, packed, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := succeeds(t, nil, "snapshot", "status", file); got != succeeds(t, nil, "snapshot", "status", plain) {
			t.Errorf("%s: the status differs: %s", format, got)
		}
		succeeds(t, nil, "snapshot", "restore", file, "--data-dir", dir+"/file")
		same := []string{file, dir + "/file/member/snap/db"}
		if format != "zip" {
			succeeds(t, packed, "snapshot", "restore", "-", "--data-dir", dir+"/pipe")
			same = append(same, dir+"/pipe/member/snap/db")
		}
		for _, path := range same {
			if got := succeeds(t, nil, "hashkv", path); got != hash {
				t.Errorf("%s: %s has the hash %s, want %s", format, path, got, hash)
			}
		}

		var errs bytes.Buffer
		args := []string{"snapshot", "restore", file, "--data-dir", dir + "/large", "--max-expanded-bytes", "4096"}
		code := offline.Main(args, nil, io.Discard, &errs)
		left := must[[]string](t)(filepath.Glob(dir + "/large*"))
		if code != 1 || len(left) > 0 || !strings.Contains(errs.String(), "exceeds the limit") {
			t.Errorf("%s above the limit: exit code %d, left %v\n%s", format, code, left, &errs)
		}
	}
}

func TestRootKeepsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "needs root")
	}
	t.Parallel()
	const user, group = 4242, 4343
	top := t.TempDir()
	data := filepath.Join(top, "data")
	if err := errors.Join(os.Mkdir(data, 0o700), os.Chown(data, user, group)); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"snapshot", "restore", snapshot(t, "3.5", history(t)), "--wal-dir", top + "/fast/wal"},
		{"defrag"},
		{"migrate", "--target-version", "3.6", "--force"},
	} {
		succeeds(t, nil, append(args, "--data-dir", data)...)
		err := filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
			if err != nil || path == top {
				return err
			}
			if st := info.Sys().(*syscall.Stat_t); st.Uid != user || st.Gid != group {
				t.Errorf("after %s, %s belongs to %d:%d", args[0], path, st.Uid, st.Gid)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestBackupCommand(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), snapshot(t, "3.5", history(t))
	succeeds(t, nil, "snapshot", "restore", file, "--data-dir", dir+"/old")
	succeeds(t, nil, "backup", "--data-dir", dir+"/old", "--backup-dir", dir+"/new")
	succeeds(t, nil, "verify", "--data-dir", dir+"/new")
	if got := succeeds(t, nil, "hashkv", dir+"/new/member/snap/db"); got != succeeds(t, nil, "hashkv", file) {
		t.Errorf("the copy has the hash %s", got)
	}
}
