package opsim

import (
	"fmt"
	"slices"
)

// The faults that come from time passing between commands. None disturbs a member while it runs.
var (
	OldInventory = Fault{Name: "use an inventory that lacks", OnHost: unlist}
	StaleCopy    = Fault{Name: "name an older copy of the data in the definition of", OnHost: staleCopy}
	OlderProgram = Fault{Name: "overwrite the program with an older one on", OnHost: olderProgram}
	RemoveTool   = Fault{Name: "remove tar from", OnHost: func(h *Host) func() { return set(&h.LacksTool) }}
)

// driftFaults are injected between the commands of a sequence.
var driftFaults = []Fault{OldInventory, StaleCopy, OlderProgram, RemoveTool}

// unlist takes effect with the next command. It leaves at least one member in the inventory.
func unlist(h *Host) func() {
	another := func(other *Host) bool { return other != h && !other.Unlisted && h.w.isMember(other) }
	if !h.w.operators[0].ownsInventory() || !h.w.isMember(h) || !slices.ContainsFunc(h.w.Hosts, another) {
		return nil
	}
	return set(&h.Unlisted)
}

// staleCopy is a move to another disk whose copy was made while the member was still taking writes.
func staleCopy(h *Host) func() {
	if h.Server == nil || h.Data() == nil || h.Server.Data != h.Data() {
		return nil
	}
	dir, data := h.Flag("data-dir"), *h.Data()
	data.stale = true
	moved := fmt.Sprintf("%s-copy%d", dir, len(h.Dirs))
	h.Dirs[moved] = &data
	h.w.Write()
	h.SetFlag("data-dir", moved)
	return func() {
		opening := h.Server != nil && flagIn(h.Server.Args, "data-dir") == moved
		if h.Dirs[moved] == &data && data.stale && !opening { // otherwise it is the member's directory by now
			h.SetFlag("data-dir", dir)
		}
	}
}

func olderProgram(h *Host) func() { return h.overwrite(h.Program.Image, etcd33) }

// openStale is called when a member starts on a stale copy, and so forgets what it has acknowledged. The
// command that has stopped it is to blame if the definition named the copy by then.
func (s *Server) openStale() {
	h := s.Host
	if h.stopped != nil && h.stopped.couldSee(h) {
		h.w.Failf(LostWrite, "%s stopped %s, which has come back on an older copy of its data", h.stopped.process, h.Name)
	}
	s.Data.stale, h.misstarted, h.w.rewound = false, true, true
}
