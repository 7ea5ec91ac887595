package interop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	etcdversion "theseus/internal/etcd/version"
	"theseus/internal/ops/client/connect"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// oldest is a cluster that began on etcd 3.0 or 2.3, and is written to through the v2 API.
type oldest struct {
	t       *testing.T
	c       *cluster.Cluster
	etcd    cluster.Binary
	ours    cluster.Binary
	written int
}

func newOldest(t *testing.T, release string, size int) *oldest {
	t.Helper()
	tier.Need(t, tier.Long)
	t.Parallel()
	o := &oldest{t: t, etcd: cluster.Etcd(t, release), ours: cluster.Theseus(t)}
	o.ours.Args = append(o.ours.Args, "--snapshot-catchup-entries", "10")
	o.c = cluster.New(t, cluster.Options{Size: size, Binary: o.etcd, Args: []string{"--snapshot-count", "50"}})
	return o
}

func oldestCall(ctx context.Context, m *cluster.Member, method, path string, form url.Values) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, m.ClientURL()+path, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s at %s: %s: %s", method, path, m.Name, resp.Status, body)
	}
	return string(body), err
}

// write sets n keys through one member.
func (o *oldest) write(member, n int) {
	o.t.Helper()
	const writers = 32
	errs := make([]error, writers)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := o.written + w; i < o.written+n && errs[w] == nil; i += writers {
				errs[w] = cluster.Eventually(o.t, func(ctx context.Context) error {
					_, err := oldestCall(ctx, o.c.Members[member], http.MethodPut, fmt.Sprint("/v2/keys/d/", i%200), url.Values{"value": {fmt.Sprint(i)}})
					return err
				})
			}
		})
	}
	wg.Wait()
	o.written += n
	must(o.t, errors.Join(errs...))
}

// same compares the keys, with their indexes, by a quorum read at every running member.
func (o *oldest) same() {
	o.t.Helper()
	first := ""
	for _, m := range o.c.Members {
		if !m.Running() {
			continue
		}
		var tree string
		must(o.t, cluster.Eventually(o.t, func(ctx context.Context) (err error) {
			tree, err = oldestCall(ctx, m, http.MethodGet, "/v2/keys/d?recursive=true&sorted=true&quorum=true", nil)
			return err
		}))
		if first == "" {
			first = tree
		}
		if tree != first || strings.Count(tree, `"value"`) != min(o.written, 200) {
			o.t.Fatalf("%s (%s) has\n%s\nand the first member\n%s", m.Name, m.Binary.Name, tree, first)
		}
	}
}

// lead restarts leaders until the member is elected.
func (o *oldest) lead(member int) {
	o.t.Helper()
	for range 40 {
		leader := -1
		must(o.t, cluster.Eventually(o.t, func(ctx context.Context) error {
			for i, m := range o.c.Members {
				if self, _ := oldestCall(ctx, m, http.MethodGet, "/v2/stats/self", nil); strings.Contains(self, "StateLeader") {
					leader = i
					return nil
				}
			}
			return errors.New("no leader")
		}))
		if leader == member {
			return
		}
		o.c.Members[leader].Kill()
		o.same()
		o.c.Members[leader].Start()
		o.c.WaitHealthy()
	}
	o.t.Fatalf("member %d is never elected", member)
}

func (o *oldest) awaitVersion(want string) {
	o.t.Helper()
	for _, m := range o.c.Members {
		must(o.t, cluster.Eventually(o.t, func(context.Context) error {
			text, err := m.HTTP("/version")
			if err == nil && !strings.Contains(text, `"etcdcluster":"`+want) {
				err = errors.New(text)
			}
			return err
		}))
	}
}

// TestOldest_mixed runs one Theseus member beside two of etcd 3.0 or 2.3. Each side leads and sends
// the other a snapshot, and etcd takes the directory back after Theseus was killed.
func TestOldest_mixed(t *testing.T) {
	const beyondCatchUp = 5200 // etcd keeps 5,000 entries for its followers
	for _, release := range []string{"2.3", "3.0"} {
		t.Run(release, func(t *testing.T) {
			o := newOldest(t, release, 3)
			ours, theirs := o.c.Members[0], o.c.Members[2]
			o.write(1, 120)
			replace(t, ours, o.ours)
			o.write(0, 60)
			o.same()

			o.lead(0)
			theirs.Stop()
			o.write(1, 600)
			theirs.Start()
			o.same()
			if !strings.Contains(theirs.Log(), "restored snapshot") {
				t.Error("etcd has received no snapshot")
			}

			ours.Stop()
			o.write(1, beyondCatchUp)
			ours.Start()
			o.same()
			if !strings.Contains(ours.Log(), "applied snapshot") {
				t.Error("Theseus has received no snapshot")
			}

			o.write(0, 70)
			ours.Kill()
			ours.Start()
			o.write(0, 70)
			ours.Kill()
			ours.Binary = o.etcd
			ours.Start()
			o.write(0, 70)
			o.same()
			replace(t, ours, o.ours)
			o.same()
		})
	}
}

// TestOldest_etcd2IsPinned checks that a cluster from etcd 2.3 accepts no v3 write until the pin is
// ended, and that this is refused while etcd 2.3 remains.
func TestOldest_etcd2IsPinned(t *testing.T) {
	o := newOldest(t, "2.3", 3)
	o.write(0, 120)
	replace(t, o.c.Members[0], o.ours)
	ctx, cancel := within(3 * time.Minute)
	defer cancel()
	cli := o.c.Members[0].Client()
	leases := pb.NewLeaseClient(cli.ActiveConnection())
	if _, err := connect.EndPin(ctx, leases); err == nil || !strings.Contains(err.Error(), "etcd 2.3") {
		t.Errorf("ending the pin beside etcd 2.3: %v", err)
	}
	replace(t, o.c.Members[1], o.ours)
	replace(t, o.c.Members[2], o.ours)
	o.same()
	if _, err := cli.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrNotCapable) {
		t.Errorf("a v3 write at cluster version 2.3: %v", err)
	}
	must(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := connect.EndPin(ctx, leases); return err }))
	o.awaitVersion("3.7")
	_, err := cli.Put(ctx, "k", "v")
	must(t, err)
	for _, m := range o.c.Members {
		if _, err := os.Stat(filepath.Join(m.Dir, "member", "snap", "db")); err != nil {
			t.Error(err)
		}
		m.Kill()
	}
	for _, m := range o.c.Members {
		m.Start()
	}
	o.same()
	if got, err := cli.Get(ctx, "k"); err != nil || len(got.Kvs) != 1 {
		t.Errorf("the v3 key after a restart: %v, %v", got, err)
	}
}

// TestOldest_join adds a Theseus member that needs a snapshot. etcd 3.0 sends a database that is
// behind that snapshot, and etcd 2.3 sends none.
func TestOldest_join(t *testing.T) {
	for _, release := range []string{"2.3", "3.0"} {
		t.Run(release, func(t *testing.T) {
			o := newOldest(t, release, 3)
			o.write(0, 5200)
			gone := o.c.Members[2]
			gone.Stop()
			ctx, cancel := within(time.Minute)
			defer cancel()
			must(t, cluster.Eventually(t, func(ctx context.Context) error {
				_, err := oldestCall(ctx, o.c.Members[0], http.MethodGet, "/v2/keys/?quorum=true", nil)
				return err
			}))
			_, err := oldestCall(ctx, o.c.Members[0], http.MethodDelete, fmt.Sprintf("/v2/members/%x", gone.ID()), nil)
			must(t, err)
			resp, err := http.Post(o.c.Members[0].ClientURL()+"/v2/members", "application/json", strings.NewReader(`{"peerURLs":["`+gone.PeerURL()+`"]}`))
			must(t, err)
			must(t, resp.Body.Close())
			must(t, os.RemoveAll(gone.Dir))
			gone.Binary, gone.State = o.ours, "existing"
			gone.Start()
			gone.WaitHealthy()
			o.same()
		})
	}
}

// TestOldest_revokedLeases checks that members have equal hashes and auth revisions after they
// took over from etcd 3.0, which deletes a lease's keys in a random order and counts no auth revision.
func TestOldest_revokedLeases(t *testing.T) {
	o := newOldest(t, "3.0", 3)
	ctx, cancel := within(3 * time.Minute)
	defer cancel()
	cli := o.c.Client()
	_, err := pb.NewLeaseClient(cli.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: etcdversion.HoldLease, TTL: etcdversion.HoldTTL(time.Now(), 0)})
	must(t, err)
	for i, m := range o.c.Members {
		at := m.Client()
		lease, err := at.Grant(ctx, 600)
		must(t, err)
		for k := range 30 {
			_, err := at.Put(ctx, fmt.Sprint("leased/", k), "v", clientv3.WithLease(lease.ID))
			must(t, err)
		}
		_, err = at.Revoke(ctx, lease.ID)
		must(t, err)
		_, err = at.RoleAdd(ctx, fmt.Sprint("role", i))
		must(t, err)
		replace(t, m, o.ours)
	}
	o.awaitVersion("3.0")
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		_, err := connect.EndPin(ctx, pb.NewLeaseClient(cli.ActiveConnection()))
		return err
	}))
	o.awaitVersion("3.7")
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		seen := map[string]bool{}
		for _, m := range o.c.Members {
			hash, err := m.HashKV(ctx, 0)
			if err != nil {
				return err
			}
			status, err := m.Client().AuthStatus(ctx)
			if err != nil {
				return err
			}
			seen[fmt.Sprint(hash.Hash, status.AuthRevision)] = true
		}
		if len(seen) != 1 {
			return fmt.Errorf("hashes and auth revisions differ: %v", seen)
		}
		return nil
	}))
}

// TestOldest_databases opens directories of etcd 3.0 whose database is behind the snapshot, or missing.
func TestOldest_databases(t *testing.T) {
	o := newOldest(t, "3.0", 1)
	m := o.c.Members[0]
	db := filepath.Join(m.Dir, "member", "snap", "db")
	ctx, cancel := within(3 * time.Minute)
	defer cancel()
	cli := m.Client()
	_, err := cli.Put(ctx, "before", "v")
	must(t, err)
	m.Stop()
	stale, err := os.ReadFile(db)
	must(t, err)
	m.Start()
	m.WaitHealthy()
	_, err = m.Client().Put(ctx, "after", "v")
	must(t, err)
	o.write(0, 120)
	m.Stop()

	must(t, os.Remove(db))
	m.Binary = o.ours
	m.Start()
	if m.WaitExit() == nil || !strings.Contains(m.Log(), "of the backend is missing") {
		t.Fatal("a directory that has lost its database was not refused")
	}

	must(t, os.WriteFile(db, stale, 0o600))
	m.Start()
	o.same()
	if got, err := m.Client().Get(ctx, "", clientv3.WithPrefix()); err != nil || len(got.Kvs) != 2 {
		t.Errorf("the v3 keys: %v, %v", got, err)
	}
}
