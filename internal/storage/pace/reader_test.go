package pace

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// link is a source that shares a bottleneck with clients. Bytes above its capacity queue up, and delay them.
type link struct {
	capacity float64 // bytes per second that clients do not notice
	usual    time.Duration

	mu        sync.Mutex
	drained   time.Time // when the queue will be empty
	latencies []time.Duration
}

const (
	linkSpeed = 800 << 20 // bytes per second at which a link can be read
	maxQueue  = 200 * time.Millisecond
)

func timeFor(bytes int, perSecond float64) time.Duration {
	return time.Duration(float64(bytes) / perSecond * float64(time.Second))
}

func (l *link) Read(p []byte) (int, error) {
	time.Sleep(timeFor(len(p), linkSpeed))
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := max(0, time.Until(l.drained)) + timeFor(len(p), l.capacity)
	l.drained = time.Now().Add(min(queue, maxQueue))
	return len(p), nil
}

func (l *link) probe(context.Context) error {
	l.mu.Lock()
	latency := l.usual + max(0, time.Until(l.drained))
	l.latencies = append(l.latencies, latency)
	l.mu.Unlock()
	time.Sleep(latency)
	return nil
}

// speedOf reads 2 GiB, and returns the bytes per second.
func speedOf(t *testing.T, source io.Reader, probe Probe) float64 {
	t.Helper()
	const size = 2 << 30
	began := time.Now()
	r := Reader(t.Context(), source, probe)
	buffer := make([]byte, 256<<10)
	for range size / len(buffer) {
		if _, err := r.Read(buffer); err != nil {
			t.Fatal(err)
		}
	}
	speed := size / time.Since(began).Seconds()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	return speed
}

func TestReaderFollowsTheClientsLatency(t *testing.T) {
	for name, c := range map[string]struct {
		capacity float64
		usual    time.Duration
	}{
		"clients notice nothing": {2 * linkSpeed, time.Millisecond},
		"a narrow link":          {100 << 20, time.Millisecond},
		"a distant cluster":      {2 * linkSpeed, 80 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &link{capacity: c.capacity, usual: c.usual}
			if speed, possible := speedOf(t, l, l.probe), min(c.capacity, linkSpeed); speed < 0.7*possible {
				t.Errorf("%s: read %.0f bytes per second of %.0f", name, speed, possible)
			}
			slices.Sort(l.latencies)
			if p90 := l.latencies[len(l.latencies)*9/10]; p90 > c.usual+3*tolerance {
				t.Errorf("%s: a tenth of the requests took %s or more", name, p90)
			}
		})
	}
}

func TestReaderEndsBesideASlowCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := true
		hangs := func(ctx context.Context) error {
			if !first {
				<-ctx.Done()
			}
			first = false
			return ctx.Err()
		}
		speed := speedOf(t, &link{capacity: linkSpeed}, hangs)
		if speed < minBytesPerSecond || speed > linkSpeed/4 {
			t.Errorf("read %.0f bytes per second", speed)
		}
	})
}

func TestReaderIsNotSlowedWithoutClients(t *testing.T) {
	noLeader := func(context.Context) error {
		time.Sleep(100 * time.Millisecond)
		return errors.New("no leader")
	}
	for _, probe := range []Probe{nil, noLeader} {
		synctest.Test(t, func(t *testing.T) {
			if speed := speedOf(t, &link{capacity: 1 << 20}, probe); speed < 0.9*linkSpeed {
				t.Errorf("read %.0f bytes per second", speed)
			}
		})
	}
}

func TestReaderEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Reader(ctx, &link{}, nil).Read(make([]byte, 1)); !errors.Is(err, context.Canceled) {
		t.Errorf("read after cancel: %v", err)
	}
}
