package container

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/client"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

// TestExtract takes a program out of an image, behind a link, and leaves no container.
func TestExtract(t *testing.T) {
	e := hosttest.NewEngine(t)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(t, w.WriteHeader(&tar.Header{Name: "opt/theseus", Mode: 0o755, Size: 4}))
	_, err := io.WriteString(w, "prog")
	must(t, err)
	must(t, w.WriteHeader(&tar.Header{Name: "usr/bin/etcd", Typeflag: tar.TypeSymlink, Linkname: "../../opt/theseus"}))
	must(t, w.Close())
	ref := e.Name + ":linked"
	r, err := e.API.ImageImport(t.Context(), client.ImageImportSource{Source: &b, SourceName: "-"}, ref, client.ImageImportOptions{Changes: []string{`CMD ["etcd"]`}})
	must(t, err)
	_, err = io.Copy(io.Discard, r)
	must(t, err)
	e.Images = append(e.Images, ref)
	dir := t.TempDir()
	file, err := Extract(t.Context(), executor.Spec{}, ref, dir)
	must(t, err)
	if text, err := os.ReadFile(file); err != nil || string(text) != "prog" || file != filepath.Join(dir, "etcd") {
		t.Errorf("%s: %q, %v", file, text, err)
	}
	img, err := e.API.ImageInspect(t.Context(), ref)
	must(t, err)
	left, err := e.API.ContainerList(t.Context(), client.ContainerListOptions{All: true})
	must(t, err)
	for _, c := range left.Items {
		if c.ImageID == img.ID {
			t.Errorf("%s is left", c.ID)
		}
	}
	if _, err := Extract(t.Context(), executor.Spec{}, e.Name+":none", dir); err == nil {
		t.Error("an image that is not there had a program")
	}
}
