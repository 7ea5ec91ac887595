package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/internal/ops/data/offline"
	"theseus/internal/storage/vfs"
	"theseus/internal/storage/vfs/vfstest"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// fill writes keys, overwrites, deletes and compacts, so that an image has all there is.
func fill(t *testing.T, cli *clientv3.Client) {
	t.Helper()
	ctx := t.Context()
	var rev int64
	for i := range 60 {
		r, err := cli.Put(ctx, fmt.Sprintf("k%02d", i%40), strings.Repeat("v", 100*i))
		if err != nil {
			t.Fatal(err)
		}
		rev = r.Header.Revision
	}
	if _, err := cli.Delete(ctx, "k03"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.Compact(ctx, rev-10); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.Put(ctx, "last", "one"); err != nil {
		t.Fatal(err)
	}
}

func options(t *testing.T, c *cluster.Cluster) backup.Options {
	return backup.Options{
		Archive: "dir:" + filepath.Join(t.TempDir(), "archive"), Cluster: "prod", Source: c.Client(0),
		Endpoint: c.Endpoints(0)[0], Witnesses: c.Endpoints(), Tool: "test",
		Connect: func(endpoint string) (*clientv3.Client, error) {
			return clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
		},
	}
}

func names(t *testing.T, archive string) []string {
	t.Helper()
	files, err := os.ReadDir(strings.TrimPrefix(archive, "dir:"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	var all []string
	for _, f := range files {
		all = append(all, f.Name())
	}
	return all
}

// TestTake backs up each kind of cluster there is, and restores what came.
func TestTake(t *testing.T) {
	t.Parallel()
	for _, minor := range []string{"3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7", "theseus"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			o := cluster.Options{Size: 1}
			if minor == "3.4" {
				o.Size = 3
			}
			if minor == "theseus" {
				o.Binary = cluster.Theseus(t)
			} else {
				o.Binary = cluster.Etcd(t, minor)
			}
			c := cluster.New(t, o)
			fill(t, c.Client(0))
			opts := options(t, c)
			var stages []backup.Stage
			opts.Progress = func(p backup.Progress) {
				if len(stages) == 0 || stages[len(stages)-1] != p.Stage {
					stages = append(stages, p.Stage)
				}
			}
			m, err := backup.Take(t.Context(), opts)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]backup.Stage{backup.Receiving, backup.Restoring, backup.Comparing, backup.Kept}, stages); diff != "" {
				t.Error("stages:", diff)
			}
			if m.Proven() != o.Size || m.Revision != 63 || m.Compacted != 51 || m.Keys != 40 || len(m.Members) != o.Size {
				t.Errorf("manifest is %+v", m)
			}
			if minor != "theseus" && !strings.HasPrefix(m.Versions.Cluster, minor) {
				t.Errorf("versions are %+v", m.Versions)
			}
			all, err := backup.List(t.Context(), opts.Archive)
			if diff := cmp.Diff([]manifest.Manifest{m}, all); diff != "" || err != nil {
				t.Error("list:", err, diff)
			}
			if _, err := backup.Verify(t.Context(), opts.Archive, m.ID); err != nil {
				t.Error(err)
			}
			if diff := cmp.Diff([]string{m.ID + ".db", m.ID + ".json"}, names(t, opts.Archive)); diff != "" {
				t.Error("archive:", diff)
			}
			comesBack(t, opts.Archive, m, o.Binary)
		})
	}
}

// comesBack starts the program that a backup was taken of on what is restored from it.
func comesBack(t *testing.T, archive string, m manifest.Manifest, b cluster.Binary) {
	t.Helper()
	c := cluster.Prepare(t, cluster.Options{Size: 1, Binary: b})
	one := c.Members[0]
	err := backup.Restore(t.Context(), archive, m.ID, offline.RestoreOptions{DataDir: one.Dir, Name: one.Name, Cluster: c.InitialCluster(), PeerURLs: one.PeerURL()})
	if err != nil {
		t.Fatal(err)
	}
	one.Start()
	c.WaitHealthy()
	r, err := c.Client().Get(t.Context(), "last")
	if err != nil || len(r.Kvs) != 1 || string(r.Kvs[0].Value) != "one" {
		t.Errorf("restored, last is %v %v", r, err)
	}
}

// TestTakeUnderLoad takes a backup while keys are written and compacted: the proof holds
// for the image's own revision.
func TestTakeUnderLoad(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4")})
	cli := c.Client()
	fill(t, cli)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		for n := 0; ; n++ {
			r, err := cli.Put(ctx, fmt.Sprintf("k%02d", n%40), fmt.Sprint(n))
			if err == nil && n%20 == 0 && n > 60 {
				_, err = cli.Compact(ctx, r.Header.Revision-60)
			}
			if err != nil {
				ended <- err
				return
			}
		}
	}()
	o := options(t, c)
	for range 3 {
		m, err := backup.Take(t.Context(), o)
		if err != nil && strings.Contains(err.Error(), "has been compacted") {
			continue // it says to try again, and is right
		}
		if err != nil || m.Proven() == 0 {
			t.Error(m, err)
		}
	}
	stop()
	if err := <-ended; ctx.Err() == nil || !errors.Is(err, context.Canceled) && !strings.Contains(err.Error(), "canceled") {
		t.Error(err)
	}
}

// lying is a source of which a test spoils one thing.
type lying struct {
	*clientv3.Client
	image func([]byte) []byte
	hash  func(endpoint string, rev int64) (*clientv3.HashKVResponse, error)
	hang  bool
}

func (l *lying) Snapshot(ctx context.Context) (io.ReadCloser, error) {
	if l.hang {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	r, err := l.Client.Snapshot(ctx)
	if err != nil || l.image == nil {
		return r, err
	}
	defer r.Close() //nolint:errcheck // only read
	all, err := io.ReadAll(r)
	return io.NopCloser(bytes.NewReader(l.image(all))), err
}

func (l *lying) HashKV(ctx context.Context, endpoint string, rev int64) (*clientv3.HashKVResponse, error) {
	if l.hash != nil {
		return l.hash(endpoint, rev)
	}
	return l.Client.HashKV(ctx, endpoint, rev)
}

// TestTakeRefuses spoils one thing at a time: never is there a manifest for it.
func TestTakeRefuses(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	fill(t, c.Client(0))
	full := errors.New("no space left on device")
	cases := []struct {
		name, want string
		left       string // suffix of what is kept
		spoil      func(o *backup.Options, l *lying)
	}{
		{"a byte is not what was sent", "do not end with a matching checksum", "", func(_ *backup.Options, l *lying) {
			l.image = func(b []byte) []byte { b[20000] ^= 1; return b }
		}},
		{"the end is missing", "do not end with a matching checksum", "", func(_ *backup.Options, l *lying) {
			l.image = func(b []byte) []byte { return b[:len(b)-40] }
		}},
		{"the member has other data", "backup verification failed: the restored snapshot has hash", ".db.unproven", func(_ *backup.Options, l *lying) {
			l.hash = func(string, int64) (*clientv3.HashKVResponse, error) {
				return &clientv3.HashKVResponse{Hash: 1, CompactRevision: 51}, nil
			}
		}},
		{"nobody tells a hash", "no live member reported its state", ".db.unproven", func(_ *backup.Options, l *lying) {
			l.hash = func(string, int64) (*clientv3.HashKVResponse, error) { return nil, errors.New("gone") }
		}},
		{"the disk is full while the image comes", "no space left", "", func(o *backup.Options, _ *lying) {
			o.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, _ string) error {
				if op == vfstest.OpWrite {
					return full
				}
				return nil
			})
		}},
		{"the disk is full at the manifest", "no space left", ".db", func(o *backup.Options, _ *lying) {
			o.FS = vfstest.NewFault(vfs.OS, func(op vfstest.Op, path string) error {
				if op == vfstest.OpWrite && strings.Contains(path, ".json") {
					return full
				}
				return nil
			})
		}},
		{"the cluster has no name", "invalid cluster name", "", func(o *backup.Options, _ *lying) { o.Cluster = "../x" }},
		{"the archive is no directory", "use dir:", "", func(o *backup.Options, _ *lying) { o.Archive = "s3:bucket" }},
	}
	for _, k := range cases {
		t.Run(k.name, func(t *testing.T) {
			o := options(t, c)
			l := &lying{Client: c.Client(0)}
			o.Source = l
			dir := o.Archive
			k.spoil(&o, l)
			_, err := backup.Take(t.Context(), o)
			if err == nil || !strings.Contains(err.Error(), k.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("error is %v, want one line with %q", err, k.want)
			}
			if all, err := backup.List(t.Context(), dir); len(all) != 0 || err != nil {
				t.Errorf("there are backups %v %v", all, err)
			}
			left := names(t, dir)
			if k.left == "" && len(left) > 0 || k.left != "" && (len(left) != 1 || !strings.HasSuffix(left[0], k.left)) {
				t.Errorf("the archive holds %v, want one %q", left, k.left)
			}
		})
	}
}

// TestTakeByKeys backs up members that tell no hash, as those before 3.3: all their keys
// are read instead, over several questions, and one value that differs is found.
func TestTakeByKeys(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	made := make([]*cluster.Cluster, 2)
	for i := range made {
		made[i] = cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
		cli := made[i].Client()
		fill(t, cli)
		for n := range 30 {
			var puts []clientv3.Op
			for k := range 100 {
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("many%02d%02d", n, k), "v"))
			}
			if _, err := cli.Txn(t.Context()).Then(puts...).Commit(); err != nil {
				t.Fatal(err)
			}
		}
		for n := range 5 { // more than one answer is to hold
			if _, err := cli.Put(t.Context(), fmt.Sprintf("wide%d", n), strings.Repeat("w", 1_200_000)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := cli.Put(t.Context(), "wide5", fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
	}
	c := made[0]
	o := options(t, c)
	o.Source = &lying{Client: c.Client(0), hash: func(string, int64) (*clientv3.HashKVResponse, error) {
		return nil, status.Error(codes.Unimplemented, "unknown method HashKV")
	}}
	m, err := backup.Take(t.Context(), o)
	if err != nil || m.Proven() != 1 || !m.Witnesses[0].ByKeys || m.Keys != 3046 || !strings.Contains(m.String(), "all keys match 1 live member") {
		t.Errorf("%s: %v", m.String(), err)
	}
	other := made[1].Endpoints()[0]
	o.Connect = func(string) (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{Endpoints: []string{other}})
	}
	if _, err := backup.Take(t.Context(), o); !errors.Is(err, backup.ErrDiffers) || !strings.Contains(err.Error(), `at key "wide5"`) {
		t.Errorf("another value: %v", err)
	}
	o.Connect = func(string) (*clientv3.Client, error) { return nil, errors.New("not today") }
	if _, err := backup.Take(t.Context(), o); err == nil || !strings.Contains(err.Error(), "not today") {
		t.Errorf("nothing was compared: %v", err)
	}
}

// TestTakeStops ends a backup whose source hangs as soon as the caller says so.
func TestTakeStops(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	o := options(t, c)
	o.Source = &lying{Client: c.Client(0), hang: true}
	ctx, cancel := context.WithTimeoutCause(t.Context(), 200*time.Millisecond, errors.New("enough"))
	defer cancel()
	if _, err := backup.Take(ctx, o); err == nil || !strings.HasSuffix(err.Error(), "enough") {
		t.Errorf("error is %v", err)
	}
	if left := names(t, o.Archive); len(left) > 0 {
		t.Errorf("the archive holds %v", left)
	}
}

// TestTakeInterrupted: who ends a backup while it is proven finds nothing of it in the
// archive, as after an end while it is received.
func TestTakeInterrupted(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	fill(t, c.Client(0))
	for _, stage := range []backup.Stage{backup.Receiving, backup.Restoring, backup.Comparing} {
		ctx, cancel := context.WithCancel(t.Context())
		o := options(t, c)
		o.Progress = func(p backup.Progress) {
			if p.Stage == stage {
				cancel()
			}
		}
		_, err := backup.Take(ctx, o)
		if left := names(t, o.Archive); !errors.Is(err, context.Canceled) || len(left) > 0 {
			t.Errorf("ended while %s: %v, left %v", stage, err, left)
		}
		cancel()
	}
}

// TestVerifyFinds changes one byte of a backup, and then its manifest.
func TestVerifyFinds(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	fill(t, c.Client(0))
	o := options(t, c)
	m, err := backup.Take(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	dir := strings.TrimPrefix(o.Archive, "dir:")
	change := func(name string, f func([]byte) []byte) {
		t.Helper()
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), f(data), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	flip := func(b []byte) []byte { b[20000] ^= 1; return b }
	change(m.File, flip)
	if _, err := backup.Verify(t.Context(), o.Archive, m.ID); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("a changed image: %v", err)
	}
	change(m.File, flip)
	if _, err := backup.Verify(t.Context(), o.Archive, m.ID); err != nil {
		t.Errorf("as it was: %v", err)
	}
	change(m.ID+".json", func(b []byte) []byte { return bytes.Replace(b, []byte(`"revision": 63`), []byte(`"revision": 64`), 1) })
	if _, err := backup.Verify(t.Context(), o.Archive, m.ID); err == nil || !strings.Contains(err.Error(), "modified after it was written") {
		t.Errorf("a changed manifest: %v", err)
	}
	if _, err := backup.Load(t.Context(), o.Archive, "../"+m.ID); err == nil {
		t.Error("a path was taken for an ID")
	}
}

// TestTakeWithoutOne takes a backup while a member is down: the others prove it, and the
// manifest says who did not.
func TestTakeWithoutOne(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Theseus(t)})
	fill(t, c.Client())
	c.Members[2].Kill()
	m, err := backup.Take(t.Context(), options(t, c))
	if err != nil || m.Proven() != 2 || m.Witnesses[2].Err == "" {
		t.Errorf("%v %+v", err, m)
	}
}

// TestCommand types the three verbs.
func TestCommand(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	fill(t, c.Client(0))
	archive := "dir:" + filepath.Join(t.TempDir(), "a")
	for _, k := range []struct {
		args string
		code int
		out  string // in stdout
		errs string // in stderr
	}{
		{"", 2, "", "USAGE"},
		{"--help", 0, "EXAMPLE", ""},
		{"take --endpoints x", 2, "", "--archive is required"},
		{"take --endpoints x --archive " + archive, 2, "", "--cluster is required"},
		{"take --archive " + archive, 2, "", "--endpoints is required"},
		{"take --archive " + archive + " --cluster prod --endpoints x --cert y", 2, "", "--cert and --key must be used together"},
		{"list --archive " + archive, 0, "ID  TAKEN", "set --archive to"},
		{"prune --keep daily=1 --archive " + archive, 0, "removed: 0 of 0", "set --archive to"},
		{"prune --damaged -o json --archive " + archive, 0, "[]", "set --archive to"},
		{"verify --archive " + archive, 1, "", "set --archive to"},
		{"restore --data-dir x --archive " + archive, 1, "", "set --archive to"},
		{"log --archive " + archive, 1, "", "set --archive to"},
		{"take --archive " + archive + " --cluster prod --endpoints " + c.Endpoints()[0], 0, "revision 63, 40 keys", "comparing"},
		{"list --archive " + archive + " -o json", 0, `"revision": 63`, ""},
		{"list --archive " + archive + " -o json", 0, `"outcome": "complete"`, ""},
		{"verify --archive " + archive + " -o json", 0, `"outcome": "complete"`, ""},
		{"prune --keep daily=1 --archive " + archive + " -o json", 0, `"outcome": "complete"`, ""},
		{"run --endpoints x --cluster a/b --archive " + archive + " -o json", 1, `{"outcome":"failed"`, "invalid cluster name"},
		{"list --archive " + archive, 0, "1 of 1", ""},
		{"verify --archive " + archive, 0, "matches 1 live member\n", ""},
		{"prune --keep daily=1 --cluster other --archive " + archive, 0, "removed: 0 of 0", "set --cluster to"},
		{"get a --cluster other --archive " + archive, 1, "", "set --cluster to"},
		{"verify --archive " + archive + " --id nothing", 1, "", "no manifest in the archive"},
		{"verify stray --archive " + archive, 2, "", "takes only flags"},
	} {
		var out, errs bytes.Buffer
		code := command.Main(backupcmd.Command(), strings.Fields(k.args), &out, &errs)
		if code != k.code || !strings.Contains(out.String(), k.out) || !strings.Contains(errs.String(), k.errs) {
			t.Errorf("%q: exit code %d\n%s%s", k.args, code, out.String(), errs.String())
		}
	}
}

// TestTakeWithLogin takes a backup of clusters that want one, and says what is missing
// to a user who is not root.
func TestTakeWithLogin(t *testing.T) {
	t.Parallel()
	for _, b := range []cluster.Binary{cluster.Etcd(t, "3.4"), cluster.Theseus(t)} {
		t.Run(b.Name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 1, Binary: b})
			cli, ctx := c.Client(), t.Context()
			fill(t, cli)
			for _, user := range []string{"root", "guest"} {
				if _, err := cli.UserAdd(ctx, user, "secret"); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := cli.RoleAdd(ctx, "root"); err != nil {
				t.Fatal(err)
			}
			if _, err := cli.UserGrantRole(ctx, "root", "root"); err != nil {
				t.Fatal(err)
			}
			if _, err := cli.AuthEnable(ctx); err != nil {
				t.Fatal(err)
			}
			for _, user := range []string{"root", "guest"} {
				in, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints(), Username: user, Password: "secret", DialTimeout: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				o := options(t, c)
				o.Source = in
				m, err := backup.Take(ctx, o)
				if err2 := in.Close(); err2 != nil {
					t.Error(err2)
				}
				if user == "root" && (err != nil || m.Proven() != 1) {
					t.Errorf("root: %v %+v", err, m)
				}
				if user == "guest" && (err == nil || !strings.Contains(err.Error(), "permission denied")) {
					t.Errorf("guest: %v", err)
				}
			}
		})
	}
}
