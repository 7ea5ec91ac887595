// test/external/suite adds this file, as a test, to a copy of etcd's robustness package. etcd draws a fault and a
// mix of versions at random; this names each combination, so that all of them run and one can be repeated.
// The traffic, the faults and the validation are etcd's.
package robustness

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap/zaptest"
)

var scenarioName = flag.String("scenario", "", "the scenario that TestScenario runs")

var commonFaults = []failpoint.Failpoint{
	failpoint.KillFailpoint, failpoint.BlackholePeerNetwork, failpoint.BlackholeUntilSnapshot,
	failpoint.DelayPeerNetwork, failpoint.DropPeerNetwork,
}

// mixes are the clusters of three members, with the further faults that etcd allows in each.
var mixes = []struct {
	name    string
	version e2e.ClusterVersion
	faults  []failpoint.Failpoint
}{
	{"Unmixed", e2e.CurrentVersion, []failpoint.Failpoint{
		failpoint.MemberReplace, failpoint.MemberDowngrade, failpoint.MemberDowngradeUpgrade,
	}},
	{"OneLastRelease", e2e.MinorityLastVersion, nil},
	{"TwoLastRelease", e2e.QuorumLastVersion, []failpoint.Failpoint{failpoint.MemberReplace}},
}

func namedScenarios(t *testing.T) (all []scenarios.TestScenario) {
	for _, s := range scenarios.Regression(t) {
		if s.Cluster.GoFailEnabled {
			s.Failpoint = failpoint.KillFailpoint
		}
		all = append(all, named(s, "Regression", s.Name))
	}
	for _, s := range scenarios.Exploratory(t) {
		if s.Cluster.ClusterSize == 1 {
			all = append(all, named(withFault(s, failpoint.KillFailpoint), s.Name))
			continue
		}
		for _, mix := range mixes {
			s.Cluster.Version, s.Cluster.InitialLeaderIndex = mix.version, rand.N(s.Cluster.ClusterSize)
			for _, fault := range slices.Concat(commonFaults, mix.faults) {
				// The blackhole leaves the member's own connections open, and a Theseus leader soon makes do
				// with those. Only high traffic puts the member far enough behind before that.
				if fault == failpoint.BlackholeUntilSnapshot && s.Profile.KeyValue != &traffic.KeyValueHigh {
					continue
				}
				all = append(all, named(withFault(s, fault), s.Name, mix.name))
			}
		}
	}
	return all
}

func named(s scenarios.TestScenario, parts ...string) scenarios.TestScenario {
	s.Name = path.Join(path.Join(parts...), s.Failpoint.Name())
	if s.Failpoint == failpoint.BlackholeUntilSnapshot { // it has the name of the short blackhole
		s.Name += "UntilSnapshot"
	}
	return s
}

// withFault sets the fault and, out of the settings that etcd draws from, those that the fault needs.
func withFault(s scenarios.TestScenario, fault failpoint.Failpoint) scenarios.TestScenario {
	s.Failpoint = fault
	server := &s.Cluster.ServerConfig
	switch fault {
	case failpoint.BlackholeUntilSnapshot:
		server.SnapshotCount, server.SnapshotCatchUpEntries = 50, 100
	case failpoint.MemberDowngrade, failpoint.MemberDowngradeUpgrade:
		server.SnapshotCatchUpEntries = etcdserver.DefaultSnapshotCatchUpEntries
	}
	return s
}

func TestListScenarios(t *testing.T) {
	for _, s := range namedScenarios(t) {
		fmt.Println("scenario", s.Name)
	}
}

func TestScenario(t *testing.T) {
	testRunner.BeforeTest(t)
	all := namedScenarios(t)
	at := slices.IndexFunc(all, func(s scenarios.TestScenario) bool { return s.Name == *scenarioName })
	if at < 0 {
		t.Fatalf("no scenario %q", *scenarioName)
	}
	s := all[at]
	s.Cluster.GoFailEnabled, s.Cluster.Logger = false, zaptest.NewLogger(t)
	cluster, err := e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(&s.Cluster))
	if err != nil {
		t.Fatal(err)
	}
	defer forcestopCluster(cluster)
	if err := failpoint.Validate(cluster, s.Failpoint, s.Profile); err != nil {
		t.Fatal(err)
	}
	testRobustness(t.Context(), t, s.Cluster.Logger, s, cluster)
}
