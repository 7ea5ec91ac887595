package proxy_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/internal/ops/commands/proxy"
	"theseus/test/harness/cluster"
)

// TestWatchWithLogin: a watch through the proxy survives a restart of the member, which forgets
// its tokens. It ends with its permission, and so do cached reads.
func TestWatchWithLogin(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Args: []string{"--bcrypt-cost", "4"}})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, name := range []string{"root", "u"} {
		must[*clientv3.AuthUserAddResponse](t)(c.Client().UserAdd(ctx, name, "pw"))
		must[*clientv3.AuthUserGrantRoleResponse](t)(c.Client().UserGrantRole(ctx, name, "root"))
	}
	must[*clientv3.AuthEnableResponse](t)(c.Client().AuthEnable(ctx))
	addr := start(t, c, nil)
	as := func(user string) *clientv3.Client {
		c := must[*clientv3.Client](t)(clientv3.New(clientv3.Config{Endpoints: []string{addr}, Username: user, Password: "pw", Logger: zap.NewNop()}))
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	root, u := as("root"), as("u")
	watch := u.Watch(ctx, "k")
	for _, want := range []string{"first", "second"} {
		if want == "second" {
			c.Members[0].Stop()
			c.Members[0].Start()
			c.Members[0].WaitHealthy()
		}
		must[*clientv3.PutResponse](t)(root.Put(ctx, "k", want))
		if r := <-watch; len(r.Events) != 1 || string(r.Events[0].Kv.Value) != want {
			t.Fatalf("%s: %v, %v", want, r.Events, r.Err())
		}
	}
	value(t, u, "k")
	must[*clientv3.AuthUserRevokeRoleResponse](t)(root.UserRevokeRole(ctx, "u", "root"))
	if _, err := u.Get(ctx, "k", clientv3.WithSerializable()); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a cached read after the role was revoked: %v", err)
	}
	must[*clientv3.PutResponse](t)(root.Put(ctx, "k", "secret"))
	if r := <-watch; r.Err() == nil || !strings.Contains(r.Err().Error(), "permission denied") {
		t.Errorf("after the role was revoked: %v, %v", r.Events, r.Err())
	}
}

// TestUnreachableCluster: the log and the health page name the cause, and Close does not wait.
func TestUnreachableCluster(t *testing.T) {
	t.Parallel()
	core, log := observer.New(zap.WarnLevel)
	addr := start(t, cluster.Prepare(t, cluster.Options{}), func(o *proxy.Options) {
		o.Log, o.ResolverPrefix, o.ResolverTTL = zap.New(core), "proxies", 60
	})
	err := cluster.Eventually(t, func(context.Context) error {
		if log.FilterMessage("cannot reach the cluster").Len() == 0 {
			return errors.New("nothing is logged")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	resp := must[*http.Response](t)(http.Get("http://" + addr + "/health"))
	defer resp.Body.Close()
	if body := string(must[[]byte](t)(io.ReadAll(resp.Body))); !strings.Contains(body, "connection refused") {
		t.Errorf("/health: %s", body)
	}
}
