package backup

import (
	"context"
	"slices"
	"time"

	"theseus/internal/memberurl"
	"theseus/internal/ops/backupowner"
	"theseus/internal/ops/backupsource"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
)

// ErrOtherCluster means that the name in the archive belongs to another cluster.
var ErrOtherCluster = backupowner.ErrOtherCluster

// ErrNoQuorum means that the source may be behind the cluster, and that AllowStale is not set.
var ErrNoQuorum = backupsource.ErrNoQuorum

func identity(m Manifest) backupowner.Cluster {
	c := backupowner.Cluster{ID: m.ClusterID, Continues: m.Continues}
	for _, member := range m.Members {
		c.PeerURLs = append(c.PeerURLs, memberurl.All(member.PeerURLs)...)
	}
	return c
}

// admit refuses a cluster whose name in the archive belongs to another one.
func (t *taking) admit(ctx context.Context) error {
	listed, err := List(ctx, t.o.Archive)
	if ctx.Err() != nil { // otherwise, a damaged manifest must not stop new backups
		return remote.Explain(ctx, err)
	}
	all := slices.DeleteFunc(listed, func(m Manifest) bool { return m.Cluster != t.o.Cluster })
	sameData := func() (bool, error) {
		live, ok := t.o.Source.(backupsource.Reader)
		if !ok {
			return false, backupsource.ErrCannotRead
		}
		_, path, done, err := image(ctx, t.o.Archive, all[len(all)-1].ID)
		if err != nil {
			return false, err
		}
		defer done()
		var sample backupowner.Sample
		add := func(rev int64, deleted bool, kv []byte) error {
			sample.Add(rev, deleted, kv)
			return nil
		}
		if err := scan(path, func([]byte) bool { return true }, add); err != nil {
			return false, err
		}
		return sample.In(ctx, live)
	}
	t.m.Continues, err = backupowner.Admit(lists.Map(all, identity), identity(t.m), t.o.ReplaceCluster, sameData)
	if n := len(all); err == nil && n > 0 && all[n-1].ClusterID != t.m.ClusterID {
		// Backups of one second are ordered by revision, which says nothing across clusters.
		time.Sleep(min(time.Second, time.Until(all[n-1].Taken.Add(time.Second))))
	}
	return err
}
