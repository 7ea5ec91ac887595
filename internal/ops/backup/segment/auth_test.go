package segment_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/ops/backup/segment"
	"theseus/test/harness/archivetest"
)

// TestAuthRecords stores users and roles between changes of keys, and reads both from a pack.
func TestAuthRecords(t *testing.T) {
	b := segment.NewBuilder(segment.Header{Number: 1, First: 41, From: noon})
	early := segment.AuthRecord{AuthMark: segment.AuthMark{Revision: 2, KeyRevision: 30, Time: noon.Add(-time.Hour)}, Data: []byte("a")}
	later := segment.AuthRecord{AuthMark: segment.AuthMark{Revision: 3, Enabled: true, KeyRevision: 41, Time: noon.Add(time.Minute), Since: noon}, Data: []byte("b")}
	if err := b.AddAuth(later); !errors.Is(err, segment.ErrHole) {
		t.Errorf("a record ahead of the keys: %v", err)
	}
	if err := errors.Join(b.AddAuth(early), b.Add(segment.Moment{Time: noon, Events: []*mvccpb.Event{put(41, "k", "v")}}), b.AddAuth(later)); err != nil {
		t.Fatal(err)
	}
	file, _, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	s, err := archivetest.Segment(file)
	if err != nil {
		t.Fatal(err)
	}
	if file, err = segment.Pack([]*segment.Segment{s}); err != nil {
		t.Fatal(err)
	}
	all, err := segment.Unpack(file)
	if err != nil {
		t.Fatal(err)
	}
	s = all[0]
	got, err := s.AuthRecords()
	early.KeyRevision, early.Time = 40, noon
	if diff := cmp.Diff([]segment.AuthRecord{early, later}, got); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
	if !cmp.Equal(s.Auth, &later.AuthMark) || !s.Until.Equal(later.Time) {
		t.Errorf("the header is %+v", s.Header)
	}
	if err := s.Each(func(*segment.Change) error { return nil }); err != nil || s.Changes != 1 {
		t.Errorf("%d changes of keys, %v", s.Changes, err)
	}
}

// FuzzAuthRecords takes each input as the body of a segment.
func FuzzAuthRecords(f *testing.F) {
	f.Add([]byte("\x12\x16\x0a\x11" + `{"keyRevision":5}` + "\x12\x01a"))
	pack, _ := zstd.NewWriter(nil)
	f.Fuzz(func(t *testing.T, body []byte) {
		file := fmt.Appendf(nil, "theseus segment 1\n"+`{"number":1,"first":6,"last":5,"bytes":%d,"from":"2026-12-19T00:00:00Z","until":"2026-12-19T00:00:00Z"}`+"\n", len(body))
		file = pack.EncodeAll(body, file)
		sum := sha256.Sum256(file)
		s, err := archivetest.Segment(append(file, sum[:]...))
		if err != nil {
			t.Fatal(err)
		}
		all, _ := s.AuthRecords()
		for _, r := range all {
			if r.KeyRevision != 5 {
				t.Errorf("a record at revision %d", r.KeyRevision)
			}
		}
	})
}
