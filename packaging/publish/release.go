package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// imageName is the repository of the image's first name, which the chart uses.
const imageName = "theseus"

// readRelease returns what is to be pushed. The chart is last, so that it never names a missing image.
func readRelease(dir string, to prefix) ([]artifact, error) {
	images, err := readVerified(dir, ".image.tar")
	if err != nil {
		return nil, err
	}
	charts, err := readVerified(dir, ".tgz")
	if err != nil {
		return nil, err
	}
	if len(images) == 0 || len(charts) != 1 {
		return nil, errors.New("SHA256SUMS must list one chart and at least one image")
	}
	all, err := imageArtifacts(images, to)
	if err != nil {
		return nil, err
	}
	chart, err := chartArtifact(charts[0], to)
	return append(all, chart), err
}

// readVerified returns the contents of the files in SHA256SUMS whose names end with suffix.
func readVerified(dir, suffix string) (files [][]byte, err error) {
	sums, err := os.ReadFile(filepath.Join(dir, "SHA256SUMS"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(sums)) {
		sum, file, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if !strings.HasSuffix(file, suffix) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return nil, err
		}
		if fmt.Sprintf("%x", sha256.Sum256(data)) != sum {
			return nil, fmt.Errorf("%s does not match SHA256SUMS", file)
		}
		files = append(files, data)
	}
	return files, nil
}

// imageArtifacts joins the images of all architectures in one index, and returns it under each of their names.
func imageArtifacts(files [][]byte, to prefix) (all []artifact, err error) {
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for _, file := range files {
		image, err := tarball.Image(opener(file), nil)
		if err != nil {
			return nil, err
		}
		config, err := image.ConfigFile()
		if err != nil {
			return nil, err
		}
		entry := mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}}
		index = mutate.AppendManifests(index, entry)
	}
	digest, err := index.Digest()
	if err != nil {
		return nil, err
	}
	contents, err := tarball.LoadManifest(opener(files[0]))
	if err != nil {
		return nil, err
	}
	for _, local := range contents[0].RepoTags {
		tag, err := to.tag(local)
		if err != nil {
			return nil, err
		}
		all = append(all, artifact{tag: tag, digest: digest, manifest: index})
	}
	return all, nil
}

func opener(data []byte) tarball.Opener {
	return func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
}
