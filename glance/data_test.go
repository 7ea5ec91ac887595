package glance

import (
	"testing"
	"time"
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
