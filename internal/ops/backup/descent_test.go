package backup

import (
	"testing"
	"time"
)

// The old cluster's run was only cut off, and its log goes on beyond that of the restored cluster.
func TestSupersededLogIsNotTheLatestState(t *testing.T) {
	hour := func(n int64) time.Time { return time.Unix(3600*n, 0) }
	log := func(id string, until int64) *Log {
		l := &Log{Name: id}
		l.Tail.Last = 1
		l.Tail.Until = hour(until)
		return l
	}
	p := past{logs: []*Log{log("old", 9), log("new", 6)}, backups: []Manifest{
		{ID: "old", Log: "old", ClusterID: 1, Revision: 1, Term: 2, Members: []Member{{ID: 1}}, Taken: hour(1)},
		{ID: "new", Log: "new", ClusterID: 1, Revision: 1, Term: 1e6, Members: []Member{{ID: 2}}, Taken: hour(4)},
	}}
	for at, want := range map[time.Time]string{{}: "new", hour(2): "old", hour(5): "new", hour(8): ""} {
		got := ""
		if m, _, err := p.base(Point{Time: at}); err == nil {
			got = m.ID
		}
		if got != want {
			t.Errorf("at %v: got backup %q, want %q", at, got, want)
		}
	}
}

// All members were replaced under a running backup, and then somebody took a single backup.
func TestMovedClusterKeepsItsLog(t *testing.T) {
	log := &Log{Name: "run"}
	log.Tail.Last = 9
	log.Tail.Until = time.Unix(900, 0)
	p := past{logs: []*Log{log}, backups: []Manifest{
		{ID: "run", Log: "run", ClusterID: 1, Revision: 1, Term: 2, Members: []Member{{ID: 1}}, Taken: time.Unix(100, 0)},
		{ID: "take", ClusterID: 1, Revision: 4, Term: 5, Members: []Member{{ID: 2}}, Taken: time.Unix(400, 0)},
	}}
	for _, at := range []Point{{}, {Time: time.Unix(800, 0)}} {
		if _, got, err := p.base(at); got != log {
			t.Errorf("%s is restored without the log: %v", at, err)
		}
	}
}
