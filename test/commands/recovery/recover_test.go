// Package recovery_test tests `theseus cluster recover` and `theseus cluster restore` end to end.
package recovery_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/host"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var all = []string{"m1", "m2", "m3"}

// setup is one kind of cluster.
type setup struct {
	etcd         string // the release, or "" for Theseus
	docker, full bool   // full: not in CI
	secure       bool   // TLS and authentication
	killed       bool   // the command is killed at every step
}

func (s setup) String() string {
	name := cmp.Or(s.etcd, "theseus")
	for i, set := range []bool{s.docker, s.secure, s.killed} {
		if set {
			name += []string{"-docker", "-secure", "-killed"}[i]
		}
	}
	return name
}

func (s setup) start(t *testing.T, o clusterops.Options) *clusterops.Cluster {
	if s.full {
		tier.Need(t, tier.Long)
	}
	t.Parallel()
	if s.etcd != "" {
		o.Binary = cluster.Etcd(t, s.etcd)
	}
	o.Docker, o.TLS, o.Auth = s.docker, s.secure, o.Auth || s.secure
	return clusterops.New(t, o)
}

func (s setup) run(c *clusterops.Cluster, args ...string) {
	if s.killed {
		c.RunKilled(args...)
	} else {
		c.Expect(0, " the source's", append(args, "--yes")...)
	}
}

var setups = []setup{
	{killed: true, full: true},
	{docker: true, full: true},
	{etcd: "3.5", secure: true},
	{docker: true, killed: true, full: true},
	{secure: true, full: true},
	{etcd: "3.2", full: true},
	{etcd: "3.3", full: true},
	{etcd: "3.4", full: true},
	{etcd: "3.6", secure: true, full: true},
	{etcd: "3.7", full: true},
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t testing.TB, client *clientv3.Client, key, value string, opts ...clientv3.OpOption) (revision int64) {
	t.Helper()
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		r, err := client.Put(ctx, key, value, opts...)
		if err == nil {
			revision = r.Header.Revision
		}
		return err
	}))
	return revision
}

// want checks a key's value; "" means that it does not exist.
func want(t testing.TB, client *clientv3.Client, key, value string, opts ...clientv3.OpOption) {
	t.Helper()
	r, err := client.Get(t.Context(), key, opts...)
	check(t, err)
	got := ""
	if len(r.Kvs) > 0 {
		got = string(r.Kvs[0].Value)
	}
	if got != value {
		t.Errorf("%s = %q, want %q", key, got, value)
	}
}

// wantBump checks that a watcher that has seen a revision must start again, and that none is reused.
func wantBump(t *testing.T, client *clientv3.Client, seen int64) {
	t.Helper()
	// A watch logs in anew, and an etcd follower refuses the token until it has applied that login.
	check(t, cluster.Eventually(t, func(ctx context.Context) error {
		r := <-client.Watch(ctx, "key", clientv3.WithRev(seen+1))
		if len(r.Events) > 0 {
			t.Fatalf("a watch from revision %d has events", seen+1)
		}
		if !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			return errors.Join(errors.New("a watch from before the recovery is not compacted"), r.Err())
		}
		return nil
	}))
	if revision := put(t, client, "after", "1"); revision < seen+100_000 { // the clock, which may have been read only just before
		t.Errorf("the revision is %d after %d", revision, seen)
	}
}

func wantNoCopies(t *testing.T, c *clusterops.Cluster) {
	t.Helper()
	if left, _ := filepath.Glob(filepath.Join(c.Dir, "upgrade-test", "cluster", "work-*")); len(left) > 0 {
		t.Errorf("working copies are left: %v", left)
	}
}

// wantUndone checks that the last run has ended, and has left nothing on the hosts.
func wantUndone(t *testing.T, c *clusterops.Cluster) {
	t.Helper()
	c.Expect(0, "No command is unfinished", "abandon")
	for _, m := range c.Members {
		for _, pattern := range []string{"/.theseus-stage-*", "/.theseus-aside-*"} {
			if left, _ := filepath.Glob(m.DataDir + pattern); len(left) > 0 {
				t.Errorf("the run has left %v", left)
			}
		}
	}
}

// The survivor is a follower that every acknowledged write needed, so it may have the last of them
// beyond its commit index.
func TestRecover(t *testing.T) {
	t.Parallel()
	for _, s := range setups {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{Args: []string{"--snapshot-count", "20"}})
			leader, client, ctx := c.Leader(), c.Client(), t.Context()
			followers := slices.DeleteFunc(slices.Clone(c.Members), func(m *clusterops.Member) bool { return m == leader })
			lease, err := client.Grant(ctx, 600)
			check(t, err)
			seen := put(t, client, "key", "leased", clientv3.WithLease(lease.ID))
			_, err = client.UserAdd(ctx, "ann", "password")
			check(t, err)
			load := c.Load()
			followers[0].Wipe()
			for range 30 { // past a snapshot
				put(t, client, "filler", "x")
			}
			leader.Wipe()

			s.run(c, "recover")
			c.Healthy(all...)
			load.Verify()
			client = c.Client()
			_, err = client.UserGet(ctx, "ann")
			check(t, err)
			if ttl, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || len(ttl.Keys) != 1 {
				t.Errorf("the lease: %+v, %v", ttl, err)
			}
			wantBump(t, client, seen)
			wantNoCopies(t, c)
			if aside, _ := filepath.Glob(followers[1].DataDir + "/.theseus-aside-*/member/snap/db"); len(aside) != 1 {
				t.Errorf("the survivor's old database: %v", aside)
			}
			followers[1].Kill() // the new directories must also survive a restart
			followers[1].Start()
			c.Healthy(all...)
		})
	}
}

func TestRecoverRefuses(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{})
	first := put(t, c.Client(), "key", "old")
	put(t, c.Client(), "key", "new")
	c.Healthy(all...)
	c.Exits(3, "recover", "--yes")
	// m2 must fall behind m1. With a longer log, its data would be salvaged below.
	c.Member("m2").Kill()
	put(t, c.Client(c.Member("m1")), "key", "newest")
	c.Member("m1").Kill()
	c.Member("m3").Wipe()
	c.Exits(3, "recover", "--yes")

	check(t, os.Truncate(filepath.Join(c.Member("m2").DataDir, "member", "snap", "db"), 5000))
	c.MustRun("recover", "--dry-run", "--archive", filepath.Join(c.Dir, "missing"))
	c.Exits(3, "recover")
	m1, spec := c.Member("m1"), c.Member("m1").Spec
	m1.Spec.Command = append(slices.Clone(spec.Command), "--force-new-cluster")
	c.WriteInventory()
	c.Expect(3, "force-new-cluster", "recover", "--yes")
	m1.Spec = spec
	c.Member("m3").Spec = host.Spec{Kind: "docker", Container: "theseus-no-such-member"}
	c.WriteInventory()
	c.Expect(3, "--gone m3", "recover", "--yes")
	if changed, _ := filepath.Glob(m1.DataDir + "/*theseus-*"); len(changed) > 0 {
		t.Errorf("a refusal has left %v", changed)
	}

	c.MustRun("recover", "--yes", "--gone", "m3", "--keep-revisions")
	c.Forget("m3")
	c.Healthy("m1", "m2")
	want(t, c.Client(), "key", "old", clientv3.WithRev(first))
}

// Two old members would be a quorum of the old cluster.
func TestOldMembersStayOut(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, s := range []setup{{}, {etcd: "3.4"}, {etcd: "3.7", full: true}} {
		t.Run(s.String(), func(t *testing.T) {
			c := s.start(t, clusterops.Options{})
			put(t, c.Client(), "key", "old")
			c.Healthy(all...)
			old := []*clusterops.Member{c.Member("m2"), c.Member("m3")}
			oldClient := c.Client(old...)
			for _, m := range old {
				m.Kill()
				c.Define(m.Name)
			}
			c.Expect(3, "--gone", "recover", "--yes")
			s.run(c, "recover", "--gone", "m2,m3")
			put(t, c.Client(), "key", "new")

			for _, m := range old {
				m.Start()
			}
			check(t, cluster.Eventually(t, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
				defer cancel()
				var opts []clientv3.OpOption
				if s.etcd == "" {
					opts = append(opts, clientv3.WithSerializable())
				}
				if r, err := oldClient.Get(ctx, "key", opts...); err == nil {
					t.Fatalf("an old member serves %v", r.Kvs)
				}
				if old[0].Running() || old[1].Running() {
					return errors.New("an old member is still running")
				}
				return nil
			}))
			for _, m := range old {
				if !strings.Contains(m.Log(), "permanently removed") {
					t.Errorf("the old %s was not told that it is removed", m.Name)
				}
			}
			c.Healthy(all...)
			want(t, c.Client(), "key", "new")
		})
	}
}

// A pinned cluster of etcd 3.5 and Theseus, with an alarm and v2 data, moves to new addresses with all its data.
func TestRecoverMixedClusterAtNewAddresses(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Binary: cluster.Etcd(t, "3.5"), Args: []string{"--enable-v2"}})
	client, ctx := c.Client(), t.Context()
	v2(t, http.MethodPut, c.Member("m1"), "old?value=from-v2")
	revision := put(t, client, "key", "value")
	_, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: version.HoldLease, TTL: version.HoldTTL(time.Now(), 0)})
	check(t, err)
	_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: c.Member("m2").ID(), Alarm: pb.AlarmType_NOSPACE})
	check(t, err)
	for _, name := range all {
		old := c.Member(name)
		old.Kill()
		m := c.Define(name)
		check(t, os.Rename(old.DataDir, m.DataDir))
		if name != "m1" {
			m.Spec.Command = slices.Insert(m.Spec.Command[1:], 0, cluster.Theseus(t).Path, "serve")
		}
	}
	c.WriteInventory()
	c.Expect(0, "to "+c.Member("m2").PeerURL(), "recover", "--dry-run")
	c.MustRun("recover", "--yes")
	c.Healthy(all...)
	if next := put(t, c.Client(), "key", "next"); next != revision+1 {
		t.Errorf("the revision is %d after %d", next, revision)
	}
	if pin, err := c.Client().TimeToLive(ctx, version.HoldLease); err != nil || pin.TTL <= 0 {
		t.Errorf("the version pin: %+v, %v", pin, err)
	}
	for _, m := range c.Members {
		if got := v2(t, http.MethodGet, m, "old"); !strings.Contains(got, "from-v2") {
			t.Errorf("the v2 key on %s: %s", m.Name, got)
		}
	}
}

// v2 sends a request for a v2 key, and returns the response.
func v2(t *testing.T, method string, m *clusterops.Member, key string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, m.ClientURL()+"/v2/keys/"+key, nil)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	body, err := io.ReadAll(response.Body)
	check(t, errors.Join(err, response.Body.Close()))
	return string(body)
}

func TestResumeKeepsLaterWrites(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{})
	m2 := c.Member("m2")
	m2.Kill()
	c.Member("m3").Wipe()
	check(t, os.Rename(m2.DataDir, m2.DataDir+".unmounted"))

	// The old cluster comes back after its data was copied.
	c.KillAfter("rebuild", "recover")
	check(t, errors.Join(os.RemoveAll(m2.DataDir), os.Rename(m2.DataDir+".unmounted", m2.DataDir)))
	c.Member("m1").Start()
	m2.Start()
	put(t, c.Client(m2), "old cluster", "1")
	c.Member("m1").Kill()
	m2.Wipe()
	c.Exits(3, "recover", "--yes")
	wantUndone(t, c)

	// The new cluster takes a write before the run has ended.
	c.KillAfter("start", "recover")
	put(t, c.Client(), "new cluster", "1")
	for _, m := range c.Members {
		m.Kill()
	}
	c.MustRun("recover", "--yes")
	want(t, c.Client(), "old cluster", "1")
	want(t, c.Client(), "new cluster", "1")
}

// Members that lose their disks and are restarted found the cluster again, under the same IDs.
func TestRecoverBesideMembersThatStartedEmpty(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Binary: cluster.Etcd(t, "3.5")})
	client, seen := c.Client(), int64(0)
	for range 50 {
		seen = put(t, client, "key", "value")
	}
	c.Healthy(all...)
	c.Member("m1").Kill()
	empty := c.Members[1:]
	for _, m := range empty {
		m.Wipe()
	}
	for _, m := range empty {
		m.Start()
	}
	put(t, c.Client(empty...), "other", "1")
	c.Exits(3, "recover", "--yes")
	for _, m := range empty {
		m.Kill()
	}
	c.Exits(3, "recover", "--yes")
	c.Exits(3, "recover", "--yes", "--from", "m1")
	c.Exits(3, "recover", "--yes", "--from", "m1", "--exact")
	c.Healthy(all...)
	want(t, c.Client(), "key", "value")
	wantBump(t, c.Client(), seen)
}

func TestRecoverRefusesAMemberThatItCannotStop(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := clusterops.New(t, clusterops.Options{Size: 1})
	m1 := c.Member("m1")
	m1.Spec = c.Define("m2").Spec // a stopped definition, while m1 runs on
	c.Forget("m2")
	c.Exits(3, "recover", "--yes")
}

// BenchmarkRecover times the command from one running survivor of three, with 100 MB of values, to
// three verified members.
func BenchmarkRecover(b *testing.B) {
	const keys, valueBytes, batch = 100_000, 1000, 100
	for range b.N {
		b.StopTimer()
		c := clusterops.New(b, clusterops.Options{})
		client, random := c.Client(), rand.NewChaCha8([32]byte{})
		for first := 0; first < keys; first += batch {
			var puts []clientv3.Op
			for i := range batch {
				value := make([]byte, valueBytes)
				_, _ = random.Read(value) // never fails
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("key/%06d", first+i), string(value)))
			}
			_, err := client.Txn(b.Context()).Then(puts...).Commit()
			check(b, err)
		}
		c.Healthy(all...)
		c.Member("m2").Wipe()
		c.Member("m3").Wipe()
		b.StartTimer()
		c.Expect(0, "hashes equal the source's", "recover", "--yes")
		b.StopTimer()
		c.Healthy(all...)
		if r, err := c.Client().Get(b.Context(), "key/", clientv3.WithPrefix(), clientv3.WithCountOnly()); err != nil || r.Count != keys {
			b.Fatalf("after the recovery: %v, %v", r, err)
		}
	}
}
