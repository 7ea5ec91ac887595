package kubeload

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/cluster"
)

// TestLoadOnEtcd uses real etcd, so that the client cannot share a misreading of the protocol with our server.
func TestLoadOnEtcd(t *testing.T) {
	ctx := t.Context()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.7")})
	l, err := Start(ctx, Options{Endpoints: c.Endpoints(), Nodes: 20, Pods: pageKeys + 1, CompactEvery: time.Hour, ListEvery: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got, err := l.Run(ctx, 1000, 100*time.Millisecond)
	if err != nil || len(got.Writes) != 100 || len(got.Events) != 90 {
		t.Fatalf("%d writes, %d events: %v", len(got.Writes), len(got.Events), err)
	}
	list := l.lister()
	for _, kind := range []string{"paged", "streamed"} {
		if err := list(ctx); err != nil {
			t.Errorf("the %s list: %v", kind, err)
		}
	}

	for _, key := range [][]byte{l.pods.key(0), l.nodes.key(0)} {
		if _, err := c.Client().Delete(ctx, string(key)); err != nil {
			t.Fatal(err)
		}
	}
	if err := list(ctx); err == nil {
		t.Error("a list does not notice that a pod is lost")
	}
	if _, err := l.Run(ctx, 1000, 100*time.Millisecond); err == nil || !strings.Contains(err.Error(), "its last write") {
		t.Errorf("a run after a lost write ends with %v", err)
	}
}

// FuzzMessages cuts two messages into frames of any size, and reads them as a response.
func FuzzMessages(f *testing.F) {
	f.Add([]byte("\x0a\x02\x18\x07"), []byte{}, uint8(2))
	f.Add([]byte("\x12\xff"), []byte("\x12\x00\x12\x01x"), uint8(6))
	f.Fuzz(func(t *testing.T, a, b []byte, size uint8) {
		var stream []byte
		for _, m := range [][]byte{a, b} {
			stream = append(binary.BigEndian.AppendUint32(append(stream, 0), uint32(len(m))), m...)
		}
		var got [][]byte
		s := call{onMessage: func(m []byte) {
			revisionOf(m)
			got = append(got, bytes.Clone(m))
		}}
		for frame := range slices.Chunk(stream, int(size)+1) {
			s.take(frame)
		}
		if !slices.EqualFunc(got, [][]byte{a, b}, bytes.Equal) {
			t.Errorf("got %q", got)
		}
	})
}
