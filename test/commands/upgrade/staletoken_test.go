package upgrade

import (
	"context"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// loginWithoutToken repeats a login on a new connection if it failed for its stale token. The Go client sends
// its token with every login, and etcd 3.3 and 3.4.23 check it. Once no member knows the token, such a
// client cannot log in again.
func loginWithoutToken(conf clientv3.Config) grpc.UnaryClientInterceptor {
	conf.Username, conf.Password = "", ""
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, reply, cc, opts...)
		if _, login := req.(*etcdserverpb.AuthenticateRequest); !login || !errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
			return err
		}
		fresh, err := clientv3.New(conf)
		if err != nil {
			return err
		}
		defer func() { _ = fresh.Close() }()
		return fresh.ActiveConnection().Invoke(ctx, method, req, reply, opts...)
	}
}

// TestStaleToken fails without loginWithoutToken.
func TestStaleToken(t *testing.T) {
	tier.Need(t, tier.Long)
	l := prepare(t, "http")
	l.process(1, cluster.Etcd(t, "3.4"), "--bcrypt-cost", "4", "--initial-cluster", "m1=http://"+l.net+".1:2380")
	l.target(cluster.Theseus(t))
	l.up()
	l.authOn("root", "pw")
	c := l.client()
	put, err := c.Put(t.Context(), "k", "v")
	noError(t, err)
	_, err = c.Compact(t.Context(), put.Header.Revision) // commits the database, so that the login is not replayed
	noError(t, err)

	l.restartAll(func() {})
	noError(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := c.Get(ctx, "k"); return err }))
}
