package glance

import (
	"testing"
	"time"
)

func TestFormerLeaderThatGaveWay(t *testing.T) {
	s := connectedScene()
	r := parseReport([]byte(idMetric+"{server_id=\"1\"} 1\n"+gaveWayMetric+" 1\n"), &s.members[0])
	r.active = s.reports[1].active
	s.reports[1] = r
	if got := s.judge(time.Now()); !got.Well || len(got.Problems) != 1 || got.Problems[0].Kind != ReplicationProblem {
		t.Errorf("want one warning about replication; got %q, %+v", got.Verdict, got.Problems)
	}
}
