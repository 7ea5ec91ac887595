package remote

import (
	"context"
	"errors"
	"sync"
	"time"
)

// searchGrace is how long a call waits for a shared search after its deadline. The search for a silent member ends
// only at the deadline of the call that started it, which is about the same for calls made side by side.
const searchGrace = 100 * time.Millisecond

// sharedSearch lets concurrent calls share one search. A search opens connections, and a TLS handshake for each
// slow call would keep an overloaded member from recovering.
type sharedSearch struct {
	find func(context.Context) error

	mu      sync.Mutex
	running *searchResult
}

type searchResult struct {
	done     chan struct{} // closed when the other fields are set
	cause    error
	canceled bool // the call that started the search no longer needed it
}

// run starts a search or waits for the running one. It returns nil if that ends too late for ctx.
func (s *sharedSearch) run(ctx context.Context) error {
	for ctx.Err() == nil {
		r, own := s.join()
		if own {
			r.cause = s.find(ctx)
			r.canceled = errors.Is(ctx.Err(), context.Canceled)
			s.mu.Lock()
			s.running = nil
			s.mu.Unlock()
			close(r.done)
			return r.cause
		}
		if r.await(ctx) && !r.canceled {
			return r.cause
		}
	}
	return nil
}

// await reports whether the search has ended in time for ctx.
func (r *searchResult) await(ctx context.Context) bool {
	select {
	case <-r.done:
		return true
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.Canceled) {
			return false
		}
	}
	select {
	case <-r.done:
		return true
	case <-time.After(searchGrace):
		return false
	}
}

// join returns the running search, or a new one that the caller must carry out.
func (s *sharedSearch) join() (r *searchResult, own bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if own = s.running == nil; own {
		s.running = &searchResult{done: make(chan struct{})}
	}
	return s.running, own
}
