package remote

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/dialerror"
)

// timeout is the cause of a call that ran out of time.
type timeout struct{ error }

func (t timeout) Unwrap() []error { return []error{t.error, ErrSilent, context.DeadlineExceeded} }

// KeepCause returns an interceptor that gives the cause of a call that times out, which etcd's client
// would drop. It searches during the last part of the call's time, so the error is at most searchGrace late. It asks
// unconnected why there is no connection, and the member why a login has not completed.
func KeepCause(unconnected func(context.Context) error) grpc.UnaryClientInterceptor {
	shared := &sharedSearch{find: unconnected}
	return func(ctx context.Context, method string, req, reply any,
		conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
	) error {
		deadline, limited := ctx.Deadline()
		if !limited {
			return invoke(ctx, method, req, reply, conn, opts...)
		}
		var noConnection, noLogin error
		limit, searched := time.Until(deadline), make(chan struct{})
		searching, cancel := context.WithCancel(ctx)
		search := time.AfterFunc(limit-min(dialerror.Limit, limit/2), func() {
			defer close(searched)
			if conn.GetState() != connectivity.Ready {
				noConnection = shared.run(searching)
			} else if method == pb.Auth_Authenticate_FullMethodName {
				noLogin = stalledLogin(searching, conn, limit)
			}
		})
		err := invoke(ctx, method, req, reply, conn, opts...)
		cancel()
		if !search.Stop() {
			<-searched
		}
		switch {
		case status.Code(err) != codes.DeadlineExceeded:
		case noLogin != nil:
			return timeout{noLogin}
		case noConnection != nil && conn.GetState() != connectivity.Ready:
			return timeout{noConnection}
		}
		return err
	}
}

// stalledLogin explains a login that a connected member has not completed. It returns nil if the
// member responds to nothing else either.
func stalledLogin(ctx context.Context, conn *grpc.ClientConn, limit time.Duration) error {
	switch err := RequireLeader(ctx, conn); {
	case CauseOf(err) == facts.NoLeader:
		return &dialerror.Failure{Login: true, Kind: facts.NoLeader,
			Cause: "the member has no leader", Next: "check that the cluster has a quorum"}
	case status.Code(err) != codes.InvalidArgument:
		return nil
	}
	return slowLogin(limit)
}

// LoginTimeout is the error that [KeepCause] gives to a slow login. The simulator needs it, because it has no
// connection to examine.
func LoginTimeout(limit time.Duration) error { return timeout{slowLogin(limit)} }

func slowLogin(limit time.Duration) error {
	return &dialerror.Failure{Login: true, Kind: facts.LoginSlow,
		Cause: fmt.Sprintf("the member responds, but the login timed out after %s", limit.Round(time.Second/10)),
		Next:  "check the members' CPU and disk load, or set the password again with a lower --bcrypt-cost"}
}

// RequireLeader sends an invalid read, which needs no login. Its error has the cause
// [facts.NoLeader] if the member has no leader.
func RequireLeader(ctx context.Context, conn *grpc.ClientConn) error {
	_, err := pb.NewKVClient(conn).Range(clientv3.WithRequireLeader(ctx), &pb.RangeRequest{Serializable: true})
	return err
}
