package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"sigs.k8s.io/yaml"
)

// The media types by which Helm recognizes a chart.
const (
	chartConfig  types.MediaType = "application/vnd.cncf.helm.config.v1+json"
	chartContent types.MediaType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

// chartArtifact returns the chart with the published image as its default. It goes below charts/, because
// Helm would otherwise look for it under the image's name and tag.
func chartArtifact(archive []byte, to prefix) (artifact, error) {
	archive, metadata, err := repack(archive, to)
	if err != nil {
		return artifact{}, fmt.Errorf("repack the chart: %w", err)
	}
	var chart struct{ Name, Version string }
	if err := json.Unmarshal(metadata, &chart); err != nil {
		return artifact{}, fmt.Errorf("read Chart.yaml: %w", err)
	}
	blobs := []v1.Layer{static.NewLayer(metadata, chartConfig), static.NewLayer(archive, chartContent)}
	config, configErr := partial.Descriptor(blobs[0])
	content, contentErr := partial.Descriptor(blobs[1])
	tag, tagErr := to.tag("charts/" + chart.Name + ":" + chart.Version)
	if err := errors.Join(configErr, contentErr, tagErr); err != nil {
		return artifact{}, err
	}
	manifest, err := json.Marshal(v1.Manifest{
		SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: *config, Layers: []v1.Descriptor{*content},
	})
	if err != nil {
		return artifact{}, err
	}
	digest, err := partial.Digest(ociManifest(manifest))
	return artifact{tag: tag, digest: digest, manifest: ociManifest(manifest), blobs: blobs}, err
}

// repack sets image.repository in a chart's archive. It also returns Chart.yaml as JSON.
func repack(archive []byte, to prefix) (repacked, metadata []byte, err error) {
	unzipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return nil, nil, err
	}
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	r, w := tar.NewReader(unzipped), tar.NewWriter(zipped)
	for header, err := r.Next(); !errors.Is(err, io.EOF); header, err = r.Next() {
		if err != nil {
			return nil, nil, err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, nil, err
		}
		switch header.Name {
		case "theseus/Chart.yaml":
			metadata, err = yaml.YAMLToJSON(data)
		case "theseus/values.yaml":
			data, err = setRepository(data, to)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", header.Name, err)
		}
		header.Size = int64(len(data))
		if err := w.WriteHeader(header); err != nil {
			return nil, nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, nil, err
		}
	}
	err = errors.Join(w.Close(), zipped.Close())
	return out.Bytes(), metadata, err
}

var repositoryValue = regexp.MustCompile(`(?m)^image:.*\n(?:  .*\n)*?  repository: (\S+)`)

// setRepository edits the text, so that `helm show values` keeps its comments.
func setRepository(values []byte, to prefix) ([]byte, error) {
	at := repositoryValue.FindSubmatchIndex(values)
	if at == nil {
		return nil, errors.New("image.repository is missing")
	}
	return fmt.Appendf(nil, "%s%q%s", values[:at[2]], to+imageName, values[at[3]:]), nil
}

// ociManifest is an encoded manifest that the registry client can push.
type ociManifest []byte

func (m ociManifest) RawManifest() ([]byte, error)      { return m, nil }
func (ociManifest) MediaType() (types.MediaType, error) { return types.OCIManifestSchema1, nil }
