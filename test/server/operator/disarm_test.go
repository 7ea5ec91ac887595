package operator

import (
	"os/exec"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/lists"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func TestDefragDisarmsOnlyNoSpaceAndOnlyAfterSuccess(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.5")})
	m := c.Members[c.Leader()]
	down := c.Members[(c.Leader()+1)%len(c.Members)]
	cli := m.Client()
	for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: down.ID(), Alarm: kind}
		if _, err := pb.NewMaintenanceClient(cli.ActiveConnection()).Alarm(t.Context(), raise); err != nil {
			t.Fatal(err)
		}
	}
	down.Kill()
	expect := func(endpoints, timeout string, fails bool, want ...pb.AlarmType) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), cluster.Theseus(t).Path,
			"ctl", "defrag", "--disarm", "--endpoints", endpoints, "--command-timeout", timeout).CombinedOutput()
		active, listErr := cli.AlarmList(t.Context())
		if listErr != nil {
			t.Fatal(listErr)
		}
		got := slices.Sorted(slices.Values(lists.Map(active.Alarms, (*pb.AlarmMember).GetAlarm)))
		if (err != nil) != fails || !slices.Equal(got, want) {
			t.Errorf("%s: the alarms are %v, want %v: %v\n%s", endpoints, got, want, err, out)
		}
	}
	expect(m.ClientURL()+","+down.ClientURL(), "2s", true, pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT)
	expect(m.ClientURL(), "1m", false, pb.AlarmType_CORRUPT)
}
