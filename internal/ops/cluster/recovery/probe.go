package recovery

import (
	"cmp"
	"context"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/facts"
	"theseus/internal/ops/ask"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/remote"
)

// probeTimeout is how long an endpoint may take to respond.
const probeTimeout = 2 * time.Second

// service is what a client finds at an endpoint.
type service int

const (
	noConnection service = iota // nothing listens, or a firewall is in the way
	rejected                    // the TLS handshake fails
	silent                      // it accepts connections; so does an etcd that waits for its first leader
	undecided                   // it responds, but the read times out or fails
	leaderless                  // it says that it has no leader, or may not join its cluster
	serving                     // it completes a linearizable read
)

// response is the outcome of [ask].
type response struct {
	Service service
	Problem string // unless it serves
	// ClusterID and MemberID are 0 unless it serves without a login.
	ClusterID, MemberID uint64
}

func (r response) serves() bool { return r.Service == serving }

// responds reports whether some server is certainly there. A proxy or a container engine accepts
// connections for one that is not.
func (r response) responds() bool { return r.Service != noConnection && r.Service != silent }

// askEndpoint finds out whether an endpoint belongs to a quorum. It needs no login, because a member refuses a
// read only after a quorum has confirmed it.
func askEndpoint(ctx context.Context, inv *inventory.Inventory, endpoint string) response {
	var found service
	var pageErr error
	var asking sync.WaitGroup
	asking.Go(func() { found, pageErr = askVersion(ctx, inv, endpoint) })
	header, err := read(ctx, inv, endpoint)
	asking.Wait()
	switch cause := remote.CauseOf(err); {
	case err == nil, cause.Denied():
		return response{Service: serving, ClusterID: header.GetClusterId(), MemberID: header.GetMemberId()}
	case cause == facts.NoLeader, cause == facts.Blocked:
		found = leaderless
	case cause == facts.ServerError, cause == facts.AlarmActive, cause == facts.NotForLearner:
		found = undecided
	case failsHandshake(cause):
		found = rejected
	case pageErr != nil:
		err = pageErr
	case cause == facts.Unreachable: // only gRPC fails, as it does behind a proxy
		err = cmp.Or(inv.Connection().Check(ctx, endpoint), err)
	}
	return response{Service: found, Problem: remote.OneLine(err)}
}

func failsHandshake(cause facts.Cause) bool {
	return cause == facts.BadCertificate || cause == facts.TLSMismatch
}

// read makes one linearizable read. etcd's own client would retry it until it times out.
func read(ctx context.Context, inv *inventory.Inventory, endpoint string) (header *pb.ResponseHeader, err error) {
	client, err := inv.ClientAs("", "", []string{endpoint})
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	err = remote.Bounded(clientv3.WithRequireLeader(ctx), probeTimeout, func(ctx context.Context) error {
		request := &pb.RangeRequest{Key: []byte("health"), CountOnly: true}
		r, err := pb.NewKVClient(client.ActiveConnection()).Range(ctx, request)
		header = r.GetHeader()
		return err
	})
	return header, err
}

// askVersion reports how far a request for /version gets.
func askVersion(ctx context.Context, inv *inventory.Inventory, endpoint string) (service, error) {
	client, err := inv.HTTP()
	if err != nil {
		return rejected, err
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		connected.CompareAndSwap(false, err == nil)
	}})
	err = remote.Bounded(ctx, probeTimeout, func(ctx context.Context) error {
		_, _, err := ask.Get(ctx, client, endpoint+"/version")
		return err
	})
	switch {
	case err == nil:
		return undecided, nil
	case failsHandshake(remote.CauseOf(err)):
		return rejected, err
	case connected.Load() && remote.CauseOf(err) != facts.ForwardBroken:
		return silent, err
	}
	return noConnection, err
}
