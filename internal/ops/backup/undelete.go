package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
)

// UndeleteOptions say which keys a running cluster gets back.
type UndeleteOptions struct {
	Archive, Cluster string
	Prefix           []byte
	To               Point
	Client           *clientv3.Client
	Overwrite        bool // keys that hold something else, too; else they stay as they are
	DryRun           bool // write nothing, and list every key in Undeleted.Keys
	Exact            bool // Prefix is one whole key
}

// Undeleted counts keys.
type Undeleted struct {
	Put   int     `json:"put"`   // written, as they were
	Same  int     `json:"same"`  // the cluster has them so
	Other int     `json:"other"` // they hold something else, and were left alone
	At    Reached `json:"at"`

	DryRun bool          `json:"dryRun,omitempty"` // nothing was written: the counts say what would happen
	Keys   []UndeleteKey `json:"keys,omitzero"`    // of a dry run, sorted
}

// UndeleteAction is what Undelete does with one key.
type UndeleteAction string

// The actions.
const (
	UndeleteCreate    UndeleteAction = "create"    // the key is missing, and is written
	UndeleteOverwrite UndeleteAction = "overwrite" // it has another value, and is written
	UndeleteSame      UndeleteAction = "same"      // it already has the archived value
	UndeleteSkip      UndeleteAction = "skip"      // it has another value, and is left alone
)

// UndeleteKey is one key of a dry run.
type UndeleteKey struct {
	Key      []byte         `json:"key"`
	Action   UndeleteAction `json:"action"`
	Revision int64          `json:"revision"` // of the archived value
	Size     int            `json:"size"`     // of the archived value, in bytes
}

// undeleteAction decides about an archived key. now is nil if the cluster does not have it.
func undeleteAction(archived *Entry, now *mvccpb.KeyValue, overwrite bool) UndeleteAction {
	switch {
	case now == nil:
		return UndeleteCreate
	case bytes.Equal(now.Value, archived.Value):
		return UndeleteSame
	case overwrite:
		return UndeleteOverwrite
	}
	return UndeleteSkip
}

// Bounds of one transaction: members allow 128 operations and 1.5 MiB.
const (
	txnKeys  = 100
	txnBytes = 1 << 20
)

// Undelete puts keys back into the running cluster as they were at a point, without their
// leases. A key that somebody changes at the same time is looked at again. Keys that came
// later stay. It does so in several transactions: one that was ended begins again where it
// was.
func Undelete(ctx context.Context, o UndeleteOptions) (n Undeleted, err error) {
	p, err := openPast(ctx, o.Archive, o.Cluster)
	if err != nil {
		return n, err
	}
	all, at, err := p.state(ctx, o.To, func(k []byte) bool {
		return bytes.HasPrefix(k, o.Prefix) && (!o.Exact || len(k) == len(o.Prefix))
	})
	if n.At = at; err != nil {
		return n, err
	}
	if o.DryRun {
		n.DryRun, n.Keys = true, []UndeleteKey{}
	}
	var batch []*Entry
	size := 0
	for _, key := range slices.Sorted(maps.Keys(all)) {
		e := all[key]
		if e.Deleted {
			continue
		}
		if size += len(e.Key) + len(e.Value); len(batch) == txnKeys || len(batch) > 0 && size > txnBytes {
			if err := n.bring(ctx, &o, batch); err != nil {
				return n, err
			}
			batch, size = nil, len(e.Key)+len(e.Value)
		}
		batch = append(batch, e)
	}
	return n, n.bring(ctx, &o, batch)
}

// bring writes one batch, if nobody has changed its keys since they were looked at.
func (n *Undeleted) bring(ctx context.Context, o *UndeleteOptions, batch []*Entry) error {
	ctx, cancel := context.WithTimeoutCause(ctx, pageTimeout,
		fmt.Errorf("%w within %s: check that the cluster is running", remote.ErrSilent, pageTimeout))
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
			action := undeleteAction(e, kv, o.Overwrite)
			if o.DryRun {
				n.Keys = append(n.Keys, UndeleteKey{e.Key, action, e.Revision, len(e.Value)})
			}
			switch action {
			case UndeleteSame:
				same++
			case UndeleteSkip:
				other++
			case UndeleteCreate, UndeleteOverwrite:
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
func live(ctx context.Context, cli *clientv3.Client, batch []*Entry) ([]*mvccpb.KeyValue, error) {
	gets := lists.Map(batch, func(e *Entry) clientv3.Op { return clientv3.OpGet(string(e.Key)) })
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
