package operator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// fill writes until the quota refuses it.
func fill(t *testing.T, cli *clientv3.Client, valueBytes int) {
	t.Helper()
	value := strings.Repeat("x", valueBytes)
	var err error
	for i := 0; err == nil; i++ {
		var ops []clientv3.Op
		for j := range 256 << 10 / valueBytes {
			ops = append(ops, clientv3.OpPut(fmt.Sprint("big", i, "-", j), value))
		}
		_, err = cli.Txn(t.Context()).Then(ops...).Commit()
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatal("no end of space:", err)
	}
}

// waitAlarm waits until there is an alarm, or was one that has ended by itself.
func waitAlarm(t *testing.T, m *cluster.Member) {
	t.Helper()
	if err := cluster.Eventually(t, func(ctx context.Context) error {
		r, err := m.Client().AlarmList(ctx)
		if err == nil && len(r.Alarms) == 0 && !strings.Contains(m.Log(), `"alarm raised"`) {
			err = errors.New("there was no alarm")
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

// TestUnderTheAlarm: a full member takes what makes room or takes none, and refuses the
// same as etcd's does, by the same words.
func TestUnderTheAlarm(t *testing.T) {
	tier.Need(t, tier.Long)
	del, get, put := clientv3.OpDelete("a"), clientv3.OpGet("b"), clientv3.OpPut("b", "")
	is := clientv3.Compare(clientv3.Version("b"), ">", 0)
	txn := func(then, or clientv3.Op) func(context.Context, *clientv3.Client) error {
		return func(ctx context.Context, cli *clientv3.Client) error {
			_, err := cli.Txn(ctx).If(is).Then(then).Else(or).Commit()
			return err
		}
	}
	for _, b := range []cluster.Binary{cluster.Etcd(t, "3.5"), cluster.Etcd(t, "3.7"), cluster.Theseus(t)} {
		t.Run(b.Name, func(t *testing.T) {
			t.Parallel()
			args := []string{"--quota-backend-bytes=4194304"}
			if b.Ours() {
				args = append(args, "--keep-nospace-alarm")
			}
			c := cluster.New(t, cluster.Options{Binary: b, Args: args})
			cli, ctx := c.Client(0), t.Context()
			var leases [2]clientv3.LeaseID
			for i, ttl := range []int64{2, 1000} {
				l, err := cli.Grant(ctx, ttl)
				if err == nil {
					leases[i] = l.ID
					_, err = cli.Put(ctx, fmt.Sprint("leased", i), "", clientv3.WithLease(l.ID))
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			alive, end := context.WithCancel(ctx)
			if _, err := cli.KeepAlive(alive, leases[0]); err != nil {
				t.Fatal(err)
			}
			for _, k := range []string{"a", "b", "c"} {
				if _, err := cli.Put(ctx, k, "value"); err != nil {
					t.Fatal(err)
				}
			}
			fill(t, cli, 4<<10)
			waitAlarm(t, c.Members[0])
			end()
			var got []string
			for _, call := range []struct {
				name string
				do   func(context.Context, *clientv3.Client) error
			}{
				{"a get", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.Get(ctx, "a"); return err }},
				{"a put", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.Put(ctx, "a", "v"); return err }},
				{"a put of less", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.Put(ctx, "big0", ""); return err }},
				{"a grant", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.Grant(ctx, 9); return err }},
				{"a keep-alive", func(ctx context.Context, cli *clientv3.Client) error {
					_, err := cli.KeepAliveOnce(ctx, leases[1])
					return err
				}},
				{"a revocation", func(ctx context.Context, cli *clientv3.Client) error {
					_, err := cli.Revoke(ctx, leases[1])
					return err
				}},
				{"a txn that deletes or reads", txn(del, get)},
				{"a txn that deletes, or else would put", txn(del, put)},
				{"a txn that puts", txn(put, get)},
				{"a txn in a txn that deletes", txn(clientv3.OpTxn(nil, []clientv3.Op{del}, nil), get)},
				{"a txn in a txn that puts", txn(clientv3.OpTxn(nil, []clientv3.Op{put}, nil), get)},
				{"a delete", func(ctx context.Context, cli *clientv3.Client) error {
					_, err := cli.Delete(ctx, "big", clientv3.WithPrefix())
					return err
				}},
				{"a compaction", func(ctx context.Context, cli *clientv3.Client) error {
					r, err := cli.Get(ctx, "a")
					if err == nil {
						_, err = cli.Compact(ctx, r.Header.Revision, clientv3.WithCompactPhysical())
					}
					return err
				}},
				{"an expiry", func(ctx context.Context, cli *clientv3.Client) error {
					return cluster.Eventually(t, func(ctx context.Context) error {
						r, err := cli.Get(ctx, "leased", clientv3.WithPrefix())
						if err == nil && r.Count > 0 {
							err = errors.New("a leased key is left")
						}
						return err
					})
				}},
				{"a new role", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.RoleAdd(ctx, "r"); return err }},
				{"a put with room again", func(ctx context.Context, cli *clientv3.Client) error { _, err := cli.Put(ctx, "a", "v"); return err }},
			} {
				answer := "taken"
				if err := call.do(ctx, cli); err != nil {
					answer = err.Error()
				}
				got = append(got, call.name+": "+answer)
			}
			full := rpctypes.ErrNoSpace.Error()
			want := []string{
				"a get: taken",
				"a put: " + full,
				"a put of less: " + full,
				"a grant: " + full,
				"a keep-alive: taken",
				"a revocation: taken",
				"a txn that deletes or reads: taken",
				"a txn that deletes, or else would put: " + full,
				"a txn that puts: " + full,
				"a txn in a txn that deletes: taken",
				"a txn in a txn that puts: " + full,
				"a delete: taken",
				"a compaction: taken",
				"an expiry: taken",
				"a new role: taken",
				"a put with room again: " + full,
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestRoomAgain: once there is room below the quota again a cluster takes writes, without
// a command, and its members hold the same.
func TestRoomAgain(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: size, Args: []string{"--quota-backend-bytes=20000000"}})
			cli, ctx := c.Client(0), t.Context()
			// Of large values the file is full before the quota is, and mends that by itself.
			for round, valueBytes := range []int{4 << 10, 256 << 10} {
				fill(t, cli, valueBytes)
				waitAlarm(t, c.Members[0])
				r, err := cli.Delete(ctx, "big", clientv3.WithPrefix())
				if err == nil {
					_, err = cli.Compact(ctx, r.Header.Revision)
				}
				if err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "a", "v"); return err }); err != nil {
					t.Fatalf("round %d: %v", round, err)
				}
				t.Logf("round %d: writes are taken %v after the compaction", round, time.Since(start))
			}
			want, err := c.Members[0].HashKV(ctx, 0)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range c.Members[1:] {
				if err := cluster.Eventually(t, func(ctx context.Context) error {
					got, err := m.HashKV(ctx, want.HashRevision)
					if err == nil && got.Hash != want.Hash {
						err = fmt.Errorf("%s has the hash %d at revision %d, not %d", m.Name, got.Hash, want.HashRevision, want.Hash)
					}
					return err
				}); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// TestRoomBesideEtcd: while members run etcd the alarm is theirs who operate it, and the log
// says so.
func TestRoomBesideEtcd(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	etcd := cluster.Etcd(t, "3.7")
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{cluster.Theseus(t), etcd, etcd}, MemberOf: func(i int) []string {
		return []string{fmt.Sprintf("--quota-backend-bytes=%d", []int{8 << 20, 0, 0}[i])}
	}})
	cli, ctx := c.Client(0), t.Context()
	fill(t, cli, 4<<10)
	waitAlarm(t, c.Members[0])
	r, err := cli.Delete(ctx, "big", clientv3.WithPrefix())
	if err == nil {
		_, err = cli.Compact(ctx, r.Header.Revision)
	}
	if err == nil {
		err = cluster.Eventually(t, func(context.Context) error {
			if !strings.Contains(c.Members[0].Log(), "but the alarm stays active because some members run etcd") {
				return errors.New("nothing is said of the alarm")
			}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cli.Put(ctx, "a", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put under the alarm: %v", err)
	}
	if _, err = cli.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err == nil {
		_, err = cli.Put(ctx, "a", "v")
	}
	if err != nil {
		t.Error(err)
	}
}
