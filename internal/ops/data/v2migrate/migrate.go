package v2migrate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/client/v2client"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/judge/outcome"
)

const (
	requestTimeout = 30 * time.Second
	readTimeout    = 2 * time.Minute
)

// Migration is one subtree of one cluster.
type Migration struct {
	V2   v2tree.Source
	V3   *clientv3.Client
	From string // a clean v2 path
	To   string // replaces From at the start of each key
}

// Read compares the subtree with the v3 keys. It changes no key.
func (m Migration) Read(ctx context.Context) (*Plan, error) {
	t, now, err := m.readV2(ctx)
	if err != nil {
		return nil, err
	}
	p, err := mapTree(t, m.From, m.To, now)
	if err != nil {
		return nil, err
	}
	found := int64(0)
	for _, batch := range batches(p.keys(Missing, TooLarge)) {
		n, err := m.lookUp(ctx, batch)
		if err != nil {
			return nil, fmt.Errorf("read the v3 keys: %w", err)
		}
		found += n
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	below, err := m.V3.Get(ctx, strings.TrimSuffix(m.To, "/")+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return nil, fmt.Errorf("count the v3 keys: %w", err)
	}
	p.OnlyV3 = max(below.Count-found, 0)
	return p, nil
}

// readV2 returns an up-to-date tree, and the time by the member's clock, which TTLs refer to.
func (m Migration) readV2(ctx context.Context) (*v2tree.Tree, time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	// A linearizable v3 read brings the member up to date. Unlike a v2 quorum read, it leaves no
	// v2 entry in the Raft log.
	if _, err := m.V3.Get(ctx, m.To, clientv3.WithCountOnly()); err != nil {
		return nil, time.Time{}, fmt.Errorf("read the v3 keys: %w", err)
	}
	reply, err := m.V2.Do(ctx, v2client.Request{Method: http.MethodGet, Path: "/version"})
	if err != nil {
		return nil, time.Time{}, err
	}
	now, err := http.ParseTime(reply.Header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	m.V2.Hidden = append(slices.Clone(m.V2.Hidden), m.From)
	t, err := m.V2.ReadSince(ctx, 0)
	return t, now, err
}

func (p *Plan) keys(states ...State) (all []*Key) {
	for i := range p.Keys {
		if slices.Contains(states, p.Keys[i].State) {
			all = append(all, &p.Keys[i])
		}
	}
	return all
}

// lookUp sets the state of some keys, and returns how many of them exist in v3.
func (m Migration) lookUp(ctx context.Context, batch []*Key) (found int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var gets []clientv3.Op
	for _, k := range batch {
		gets = append(gets, clientv3.OpGet(k.To))
	}
	r, err := m.V3.Txn(ctx).Then(gets...).Commit()
	if err != nil {
		return 0, err
	}
	for i, k := range batch {
		for _, kv := range r.Responses[i].GetResponseRange().GetKvs() {
			found++
			k.revision = kv.ModRevision
			if string(kv.Value) == k.value && (kv.Lease != 0) == (k.TTL != 0) {
				k.State = Same
			} else if k.State != TooLarge {
				k.State = Differs
			}
		}
	}
	return found, nil
}

// Obstacle returns why Copy would refuse the plan, or nil.
func (p *Plan) Obstacle(overwrite bool) error {
	if large := p.keys(TooLarge); len(large) > 0 {
		return fmt.Errorf("%d values are too large for a v3 request, such as that of %q: shorten or delete them, or migrate the other directories one by one", len(large), large[0].From)
	}
	if other := p.keys(Differs); len(other) > 0 && !overwrite {
		return fmt.Errorf("%d v3 keys exist and differ, such as %q: choose another prefix with --to, or replace them with --overwrite", len(other), other[0].To)
	}
	return nil
}

// Copy writes the keys that are Missing or Differs, and returns their number. A v3 key that has
// changed since Read is never overwritten. The caller checks Obstacle first.
func (m Migration) Copy(ctx context.Context, p *Plan) (written int, err error) {
	leases := map[time.Time]clientv3.LeaseID{}
	for _, batch := range batches(p.keys(Missing, Differs)) {
		if err := m.write(ctx, batch, leases); err != nil {
			return written, fmt.Errorf("write %q and the keys after it: %w", batch[0].To, err)
		}
		written += len(batch)
	}
	return written, nil
}

func (m Migration) write(ctx context.Context, batch []*Key, leases map[time.Time]clientv3.LeaseID) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var unchanged []clientv3.Cmp
	var puts []clientv3.Op
	for _, k := range batch {
		if k.TTL > 0 && leases[k.expires] == clientv3.NoLease {
			lease, err := m.V3.Grant(ctx, k.TTL)
			if err != nil {
				return fmt.Errorf("grant a lease: %w", err)
			}
			leases[k.expires] = lease.ID
		}
		unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(k.To), "=", k.revision))
		puts = append(puts, clientv3.OpPut(k.To, k.value, clientv3.WithLease(leases[k.expires])))
	}
	r, err := m.V3.Txn(ctx).If(unchanged...).Then(puts...).Commit()
	if err == nil && !r.Succeeded {
		err = errors.New("another client changed one of them")
	}
	return err
}

// Remove deletes the plan's v2 keys and directories, and returns their number. It stops at a key
// that has changed since Read, and keeps a directory that holds anything that Read did not see.
func (m Migration) Remove(ctx context.Context, p *Plan) (removed int, err error) {
	remove := func(key string, params url.Values) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		err := m.V2.Change(ctx, http.MethodDelete, key, params)
		if err == nil {
			removed++
		} else if v2client.Code(err) != v2client.CodeKeyNotFound {
			return fmt.Errorf("remove %q: %w", key, err)
		}
		return nil
	}
	for _, k := range slices.Concat(p.Keys, p.expired) {
		err := remove(k.From, url.Values{"prevIndex": {strconv.FormatUint(k.index, 10)}})
		if v2client.Code(err) == v2client.CodeTestFailed {
			return removed, fmt.Errorf("%q changed after it was compared: stop the v2 client that writes it, and copy again", k.From)
		}
		if err != nil {
			return removed, err
		}
	}
	var kept []string
	for _, dir := range slices.Backward(p.dirs) {
		if err := remove(dir, url.Values{"dir": {"true"}}); v2client.Code(err) == v2client.CodeDirNotEmpty {
			kept = append(kept, dir)
		} else if err != nil {
			return removed, err
		}
	}
	if len(kept) > 0 {
		return removed, ends(outcome.Incomplete, fmt.Errorf("%q was kept, because it holds new or hidden keys that were not copied: list hidden keys in v2.hidden of the inventory, and copy again", kept[0]))
	}
	return removed, nil
}

// removeUsers deletes all v2 users and roles. Only Theseus can: etcd keeps a trace of them.
func (m Migration) removeUsers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reply, err := m.V2.DoAsRoot(ctx, v2client.Request{Method: http.MethodDelete, Path: "/v2/theseus/auth"})
	if err == nil && reply.Status >= http.StatusMultipleChoices {
		err = reply.Unexpected()
	}
	if err != nil {
		return fmt.Errorf("remove the v2 users and roles: %w", err)
	}
	return nil
}
