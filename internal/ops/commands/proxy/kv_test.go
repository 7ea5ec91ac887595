package proxy_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/internal/ops/commands/proxy"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func must[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// value is what a serializable read says of a key.
func value(t *testing.T, c *clientv3.Client, key string) string {
	t.Helper()
	r := must[*clientv3.GetResponse](t)(c.Get(t.Context(), key, clientv3.WithSerializable()))
	if len(r.Kvs) == 0 {
		return ""
	}
	return string(r.Kvs[0].Value)
}

// TestCache: serializable reads are answered from memory, but never past a write that went
// through the proxy, and not for long past others.
func TestCache(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	client, direct := dial(t, start(t, c, nil)), c.Client()
	put, del := must[*clientv3.PutResponse](t), must[*clientv3.DeleteResponse](t)
	put(client.Put(t.Context(), "k", "1"))
	if got := value(t, client, "k"); got != "1" {
		t.Errorf("after a put: %q", got)
	}
	for _, write := range []struct {
		name string
		do   func()
		want string
	}{
		{"a put", func() { put(client.Put(t.Context(), "k", "2")) }, "2"},
		{"a range that goes", func() { del(client.Delete(t.Context(), "a", clientv3.WithFromKey())) }, ""},
		{"a nested transaction", func() {
			inner := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("k", "3")}, nil)
			must[*clientv3.TxnResponse](t)(client.Txn(t.Context()).If(clientv3.Compare(clientv3.Version("k"), "=", 0)).Then(inner).Commit())
		}, "3"},
	} {
		if write.do(); value(t, client, "k") != write.want {
			t.Errorf("after %s: %q, want %q", write.name, value(t, client, "k"), write.want)
		}
	}
	put(direct.Put(t.Context(), "k", "4"))
	for value(t, client, "k") != "4" { // the test's deadline ends it
	}
}

// TestCacheIsNotShared: an answer is for the user that it was given to.
func TestCacheIsNotShared(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{})
	direct := c.Client()
	ctx := t.Context()
	must[*clientv3.PutResponse](t)(direct.Put(ctx, "secret", "x"))
	must[*clientv3.AuthUserAddResponse](t)(direct.UserAdd(ctx, "root", "r"))
	must[*clientv3.AuthUserGrantRoleResponse](t)(direct.UserGrantRole(ctx, "root", "root"))
	must[*clientv3.AuthUserAddResponse](t)(direct.UserAdd(ctx, "guest", "g"))
	must[*clientv3.AuthEnableResponse](t)(direct.AuthEnable(ctx))
	addr := start(t, c, nil)
	as := func(user, password string) *clientv3.Client {
		c := must[*clientv3.Client](t)(clientv3.New(clientv3.Config{Endpoints: []string{addr}, Username: user, Password: password, Logger: zap.NewNop()}))
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	root, guest := as("root", "r"), as("guest", "g")
	if got := value(t, root, "secret"); got != "x" {
		t.Errorf("root reads %q", got)
	}
	if _, err := guest.Get(ctx, "secret", clientv3.WithSerializable()); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a guest reads it too: %v", err)
	}
	made := <-root.Watch(ctx, "secret", clientv3.WithCreatedNotify())
	if !made.Created {
		t.Errorf("root watches: %v", made.Err())
	}
	if r := <-guest.Watch(ctx, "secret", clientv3.WithCreatedNotify()); r.Err() == nil {
		t.Errorf("a guest watches it too: %+v", r)
	}
}

// TestNamespace: what clients do stays below the prefix, and they do not see it.
func TestNamespace(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	client, direct := dial(t, start(t, c, func(o *proxy.Options) { o.Namespace = "ns/" })), c.Client()
	ctx := t.Context()
	must[*clientv3.PutResponse](t)(direct.Put(ctx, "other", "x"))
	events := client.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithPrevKV())
	<-events
	lease := must[*clientv3.LeaseGrantResponse](t)(client.Grant(ctx, 60))
	must[*clientv3.PutResponse](t)(client.Put(ctx, "k", "1", clientv3.WithLease(lease.ID)))
	if r := must[*clientv3.GetResponse](t)(direct.Get(ctx, "ns/k")); len(r.Kvs) != 1 {
		t.Errorf("below the prefix: %v", r.Kvs)
	}
	if e := (<-events).Events; len(e) != 1 || string(e[0].Kv.Key) != "k" {
		t.Errorf("events %v", e)
	}
	if r := must[*clientv3.LeaseTimeToLiveResponse](t)(client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())); len(r.Keys) != 1 || string(r.Keys[0]) != "k" {
		t.Errorf("keys of the lease: %q", r.Keys)
	}
	if r := must[*clientv3.DeleteResponse](t)(client.Delete(ctx, "", clientv3.WithPrefix())); r.Deleted != 1 {
		t.Errorf("%d keys deleted", r.Deleted)
	}
	if r := must[*clientv3.GetResponse](t)(direct.Get(ctx, "other")); len(r.Kvs) != 1 {
		t.Error("a key beside the prefix is gone")
	}
}

// TestLeases: many clients keep one lease alive over one stream, and hear when it is gone.
func TestLeases(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	addr := start(t, c, nil)
	first := dial(t, addr)
	lease := must[*clientv3.LeaseGrantResponse](t)(first.Grant(t.Context(), 60))
	all := []*clientv3.Client{first, dial(t, addr), dial(t, addr)}
	for _, client := range all {
		if r := must[*clientv3.LeaseKeepAliveResponse](t)(client.KeepAliveOnce(t.Context(), lease.ID)); r.TTL != 60 {
			t.Errorf("renewed for %d s", r.TTL)
		}
	}
	must[*clientv3.LeaseRevokeResponse](t)(first.Revoke(t.Context(), lease.ID))
	for _, client := range all {
		if _, err := client.KeepAliveOnce(t.Context(), lease.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			t.Errorf("after it was revoked: %v", err)
		}
	}
}

// TestMembers: clients that ask for the members are told the proxies, as long as they live,
// or the members if the proxy has no address to give.
func TestMembers(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	urls := func(client *clientv3.Client) []string {
		var all []string
		for _, m := range must[*clientv3.MemberListResponse](t)(client.MemberList(t.Context())).Members {
			all = append(all, m.ClientURLs...)
		}
		return all
	}
	if got := urls(dial(t, start(t, c, nil))); !slices.Equal(got, []string{"http://proxy.example:2379"}) {
		t.Errorf("one proxy: %q", got)
	}
	if got := urls(dial(t, start(t, c, func(o *proxy.Options) { o.Advertise = "" }))); !slices.Equal(got, c.Endpoints()) {
		t.Errorf("without an address: %q", got)
	}
	registered := func(name string) func(*proxy.Options) {
		return func(o *proxy.Options) { o.Advertise, o.ResolverPrefix, o.ResolverTTL = name, "proxies", 60 }
	}
	client := dial(t, start(t, c, registered("a:1")))
	t.Run("two", func(t *testing.T) {
		start(t, c, registered("b:1"))
		err := cluster.Eventually(t, func(context.Context) error {
			if got := urls(client); !slices.Equal(got, []string{"a:1", "b:1"}) {
				return errors.New("proxies are missing")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	if got := urls(client); !slices.Equal(got, []string{"a:1"}) {
		t.Errorf("after one has gone: %q", got)
	}
}
