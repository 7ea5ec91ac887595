package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"theseus/internal/memberurl"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
	"theseus/segment"
)

// ErrOtherCluster means that the name in the archive belongs to another cluster.
var ErrOtherCluster = ownership.ErrOtherCluster

// ErrNoQuorum means that the source may be behind the cluster, and that RequireQuorum is set.
var ErrNoQuorum = sources.ErrNoQuorum

// ownerSilence is how long after its last archived record a cluster counts as running.
const ownerSilence = idleEvery + 15*time.Second

func identity(m Manifest) ownership.Cluster {
	c := ownership.Cluster{ID: m.ClusterID, Continues: m.Continues, Separate: m.Separate, Term: m.Term}
	for _, member := range m.Members {
		c.Members = append(c.Members, member.ID)
		c.PeerURLs = append(c.PeerURLs, memberurl.All(member.PeerURLs)...)
		c.ClientURLs = append(c.ClientURLs, memberurl.All(member.ClientURLs)...)
	}
	return c
}

// owned leaves out the backups of separate histories, unless there are no others.
func owned(all []Manifest) []Manifest {
	if own := lists.Filter(all, func(m Manifest) bool { return !m.Separate }); len(own) > 0 {
		return own
	}
	return all
}

// admit marks or refuses a cluster whose name in the archive belongs to another one.
func (t *taking) admit(ctx context.Context) error {
	if want := t.o.logCluster; want != 0 && want != t.m.ClusterID {
		return sources.Fault{Err: fmt.Errorf("%s is in cluster %s, not %s", t.o.Endpoint, t.m.ClusterID, want)}
	}
	listed, err := List(ctx, t.o.Archive)
	if ctx.Err() != nil { // otherwise, a damaged manifest must not stop new backups
		return remote.Explain(ctx, err)
	}
	all := slices.DeleteFunc(listed, func(m Manifest) bool { return m.Cluster != t.o.Cluster })
	evidence := ownership.Evidence{
		SameData: func() (bool, error) { return t.sameData(ctx) },
		Gone:     func(owner ownership.Cluster) error { return t.gone(ctx, owner) },
	}
	history := lists.Map(all, identity)
	err = ownership.CheckDescent(history, identity(t.m))
	if byOperator := t.o.ReplaceCluster && t.o.logCluster == 0; err == nil || byOperator {
		t.m.Continues, err = ownership.Admit(history, identity(t.m), t.o.ReplaceCluster, evidence)
	}
	t.m.Superseded = errors.Is(err, ownership.ErrSuperseded)
	if errors.Is(err, ErrOtherCluster) && !t.o.RequireOwner {
		t.m.Separate, err = true, nil
	}
	if n := len(all); err == nil && n > 0 && (all[n-1].ClusterID != t.m.ClusterID || all[n-1].Term > t.m.Term) {
		// Backups of one second are ordered by revision, which says nothing across clusters.
		time.Sleep(min(time.Second, time.Until(all[n-1].Taken.Add(time.Second))))
	}
	return err
}

// sameData reports whether the source descends from the archive's latest state.
func (t *taking) sameData(ctx context.Context) (bool, error) {
	live, ok := t.o.Source.(sources.Reader)
	if !ok {
		return false, sources.ErrCannotRead
	}
	p, err := openPast(ctx, t.o.Archive, t.o.Cluster)
	if err != nil {
		return false, err
	}
	var sample ownership.Sample
	add := func(rev int64, deleted bool, kv []byte, _ *segment.Change) error {
		sample.Add(rev, deleted, kv)
		return nil
	}
	at, err := p.through(ctx, Point{}, func([]byte) bool { return true }, add)
	switch {
	case err == nil && at.Revision == 1 && t.floor > KubernetesBump:
		return true, nil // restored from a cluster that never had a key
	case err != nil && !errors.Is(err, errDamaged): // the changes before the damage will do
		return false, err
	}
	return sample.In(ctx, live)
}

// gone returns nil if there is no sign that the owner of the name still runs.
func (t *taking) gone(ctx context.Context, owner ownership.Cluster) error {
	if owner.ID == t.lost {
		return nil
	}
	live := identity(t.m)
	live.ClientURLs = append(live.ClientURLs, sources.URL(t.o.Endpoint))
	if address := ownership.Listening(ctx, owner, live); address != "" {
		return fmt.Errorf("that cluster still listens at %s", address)
	}
	f, err := Latest(ctx, t.o.Archive, t.o.Cluster)
	if err == nil && time.Since(f.Changes) < ownerSilence {
		return ownership.ErrRecentOwner
	}
	return err
}
