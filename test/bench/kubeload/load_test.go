package kubeload

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
)

// TestLoadOnEtcd uses real etcd, so that the client cannot share a misreading of the protocol with our server.
func TestLoadOnEtcd(t *testing.T) {
	t.Run("with RangeStream", func(t *testing.T) { testLoad(t, "3.7") })
	t.Run("without RangeStream", func(t *testing.T) { testLoad(t, "3.5") })
}

func testLoad(t *testing.T, release string) {
	ctx := t.Context()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, release)})
	l, err := Start(ctx, Options{Endpoints: c.Endpoints(), Nodes: 20, Pods: 101})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got, err := l.Run(ctx, 1000, 100*time.Millisecond)
	if err != nil || len(got.Writes) != 100 || len(got.Events) != 90 {
		t.Fatalf("%d writes, %d events: %v", len(got.Writes), len(got.Events), err)
	}
	if cap(got.Writes) != 100 || cap(got.Events) != 100 {
		t.Errorf("the timings have grown during the run, to %d writes and %d events", cap(got.Writes), cap(got.Events))
	}
	to := l.conns[0]
	err = errors.Join(l.DropHistory(ctx),
		l.listAll(ctx, to), l.list(ctx, to, &l.pods, 50), l.listPodKeys(ctx, to), l.countEvents(ctx, to))
	if err != nil {
		t.Error(err)
	}

	for _, key := range [][]byte{l.pods.key(0), l.nodes.key(0)} {
		if _, err := c.Client().Delete(ctx, string(key)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.listPodKeys(ctx, to); err == nil {
		t.Error("a list does not notice that a pod is lost")
	}
	if _, err := l.Run(ctx, 1000, 100*time.Millisecond); err == nil || !strings.Contains(err.Error(), "its last write") {
		t.Errorf("a run after a lost write ends with %v", err)
	}
}

func TestSustained(t *testing.T) {
	for name, c := range map[string]struct {
		sent int
		took func(due time.Duration) time.Duration
		want bool
	}{
		"a stall that ends":   {1000, func(due time.Duration) time.Duration { return max(0, 3*time.Second-due) }, true},
		"a growing backlog":   {1000, func(due time.Duration) time.Duration { return due / 20 }, false},
		"a run that gives up": {900, func(time.Duration) time.Duration { return 0 }, false},
	} {
		var r Result
		for i := range c.sent {
			due := time.Duration(i) * 10 * time.Millisecond
			r.Writes = append(r.Writes, Timing{due, c.took(due)})
		}
		if got := r.Sustained(100, 10*time.Second, 100*time.Millisecond); got != c.want {
			t.Errorf("%s: sustained is %t", name, got)
		}
	}
}

func TestRateEndsAtTheLastAcknowledgement(t *testing.T) {
	r := Result{Writes: []Timing{{Due: time.Second}, {Took: 4 * time.Second}}}
	if got := r.Rate(); got != 0.5 {
		t.Errorf("two writes in 4 s give %v a second", got)
	}
	if got := (Result{}).Rate(); got != 0 {
		t.Errorf("no writes give %v a second", got)
	}
}

func TestALargeRangeIsNotCollected(t *testing.T) {
	const keys = 50_000
	response := bytes.Repeat([]byte("\x12\x05\x0a\x03key"), keys)
	stream := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(response))), response...)
	for _, frameBytes := range []int{1, 3, 7, 16384} {
		got := 0
		s := call{byField: true, onMessage: func(m []byte) { got += count(m, rangeKVs) }}
		for frame := range slices.Chunk(stream, frameBytes) {
			s.take(frame)
		}
		if got != keys || cap(s.rest) > bufferBytes {
			t.Errorf("frames of %d bytes: %d keys, with a buffer of %d bytes", frameBytes, got, cap(s.rest))
		}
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
		parts := call{byField: true, onMessage: func(m []byte) { count(m, rangeKVs) }}
		for frame := range slices.Chunk(stream, int(size)+1) {
			parts.take(frame)
			s.take(frame)
		}
		if !slices.EqualFunc(got, [][]byte{a, b}, bytes.Equal) {
			t.Errorf("got %q", got)
		}
	})
}
