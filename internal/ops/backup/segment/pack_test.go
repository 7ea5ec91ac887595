package segment_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup/segment"
	"theseus/test/harness/archivetest"
)

// row is some segments that follow each other, the second of which says that nothing happened.
func row(t testing.TB) (all []*segment.Segment) {
	t.Helper()
	h := segment.Header{Cluster: "prod", ClusterID: 0xabc, Number: 4, First: 9, From: noon, Leases: map[hexid.ID]int64{0x1f: 60}}
	for i, events := range [][]*mvccpb.Event{{put(9, "a", "1"), del(9, "b")}, nil, {put(10, "a", "2"), put(11, "a", "3")}} {
		b := segment.NewBuilder(h)
		if err := b.Add(segment.Moment{Time: noon.Add(time.Duration(i+1) * time.Second), Events: events}); err != nil {
			t.Fatal(err)
		}
		file, sum, err := b.Encode()
		if err != nil {
			t.Fatal(err)
		}
		s, err := archivetest.Segment(file)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, s)
		h = segment.Header{Cluster: "prod", ClusterID: 0xabc, Number: s.Number + 1, Before: sum, First: s.Last + 1, From: s.Until, Tail: s.Tail}
	}
	return all
}

// TestPackGolden: what this release has packed comes out the same for ever.
func TestPackGolden(t *testing.T) {
	const golden = "testdata/pack-1"
	want := row(t)
	if os.Getenv("REWRITE") != "" {
		file, err := segment.Pack(want)
		if err == nil {
			err = os.WriteFile(golden, file, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	got, err := segment.Unpack(file)
	if err != nil || len(got) != len(want) {
		t.Fatalf("%d segments, %v", len(got), err)
	}
	for i, s := range got {
		if diff := cmp.Diff(changes(t, want[i]), changes(t, s)); diff != "" || cmp.Diff(want[i].Header, s.Header) != "" || s.Sum != want[i].Sum {
			t.Errorf("segment %d: %+v\n%s", i, s.Header, diff)
		}
	}
	if h, err := segment.ReadHeader(bytes.NewReader(file)); err != nil || h.Segments != 3 || h.First != 9 || h.Last != 11 || !h.Until.Equal(want[2].Until) {
		t.Errorf("header %+v, %v", h, err)
	}
	for i := range file {
		bad := bytes.Clone(file)
		bad[i] ^= 4
		if _, err := segment.Unpack(bad); err == nil {
			t.Fatalf("byte %d was changed, and nobody noticed", i)
		}
	}
}

func changes(t *testing.T, s *segment.Segment) (all []string) {
	t.Helper()
	if err := s.Each(func(c *segment.Change) error {
		all = append(all, fmt.Sprintf("%d.%d %s %v %x", c.Rev, c.Sub, c.Time, c.Delete, c.KV))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// TestPackRefuses what does not follow each other, and nothing at all.
func TestPackRefuses(t *testing.T) {
	all := row(t)
	for _, bad := range [][]*segment.Segment{nil, {all[0], all[2]}, {all[1], all[0]}, {all[0], all[0]}} {
		if _, err := segment.Pack(bad); err == nil {
			t.Errorf("%d segments were packed that do not follow each other", len(bad))
		}
	}
}

// FuzzUnpack packs each input with a header that fits the example: what passes follows each other.
func FuzzUnpack(f *testing.F) {
	file, err := segment.Pack(row(f))
	if err != nil {
		f.Fatal(err)
	}
	lines := bytes.SplitN(file[:len(file)-sha256.Size], []byte("\n"), 3)
	z, err := zstd.NewReader(nil)
	if err != nil {
		f.Fatal(err)
	}
	body, err := z.DecodeAll(lines[2], nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(body)
	pack, _ := zstd.NewWriter(nil)
	f.Fuzz(func(t *testing.T, b []byte) {
		file := fmt.Appendf(nil, "%s\n"+`{"number":4,"segments":3,"first":9,"last":11,"changes":4,"bytes":%d,"from":"2026-12-19T12:00:00Z","until":"2026-12-19T12:00:03Z"}`+"\n", lines[0], len(b))
		file = pack.EncodeAll(b, file)
		sum := sha256.Sum256(file)
		all, err := segment.Unpack(append(file, sum[:]...))
		for i, s := range all {
			if err != nil || len(s.Sum) != hex.EncodedLen(sha256.Size) || i > 0 && !s.GoesOn(all[i-1]) {
				t.Fatalf("%d: %+v, %v", i, s.Header, err)
			}
			_ = s.Each(func(*segment.Change) error { return nil })
		}
	})
}
