package logpeek

import (
	"testing"

	"go.etcd.io/etcd/api/v3/membershippb"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/observe/dbpeek"
)

func TestVersionOnlyInTheLog(t *testing.T) {
	for _, c := range []struct {
		name, set string
		commit    uint64
		want      version.Version
	}{
		{"a committed rise", "3.7.0", 9, version.V3_7},
		{"a rise that may yet be committed", "3.7.0", 8, version.V3_7},
		{"a committed fall", "3.5.0", 9, version.V3_5},
		{"a fall that may never be committed", "3.5.0", 8, version.V3_6},
	} {
		log := Cluster{commit: c.commit}
		request := api.Append(nil, &membershippb.ClusterVersionSetRequest{Ver: c.set})
		err := log.replay(raftpb.Entry{Index: 9, Data: api.AppendInternal(nil, api.FieldClusterVersionSet, request, nil)})
		if got := log.With(dbpeek.Stored{Version: version.V3_6}).Cluster; err != nil || got != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.name, got, err, c.want)
		}
	}
}

// etcd 3.4 exits on the entry with which 3.6 announces itself, although the cluster version is still 3.4.
func TestEntriesOfASkippedVersion(t *testing.T) {
	var log Cluster
	request := api.Append(nil, &membershippb.ClusterMemberAttrSetRequest{Member_ID: 1})
	if err := log.replay(raftpb.Entry{Index: 9, Data: api.AppendInternal(nil, api.FieldClusterMemberAttrSet, request, nil)}); err != nil {
		t.Fatal(err)
	}
	for cluster, want := range map[version.Version]version.Version{version.V3_4: version.V3_5, version.V3_5: {}} {
		if got := log.With(dbpeek.Stored{Version: cluster}).Entries; got != want {
			t.Errorf("at cluster version %s: got %s, want %s", cluster, got, want)
		}
	}
}

func TestAuthStatusNeedsALatePatchOfEtcd34(t *testing.T) {
	var log Cluster
	err := log.replay(raftpb.Entry{Index: 9, Data: api.AppendInternal(nil, api.FieldAuthStatus, nil, nil)})
	if got := log.With(dbpeek.Stored{Version: version.V3_4}).Entries; err != nil || got != version.V(3, 4, 31) {
		t.Errorf("got %s, %v", got, err)
	}
}
