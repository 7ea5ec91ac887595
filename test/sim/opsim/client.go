package opsim

import (
	"context"
	"errors"
	"path"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"theseus/internal/ops/client/remote"
)

// requestTimeout is how long a member waits for a proposal or a linearizable read.
const requestTimeout = 7 * time.Second

// connection is the model's end of an etcd client.
type connection struct {
	p         *Process
	endpoints []string
	root      bool // it has a login
}

// Client implements [inventory.World]. It returns a real client, with its retries and logins, whose last
// interceptors answer from the model. So it never dials.
func (p *Process) Client(cfg clientv3.Config) (*clientv3.Client, error) {
	c := &connection{p: p, endpoints: cfg.Endpoints, root: cfg.Username != "" || cfg.Token != "" || p.w.Bare != nil}
	cfg.BackoffJitterFraction = 1e-18 // less than a nanosecond; zero would select the random default
	cfg.DialOptions = append(cfg.DialOptions[:len(cfg.DialOptions):len(cfg.DialOptions)],
		grpc.WithChainUnaryInterceptor(c.unary), grpc.WithChainStreamInterceptor(c.stream), grpc.WithIdleTimeout(0))
	client, err := clientv3.New(cfg)
	if err == nil {
		shared := clientv3.RetryMaintenanceClient(client, client.ActiveConnection())
		client.Maintenance = maintenance{clientv3.NewMaintenanceFromMaintenanceClient(shared, client)}
	}
	return client, err
}

// maintenance sends the requests that name an endpoint through the client's own connection, because a
// new one for each would take much of a run's time.
type maintenance struct{ clientv3.Maintenance }

type endpointKey struct{}

func (m maintenance) Status(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error) {
	return m.Maintenance.Status(context.WithValue(ctx, endpointKey{}, endpoint), endpoint)
}

func (m maintenance) HashKV(ctx context.Context, endpoint string, rev int64) (*clientv3.HashKVResponse, error) {
	return m.Maintenance.HashKV(context.WithValue(ctx, endpointKey{}, endpoint), endpoint, rev)
}

func (c *connection) unary(
	ctx context.Context, method string, request, response any,
	_ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption,
) error {
	endpoints := c.endpoints
	if one, ok := ctx.Value(endpointKey{}).(string); ok {
		endpoints = []string{one}
	}
	what := call{method: path.Base(method), target: "cluster", timeout: rpctypes.ErrGRPCTimeout, patience: requestTimeout}
	if len(endpoints) == 1 {
		what.target = hostName(endpoints[0])
	}
	switch request.(type) {
	case *pb.MemberAddRequest, *pb.MemberRemoveRequest, *pb.MemberPromoteRequest, *pb.MemberUpdateRequest,
		*pb.MoveLeaderRequest:
		what.acts = true
	}
	began := time.Now()
	for {
		var connected, slow bool
		err := c.p.do(ctx, what, func() error {
			s := c.p.w.pickServer(endpoints)
			if connected = s != nil; !connected {
				return errWait
			}
			if md, _ := metadata.FromOutgoingContext(ctx); s.Leader == nil && md[rpctypes.MetadataRequireLeaderKey] != nil {
				return rpctypes.ErrGRPCNoLeader
			}
			slow = c.p.w.slowLogin && method == pb.Auth_Authenticate_FullMethodName && s.Leader != nil
			if slow {
				return errWait
			}
			return c.serve(s, request, response)
		})
		if slow && errors.Is(err, context.DeadlineExceeded) {
			return remote.LoginTimeout(time.Since(began))
		}
		if connected || !errors.Is(err, rpctypes.ErrGRPCTimeout) { // gRPC waits for a connection without limit
			return grpcError(err)
		}
	}
}

func grpcError(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case errors.Is(err, errKilled):
		return status.Error(codes.Aborted, err.Error())
	}
	return err
}

// pickServer returns one of the members that respond at these client URLs, or nil.
func (w *World) pickServer(endpoints []string) *Server {
	first := int(time.Now().UnixNano() % int64(len(endpoints)))
	for i := range endpoints {
		url := endpoints[(first+i)%len(endpoints)]
		if h := w.hostAt(url); h != nil && h.responds() && !h.closedAt(url) && !h.dropsAt(url) {
			return h.Server
		}
	}
	return nil
}

// responds reports whether a request to the client port gets a response.
func (h *Host) responds() bool {
	s := h.Server
	return s != nil && s.Data != nil && !h.ClientBlocked && (s.published || s.Program.Theseus != "")
}

// refuses reports whether a connection to the client port fails at once.
func (h *Host) refuses() bool {
	return !h.Down && !h.ClientBlocked && (h.Server == nil || h.Server.Data == nil)
}
