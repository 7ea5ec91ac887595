package versions

import (
	"context"

	"theseus/internal/consensus/peerversion"
)

// BesideEtcd reports whether another member says that it runs etcd.
//
// Deprecated: It also returns false while an etcd member does not respond. Use the facts that
// [Gate.Look] returns, in which the version of such a member is zero.
func (s *Gate) BesideEtcd(ctx context.Context) bool {
	return s.o.Peers.Fresh(ctx).Runs(peerversion.Etcd) == peerversion.Yes
}
