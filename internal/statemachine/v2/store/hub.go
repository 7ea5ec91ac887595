package store

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Limits of a [Hub]. A further watch gets [ErrWatchers]. A stream that falls behind by more than
// the history holds is ended.
const (
	MaxWatchers   = 50_000
	maxWatchBytes = 64 << 20 // of the watched paths
)

// Hub holds the watchers and counters of one member. Its methods are safe for concurrent use.
type Hub struct {
	o      HubOptions
	store  atomic.Pointer[Store]
	counts [len(actionNames)]struct{ ok, failed atomic.Uint64 }

	mu       sync.Mutex // taken after the store's; guards the fields below and the watchers' queues
	watchers map[string]map[*Watcher]struct{}
	open     int
	bytes    int
}

// HubOptions connect a hub to its member.
type HubOptions struct {
	// Clock gives the remaining TTL that events show, and decides nothing. It is required.
	Clock func() time.Time
	// Done, unless nil, is called for each request and expiration, under the store's lock.
	Done func(Action)
}

// NewHub returns a hub, which needs [Hub.Follow] before any other call.
func NewHub(o HubOptions) *Hub {
	return &Hub{o: o, watchers: map[string]map[*Watcher]struct{}{}}
}

// Store returns the store that the hub follows.
func (h *Hub) Store() *Store { return h.store.Load() }

// Follow moves the hub to a store. The one before must no longer change. Watchers get the events
// in between from the new store's history, and are ended if it does not reach back far enough.
func (h *Hub) Follow(s *Store) {
	var next uint64
	if old := h.store.Load(); old != nil {
		next = old.Index() + 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	s.hub = h
	h.store.Store(s)
	for _, set := range h.watchers {
		for w := range set {
			from := max(next, w.Since)
			if from < s.history.floor {
				h.end(w)
				continue
			}
			for _, e := range s.history.since(from) {
				if !e.Refresh && (w.covers(e) || e.Action.Removes() && within(w.Path, e.Node.Path)) {
					h.send(w, e)
				}
			}
		}
	}
}

// WatchRequest says what to watch.
type WatchRequest struct {
	Path      string // below the root
	Recursive bool
	Stream    bool   // deliver all events, not just the first
	Since     uint64 // the first index; 0 is the next change
}

// Watcher receives events. Its owner must call [Watcher.Close].
type Watcher struct {
	WatchRequest
	// StartIndex is the store's index when the watch began.
	StartIndex uint64

	hub   *Hub
	ready chan struct{}
	queue []*Event
	bytes int64
	ended bool
}

// Watch starts a watch. It fails with [ErrWatchers], or an [*Error] if Since has left the history.
func (h *Hub) Watch(r WatchRequest) (*Watcher, error) {
	s := h.lock()
	defer s.mu.RUnlock()
	defer h.mu.Unlock()
	r.Path = Clean(r.Path)
	if r.Since == 0 {
		r.Since = s.index + 1
	}
	if r.Since < s.history.floor {
		return nil, s.refuse(HistoryCleared, fmt.Sprintf("the requested history has been cleared [%d/%d]", s.history.floor, r.Since))
	}
	if h.open >= MaxWatchers || h.bytes+len(r.Path) > maxWatchBytes {
		return nil, ErrWatchers
	}
	w := &Watcher{WatchRequest: r, StartIndex: s.index, hub: h, ready: make(chan struct{}, 1)}
	if h.watchers[r.Path] == nil {
		h.watchers[r.Path] = map[*Watcher]struct{}{}
	}
	h.watchers[r.Path][w] = struct{}{}
	h.open, h.bytes = h.open+1, h.bytes+len(r.Path)
	for _, e := range s.history.since(r.Since) {
		if w.ended {
			break
		}
		if w.coversPast(e) {
			h.send(w, e)
		}
	}
	return w, nil
}

// lock takes the current store's read lock and the hub's lock.
func (h *Hub) lock() *Store {
	for {
		s := h.store.Load()
		s.mu.RLock()
		h.mu.Lock()
		if s == h.store.Load() {
			return s
		}
		h.mu.Unlock()
		s.mu.RUnlock()
	}
}

// Ready signals that [Watcher.Take] has something new.
func (w *Watcher) Ready() <-chan struct{} { return w.ready }

// Take returns the waiting events, and whether more can follow.
func (w *Watcher) Take() (events []*Event, more bool) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	events, w.queue, w.bytes = w.queue, nil, 0
	return events, !w.ended
}

// Close ends the watch.
func (w *Watcher) Close() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.hub.end(w)
}

// covers reports whether a new event is at the watched path, or visible below it.
func (w *Watcher) covers(e *Event) bool {
	p := e.Node.Path
	return p == w.Path || w.Recursive && within(p, w.Path) && !strings.Contains(p[len(w.Path):], "/_")
}

// coversPast is covers for an event in the history, where etcd is less strict: hidden keys count,
// and so does a removed directory whose path is merely a string prefix of the watched one.
func (w *Watcher) coversPast(e *Event) bool {
	p := e.Node.Path
	return !e.Refresh && (p == w.Path || w.Recursive && within(p, w.Path) || e.Action.Removes() && e.PrevNode.Dir && strings.HasPrefix(w.Path, p))
}

// notify gives an event to the watchers of its path and of the directories above it.
func (h *Hub) notify(e *Event) {
	if h == nil || e.Refresh {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for p := e.Node.Path; p != "" && h.open > 0; p = p[:strings.LastIndexByte(p, '/')] {
		for w := range h.watchers[p] {
			if w.covers(e) {
				h.send(w, e)
			}
		}
	}
}

// notifyGone gives an event to the watchers of a path that it removed. As in etcd, a stream on
// the event's own path gets it from notify as well.
func (h *Hub) notifyGone(e *Event, p string) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for w := range h.watchers[p] {
		h.send(w, e)
	}
}

func (h *Hub) send(w *Watcher, e *Event) {
	switch {
	case w.ended || e.Index() < w.Since:
	case len(w.queue) >= 2*HistoryEvents || w.bytes > HistoryBytes:
		h.end(w)
	case w.Stream:
		w.queue, w.bytes = append(w.queue, e), w.bytes+e.size()
		w.signal()
	default:
		w.queue = append(w.queue, e)
		h.end(w)
	}
}

func (h *Hub) end(w *Watcher) {
	if w.ended {
		return
	}
	w.ended = true
	h.open, h.bytes = h.open-1, h.bytes-len(w.Path)
	if delete(h.watchers[w.Path], w); len(h.watchers[w.Path]) == 0 {
		delete(h.watchers, w.Path)
	}
	w.signal()
}

func (w *Watcher) signal() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

// Watchers returns the number of open watches.
func (h *Hub) Watchers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.open
}

// Count returns how many requests of a kind have succeeded and failed since the hub was made.
func (h *Hub) Count(a Action) (ok, failed uint64) {
	return h.counts[a].ok.Load(), h.counts[a].failed.Load()
}

func (h *Hub) count(a Action, ok bool) {
	if h == nil {
		return
	}
	if ok {
		h.counts[a].ok.Add(1)
	} else {
		h.counts[a].failed.Add(1)
	}
	if h.o.Done != nil {
		h.o.Done(a)
	}
}

// now is 0 for a store without a hub.
func (h *Hub) now() int64 {
	if h == nil {
		return 0
	}
	return h.o.Clock().UnixNano()
}
