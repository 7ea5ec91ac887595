package interop

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestTokenAcrossMembers logs in at each member of a mixed cluster and uses the token at
// all of them. etcd changed the index in its tokens after 3.5.2.
func TestTokenAcrossMembers(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	releases := []string{"3.4", "3.7"}
	if tier.Runs(tier.Long) {
		releases = []string{"3.1", "3.2.18", "3.2", "3.3.10", "3.3", "3.4", "3.5.0", "3.5.9", "3.5.21", "3.5", "3.6.0", "3.6", "3.7"}
	}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			etcd, ours := cluster.Etcd(t, release), cluster.Theseus(t)
			c := cluster.New(t, cluster.Options{Size: 3, Binary: etcd, Args: cheapPasswords(etcd)})
			enableRoot(t, c.Members[1])
			// This client's token dies with the member that is replaced. It must log in again by itself.
			old, err := clientv3.New(clientv3.Config{
				Endpoints: c.Endpoints(0), Username: "root", Password: "pw", DialTimeout: time.Minute, Logger: zap.NewNop(),
			})
			must(t, err)
			defer func() { _ = old.Close() }()
			for _, m := range c.Members[:2] {
				m.Stop()
				m.Binary = ours
				m.Start()
				for issuer := range c.Members {
					tokenValidAt(t, c, issuer, 0, 1, 2)
				}
			}
			must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := old.Put(ctx, "k", "v"); return err }))
		})
	}
}

// TestTokenBesideBothKindsOfEtcd has two etcd members that refuse each other's tokens. Both
// accept those of Theseus, and Theseus accepts those of both.
func TestTokenBesideBothKindsOfEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	before, after := cluster.Etcd(t, "3.4"), cluster.Etcd(t, "3.5")
	c := cluster.New(t, cluster.Options{Size: 3, Binary: before, Args: cheapPasswords(before)})
	replace(t, c.Members[0], cluster.Theseus(t))
	replace(t, c.Members[1], after)
	enableRoot(t, c.Members[2])
	tokenValidAt(t, c, 0, 0, 1, 2)
	tokenValidAt(t, c, 1, 0)
	tokenValidAt(t, c, 2, 0)
}

// cheapPasswords returns the flags that make logins fast, where the release has them.
func cheapPasswords(etcd cluster.Binary) []string {
	if etcd.Minor() < 4 {
		return nil
	}
	return []string{"--bcrypt-cost", "4"}
}

// enableRoot turns authentication on, with the user root and the password "pw".
func enableRoot(t *testing.T, m *cluster.Member) {
	t.Helper()
	ctx, cancel := within(time.Minute)
	defer cancel()
	cli := m.Client()
	_, err := cli.UserAdd(ctx, "root", "pw")
	must(t, err)
	_, err = cli.UserGrantRole(ctx, "root", "root")
	must(t, err)
	_, err = cli.AuthEnable(ctx)
	must(t, err)
}

// tokenValidAt logs in at one member and reads with that token at the others.
func tokenValidAt(t *testing.T, c *cluster.Cluster, issuer int, at ...int) {
	t.Helper()
	login := func(i int) (token string) {
		t.Helper()
		auth := pb.NewAuthClient(c.Members[i].Client().ActiveConnection())
		must(t, cluster.Eventually(t, func(ctx context.Context) error {
			resp, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "pw"})
			token = resp.GetToken()
			return err
		}))
		return token
	}
	for _, i := range at {
		login(i) // it is up, so it will not miss the next login
	}
	token := login(issuer)
	for _, i := range at {
		m := c.Members[i]
		if !m.Binary.Ours() {
			login(i) // etcd refuses a token, its own kind's too, until it has applied the entry
		}
		ctx, cancel := within(time.Minute)
		_, err := pb.NewKVClient(m.Client().ActiveConnection()).Range(metadata.AppendToOutgoingContext(ctx, "token", token),
			&pb.RangeRequest{Key: []byte("k"), Serializable: true})
		cancel()
		if err != nil {
			t.Errorf("token of %s at %s (%s): %v", c.Members[issuer].Binary.Name, m.Name, m.Binary.Name, err)
		}
	}
}
