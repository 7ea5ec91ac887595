package catalogue

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"theseus/internal/base/promtext"
	"theseus/test/harness/cluster"
)

// TestBug40: requests with which any client could end a member.
func TestBug40(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	m, cli := c.Members[0], c.Client()
	conn := cli.ActiveConnection()
	kv, maintenance := pb.NewKVClient(conn), pb.NewMaintenanceClient(conn)
	put(t, cli, "k", "v")
	ctx := within(t, time.Minute)
	odd := metadata.NewOutgoingContext(ctx, metadata.Pairs("token", "a\x01b", "hasleader", "\x7f", "client-api-version", "\x01", "x-bin", "\xff\xfe"))
	calls := map[string]func() error{
		"a header that is no text": func() error { _, err := kv.Range(odd, &pb.RangeRequest{Key: []byte("k")}); return err },
		"an unknown sort target": func() error {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), SortTarget: 77, SortOrder: 1})
			return err
		},
		"an unknown sort order": func() error { _, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), SortOrder: -3}); return err },
		"a limit below zero": func() error {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte{0}, Limit: -1})
			return err
		},
		"a read-only empty txn":     func() error { _, err := kv.Txn(ctx, &pb.TxnRequest{}); return err },
		"an operation without kind": func() error { _, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{}}}); return err },
		"a nil request in a txn": func() error {
			_, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}}})
			return err
		},
		"a compare without target": func() error {
			_, err := kv.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k"), Target: 99, Result: 99}}})
			return err
		},
		"an empty nested txn": func() error {
			_, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{}}}}})
			return err
		},
		"a compaction below zero":  func() error { _, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: -5}); return err },
		"a hash of a negative rev": func() error { _, err := maintenance.HashKV(ctx, &pb.HashKVRequest{Revision: -5}); return err },
		"an unknown alarm action":  func() error { _, err := maintenance.Alarm(ctx, &pb.AlarmRequest{Action: 9, Alarm: 9}); return err },
		"a downgrade to nonsense": func() error {
			_, err := maintenance.Downgrade(ctx, &pb.DowngradeRequest{Action: 9, Version: "\xff"})
			return err
		},
		"a lease below zero": func() error {
			_, err := pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: -1, TTL: -1})
			return err
		},
		"a put without a key": func() error { _, err := kv.Put(ctx, &pb.PutRequest{}); return err },
		"a token that is none": func() error {
			_, err := kv.Range(metadata.AppendToOutgoingContext(ctx, "token", "x.y.z"), &pb.RangeRequest{Key: []byte("k")})
			return err
		},
		"a role without a name": func() error {
			_, err := pb.NewAuthClient(conn).RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{})
			return err
		},
		"a login with nothing": func() error {
			_, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{})
			return err
		},
		"a member without addresses": func() error { _, err := pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{}); return err },
		"a watch from below zero": func() error {
			w, err := pb.NewWatchClient(conn).Watch(ctx)
			if err != nil {
				return err
			}
			for _, r := range []*pb.WatchRequest{
				{},
				{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: -1 << 62, ProgressNotify: true}}},
				{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{WatchId: -7, Filters: []pb.WatchCreateRequest_FilterType{44}}}},
				{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 99}}},
				{RequestUnion: &pb.WatchRequest_ProgressRequest{}},
			} {
				if err := w.Send(r); err != nil {
					return err
				}
			}
			_, err = w.Recv()
			return err
		},
	}
	pid := m.PID()
	for name, call := range calls {
		err := call()
		if !m.Running() || m.PID() != pid {
			t.Fatalf("%s ended the member: %v\n%s", name, err, m.LogTail(5))
		}
	}
	if g := got[*clientv3.GetResponse](t)(cli.Get(ctx, "k")); g.Count != 1 {
		t.Errorf("the key after all that: %v", g)
	}
}

// TestBug41Handshakes: connections that never begin their TLS handshake stayed for ever,
// each with a goroutine (GHSA-6vch).
func TestBug41Handshakes(t *testing.T) {
	t.Parallel()
	a := cluster.NewAuthority(t)
	a.Issue("server", "server", 1, "127.0.0.1")
	c := cluster.Prepare(t, cluster.Options{})
	m := c.Members[0]
	address := m.ClientURL()[len("http://"):]
	host, _, _ := net.SplitHostPort(address)
	a.Issue("server", "server", 2, host)
	m.Args = []string{"--listen-client-urls=https://" + address, "--advertise-client-urls=https://" + address,
		"--cert-file=" + a.Path("server.pem"), "--key-file=" + a.Path("server.key"), "--listen-metrics-urls=http://" + host + ":2381"}
	m.Start()
	goroutines := func() (n int, err error) {
		r, err := http.Get("http://" + host + ":2381/metrics")
		if err != nil {
			return 0, err
		}
		defer func() { _ = r.Body.Close() }()
		page, err := promtext.Read(r.Body, "go_goroutines")
		count, found := page.Value("go_goroutines")
		if !found {
			return 0, errors.Join(errors.New("no go_goroutines among the metrics"), err)
		}
		return int(count), err
	}
	var before int
	must(t, cluster.Eventually(t, func(context.Context) (err error) { before, err = goroutines(); return err }))
	for range 300 {
		conn := got[net.Conn](t)(net.Dial("tcp", address))
		t.Cleanup(func() { _ = conn.Close() })
	}
	must(t, cluster.Eventually(t, func(context.Context) error {
		now, err := goroutines()
		if err == nil && now > before+50 {
			err = fmt.Errorf("%d goroutines, %d before 300 connections that say nothing", now, before)
		}
		return err
	}))
}

// TestBug41Lease: a body of any length posted to the lease endpoint of the peer port was
// read into memory (PR 22147).
func TestBug41Lease(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	m := c.Members[0]
	before := rss(t, m.PID())
	for _, path := range []string{"/leases", "/leases/internal"} {
		endless := io.LimitReader(zeroes{}, 512<<20)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		q := got[*http.Request](t)(http.NewRequestWithContext(ctx, "POST", m.PeerURL()+path, endless))
		r, err := http.DefaultClient.Do(q)
		if err == nil {
			_ = r.Body.Close()
			if r.StatusCode < 400 {
				t.Errorf("%s: 512 MiB of zeroes are answered %s", path, r.Status)
			}
		}
		cancel()
	}
	if after := rss(t, m.PID()); after > before+64<<20 {
		t.Errorf("%d MiB before, %d MiB after", before>>20, after>>20)
	}
	put(t, c.Client(), "k", "x")
}

// zeroes is what is read without an end.
type zeroes struct{}

func (zeroes) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// rss is the memory of a process in bytes.
func rss(t testing.TB, pid int) int64 {
	t.Helper()
	b := got[[]byte](t)(os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "statm")))
	var total, resident int64
	_, err := fmt.Sscan(string(b), &total, &resident)
	must(t, err)
	return resident * int64(os.Getpagesize())
}
