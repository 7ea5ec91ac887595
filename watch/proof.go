package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/api"
	"theseus/internal/wait"
)

// A member that lags does not know yet that authentication was turned on, or that a
// permission was taken. Who makes a watcher there is judged by what the member knows,
// and a watcher outlives that judgement, so the watcher would be sent for good what its
// owner must not read. So a new watcher is unproven until the member has applied all that
// was committed when the watcher was made. As long as it is, it is judged again whenever
// what permissions hang on has changed, before it is sent anything later.

// unprovenWatcher is what must be known to judge a watcher again.
type unprovenWatcher struct {
	refusal func() string
	seq     uint64 // counts the watchers of the Hub
}

// CreateIf is Create for a watcher that is judged by refusal: "" lets it be, else the
// text is why not. It is called at once, and by Recheck until Prove. It is called with
// the Hub's lock held: it must not wait, and must not call the Hub.
func (s *Stream) CreateIf(r *pb.WatchCreateRequest, refusal func() string) { s.create(r, refusal) }

// addUnproven notes a new watcher. The lock is held.
func (h *Hub) addUnproven(w *watcher, refusal func() string) {
	h.unproven[w] = unprovenWatcher{refusal: refusal, seq: h.seq.Add(1)}
	wait.Signal(h.unprovenWake)
}

// Unproven signals that there is a watcher to prove.
func (h *Hub) Unproven() <-chan struct{} { return h.unprovenWake }

// ProofPoint returns what to hand to Prove once the member has applied everything that
// was committed when ProofPoint was called.
func (h *Hub) ProofPoint() (seq uint64) { return h.seq.Load() }

// Prove ends the judging of watchers up to a point of ProofPoint.
func (h *Hub) Prove(seq uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w, u := range h.unproven {
		if u.seq <= seq {
			delete(h.unproven, w)
		}
	}
}

// Recheck judges the unproven watchers by what is known now and cancels those that may
// not be. It must be called after permissions have changed, before the Hub is told of
// anything that was written since.
func (h *Hub) Recheck() {
	h.mu.Lock()
	defer h.mu.Unlock()
	current, _ := h.kv.Revision()
	for w, u := range h.unproven {
		if reason := u.refusal(); reason != "" {
			w.stream.drop(w)
			w.stream.answer(current, api.WatchHead{ID: w.id, Canceled: true, CancelReason: reason})
		}
	}
}

// Unproved returns how many watchers may still be judged again.
func (h *Hub) Unproved() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.unproven)
}
