package node

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// heldSnapshots is a transport whose snapshots wait for the test.
type heldSnapshots struct {
	*cluster
	held chan func()
}

func (h heldSnapshots) SendSnapshot(m raftpb.Message, db io.ReadCloser, size int64) {
	h.held <- func() { h.cluster.SendSnapshot(m, db, size) }
}

// missWrites returns a cluster in which late has just returned, after missing twice snapshotSurcharge.
func missWrites(t *testing.T, snapshotBytes int64) (h heldSnapshots, lead, late *member) {
	h.held = make(chan func(), 100)
	c, ms := three(t, func(o *Options) {
		o.SnapshotBytes = func() int64 { return snapshotBytes }
		o.Transport = heldSnapshots{o.Transport.(*cluster), h.held}
	})
	h.cluster, lead = c, c.leader()
	late = ms[lead.id%3]
	must(t, late.halt())
	lead.node.ReportUnreachable(late.id)
	for range 8 {
		c.propose(lead, strings.Repeat("x", snapshotSurcharge/4))
		synctest.Wait()
	}
	late.start(nil, nil)
	return h, lead, late
}

func (h heldSnapshots) wantCaughtUp(lead, late *member, installs int) {
	h.t.Helper()
	h.propose(lead, "after")
	h.until("the late member to follow", func() bool { return late.has("after") })
	time.Sleep(time.Minute)
	synctest.Wait()
	if late.app.installs != installs || len(h.held) > 0 || late.app.now.Chain != lead.app.now.Chain {
		h.t.Errorf("%d snapshots installed, want %d; %d more sent", late.app.installs, installs, len(h.held))
	}
}

func TestCatchUpByTheSmallerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, lead, late := missWrites(t, 2*snapshotSurcharge)
		h.wantCaughtUp(lead, late, 0)
	})
}

func TestCatchUpByTheSmallerSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, lead, late := missWrites(t, 1000)
		h.until("a snapshot", func() bool { return len(h.held) > 0 })
		s, err := lead.node.Progress(t.Context())
		must(t, err)
		must(t, lead.node.Step(raftpb.Message{
			Type: raftpb.MsgAppResp, From: late.id, To: lead.id, Term: s.Term, Index: s.Progress[late.id].Match + 1,
		}))
		synctest.Wait()
		if s, err = lead.node.Progress(t.Context()); err != nil || s.Progress[late.id].State != tracker.StateSnapshot {
			t.Fatalf("after a late acknowledgement: %v, %v", s.Progress[late.id].State, err)
		}
		(<-h.held)()
		h.wantCaughtUp(lead, late, 1)
	})
}

// The transport may also report success for a snapshot that its receiver then loses in a crash.
func TestCatchUpByTheLogAfterALostSnapshot(t *testing.T) {
	for _, reported := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h, lead, late := missWrites(t, 1000)
			h.until("a snapshot", func() bool { return len(h.held) > 0 })
			<-h.held
			lead.node.ReportSnapshot(late.id, reported)
			h.wantCaughtUp(lead, late, 0)
		})
	}
}
