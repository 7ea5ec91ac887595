package interop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

const (
	diffBatchReads    = 60
	diffMaxComplaints = 5
)

// same ends the test if the members differ. They may change while they are read, by a request
// that timed out or an alarm that a member clears, so a difference must be seen twice alike.
func (d *differential) same(what string, read func(member int) ([]string, error)) {
	d.t.Helper()
	var before [3][]string
	for {
		var now [3][]string
		for i := range now {
			d.retry(func() (err error) { now[i], err = read(i); return err })
		}
		switch {
		case slices.Equal(now[0], now[1]) && slices.Equal(now[1], now[2]):
			return
		case !cmp.Equal(now, before):
			before = now
		case slices.Equal(now[1], now[2]):
			d.t.Fatalf("%s differ (-etcd +theseus):\n%s%s", what, cmp.Diff(now[1], now[0]), d.report())
		default:
			d.t.Fatalf("%s differ between the etcd members, so the test must avoid this request:\n%s%s", what, cmp.Diff(now[1], now[2]), d.report())
		}
	}
}

// keys reads the revision and all keys. The read is linearizable, so the member is up to date after it.
func (d *differential) keys(member int) ([]string, error) {
	var resp pb.RangeResponse
	if err := d.asRoot(member, "KV/Range", &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}, &resp); err != nil {
		return nil, fmt.Errorf("read the keys of %s: %w", d.name(member), err)
	}
	d.source.rev = resp.Header.Revision
	lines := []string{fmt.Sprint("revision ", resp.Header.Revision)}
	for _, kv := range resp.Kvs {
		lines = append(lines, oneLine(kv))
	}
	return lines, nil
}

func (d *differential) sameKeys() { d.t.Helper(); d.same("keys", d.keys) }

// sameRecords compares leases, alarms, users, roles, the auth revision and the compaction. They
// are read from a snapshot, since older releases have no call for some of them.
func (d *differential) sameRecords() {
	d.t.Helper()
	path := filepath.Join(filepath.Dir(d.c.Members[0].Dir), "snapshot.db")
	d.same("records", func(member int) ([]string, error) {
		if _, err := d.keys(member); err != nil {
			return nil, err
		}
		if err := d.saveSnapshot(member, path); err != nil {
			return nil, fmt.Errorf("snapshot of %s: %w", d.name(member), err)
		}
		lines, err := snapshotRecords(path)
		return slices.DeleteFunc(lines, func(line string) bool { // 3.0 has no auth revision
			return d.source.minor == 0 && strings.HasPrefix(line, `auth "authRevision"`)
		}), err
	})
}

func (d *differential) saveSnapshot(member int, path string) error {
	ctx, cancel := within(time.Minute)
	defer cancel()
	stream, err := pb.NewMaintenanceClient(d.conns[member]).Snapshot(d.withToken(ctx, d.root()), &pb.SnapshotRequest{})
	var file []byte
	for err == nil {
		var part *pb.SnapshotResponse
		part, err = stream.Recv()
		file = append(file, part.GetBlob()...)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return os.WriteFile(path, file, 0o600)
}

func snapshotRecords(path string) (lines []string, err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	err = db.View(func(tx *bolt.Tx) error {
		lines = append(lines, fmt.Sprintf("compacted at %x", tx.Bucket([]byte("meta")).Get([]byte("scheduledCompactRev"))))
		for _, bucket := range []string{"lease", "alarm", "auth", "authUsers", "authRoles"} {
			err := tx.Bucket([]byte(bucket)).ForEach(func(k, v []byte) error {
				text, err := describeRecord(bucket, v)
				lines = append(lines, fmt.Sprintf("%s %q: %s", bucket, k, text))
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	return lines, err
}

func describeRecord(bucket string, value []byte) (string, error) {
	switch bucket {
	case "authUsers": // up to 3.4 each member salts the password itself
		var u authpb.User
		err := proto.Unmarshal(value, &u)
		return fmt.Sprint(u.Roles), err
	case "authRoles":
		var r authpb.Role
		err := proto.Unmarshal(value, &r)
		return oneLine(&r), err
	}
	return fmt.Sprintf("%x", value), nil
}

// complain reports a difference after which the run can go on.
func (d *differential) complain(format string, args ...any) {
	d.t.Helper()
	if d.complaints++; d.complaints <= diffMaxComplaints {
		d.t.Errorf(format, args...)
	}
}

// sameReads sends the same serializable ranges and read-only transactions to etcd and Theseus.
func (d *differential) sameReads() {
	for range diffBatchReads {
		c := call{method: "KV/Range", req: d.source.rangeKeys()}
		// Whether a read-only transaction passes a CORRUPT alarm depends on the release, and changes no data.
		if d.source.oneIn(3) && len(d.source.alarms) == 0 {
			c = call{method: "KV/Txn", req: d.source.txn(txnLimits{readOnly: true}, 0)}
		}
		if ours, theirs := d.read(0, c), d.read(1, c); ours != theirs {
			d.complain("%s {%s} at revision %d:\n   etcd: %s\ntheseus: %s", c.method, oneLine(c.req), d.source.rev, theirs, ours)
		}
	}
}

// read returns a response as text, without its headers, or the error.
func (d *differential) read(member int, c call) (text string) {
	d.retry(func() error {
		var resp proto.Message = &pb.RangeResponse{}
		if c.method == "KV/Txn" {
			resp = &pb.TxnResponse{}
		}
		err := d.asRoot(member, c.method, c.req, resp)
		if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
			return err
		}
		dropHeaders(resp)
		if d.source.minor >= 7 {
			dropKeysOnlyLeases(c.req, resp)
		}
		if text = oneLine(resp); err != nil {
			text = status.Convert(err).Message()
		}
		return nil
	})
	return text
}

func dropHeaders(m proto.Message) {
	switch r := m.(type) {
	case *pb.RangeResponse:
		r.Header = nil
	case *pb.TxnResponse:
		r.Header = nil
		for _, op := range r.Responses {
			if nested := op.GetResponseTxn(); nested != nil {
				dropHeaders(nested)
			} else {
				dropHeaders(op.GetResponseRange())
			}
		}
	}
}

// dropKeysOnlyLeases removes what Theseus returns and etcd 3.7 does not. Beside older releases, it is compared.
func dropKeysOnlyLeases(req, resp proto.Message) {
	switch r := resp.(type) {
	case *pb.RangeResponse:
		if asked, _ := req.(*pb.RangeRequest); asked.GetKeysOnly() {
			for _, kv := range r.GetKvs() {
				kv.Lease = 0
			}
		}
	case *pb.TxnResponse:
		asked, _ := req.(*pb.TxnRequest)
		ops := asked.GetFailure()
		if r.GetSucceeded() {
			ops = asked.GetSuccess()
		}
		for i, op := range r.GetResponses() {
			dropKeysOnlyLeases(ops[i].GetRequestRange(), op.GetResponseRange())
			dropKeysOnlyLeases(ops[i].GetRequestTxn(), op.GetResponseTxn())
		}
	}
}

// diffWatch is a watch of all keys, with their previous values.
type diffWatch struct {
	// prevOnCreate is set for etcd up to 3.3. If one transaction deletes a key and creates it again,
	// those releases give the second event a prev_kv; later ones and Theseus do not.
	prevOnCreate bool

	stream pb.Watch_WatchClient
	cancel context.CancelFunc
	seen   int64 // the revision up to which events were received
}

// watch starts a watch at a member, after a revision.
func (d *differential) watch(member int, after int64) (w *diffWatch) {
	d.retry(func() error {
		if _, err := d.keys(member); err != nil { // also renews the token
			return err
		}
		ctx, cancel := context.WithCancel(d.t.Context())
		w = &diffWatch{cancel: cancel, seen: after, prevOnCreate: d.c.Members[member].Binary.Minor() < 4}
		return w.open(d.withToken(ctx, d.root()), pb.NewWatchClient(d.conns[member]))
	})
	return w
}

func (w *diffWatch) open(ctx context.Context, c pb.WatchClient) (err error) {
	if w.stream, err = c.Watch(ctx); err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z"), StartRevision: w.seen + 1, PrevKv: true}
	if err := w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return err
	}
	_, err = w.receive()
	return err
}

func (w *diffWatch) receive() (events []string, err error) {
	limit := time.AfterFunc(time.Minute, w.cancel)
	defer limit.Stop()
	resp, err := w.stream.Recv()
	if err != nil {
		return nil, err
	}
	if resp.Canceled {
		return nil, fmt.Errorf("the watch was canceled: %s", oneLine(resp))
	}
	for _, e := range resp.Events {
		if w.prevOnCreate && e.Kv.Version == 1 {
			e.PrevKv = nil
		}
		events, w.seen = append(events, oneLine(e)), e.Kv.ModRevision
	}
	return events, nil
}

func (d *differential) openWatches() {
	for _, w := range d.watches {
		if w != nil {
			w.cancel()
		}
	}
	after := d.source.rev
	d.watches = [2]*diffWatch{d.watch(0, after), d.watch(1, after)}
}

// events returns those that a member's watch delivers up to the current revision.
func (d *differential) events(member int, w *diffWatch) (all []string) {
	d.t.Helper()
	for w.seen < d.source.rev {
		more, err := w.receive()
		if err != nil {
			d.t.Fatalf("watch at %s, after revision %d: %v\n%s", d.name(member), w.seen, err, d.report())
		}
		all = append(all, more...)
	}
	if d.source.minor == 0 { // it deletes the keys of a lease in a random order
		slices.Sort(all)
	}
	return all
}

func (d *differential) sameEvents(kind string, ours, theirs []string) {
	d.t.Helper()
	if diff := cmp.Diff(theirs, ours); diff != "" {
		d.complain("%s watch events differ (-etcd +theseus):\n%slast request: %s", kind, diff, d.history[len(d.history)-1])
	}
}

// sameHistory compares the events since the last compaction, which are read from storage.
//
// etcd starts a watch before it notes that prev_kv was asked for, so on a busy machine the stored events
// sometimes come without it. Only etcd is asked again.
func (d *differential) sameHistory() {
	history := func(member int) []string {
		w := d.watch(member, max(1, d.source.compacted))
		defer w.cancel()
		return d.events(member, w)
	}
	ours, theirs := history(0), history(1)
	if !slices.Equal(ours, theirs) {
		theirs = history(1)
	}
	d.sameEvents("catch-up", ours, theirs)
}
