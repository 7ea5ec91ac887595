package cluster

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// EtcdArchives returns a directory with the release archives of some minor versions and their SHA256SUMS.
func EtcdArchives(t testing.TB, minors ...string) string {
	t.Helper()
	dir := t.TempDir()
	var programs []string
	for _, minor := range minors {
		programs = append(programs, Etcd(t, minor).Path)
	}
	if err := WriteEtcdArchives(t.Context(), dir, programs); err != nil {
		t.Fatal(err)
	}
	return dir
}

// WriteEtcdArchives packs each etcd and the tools beside it as a release archive in dir, and writes their SHA256SUMS.
func WriteEtcdArchives(ctx context.Context, dir string, programs []string) error {
	var sums []byte
	for _, etcd := range programs {
		out, err := exec.CommandContext(ctx, etcd, "--version").Output()
		if err != nil {
			return fmt.Errorf("read the version of %s: %w", etcd, err)
		}
		release := strings.Fields(string(out))[2] // etcd Version: 3.5.35
		folder := fmt.Sprintf("etcd-v%s-linux-%s", release, runtime.GOARCH)
		f, err := os.Create(filepath.Join(dir, folder+".tar.gz"))
		if err != nil {
			return err
		}
		sum := sha256.New()
		if err := errors.Join(packPrograms(io.MultiWriter(f, sum), filepath.Dir(etcd), folder), f.Close()); err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s.tar.gz\n", sum.Sum(nil), folder)
	}
	return os.WriteFile(filepath.Join(dir, "SHA256SUMS"), sums, 0o600)
}

func packPrograms(w io.Writer, dir, folder string) error {
	z, _ := gzip.NewWriterLevel(w, gzip.NoCompression) // the level is valid
	archive := tar.NewWriter(z)
	programs, err := filepath.Glob(filepath.Join(dir, "etcd*"))
	if err != nil {
		return err
	}
	for _, program := range programs {
		data, err := os.ReadFile(program)
		if err != nil {
			return err
		}
		header := &tar.Header{Name: folder + "/" + filepath.Base(program), Mode: 0o755, Size: int64(len(data))}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), z.Close())
}
