package salvage_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"theseus/internal/ops/data/offline"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/storage/boltpage"
	"theseus/test/harness/cluster"
)

const dbFile = "member/snap/db"

var pageBytes = os.Getpagesize()

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t testing.TB, path ...string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return b
}

// files are the contents of a data directory by relative path. They are never changed in place.
type files map[string][]byte

// readFiles leaves out the zeros with which the log and the database are preallocated.
func readFiles(t testing.TB, dir string) files {
	all := files{}
	for _, pattern := range []string{"member/wal/*.wal", "member/snap/*.snap", dbFile, dbFile + ".sums"} {
		paths, err := filepath.Glob(filepath.Join(dir, pattern))
		check(t, err)
		for _, path := range paths {
			b := read(t, path)
			used := (len(bytes.TrimRight(b, "\x00"))/pageBytes + 2) * pageBytes
			if pattern == dbFile {
				used = int(max(boltpage.Page(b).Meta().Pages, boltpage.Page(b[pageBytes:]).Meta().Pages)) * pageBytes
			}
			all[strings.TrimPrefix(path, dir+"/")] = bytes.Clone(b[:min(used, len(b))])
		}
	}
	return all
}

func (f files) write(t testing.TB, dir string) {
	check(t, os.RemoveAll(dir))
	for name, content := range f {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
}

// history is what a real cluster has told its client, and the files that its members have left.
type history struct {
	member *cluster.Member // the first, which has seen every write
	disks  []*disk
	rng    *rand.Rand
	leases []clientv3.LeaseID
	// written has each key and value of an acknowledged put.
	written map[[2]string]bool
	// conditional has the values of the puts that had a comparison or a lease.
	conditional map[string]bool
	// read has the revision that each key had when it was last read.
	read map[string]int64
	// changedAt has the last revision of each key that the log has written or deleted.
	changedAt map[string]int64
	final     map[string]*mvccpb.KeyValue
	backup    []byte // a snapshot from before the log
}

// disk has the files of a member.
type disk struct {
	*cluster.Member
	files files
	// current and before are the last two contents of each page.
	current, before map[int][]byte
}

// newHistory runs a workload on a cluster, and kills it. A restore in the middle stands in for purged log
// segments. With an even seed, the last compaction comes after the restore. A third member misses the last writes.
func newHistory(t testing.TB, b cluster.Binary, size int, seed uint64, requests int) *history {
	args := []string{"--backend-batch-limit", "8", "--unsafe-no-fsync"}
	if size == 1 {
		args = append(args, "--heartbeat-interval", "10", "--election-timeout", "100")
	}
	c := cluster.New(t, cluster.Options{Binary: b, Size: size, Args: args})
	h := &history{
		member: c.Members[0], rng: rand.New(rand.NewPCG(seed, 1)),
		written: map[[2]string]bool{}, conditional: map[string]bool{}, read: map[string]int64{},
	}
	for _, m := range c.Members {
		h.disks = append(h.disks, &disk{Member: m, current: map[int][]byte{}, before: map[int][]byte{}})
	}
	h.work(t, requests, true)
	h.backup = save(t, h.member)
	h.work(t, requests, true)
	snapshot := save(t, h.member)
	for _, m := range c.Members {
		m.Kill()
	}
	for _, m := range c.Members {
		restore(t, m, snapshot, "--initial-cluster", c.InitialCluster())
		m.Start()
	}
	c.WaitHealthy()
	check(t, cluster.Eventually(t, func(context.Context) error { // it stays at 3.0 unless all members run
		text, err := h.member.HTTP("/version")
		if err == nil && !strings.Contains(text, `"etcdcluster":"`+b.Name) {
			err = fmt.Errorf("the cluster version is not decided: %s", text)
		}
		return err
	}))
	events := h.member.Client().Watch(t.Context(), "", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events
	h.work(t, requests/2, seed%2 == 0)
	if size == 3 {
		c.Members[2].Stop() // as the leader, it hands over first
		c.WaitHealthy()
	}
	h.work(t, requests/2, seed%2 == 0)
	h.noteChanges(t, events)
	h.final = served(t, h.member.Client())
	for _, d := range h.disks {
		d.Kill()
		d.notePages(t)
		d.files = readFiles(t, d.Dir)
	}
	return h
}

func (h *history) noteChanges(t testing.TB, events clientv3.WatchChan) {
	status, err := h.member.Status(t.Context())
	check(t, err)
	h.changedAt = map[string]int64{}
	for last := int64(0); last < status.Header.Revision; {
		batch := <-events
		check(t, batch.Err())
		for _, e := range batch.Events {
			last = e.Kv.ModRevision
			h.changedAt[string(e.Kv.Key)] = last
		}
	}
}

func save(t testing.TB, m *cluster.Member) []byte {
	stream, err := m.Client().Snapshot(t.Context())
	check(t, err)
	content, err := io.ReadAll(stream)
	check(t, errors.Join(err, stream.Close()))
	return content
}

// restore replaces the data of a member, with the tool of its release.
func restore(t testing.TB, m *cluster.Member, snapshot []byte, flags ...string) {
	tool := []string{filepath.Join(filepath.Dir(m.Binary.Path), "etcdutl")}
	if m.Binary.Ours() {
		tool = []string{m.Binary.Path, "offline"}
	} else if m.Binary.Minor() < 5 {
		tool = []string{filepath.Join(filepath.Dir(m.Binary.Path), "etcdctl")}
	}
	restoreWith(t, m, snapshot, tool, flags...)
}

func restoreWith(t testing.TB, m *cluster.Member, snapshot []byte, tool []string, flags ...string) {
	m.Kill()
	file := filepath.Join(t.TempDir(), "snapshot.db")
	check(t, errors.Join(os.WriteFile(file, snapshot, 0o600), os.RemoveAll(m.Dir)))
	args := slices.Concat(tool[1:], []string{"snapshot", "restore", file, "--data-dir", m.Dir, "--name", m.Name,
		"--initial-cluster", m.Name + "=" + m.PeerURL(), "--initial-advertise-peer-urls", m.PeerURL()}, flags)
	if out, err := exec.Command(tool[0], args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func served(t testing.TB, c *clientv3.Client) map[string]*mvccpb.KeyValue {
	got, err := c.Get(t.Context(), "", clientv3.WithPrefix())
	check(t, err)
	keys := map[string]*mvccpb.KeyValue{}
	for _, kv := range got.Kvs {
		keys[string(kv.Key)] = kv
	}
	return keys
}

func (h *history) work(t testing.TB, requests int, compact bool) {
	c := h.member.Client()
	for i := range requests {
		revision := h.request(t, c)
		if compact && (i == requests/3 || i == requests*4/5) {
			_, err := c.Compact(t.Context(), revision-5, clientv3.WithCompactPhysical())
			check(t, err)
		}
		for _, d := range h.disks {
			if i%4 == 0 {
				d.notePages(t)
			}
		}
	}
}

func (d *disk) notePages(t testing.TB) {
	f, err := os.Open(filepath.Join(d.Dir, dbFile))
	check(t, err)
	defer f.Close()
	page := make([]byte, pageBytes)
	for i := 0; ; i++ {
		if _, err := io.ReadFull(f, page); err != nil || len(bytes.TrimLeft(page, "\x00")) == 0 {
			return
		}
		if !bytes.Equal(page, d.current[i]) {
			d.before[i] = d.current[i]
			d.current[i] = bytes.Clone(page)
		}
	}
}

func (h *history) key() string { return fmt.Sprintf("/app/%03d", h.rng.IntN(1+h.rng.IntN(600))) }

// value is never repeated. One in twenty is up to two pages long, and one in two hundred up to ten. Half of
// them begin and end as a Kubernetes object does.
func (h *history) value() string {
	most := 900
	if n := h.rng.IntN(200); n == 0 {
		most = 40_000
	} else if n < 10 {
		most = 8000
	}
	b := make([]byte, 20+h.rng.IntN(most))
	for i := range b {
		b[i] = byte('a' + h.rng.IntN(26))
	}
	if h.rng.IntN(2) == 0 {
		return "k8s\x00" + string(b) + "\x1a\x00\x22\x00"
	}
	return string(b)
}

// request sends one of the requests of a control plane, some of which fail. It returns the revision before it.
func (h *history) request(t testing.TB, c *clientv3.Client) int64 {
	ctx := t.Context()
	key := h.key()
	got, err := c.Get(ctx, key, clientv3.WithSerializable())
	check(t, err)
	var seen mvccpb.KeyValue
	if len(got.Kvs) > 0 {
		proto.Merge(&seen, got.Kvs[0])
	}
	modifiedAt := func(revision int64) []clientv3.Cmp {
		return []clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", revision)}
	}
	var conditions []clientv3.Cmp
	var leased bool
	ops := []clientv3.Op{clientv3.OpPut(key, h.value())}
	switch n := h.rng.IntN(100); {
	case n < 3 || len(h.leases) == 0:
		granted, err := c.Grant(ctx, 7200)
		check(t, err)
		h.leases = append(h.leases, granted.ID)
	case n < 5:
		if _, err := c.Revoke(ctx, h.leases[h.rng.IntN(len(h.leases))]); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			check(t, err)
		}
	case n < 15:
		leased = true
		ops[0] = clientv3.OpPut(key, h.value(), clientv3.WithLease(h.leases[h.rng.IntN(len(h.leases))]))
	case n < 16:
		ops[0] = clientv3.OpDelete(key[:len(key)-1], clientv3.WithPrefix())
	case n < 22:
		ops[0] = clientv3.OpDelete(key)
	case n < 28:
		conditions = modifiedAt(seen.ModRevision)
		ops[0] = clientv3.OpDelete(key)
	case n < 31:
		conditions = modifiedAt(0)
	case n < 34:
		conditions = modifiedAt(seen.CreateRevision)
	case n < 40:
		for i := range 8 {
			ops = append(ops, clientv3.OpPut(fmt.Sprint(key, "/", i), h.value()))
		}
	case n < 48: // a client whose cache is one write behind
		conditions = modifiedAt(h.read[key])
	case n < 85:
		conditions = modifiedAt(seen.ModRevision)
	}
	h.read[key] = seen.ModRevision
	done, err := c.Txn(ctx).If(conditions...).Then(ops...).Else(clientv3.OpGet(key)).Commit()
	if !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		check(t, err)
	}
	for _, op := range ops {
		h.conditional[string(op.ValueBytes())] = len(conditions) > 0 || leased
		if err == nil && done.Succeeded && op.IsPut() {
			h.written[[2]string{string(op.KeyBytes()), string(op.ValueBytes())}] = true
		}
	}
	return got.Header.Revision
}

// stored reads the current keys of a database with the bbolt library, and the bytes of their records.
func stored(path string) (keys map[string]*mvccpb.KeyValue, records map[string][]byte, err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return nil, nil, err
	}
	defer db.Close()
	keys = map[string]*mvccpb.KeyValue{}
	records = map[string][]byte{}
	return keys, records, db.View(func(tx *bolt.Tx) error {
		bucket := tx.Bucket([]byte("key"))
		if bucket == nil {
			return errors.New("the bucket of the keys is missing")
		}
		return bucket.ForEach(func(revision, record []byte) error {
			kv := &mvccpb.KeyValue{}
			err := proto.Unmarshal(record, kv)
			delete(keys, string(kv.Key))
			if len(revision) == 17 && len(kv.Key) > 0 {
				keys[string(kv.Key)] = kv
				records[string(kv.Key)] = append(bytes.Clone(revision), record...)
			}
			return err
		})
	})
}

func runOffline(args ...string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	code = offline.Run("theseus offline", args, nil, &out, &errs)
	return code, out.String(), errs.String()
}

// outcome is the result of `offline salvage`.
type outcome struct {
	salvage.Report
	StartRevision int64
	DoubtsFile    string
	Outcome       string

	code    int
	refusal string
	keys    map[string]*mvccpb.KeyValue
	doubts  map[string]string // by key
}

func runSalvage(t testing.TB, in, out string, flags ...string) (o outcome) {
	check(t, os.RemoveAll(out))
	code, stdout, stderr := runOffline(append([]string{"salvage", "-w", "json", "--data-dir", in, "--output-dir", out}, flags...)...)
	if code != 2 {
		check(t, json.Unmarshal([]byte(stdout), &o))
	}
	if o.code = code; o.From == "" {
		o.refusal = stderr
		return o
	}
	var err error
	o.keys, _, err = stored(filepath.Join(out, dbFile))
	check(t, err)
	o.doubts = map[string]string{}
	if o.DoubtsFile != "" {
		for line := range strings.Lines(string(read(t, o.DoubtsFile))) {
			doubt, key, _ := strings.Cut(strings.TrimSpace(line), "\t")
			if unquoted, err := strconv.Unquote(key); err == nil {
				key = unquoted
			}
			o.doubts[key] += doubt
		}
	}
	return o
}
