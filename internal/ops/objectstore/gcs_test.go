package objectstore_test

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"strings"
	"testing"

	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
)

func TestGCS(t *testing.T) {
	cluster.GCS(t)
	testStore(t, "gs://etcd")
	testStore(t, "gs://etcd/a/prefix")
	ctx := t.Context()
	if _, err := openURL(t, "gs://other").List(ctx, ""); err == nil || !strings.Contains(err.Error(), "bucket other does not exist") {
		t.Errorf("a bucket that is not there: %v", err)
	}
	s, image := openURL(t, "gs://etcd"), make([]byte, 50<<20+7) // in parts
	_, _ = rand.NewChaCha8([32]byte{1}).Read(image)
	for i, want := range []error{nil, fs.ErrExist} {
		if err := s.Create(ctx, "image.db", bytes.NewReader(image)); !errors.Is(err, want) {
			t.Errorf("creation %d: %v, want %v", i, err, want)
		}
	}
	if got, err := objectstore.ReadAll(ctx, s, "image.db", 1<<30); err != nil || !bytes.Equal(got, image) {
		t.Errorf("it came back as %d bytes, %v", len(got), err)
	}
}
