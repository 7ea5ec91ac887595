package connect

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

func TestDistantStandbyAcceptsTheFirstRequest(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.6"), Proxied: true, Args: []string{"--bcrypt-cost=4"}})
	o := asRoot(c, "")
	standby := c.Join(cluster.Binary{}, true)
	if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := standby.Status(ctx); return err }); err != nil {
		t.Fatal(err)
	}
	c.Delay(1, 200*time.Millisecond)
	o.Login.PasswordFile, o.Standbys = enableAuth(t, c), []string{standby.ClientURL()}
	anonymous := standby.Client()
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		if _, err := anonymous.Get(ctx, "k", clientv3.WithSerializable()); !errors.Is(err, rpctypes.ErrUserEmpty) {
			return errors.New("the standby does not require a login yet")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		client, err := o.Client(standby.ClientURL())
		if err != nil {
			t.Fatal(err)
		}
		_, err = client.Get(t.Context(), "k", clientv3.WithSerializable())
		_ = client.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
}
