package backup

import (
	"bytes"
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup/undelete"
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
type UndeleteAction = undelete.Action

// UndeleteKey is one key of a dry run.
type UndeleteKey = undelete.Key

// The actions.
const (
	UndeleteCreate    = undelete.Create
	UndeleteOverwrite = undelete.Overwrite
	UndeleteSame      = undelete.Same
	UndeleteSkip      = undelete.Skip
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
	r, err := undelete.Run(ctx, undelete.Options{Client: o.Client, Overwrite: o.Overwrite, DryRun: o.DryRun}, all)
	return Undeleted{Put: r.Put, Same: r.Same, Other: r.Other, At: at, DryRun: o.DryRun, Keys: r.Keys}, err
}
