package recovery_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/config"
	"theseus/embed"
	"theseus/internal/etcd/api"
	"theseus/internal/ops/data/offline"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/boltpage"
	"theseus/test/harness/cluster"
)

// server is the only member of a cluster.
type server struct {
	dir, name, peerURL string
	start              func() *clientv3.Client
	stop               func()
}

// embedded runs Theseus in the test's process.
func embedded(t *testing.T, token string) server {
	cfg := config.New()
	cfg.DataDir, cfg.LogLevel = filepath.Join(t.TempDir(), "data"), "error"
	cfg.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerURLs = cfg.ListenClientURLs
	cfg.SnapshotCount, cfg.UnsafeNoFsync, cfg.ClusterToken = 15, true, token
	cfg.TickMs, cfg.ElectionMs = 10, 100
	var member *embed.Member
	var client *clientv3.Client
	s := server{dir: cfg.DataDir, name: cfg.Name, peerURL: "http://localhost:2380"}
	s.start = func() *clientv3.Client {
		var err error
		member, err = embed.Start(cfg)
		check(t, err)
		client, err = clientv3.New(clientv3.Config{Endpoints: []string{member.ClientAddrs()[0].String()}, Logger: zap.NewNop()})
		check(t, err)
		return client
	}
	s.stop = func() { check(t, cmp.Or(client.Close(), member.Close())) }
	return s
}

// process runs a binary, and stops it with kill -9.
func process(t *testing.T, b cluster.Binary) server {
	m := cluster.Prepare(t, cluster.Options{Binary: b, Args: []string{"--snapshot-count", "15"}}).Members[0]
	start := func() *clientv3.Client {
		m.Start()
		m.WaitHealthy()
		return m.Client()
	}
	return server{dir: m.Dir, name: m.Name, peerURL: m.PeerURL(), start: start, stop: m.Kill}
}

// life is everything that a cluster has held, and the files that it has left.
type life struct {
	states    []string // after each request
	revision  int64    // the last
	dirs      []tree   // at each stop
	snapshots [][]byte // as `snapshot save` gets them
}

// live runs random requests against a server, and stops it three times.
func (l *life) live(t *testing.T, s server, rng *rand.Rand, valueBytes int) {
	for range 3 {
		client := s.start()
		l.record(t, client)
		for i := range 40 {
			l.request(t, client, rng, valueBytes)
			if l.record(t, client); i == 20 {
				l.save(t, client)
			}
		}
		s.stop()
		l.dirs = append(l.dirs, readTree(t, s.dir))
	}
}

// restore gives a server the last snapshot in place of its data, so that its log lacks the first keys.
func (l *life) restore(t *testing.T, s server) {
	file := filepath.Join(t.TempDir(), "snapshot.db")
	check(t, cmp.Or(os.WriteFile(file, l.snapshots[len(l.snapshots)-1], 0o600), os.RemoveAll(s.dir)))
	o := offline.RestoreOptions{DataDir: s.dir, Name: s.name, Cluster: s.name + "=" + s.peerURL, PeerURLs: s.peerURL}
	check(t, offline.Restore(file, o))
	l.dirs = nil
}

func (l *life) request(t *testing.T, c *clientv3.Client, rng *rand.Rand, valueBytes int) {
	key := func() string { return fmt.Sprintf("key%02d", rng.IntN(30)) }
	value := fmt.Sprint(rng.Uint64(), strings.Repeat("v", rng.IntN(valueBytes)))
	ctx := t.Context()
	leases, err := c.Leases(ctx)
	check(t, err)
	switch n := rng.IntN(20); {
	case n == 0:
		_, err = c.Grant(ctx, 3600)
	case n == 1 && len(leases.Leases) > 0:
		_, err = c.Revoke(ctx, leases.Leases[0].ID)
	case n <= 3 && len(leases.Leases) > 0:
		_, err = c.Put(ctx, key(), value, clientv3.WithLease(leases.Leases[0].ID))
	case n == 4:
		_, err = c.RoleAdd(ctx, fmt.Sprint("role", len(l.states)))
	case n == 5:
		if _, err = c.Put(ctx, key(), value); err == nil {
			l.record(t, c)
			_, err = c.Compact(ctx, l.revision-1)
		}
	case n <= 7:
		_, err = c.Delete(ctx, key())
	case n <= 10:
		exists := clientv3.Compare(clientv3.Version(key()), ">", 0)
		_, err = c.Txn(ctx).If(exists).Then(clientv3.OpPut(key(), value), clientv3.OpPut("count", fmt.Sprint(n))).
			Else(clientv3.OpDelete(key())).Commit()
	default:
		_, err = c.Put(ctx, key(), value)
	}
	if err != nil && !strings.Contains(err.Error(), "compacted") {
		t.Fatal(err)
	}
}

func (l *life) save(t *testing.T, c *clientv3.Client) {
	stream, err := c.Snapshot(t.Context())
	check(t, err)
	content, err := io.ReadAll(stream)
	check(t, cmp.Or(err, stream.Close()))
	l.snapshots = append(l.snapshots, content)
}

func (l *life) record(t *testing.T, c *clientv3.Client) {
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		state, revision, err := servedState(ctx, c)
		if err == nil {
			l.states, l.revision = append(l.states, state), revision
		}
		return err
	}))
}

// servedState describes what a cluster holds, without its revision.
func servedState(ctx context.Context, c *clientv3.Client) (state string, revision int64, err error) {
	keys, err := c.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return "", 0, err
	}
	leases, err := c.Leases(ctx)
	if err != nil {
		return "", 0, err
	}
	roles, err := c.RoleList(ctx)
	if err != nil {
		return "", 0, err
	}
	var ids []int64
	for _, lease := range leases.Leases {
		ids = append(ids, int64(lease.ID))
	}
	return stateText(keys.Kvs, ids, roles.Roles), keys.Header.Revision, nil
}

// storedState is servedState for a data directory whose log is applied.
func storedState(t *testing.T, dir string) (state string, revision int64) {
	b, err := backend.Open(backend.Options{Path: filepath.Join(dir, dbFile), ReadOnly: true})
	check(t, err)
	defer func() { check(t, b.Close()) }()
	m, err := machine.Open(machine.Options{Backend: b, NoReplay: true})
	check(t, err)
	records, err := m.KV().Range(mvcc.RangeOptions{Key: []byte{0}, End: []byte{0}})
	check(t, err)
	var keys []*mvccpb.KeyValue
	for _, record := range records.KVs {
		kv := new(mvccpb.KeyValue)
		check(t, api.DecodeKV(record, kv))
		keys = append(keys, kv)
	}
	var ids []int64
	for _, lease := range m.Leases().List() {
		ids = append(ids, lease.ID)
	}
	revision, _ = m.KV().Revision()
	return stateText(keys, ids, m.Auth().Roles()), revision
}

func stateText(keys []*mvccpb.KeyValue, leases []int64, roles []string) string {
	text := fmt.Sprintln(slices.Sorted(slices.Values(leases)), slices.Sorted(slices.Values(roles)))
	for _, kv := range keys {
		text += fmt.Sprintf("%s %d %d %d %x %x\n", kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease, sha256.Sum256(kv.Value))
	}
	return text
}

const dbFile = "member/snap/db"

// tree is the files of a data directory, by their relative paths. Their contents are never changed in place.
type tree map[string][]byte

// readTree leaves out most of the zeros with which a log or a database is preallocated, so that damage hits data.
func readTree(t *testing.T, dir string) tree {
	files := tree{}
	check(t, fs.WalkDir(os.DirFS(dir), "member", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasSuffix(name, ".tmp") {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		if strings.HasSuffix(name, ".wal") {
			content = bytes.Clone(content[:min(len(content), len(bytes.TrimRight(content, "\x00"))+64)])
		}
		if name == dbFile {
			content = content[:usedBytes(content)]
		}
		files[name] = content
		return err
	}))
	return files
}

// usedBytes is as much of a database as either meta page declares (docs/format/db.md).
func usedBytes(db []byte) int {
	size := os.Getpagesize()
	pages := max(boltpage.Page(db).Meta().Pages, boltpage.Page(db[size:]).Meta().Pages)
	return min(int(pages)*size, len(db))
}

func (files tree) write(t *testing.T, dir string) {
	for _, sub := range []string{"member/snap", "member/wal"} {
		check(t, os.MkdirAll(filepath.Join(dir, sub), 0o700))
	}
	for name, content := range files {
		check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
}
