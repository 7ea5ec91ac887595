package node

import "go.etcd.io/raft/v3/raftpb"

// appends takes what only notes a commit index out of the way of the entries that it commits. To
// raft that is a slow disk, and a lost message.
type appends struct {
	hard raftpb.HardState // of the last that had one
	ack  raftpb.Message   // the last acknowledgement
	held []raftpb.Message
}

// due returns what is to go to the disk now, valid until the next call. What is held back comes with
// the next round, at the latest that of the apply's answer.
func (a *appends) due(w *Work) (now []raftpb.Message) {
	urgent := len(w.Apply) == 0 || len(a.held) > 0
	clear(a.held[len(a.held):cap(a.held)])
	for _, m := range w.Append {
		if a.onlyCommits(&m) {
			m.Responses = nil
		} else {
			urgent = true
		}
		a.held = append(a.held, m)
	}
	if urgent {
		now, a.held = a.held, a.held[:0]
	}
	return now
}

// onlyCommits tells that an append brings a commit index, and at most repeats an acknowledgement. A
// leader that has missed the first one asks again, without a new commit index then.
func (a *appends) onlyCommits(m *raftpb.Message) bool {
	only := len(m.Entries) == 0 && m.Snapshot == nil && m.Term == a.hard.Term && m.Vote == a.hard.Vote && m.Commit > a.hard.Commit
	if m.Term != 0 {
		a.hard = hardState(m)
	}
	for _, r := range m.Responses {
		acks := r.Type == raftpb.MsgAppResp && !r.Reject
		only = only && acks && r.To == a.ack.To && r.Term == a.ack.Term && r.Index == a.ack.Index
		if acks {
			a.ack = r
		}
	}
	return only
}
