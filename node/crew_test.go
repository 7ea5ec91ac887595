package node

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.etcd.io/raft/v3/raftpb"
)

// TestNoStageWaitsForAnother, whether it was woken or is to follow; and none runs twice at once.
func TestNoStageWaitsForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stuck := newCrew(), make(chan struct{})
		var quick, slow atomic.Int32
		first := c.add(func() {
			quick.Add(1)
			for _, s := range c.stages[1:] {
				s.follow()
			}
		})
		for range 3 {
			c.add(func() { slow.Add(1); <-stuck })
		}
		defer c.start()()
		for i := range int32(3) {
			first.wake()
			if synctest.Wait(); quick.Load() != i+1 || slow.Load() != 3 {
				t.Errorf("after %d calls: %d quick turns and %d stuck ones", i+1, quick.Load(), slow.Load())
			}
		}
		close(stuck)
		if synctest.Wait(); slow.Load() != 6 {
			t.Errorf("%d slow turns, want one more of each for what came meanwhile", slow.Load())
		}
	})
}

func TestAppendsThatMayWait(t *testing.T) {
	ack := func(index uint64) []raftpb.Message {
		return []raftpb.Message{{Type: raftpb.MsgAppResp, To: 2, Term: 1, Index: index}}
	}
	var a appends
	for _, tt := range []struct {
		name    string
		m       raftpb.Message
		answers []int // of each append that is due
	}{
		{"entries", raftpb.Message{Term: 1, Commit: 1, Entries: make([]raftpb.Entry, 1), Responses: ack(5)}, []int{1}},
		{"their commit waits", raftpb.Message{Term: 1, Commit: 2, Responses: ack(5)}, nil},
		{"for one round", raftpb.Message{Term: 1, Commit: 3}, []int{0, 0}},
		{"a leader that asks again", raftpb.Message{Responses: ack(5)}, []int{1}},
		{"another acknowledgement", raftpb.Message{Term: 1, Commit: 4, Responses: ack(4)}, []int{1}},
		{"a vote", raftpb.Message{Term: 1, Vote: 3, Commit: 5}, []int{0}},
		{"a term", raftpb.Message{Term: 2, Vote: 3, Commit: 6}, []int{0}},
	} {
		var got []int
		for _, m := range a.due(&Work{Append: []raftpb.Message{tt.m}, Apply: make([]raftpb.Message, 1)}) {
			got = append(got, len(m.Responses))
		}
		if !slices.Equal(got, tt.answers) {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.answers)
		}
	}
}
