package segment_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup/segment"
	"theseus/test/harness/archivetest"
)

var noon = time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC)

func put(rev int64, key, value string) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: rev, ModRevision: rev, Version: 1}}
}

func del(rev int64, key string) *mvccpb.Event {
	return &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: rev}}
}

// example has a transaction of two, a moment that was missed, and a lease.
func example(t testing.TB) []byte {
	t.Helper()
	b := segment.NewBuilder(segment.Header{Cluster: "prod", ClusterID: 0xabc, Number: 7, Before: strings.Repeat("0a", 32), First: 41, From: noon,
		Leases: map[hexid.ID]int64{0x1f: 60}})
	for _, m := range []segment.Moment{
		{Time: noon.Add(time.Second), Events: []*mvccpb.Event{put(41, "a", "1"), put(42, "b", "2"), del(42, "a")}},
		{Time: noon.Add(3 * time.Second), Late: true, Events: []*mvccpb.Event{put(43, "c", "3")}},
		{Time: noon.Add(9 * time.Second)},
	} {
		if err := b.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	file, _, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// TestGolden: a file of this release is read the same for ever.
func TestGolden(t *testing.T) {
	const golden = "testdata/segment-1"
	if os.Getenv("REWRITE") != "" {
		if err := os.WriteFile(golden, example(t), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	s, err := archivetest.Segment(file)
	if err != nil {
		t.Fatal(err)
	}
	if h, err := segment.ReadHeader(bytes.NewReader(file)); err != nil || cmp.Diff(h, s.Header) != "" {
		t.Errorf("the header alone: %+v %v", h, err)
	}
	if s.First != 41 || s.Last != 43 || s.Changes != 4 || !s.Until.Equal(noon.Add(9*time.Second)) || s.Leases[0x1f] != 60 ||
		s.Tail != segment.Digest([]*mvccpb.Event{put(43, "c", "3")}) {
		t.Errorf("header is %+v", s.Header)
	}
	type change struct {
		Rev, Sub, After int64 // seconds after noon
		Late, Delete    bool
		Key, Value      string
	}
	var all []change
	err = s.Each(func(c *segment.Change) error {
		kv := new(mvccpb.KeyValue)
		err := proto.Unmarshal(c.KV, kv)
		all = append(all, change{c.Rev, c.Sub, int64(c.Time.Sub(noon).Seconds()), c.Late, c.Delete, string(c.Key), string(kv.Value)})
		return err
	})
	want := []change{{41, 0, 1, false, false, "a", "1"}, {42, 0, 1, false, false, "b", "2"}, {42, 1, 1, false, true, "a", ""}, {43, 0, 3, true, false, "c", "3"}}
	if diff := cmp.Diff(want, all); diff != "" || err != nil {
		t.Error(err, diff)
	}
}

// TestBuilderRefuses what does not go on where it is, and keeps what it has.
func TestBuilderRefuses(t *testing.T) {
	b := segment.NewBuilder(segment.Header{Number: 1, First: 10, From: noon})
	if err := b.Add(segment.Moment{Time: noon, Events: []*mvccpb.Event{put(10, "a", ""), put(11, "a", "")}}); err != nil {
		t.Fatal(err)
	}
	for name, events := range map[string][]*mvccpb.Event{
		"a hole": {put(13, "a", "")}, "twice": {put(11, "b", "")}, "a hole within": {put(12, "a", ""), put(14, "a", "")},
		"backwards": {put(12, "a", ""), put(11, "a", "")}, "nothing in it": {{}},
	} {
		if err := b.Add(segment.Moment{Time: noon, Events: events}); !errors.Is(err, segment.ErrHole) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := b.Add(segment.Moment{Time: noon.Add(-time.Hour)}); err != nil || b.Header().Last != 11 || !b.Header().Until.Equal(noon) {
		t.Errorf("%v %+v", err, b.Header())
	}
}

// TestDecodeRefuses changes each byte in turn, and cuts at each place.
func TestDecodeRefuses(t *testing.T) {
	file := example(t)
	for i := range file {
		bad := bytes.Clone(file)
		bad[i] ^= 4
		if _, err := segment.Unpack(bad); err == nil {
			t.Fatalf("byte %d was changed, and nobody noticed", i)
		}
		if _, err := segment.Unpack(file[:i]); err == nil {
			t.Fatalf("cut off after %d bytes, and nobody noticed", i)
		}
	}
}

// FuzzDecode gives each input the checksum that it needs to be looked at: nothing makes it
// panic or take memory beyond its size.
func FuzzDecode(f *testing.F) {
	file := example(f)
	f.Add(file[:len(file)-sha256.Size])
	f.Fuzz(func(_ *testing.T, b []byte) {
		sum := sha256.Sum256(b)
		if s, err := archivetest.Segment(append(bytes.Clone(b), sum[:]...)); err == nil {
			_ = s.Each(func(*segment.Change) error { return nil })
		}
	})
}

// FuzzEach packs each input as the changes of a segment: what passes has no hole.
func FuzzEach(f *testing.F) {
	file := example(f)
	z, err := zstd.NewReader(bytes.NewReader(bytes.SplitN(file[:len(file)-sha256.Size], []byte("\n"), 3)[2]))
	if err != nil {
		f.Fatal(err)
	}
	body, err := io.ReadAll(z)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(body, int64(41), int64(43), int64(4))
	pack, _ := zstd.NewWriter(nil)
	f.Fuzz(func(t *testing.T, b []byte, first, last, changes int64) {
		file := fmt.Appendf(nil, "theseus segment 1\n"+`{"number":1,"first":%d,"last":%d,"changes":%d,"bytes":%d,"from":"2026-12-19T00:00:00Z","until":"2026-12-19T00:00:00Z"}`+"\n", first, last, changes, len(b))
		file = pack.EncodeAll(b, file)
		sum := sha256.Sum256(file)
		s, err := archivetest.Segment(append(file, sum[:]...))
		if err != nil {
			return
		}
		next := s.First
		err = s.Each(func(c *segment.Change) error {
			if c.Rev != next && c.Rev != next-1 || c.Rev == next && c.Sub != 0 || len(c.Key) == 0 {
				t.Fatalf("%d.%d after %d", c.Rev, c.Sub, next-1)
			}
			next = c.Rev + 1
			return nil
		})
		if err == nil && next != s.Last+1 {
			t.Fatalf("ends at %d, and says %d", next-1, s.Last)
		}
	})
}

// A monotonic reading would hide from the builder that the wall clock has stepped back.
func TestBuilderKeepsOnlyWallTime(t *testing.T) {
	b := segment.NewBuilder(segment.Header{First: 1, From: time.Now()})
	if err := b.Add(segment.Moment{Time: time.Now()}); err != nil {
		t.Fatal(err)
	}
	if times := fmt.Sprint(b.Header().From, b.Header().Until); strings.Contains(times, " m=") {
		t.Errorf("monotonic readings in %s", times)
	}
}
