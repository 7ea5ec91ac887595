package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/hexid"
	"theseus/test/harness/short"
)

func TestARemovedMemberLeavesNoCorruptionSeries(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, checking)
	lead := c.leader()
	gone := c.follower().ID()
	hasSeries := func() bool {
		all, err := lead.o.Registerer.(*prometheus.Registry).Gather()
		must(t, err)
		for _, family := range all {
			if family.GetName() == "theseus_server_corruption_found_total" {
				return strings.Contains(fmt.Sprint(family), hexid.Text(gone))
			}
		}
		return false
	}
	c.eventually("the member's series", hasSeries)
	c.eventually("the removal", func() bool {
		_, err := lead.MemberRemove(lead.context(), &pb.MemberRemoveRequest{ID: gone})
		return err == nil
	})
	c.eventually("the end of the series", func() bool { return !hasSeries() })
}
