package interop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"theseus/test/harness/cluster"
	"theseus/test/harness/encodings"
	"theseus/test/harness/tier"
)

const diffBatchRequests = 60

// TestDifferential sends random requests to a cluster of one Theseus and two etcd members,
// and compares the members after each. The second etcd member tells a fault of Theseus from
// a request that splits etcd by itself. Half of the requests are sent in an unusual encoding.
//
// THESEUS_SEED replays a run, THESEUS_BATCHES makes it longer, and THESEUS_RELEASES selects the
// etcd releases. Below the long tier the seed is fixed, so that a failure in CI is caused by
// the change under test.
func TestDifferential(t *testing.T) {
	releases, seed, batches := []string{"3.5.9", "3.7"}, uint64(1), uint64(6)
	if tier.Runs(tier.Long) {
		releases = []string{
			"3.0", "3.1", "3.2.18", "3.2", "3.3.10", "3.3", "3.4",
			"3.5.0", "3.5.9", "3.5.21", "3.5", "3.6.0", "3.6", "3.7",
		}
		seed, batches = rand.Uint64N(1e9), 12
	}
	if named := strings.Fields(os.Getenv("THESEUS_RELEASES")); len(named) > 0 {
		releases = named
	}
	seed, batches = numberFromEnv(t, "THESEUS_SEED", seed), numberFromEnv(t, "THESEUS_BATCHES", batches)
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			t.Logf("THESEUS_SEED=%d THESEUS_BATCHES=%d", seed, batches)
			d := newDifferential(t, cluster.Etcd(t, release), seed)
			d.sweepEncodings()
			for n := range int(batches) {
				d.batch(n)
			}
			t.Logf("%d requests, %d succeeded, revision %d", d.sent, d.succeeded, d.source.rev)
			if d.succeeded < d.sent/10 {
				t.Error("too few requests succeeded for the comparison to mean anything")
			}
		})
	}
}

func numberFromEnv(t *testing.T, name string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// differential is one run. Member 0 is Theseus.
type differential struct {
	t       *testing.T
	c       *cluster.Cluster
	source  *diffSource
	conns   [3]*grpc.ClientConn
	tokens  map[string]string // by user; each is used at all members
	watches [2]*diffWatch     // at Theseus and at the first etcd member
	history []string          // what was done, for the report

	sent, succeeded int
	complaints      int // about reads and watches, which do not end the run
}

func newDifferential(t *testing.T, etcd cluster.Binary, seed uint64) *differential {
	ours := cluster.Theseus(t)
	o := cluster.Options{Size: 3, Binary: etcd, Args: cheapPasswords(etcd)}
	d := &differential{t: t, c: cluster.New(t, o), tokens: map[string]string{}}
	d.source = &diffSource{Rand: rand.New(rand.NewPCG(seed, 0)), minor: etcd.Minor(), rev: 1}
	replace(t, d.c.Members[0], ours)
	for i, m := range d.c.Members {
		d.source.members = append(d.source.members, m.ID())
		d.connect(i)
	}
	d.setUp("Auth/UserAdd", &pb.AuthUserAddRequest{Name: "root", Password: "pw"})
	d.setUp("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	for _, name := range diffUsers {
		d.setUp("Auth/UserAdd", &pb.AuthUserAddRequest{Name: name, Password: "pw", Options: &authpb.UserAddOptions{}})
		d.setUp("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: name})
		d.setUp("Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: name, Role: name})
	}
	for _, g := range diffGrants {
		perm := &authpb.Permission{PermType: g.kind, Key: []byte(g.key), RangeEnd: []byte(g.end)}
		d.setUp("Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: g.user, Perm: perm})
	}
	return d
}

// sweepEncodings sends Theseus each kind of unusual encoding of requests for one missing key.
// Another key follows it, so a member that sees a range instead gets a different result.
func (d *differential) sweepEncodings() {
	d.sameKeys()
	d.openWatches()
	d.step(diffRequest{call: call{method: "KV/Put", req: &pb.PutRequest{Key: []byte("d")}}})
	del := &pb.DeleteRangeRequest{Key: []byte("b")}
	txn := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: del.Key, TargetUnion: &pb.Compare_Version{}}},
		Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a"), PrevKv: true}}},
			{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: del}},
		},
	}
	for _, c := range []call{{method: "KV/DeleteRange", req: del}, {method: "KV/Txn", req: txn}} {
		for _, encoded := range encodings.Each(d.source.Rand, c.req) {
			d.step(diffRequest{call: c, encoded: encoded})
		}
	}
}

// batch sends one batch of requests. In six batches each member leads once, Theseus is killed
// three times, and authentication is on for all but the first.
func (d *differential) batch(n int) {
	d.makeLeader(n / 2 % 3)
	if on := n%6 != 0; on != d.source.authOn {
		if on {
			d.setUp("Auth/AuthEnable", &pb.AuthEnableRequest{})
		} else {
			d.setUp("Auth/AuthDisable", &pb.AuthDisableRequest{})
		}
		d.source.authOn = on
		clear(d.tokens)
	}
	d.sameKeys()
	d.openWatches()
	killAt := d.source.IntN(diffBatchRequests)
	for i := range diffBatchRequests {
		if n%2 == 1 && i == killAt {
			d.restartTheseus()
		}
		d.step(d.source.next())
	}
	d.sameRecords()
	d.sameReads()
	d.sameHistory()
}

// step sends a request and compares what it can have changed.
func (d *differential) step(r diffRequest) {
	err := d.invoke(r, &emptypb.Empty{})
	d.sent++
	if err == nil {
		d.succeeded++
	}
	d.note("#%d at %s as %q: %s {%s} -> %v", d.sent, d.name(r.at), r.user, r.method, oneLine(r.req), err)
	if r.encoded != nil {
		d.history[len(d.history)-1] += fmt.Sprintf(" (sent as %x)", r.encoded)
	}
	d.sameKeys()
	d.sameEvents("live", d.events(0, d.watches[0]), d.events(1, d.watches[1]))
	if !strings.HasPrefix(r.method, "KV/") || r.method == "KV/Compact" {
		d.sameRecords()
	}
}

func (d *differential) restartTheseus() {
	d.note("kill -9 of Theseus, and restart")
	d.c.Members[0].Kill()
	d.c.Members[0].Start()
	must(d.t, cluster.Eventually(d.t, func(context.Context) error {
		d.mustAllRun()
		_, err := d.c.Members[0].HTTP("/version")
		return err
	}))
	d.connect(0)
	d.sameKeys()
	d.sameRecords()
	d.openWatches()
}

// makeLeader moves leadership without restarting anybody.
func (d *differential) makeLeader(want int) {
	must(d.t, cluster.Eventually(d.t, func(context.Context) error {
		now := d.leader(-1)
		switch {
		case now == want:
			return nil
		case d.c.Members[now].Binary.Minor() >= 3:
			_ = d.asRoot(now, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: d.source.members[want]}, &emptypb.Empty{})
		default: // no MoveLeader yet: force an election
			d.c.Members[now].Pause()
			d.leader(now)
			d.c.Members[now].Resume()
		}
		return fmt.Errorf("%s does not become the leader", d.name(want))
	}))
	d.note("%s leads", d.name(want))
}

// leader waits until all members but the paused one name the same leader, another than that.
func (d *differential) leader(paused int) (leader int) {
	must(d.t, cluster.Eventually(d.t, func(context.Context) error {
		named := map[uint64]bool{}
		for i := range d.conns {
			var st pb.StatusResponse
			if i == paused {
				continue
			}
			if err := d.asRoot(i, "Maintenance/Status", &pb.StatusRequest{}, &st); err != nil {
				return err
			}
			named[st.Leader] = true
		}
		for i, id := range d.source.members {
			if len(named) == 1 && named[id] && i != paused {
				leader = i
				return nil
			}
		}
		return errors.New("no leader")
	}))
	return leader
}

func (d *differential) connect(i int) {
	conn, err := grpc.NewClient(strings.TrimPrefix(d.c.Members[i].ClientURL(), "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(d.t, err)
	d.t.Cleanup(func() { _ = conn.Close() })
	d.conns[i] = conn
}

// setUp makes a change as root at an etcd member. If an attempt times out, the next may find it made.
func (d *differential) setUp(method string, req proto.Message) {
	d.note("%s {%s}", method, oneLine(req))
	again := false
	d.retry(func() error {
		err := d.asRoot(1, method, req, &emptypb.Empty{})
		if again && status.Code(err) == codes.FailedPrecondition {
			return nil
		}
		again = true
		return err
	})
}

func (d *differential) root() string {
	if d.source.authOn {
		return "root"
	}
	return ""
}

func (d *differential) asRoot(at int, method string, req, resp proto.Message) error {
	return d.invoke(diffRequest{call: call{method: method, req: req}, user: d.root(), at: at}, resp)
}

// invoke makes one call. It logs in again where the token is unknown, as after a restart.
func (d *differential) invoke(r diffRequest, resp proto.Message) (err error) {
	ctx, cancel := within(20 * time.Second)
	defer cancel()
	for range 3 {
		if r.user != "" && d.tokens[r.user] == "" {
			login, err := pb.NewAuthClient(d.conns[r.at]).Authenticate(ctx, &pb.AuthenticateRequest{Name: r.user, Password: "pw"})
			if err != nil {
				return err
			}
			d.tokens[r.user] = login.Token
		}
		err = d.conns[r.at].Invoke(d.withToken(ctx, r.user), "/etcdserverpb."+r.method, r.message(), resp)
		if r.user == "" || status.Convert(err).Message() != rpctypes.ErrInvalidAuthToken.Error() {
			break
		}
		delete(d.tokens, r.user)
	}
	return err
}

func (d *differential) withToken(ctx context.Context, user string) context.Context {
	if user == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "token", d.tokens[user])
}

// retry repeats what only an election or a busy machine should make fail.
func (d *differential) retry(try func() error) {
	d.t.Helper()
	if err := cluster.Eventually(d.t, func(context.Context) error { d.mustAllRun(); return try() }); err != nil {
		d.t.Fatalf("%v\n%s", err, d.report())
	}
}

func (d *differential) mustAllRun() {
	for i, m := range d.c.Members {
		if !m.Running() {
			d.t.Fatalf("%s has exited\n%s", d.name(i), d.report())
		}
	}
}

func (d *differential) name(i int) string {
	return d.c.Members[i].Name + " (" + d.c.Members[i].Binary.Name + ")"
}

func (d *differential) note(format string, args ...any) {
	d.history = append(d.history, fmt.Sprintf(format, args...))
}

// report names the last thing done, which is the first that made a difference, and what led to it.
func (d *differential) report() string {
	last := len(d.history) - 1
	var alarms []string
	for _, a := range d.source.alarms {
		alarms = append(alarms, fmt.Sprintf("%s of %x", a.Alarm, a.MemberID))
	}
	return fmt.Sprintf("caused by: %s\nauthentication on: %v; alarms raised by the test, in order: %v\nbefore that:\n  %s",
		d.history[last], d.source.authOn, alarms, strings.Join(d.history[max(0, last-8):last], "\n  "))
}

func oneLine(m proto.Message) string {
	return strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(m)), " ")
}
