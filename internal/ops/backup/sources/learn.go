package sources

// This file finds the addresses at which a continuous backup reaches a cluster that has moved.
//
// The operator's endpoints always come first, because they may be a proxy or a tunnel. Addresses
// from the member list are a fallback, and get a login only after they have shown the cluster's ID.

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/client/connect"
)

const (
	probeTimeout = 2 * time.Second
	maxLearned   = 32 // further addresses are ignored
)

// LearnEndpoints returns the advertised client URLs that may lead to the cluster from this machine. via is the
// endpoint that listed them. Behind a tunnel, a member's loopback address means another machine.
func LearnEndpoints(advertised []string, via string) []string {
	direct := local(via) && memberurl.Contains(advertised, via)
	all := lists.Filter(advertised, func(u string) bool { return direct || !local(u) })
	all = slices.Compact(slices.Sorted(slices.Values(all)))
	return all[:min(len(all), maxLearned)]
}

func local(address string) bool {
	u, err := url.Parse(address)
	return err != nil || !strings.HasPrefix(u.Scheme, "http") || memberurl.Local(address)
}

// Fallbacks returns the learned addresses that are not among the given ones, and do not give up their TLS.
func Fallbacks(learned, given []string) []string {
	secure := slices.ContainsFunc(given, connect.Secure)
	return lists.Filter(learned, func(u string) bool {
		return !memberurl.Contains(given, u) && (connect.Secure(u) || !secure)
	})
}

// Dial returns a client of one member. The caller closes it.
type Dial = func(endpoint string) (*clientv3.Client, error)

// Serving returns the endpoints at which a member of the cluster responds and has a leader.
// dial must neither log in nor wait for a connection.
func Serving(ctx context.Context, dial Dial, endpoints []string, cluster hexid.ID) []string {
	ids := ByWatch(dial).members(ctx, endpoints, cluster)
	return lists.Filter(endpoints, func(endpoint string) bool { _, found := ids[endpoint]; return found })
}

// Identify returns the header of a response from an endpoint.
type Identify func(ctx context.Context, endpoint string) (*pb.ResponseHeader, error)

// members returns the IDs of the cluster's members that respond, by their endpoints.
func (ask Identify) members(ctx context.Context, endpoints []string, cluster hexid.ID) map[string]hexid.ID {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ids := map[string]hexid.ID{}
	for i, header := range wait.Collect(endpoints, func(endpoint string) *pb.ResponseHeader {
		header, _ := ask(ctx, endpoint) // nil after an error
		return header
	}) {
		if header != nil && hexid.ID(header.ClusterId) == cluster {
			ids[endpoints[i]] = hexid.ID(header.MemberId)
		}
	}
	return ids
}

// ByWatch identifies members that have a leader, without a login.
func ByWatch(dial Dial) Identify {
	return func(ctx context.Context, endpoint string) (*pb.ResponseHeader, error) {
		return identify(ctx, dial, endpoint)
	}
}

// identify opens a watch, whose response has the cluster's ID even if it refuses an anonymous client.
func identify(ctx context.Context, dial Dial, endpoint string) (*pb.ResponseHeader, error) {
	cli, err := dial(endpoint)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cli.Close() }()
	stream, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(clientv3.WithRequireLeader(ctx))
	if err != nil {
		return nil, err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}}}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
		return nil, err
	}
	r, err := stream.Recv()
	return r.GetHeader(), err
}
