package store

import (
	"cmp"
	"slices"
)

// The history covers the last HistoryEvents indexes, or fewer if their events exceed HistoryBytes.
const (
	HistoryEvents = 1000
	HistoryBytes  = 64 << 20
)

// history holds the latest events. Membership changes take an index, but have no event here.
type history struct {
	floor  uint64   // the oldest index covered
	events []*Event // ascending, none below floor
	bytes  int64
}

func (h *history) add(e *Event) {
	h.events = append(h.events, e)
	h.bytes += e.size()
	h.trim(e.Index())
}

// trim drops what has left the window at the store's index.
func (h *history) trim(index uint64) {
	if index >= HistoryEvents {
		h.floor = max(h.floor, index-HistoryEvents+1)
	}
	for len(h.events) > 0 && (h.events[0].Index() < h.floor || h.bytes > HistoryBytes) {
		h.floor = max(h.floor, h.events[0].Index()+1)
		h.bytes -= h.events[0].size()
		h.events[0] = nil
		h.events = h.events[1:]
	}
}

// since returns the events from an index on.
func (h *history) since(index uint64) []*Event {
	i, _ := slices.BinarySearchFunc(h.events, index, func(e *Event, index uint64) int { return cmp.Compare(e.Index(), index) })
	return h.events[i:]
}
