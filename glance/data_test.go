package glance

import (
	"testing"
	"time"

	"theseus/internal/shared/facts"
	"theseus/internal/shared/samedata"
)

func TestUncomparedDataIsAWarning(t *testing.T) {
	s := connectedScene()
	page := idMetric + `{server_id="1"} 1
theseus_server_data_uncompared{cause="the cause"} 1
theseus_server_data_uncompared{cause="another"} 0
`
	r := parseReport([]byte(page), &s.members[0])
	r.active = s.reports[1].active
	s.reports[1] = r
	if c := s.judge(time.Now()); !c.Well || len(c.Problems) != 1 || c.Problems[0].Why != "the cause" {
		t.Errorf("%s: %+v", c.Verdict, c.Problems)
	}
}

func TestCopyOfAMemberIsNotHealthy(t *testing.T) {
	for _, forced := range []bool{false, true} {
		s := connectedScene()
		second := s.views[0]
		second.Endpoint = "http://elsewhere:1"
		if forced {
			second.Sees = second.Sees[:1]
		}
		s.views = append(s.views, second)
		s.members = settle(s.peers, s.views)
		s.data = samedata.Observe(s.processes(), func(same []facts.Member) []facts.Member { return same })
		if c := s.judge(time.Now()); c.Well == forced {
			t.Errorf("forced=%v: %s", forced, c.Verdict)
		}
	}
}
