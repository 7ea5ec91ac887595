// Command image builds the container image without a base image, an engine or a registry.
// The same input gives the same bytes, and `docker load` reads the result.
//
//	image -out theseus.tar -tag theseus:0.10.0 -arch amd64 -time 1700000000 binary
//
// The image holds /usr/local/bin/theseus, the links etcd, etcdctl and etcdutl, and CA
// certificates. It has no shell. Its paths and working directory are those of etcd's image, and
// it sets no ETCD_* variable: see package theseus/internal/ops/host/image for the defaults of
// "theseus serve". Further links serve the paths that Bitnami's chart expects: see package
// theseus/internal/ops/commands/pod.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

func main() {
	out := flag.String("out", "theseus.tar", "the file to write")
	tag := flag.String("tag", "theseus:latest", "name and tag of the image, or several with commas")
	arch := flag.String("arch", "amd64", "architecture of the binary, as Go names it")
	version := flag.String("version", "", "version for the image's labels")
	unix := flag.Int64("time", 0, "creation time, seconds since 1970")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: image [flags] BINARY")
		os.Exit(2)
	}
	img, err := build(flag.Arg(0), *arch, *version, time.Unix(*unix, 0).UTC())
	if err == nil {
		err = write(*out, strings.Split(*tag, ","), img)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func build(binary, arch, version string, at time.Time) (v1.Image, error) {
	files, err := layer(binary, at)
	if err != nil {
		return nil, err
	}
	content, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil })
	if err != nil {
		return nil, err
	}
	img, err := mutate.AppendLayers(empty.Image, content)
	if err != nil {
		return nil, err
	}
	return mutate.ConfigFile(img, &v1.ConfigFile{
		Architecture: arch, OS: "linux", Created: v1.Time{Time: at},
		Config: v1.Config{
			Entrypoint:   []string{"/usr/local/bin/theseus"},
			Cmd:          []string{"serve"},
			Env:          []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "THESEUS_IMAGE=1"},
			WorkingDir:   "/var/lib/etcd/",
			ExposedPorts: map[string]struct{}{"2379/tcp": {}, "2380/tcp": {}},
			Volumes:      map[string]struct{}{"/var/lib/theseus": {}},
			StopSignal:   "SIGTERM",
			Labels: map[string]string{
				"org.opencontainers.image.title":    "theseus",
				"org.opencontainers.image.version":  version,
				"org.opencontainers.image.licenses": "Apache-2.0",
			},
		},
		RootFS: rootFS(content),
	})
}

func rootFS(l v1.Layer) v1.RootFS {
	id, err := l.DiffID()
	if err != nil {
		return v1.RootFS{Type: "layers"}
	}
	return v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{id}}
}

// layer is the file system of the image as a tar file.
func layer(binary string, at time.Time) ([]byte, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for _, dir := range []struct {
		name string
		mode int64
	}{
		{"etc/", 0o755}, {"etc/ssl/", 0o755}, {"etc/ssl/certs/", 0o755}, {"tmp/", 0o1777}, {"usr/", 0o755}, {"usr/local/", 0o755}, {"usr/local/bin/", 0o755},
		{"var/", 0o755}, {"var/etcd/", 0o755}, {"var/lib/", 0o755}, {"var/lib/etcd/", 0o755}, {"var/lib/theseus/", 0o700},
	} {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir.name, Mode: dir.mode, ModTime: at}); err != nil {
			return nil, err
		}
	}
	for _, file := range []struct {
		name string
		mode int64
		data []byte
	}{{"etc/ssl/certs/ca-certificates.crt", 0o644, roots()}, {"usr/local/bin/theseus", 0o755, program}} {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: file.name, Mode: file.mode, Size: int64(len(file.data)), ModTime: at}); err != nil {
			return nil, err
		}
		if _, err := w.Write(file.data); err != nil {
			return nil, err
		}
	}
	for _, link := range []string{"etcd", "etcdctl", "etcdutl"} {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "usr/local/bin/" + link, Linkname: "theseus", Mode: 0o777, ModTime: at}); err != nil {
			return nil, err
		}
	}
	if err := addChartPaths(w, at); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return buf.Bytes(), nil
}

// addChartPaths adds the volume of Bitnami's chart, which its user 1001 owns, and links to the program
// at the paths that the chart runs.
func addChartPaths(w *tar.Writer, at time.Time) error {
	const scripts, bin = "opt/bitnami/scripts/etcd/", "opt/bitnami/etcd/bin/"
	var all []tar.Header
	for _, dir := range []string{
		"bitnami/", "opt/", "opt/bitnami/", "opt/bitnami/etcd/", bin, "opt/bitnami/etcd/conf/",
		"opt/bitnami/scripts/", scripts,
	} {
		all = append(all, tar.Header{Typeflag: tar.TypeDir, Name: dir, Mode: 0o755})
	}
	all = append(all, tar.Header{Typeflag: tar.TypeDir, Name: "bitnami/etcd/", Mode: 0o775, Uid: 1001})
	for _, link := range []string{
		bin + "etcd", bin + "etcdctl", bin + "etcdutl", scripts + "entrypoint.sh", scripts + "healthcheck.sh",
		scripts + "prestop.sh", scripts + "preupgrade.sh", scripts + "run.sh", scripts + "snapshot.sh",
	} {
		all = append(all, tar.Header{Typeflag: tar.TypeSymlink, Name: link, Linkname: "/usr/local/bin/theseus", Mode: 0o777})
	}
	for _, h := range all {
		h.ModTime = at
		if err := w.WriteHeader(&h); err != nil {
			return err
		}
	}
	return nil
}

// roots returns Mozilla's CA certificates in PEM form, from the module that go.mod pins. Roots
// that Mozilla trusts only up to a date are left out, because PEM cannot express that limit.
func roots() []byte {
	all := []byte("# CA certificates of Mozilla's NSS trust store (MPL-2.0), from golang.org/x/crypto/x509roots.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}

// write saves the image under its names. The library would list several names in random order, so it
// gets only the first, and the manifest is completed here.
func write(path string, tags []string, img v1.Image) error {
	var first name.Tag
	for _, tag := range slices.Backward(tags) {
		var err error
		if first, err = name.NewTag(tag); err != nil {
			return err
		}
	}
	var single, all bytes.Buffer
	if err := tarball.Write(first, img, &single); err != nil {
		return err
	}
	r, w := tar.NewReader(&single), tar.NewWriter(&all)
	for h, err := r.Next(); err != io.EOF; h, err = r.Next() {
		if err != nil {
			return err
		}
		if err := copyEntry(w, h, r, tags[1:]); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(path, all.Bytes(), 0o666)
}

// copyEntry copies one file of an image archive. It adds the tags to the manifest.
func copyEntry(w *tar.Writer, h *tar.Header, r io.Reader, tags []string) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if h.Name == "manifest.json" {
		var m tarball.Manifest
		if err := json.Unmarshal(data, &m); err != nil {
			return err
		}
		m[0].RepoTags = append(m[0].RepoTags, tags...)
		if data, err = json.Marshal(m); err != nil {
			return err
		}
	}
	h.Size = int64(len(data))
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}
