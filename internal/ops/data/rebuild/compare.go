package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/api"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/member"
	"theseus/internal/storage/backend"
	"theseus/internal/storage/crc32c"
)

// Replayed is the result of [Replay] for a member.
type Replayed struct {
	Name string
	Log  Log
	DB   *Database
}

// Copy describes the data for the rules of package replica.
func (r Replayed) Copy() replica.Copy {
	db := r.DB
	return replica.Copy{
		Name: r.Name, Log: r.Log, Point: replica.Point{Revision: db.Revision, AuthRevision: db.AuthRevision},
		History: db.History, Values: db.Values, Voters: member.IDs(member.Voters(db.Members)), Removed: db.Removed, HasV2: db.HasV2,
	}
}

// Compare compares the keys and values of each two members, and sets [Database.Values]. It reads every file once, and
// again if it has to name keys that differ. Meanwhile it holds 24 bytes for each record.
func Compare(ctx context.Context, all []Replayed) error {
	if len(all) < 2 {
		return nil
	}
	contents, errs := make([]replica.Contents, len(all)), make([]error, len(all))
	wait.Each(len(all), func(i int) {
		db := all[i].DB
		contents[i], errs[i] = all[i].contents(ctx)
		db.Values = replica.Values{Digest: contents[i].Digest(db.Revision), Disputes: map[string]replica.Dispute{}}
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for i, a := range all {
		for k, b := range all[:i] {
			if !a.Copy().Comparable(b.Copy()) {
				continue
			}
			d := contents[i].Compare(contents[k], replica.CommonRevision(a.Copy(), b.Copy()))
			if d.Differ == 0 {
				continue
			}
			if err := cmp.Or(a.nameKeys(ctx, &d), b.nameKeys(ctx, &d)); err != nil {
				return err
			}
			a.DB.Values.Disputes[b.Name], b.DB.Values.Disputes[a.Name] = d, d
		}
	}
	return nil
}

func (r Replayed) contents(ctx context.Context) (replica.Contents, error) {
	records := make([]replica.Record, 0, r.DB.Keys)
	err := r.scan(ctx, func(_ []byte, record replica.Record) { records = append(records, record) })
	return replica.NewContents(records, r.DB.compacted), err
}

// nameKeys adds the names that the database has for the hashes in d.
func (r Replayed) nameKeys(ctx context.Context, d *replica.Dispute) error {
	if len(d.Keys) == len(d.Hashes) {
		return nil
	}
	return r.scan(ctx, func(key []byte, record replica.Record) {
		if slices.Contains(d.Hashes, record.Key) {
			d.Keys = lists.AppendNew(d.Keys, string(key))
		}
	})
}

// scan calls f with every record, in the order of the revisions.
func (r Replayed) scan(ctx context.Context, f func(key []byte, record replica.Record)) error {
	var kv mvccpb.KeyValue
	var last replica.Record
	err := r.DB.file().with(func(b *backend.Backend) error {
		return EachRecord(b.Scan, func(revision int64, deleted bool, encoded []byte) error {
			if err := api.DecodeKV(encoded, &kv); err != nil || len(kv.Key) == 0 { // a revision bump leaves a record without a key
				return err
			}
			record := replica.Record{Key: maphash.Bytes(digestSeeds[0], kv.Key), Revision: revision}
			if revision == last.Revision {
				record.Order = last.Order + 1
			}
			if !deleted {
				record.Sum = max(crc32c.Checksum(encoded), 1)
			}
			f(kv.Key, record)
			last = record
			return ctx.Err()
		})
	})
	if err != nil {
		return fmt.Errorf("compare the values of %s: %w", r.Name, cmp.Or(context.Cause(ctx), err))
	}
	return nil
}
