// Package archivetest reads backup archives for tests and the demo.
package archivetest

import (
	"context"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/replay"
)

// Get returns what a key held at a point, or nil if the archive has no record of it.
func Get(ctx context.Context, url, cluster string, key []byte, to backup.Point) (*replay.Entry, backup.Reached, error) {
	r, err := backup.OpenReader(ctx, url, cluster)
	if err != nil {
		return nil, backup.Reached{}, err
	}
	all := replay.State{}
	at, err := r.Read(ctx, to, replay.Query{Want: replay.Keys{Prefix: key, Exact: true}.Has, Visit: all.Add})
	return all[string(key)], at, err
}
