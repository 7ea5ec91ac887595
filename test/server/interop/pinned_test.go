package interop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	etcdversion "theseus/internal/etcd/version"
	"theseus/internal/statemachine/auth"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestPinnedAuthorization makes the same calls without a valid login before and after a pinned
// migration. etcd 3.4.23 and 3.5.9 serve many of them, and the latest 3.5 serves few.
func TestPinnedAuthorization(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, c := range []struct {
		release string
		signed  bool
		always  bool
	}{
		{release: "3.4", always: true}, {release: "3.5", always: true},
		{release: "3.4", signed: true}, {release: "3.5", signed: true},
		{release: "3.3"}, {release: "3.5.9"}, {release: "3.6"},
	} {
		if c.always || tier.Runs(tier.Long) {
			t.Run(fmt.Sprintf("%s-signed-%t", c.release, c.signed), func(t *testing.T) {
				t.Parallel()
				comparePinned(t, cluster.Etcd(t, c.release), c.signed)
			})
		}
	}
}

func comparePinned(t *testing.T, etcd cluster.Binary, signed bool) {
	args := cheapPasswords(etcd)
	invalid := who{name: "a forgotten token", token: "abcdefghijklmnop.7"} // members also forget what expires
	if signed {
		key := signingKey(t)
		args = append(args, "--auth-token", "jwt,pub-key="+key+".pub,priv-key="+key+",sign-method=RS256,ttl=1h")
		invalid = who{name: "an expired token", token: expiredToken(t, key)}
	}
	c := cluster.New(t, cluster.Options{Size: 2, Binary: etcd, Args: args})
	m := &matrix{t: t}
	m.connect(c.Members[c.Leader()])
	m.people()
	m.asRoot(call{method: "Lease/LeaseGrant", req: &pb.LeaseGrantRequest{ID: etcdversion.HoldLease, TTL: 9000}})
	calls := slices.DeleteFunc(matrixCalls(true), func(c call) bool { return !comparedWhilePinned(c, etcd) })
	verdicts := func() []string {
		m.lines = nil
		for _, w := range []who{{name: "nobody"}, invalid, {name: "reader", user: "reader"}} {
			m.row(w, calls)
		}
		return verdictsOf(m.lines)
	}
	want := verdicts()
	for _, member := range c.Members {
		member.Stop()
		member.Binary = cluster.Theseus(t)
		member.Start()
		m.connect(member)
		must(t, cluster.Eventually(t, func(context.Context) error {
			if m.root = m.login(m.conns[""], "root"); m.root == "" {
				return errors.New("root cannot log in")
			}
			return nil
		}))
		for _, d := range differences(want, verdicts()) {
			t.Errorf("at %s: %s", member.Name, d)
		}
	}
	t.Logf("%d calls", len(want))
}

func (m *matrix) connect(to *cluster.Member) {
	address := strings.TrimPrefix(to.ClientURL(), "http://")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	must(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	m.conns = map[string]*grpc.ClientConn{"": conn}
}

// comparedWhilePinned is false for the calls that etcd lacks, and for the deliberate exceptions.
func comparedWhilePinned(c call, etcd cluster.Binary) bool {
	switch r := c.req.(type) {
	case *pb.TxnRequest: // old releases let anybody read and write in a nested one
		nested := func(op *pb.RequestOp) bool { return op.GetRequestTxn() != nil }
		return !slices.ContainsFunc(slices.Concat(r.Success, r.Failure), nested)
	case *pb.DowngradeRequest: // only root decides on the cluster version
		return false
	case *pb.AuthenticateRequest: // some releases refuse a right password beside a stale token
		return false
	case *pb.AuthStatusRequest: // open to all, as in etcd 3.7
		return false
	case *pb.MemberPromoteRequest:
		return etcd.Minor() >= 4
	}
	return c.method != "KV/RangeStream"
}

// verdictsOf reduces each answer to whether and why the caller was refused. Releases word other errors differently.
func verdictsOf(lines []string) (all []string) {
	for _, line := range lines {
		asked, answer, _ := strings.Cut(line, "\n")
		verdict := "allowed"
		for _, err := range []error{rpctypes.ErrUserEmpty, rpctypes.ErrInvalidAuthToken, rpctypes.ErrPermissionDenied} {
			if text := strings.TrimPrefix(err.Error(), "etcdserver: "); strings.Contains(answer, text) {
				verdict = text
			}
		}
		if verdict != "allowed" && strings.Contains(asked, "Watch/Watch") {
			verdict = "refused" // etcd 3.3 gives the same reason for all
		}
		all = append(all, asked+"\n"+verdict)
	}
	return all
}

// expiredToken signs a token of root that expired yesterday.
func expiredToken(t *testing.T, keyFile string) string {
	key, err := os.ReadFile(keyFile)
	must(t, err)
	signer, err := auth.NewJWT(auth.JWTOptions{SignMethod: "RS256", Private: key, TTL: time.Hour})
	must(t, err)
	token, err := signer.Sign("root", 1000, time.Now().Add(-25*time.Hour))
	must(t, err)
	return token
}
