package commandbench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/client/traffic"
)

const (
	requestEvery   = 10 * time.Millisecond // puts and linearizable reads alternate
	requestTimeout = 3 * time.Second
	loadPrefix     = "load/"
	loadBeforeJob  = 500 * time.Millisecond // so that a member has open requests when it is stopped
	// The client goes on after a job, which may leave work to the members. A short job also needs the samples.
	loadAfterJob = 2 * time.Second
)

// felt is what the client has seen of a job.
type felt struct {
	failed int
	p99    time.Duration // of all requests, also those that failed
}

// load is a client of all members that sends requests at a fixed rate, whether or not earlier ones have returned.
// Like any etcd client, it retries a read, but not a put that was sent.
type load struct {
	s       *site
	send    func(context.Context, int)
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu           sync.Mutex // guards what follows
	latencies    []time.Duration
	failed       int
	acknowledged []string
}

// startLoad connects the client. It sends nothing before begin.
func (s *site) startLoad() *load {
	l := &load{s: s, cancel: func() {}}
	client, prefix := s.connect(s.voters...), fmt.Sprintf("%s%d/", loadPrefix, time.Now().UnixNano())
	l.send = func(ctx context.Context, n int) {
		var err error
		key, write, began := fmt.Sprint(prefix, n/2), n%2 == 0, time.Now()
		if write {
			_, err = client.Put(ctx, key, key)
		} else {
			_, err = client.Get(ctx, key)
		}
		took := time.Since(began)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.latencies = append(l.latencies, took)
		if err != nil {
			l.failed++
		} else if write {
			l.acknowledged = append(l.acknowledged, key)
		}
	}
	return l
}

func (l *load) begin() {
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(l.s.t.Context())
	l.running.Go(func() { traffic.Beat(ctx, requestEvery, requestTimeout, int(2*requestTimeout/requestEvery), l.send) })
	wait.Pause(ctx, loadBeforeJob)
}

func (l *load) stop() {
	l.cancel()
	l.running.Wait()
}

// end stops the client, and also returns the keys of its acknowledged writes.
func (l *load) end() (felt, []string) {
	wait.Pause(l.s.t.Context(), loadAfterJob)
	l.stop()
	slices.Sort(l.latencies)
	return felt{failed: l.failed, p99: l.latencies[(len(l.latencies)-1)*99/100]}, l.acknowledged
}
