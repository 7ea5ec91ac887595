// Package undelete writes archived keys back to a running cluster.
package undelete

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/cli/bytesize"
	"theseus/internal/ops/cli/keytext"
	"theseus/internal/ops/cli/plural"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
)

// Action is what Run does with one key.
type Action string

// The actions.
const (
	Create    Action = "create"    // the key is missing, and is written
	Overwrite Action = "overwrite" // it has another value, and is written
	Same      Action = "same"      // it already has the archived value
	Skip      Action = "skip"      // it has another value, and is left alone
)

// Key is one key of a dry run.
type Key struct {
	Key      []byte `json:"key"`
	Action   Action `json:"action"`
	Revision int64  `json:"revision"` // of the archived value
	Size     int    `json:"size"`     // of the archived value, in bytes
}

// decide decides about an archived key. now is nil if the cluster does not have it.
func decide(archived *replay.Entry, now *mvccpb.KeyValue, overwrite bool) Action {
	switch {
	case now == nil:
		return Create
	case bytes.Equal(now.Value, archived.Value):
		return Same
	case overwrite:
		return Overwrite
	}
	return Skip
}

// Bounds of one transaction: by default, members allow 128 operations and 1.5 MiB.
const (
	txnKeys  = 100
	txnBytes = 1 << 20
)

// requestTimeout bounds the work on one batch.
const requestTimeout = 30 * time.Second

// Options configure Run.
type Options struct {
	Client    *clientv3.Client
	Overwrite bool // replace keys that have another value
	DryRun    bool // write nothing, and list every key
}

// Result counts the keys that were written, that had the archived value, and that were skipped.
type Result struct {
	Put, Same, Other int
	Keys             []Key // of a dry run, sorted

	refused []*replay.Entry // too large for the members
}

// Run writes the keys that exist in a state to the cluster, in several transactions.
func Run(ctx context.Context, o Options, all replay.State) (n Result, err error) {
	if o.DryRun {
		n.Keys = []Key{}
	}
	var batch []*replay.Entry
	size := 0
	for _, key := range slices.Sorted(maps.Keys(all)) {
		e := all[key]
		if e.Deleted {
			continue
		}
		if size += len(e.Key) + len(e.Value); len(batch) == txnKeys || len(batch) > 0 && size > txnBytes {
			if err := n.divide(ctx, &o, batch); err != nil {
				return n, err
			}
			batch, size = nil, len(e.Key)+len(e.Value)
		}
		batch = append(batch, e)
	}
	if err := n.divide(ctx, &o, batch); err != nil || len(n.refused) == 0 {
		return n, err
	}
	largest := slices.MaxFunc(n.refused, func(a, b *replay.Entry) int { return len(a.Value) - len(b.Value) })
	return n, fmt.Errorf("restored %s, but not %d that the cluster refuses as too large; the largest is %s "+
		"with %s: raise the members' --max-request-bytes, and run the command again",
		plural.Count(n.Put, "key"), len(n.refused), keytext.Key(largest.Key), bytesize.Text(int64(len(largest.Value))))
}

// divide writes a batch, in smaller parts if it exceeds the members' limits, which no request reports.
func (n *Result) divide(ctx context.Context, o *Options, batch []*replay.Entry) error {
	if err := n.bring(ctx, o, batch); !exceedsLimit(err) {
		return err
	}
	if len(batch) == 1 { // it must not hold up the keys after it
		n.refused = append(n.refused, batch[0])
		return nil
	}
	if err := n.divide(ctx, o, batch[:len(batch)/2]); err != nil {
		return err
	}
	return n.divide(ctx, o, batch[len(batch)/2:])
}

// exceedsLimit recognizes --max-txn-ops, --max-request-bytes and gRPC's limit on a message. The client has
// turned etcd's other errors with that gRPC code, such as a full database, into errors without a status.
func exceedsLimit(err error) bool {
	return errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge) ||
		status.Code(err) == codes.ResourceExhausted
}

// bring writes one batch, if nobody has changed its keys since they were looked at.
func (n *Result) bring(ctx context.Context, o *Options, batch []*replay.Entry) error {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout,
		fmt.Errorf("%w within %s: check that the cluster is running", remote.ErrSilent, requestTimeout))
	defer cancel()
	for len(batch) > 0 {
		now, err := live(ctx, o.Client, batch)
		if err != nil {
			return err
		}
		var still []clientv3.Cmp
		var puts []clientv3.Op
		same, other := 0, 0
		for i, e := range batch {
			kv := now[i]
			action := decide(e, kv, o.Overwrite)
			if o.DryRun {
				n.Keys = append(n.Keys, Key{e.Key, action, e.Revision, len(e.Value)})
			}
			switch action {
			case Same:
				same++
			case Skip:
				other++
			case Create, Overwrite:
				still = append(still, clientv3.Compare(clientv3.ModRevision(string(e.Key)), "=", kv.GetModRevision()))
				puts = append(puts, clientv3.OpPut(string(e.Key), string(e.Value)))
			}
		}
		done := len(puts) == 0 || o.DryRun
		if !done {
			r, err := o.Client.Txn(ctx).If(still...).Then(puts...).Commit()
			if err != nil {
				return fmt.Errorf("restore keys (%d done): %w; run the command again", n.Put, remote.Explain(ctx, err))
			}
			done = r.Succeeded
		}
		if done {
			n.Put, n.Same, n.Other = n.Put+len(puts), n.Same+same, n.Other+other
			return nil
		}
	}
	return nil
}

// live reads what the cluster has of the keys; nil: nothing.
func live(ctx context.Context, cli *clientv3.Client, batch []*replay.Entry) ([]*mvccpb.KeyValue, error) {
	gets := lists.Map(batch, func(e *replay.Entry) clientv3.Op { return clientv3.OpGet(string(e.Key)) })
	r, err := cli.Txn(ctx).Then(gets...).Commit()
	if err != nil {
		return nil, fmt.Errorf("read the cluster's current keys: %w", remote.Explain(ctx, err))
	}
	now := make([]*mvccpb.KeyValue, len(batch))
	for i, a := range r.Responses {
		if kvs := a.GetResponseRange().Kvs; len(kvs) > 0 {
			now[i] = kvs[0]
		}
	}
	return now, nil
}
