package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/client/v2client"
)

// useEtcd2 replaces the source if the cluster is at the version of etcd 2.
func (t *taking) useEtcd2(ctx context.Context) {
	if t.o.V2.HTTP == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	s := &sources.Etcd2{Client: v2client.Client{Endpoint: t.o.Endpoint, HTTP: t.o.V2.HTTP}}
	s.Client.User, s.Client.Password = t.o.V2.User, t.o.V2.Password
	if manifest.V2Only(s.ClusterVersion(ctx)) { // without a response, gRPC reports the problem
		t.o.Source = s
	}
}

// witnessEtcd2 records as witnesses the members that have the same v2 data, or none at all.
func (t *taking) witnessEtcd2() error {
	if t.m.NoV2 {
		return errors.New("the cluster has v2 data only: leave out --no-v2")
	}
	if t.m.V2Err != "" {
		return fmt.Errorf("the cluster has v2 data only: %s", t.m.V2Err)
	}
	if t.m.V2 == nil {
		return nil
	}
	for _, endpoint := range t.o.Witnesses {
		w := manifest.Witness{Endpoint: endpoint, ByKeys: true}
		if !slices.Contains(t.m.V2.Matches, endpoint) {
			w = manifest.Witness{Endpoint: endpoint, Err: "its v2 keys could not be read"}
		}
		t.m.Witnesses = append(t.m.Witnesses, w)
	}
	t.recordUnnamed()
	return nil
}
