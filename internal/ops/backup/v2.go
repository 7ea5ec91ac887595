package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/client/v2client"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/output/human"
	"theseus/internal/storage/vfs"
)

// maxV2Bytes bounds a v2 store. Its JSON is longer than the response that it was made from.
const maxV2Bytes = 2*v2client.MaxReplyBytes - 1

// takeV2 reads the v2 data and compares it with the live members. It returns nil if there is
// none. If the data cannot be read, the v3 backup is still worth keeping, and V2Err says so.
func (t *taking) takeV2(ctx context.Context) ([]byte, error) {
	o := t.o.V2
	if o.HTTP == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	copies := t.readV2(ctx)
	best := slices.MinFunc(copies, func(a, b v2Copy) int { return cmp.Compare(a.rank(), b.rank()) })
	switch best.rank() {
	case rankNone:
		return nil, nil
	case rankDenied:
		t.m.V2Err = "the login may not read them: give the root user of the v2 API with --v2-user; if the API is off, enable the JSON gateway for the v3 login"
		return nil, nil
	case rankFailed:
		t.m.V2Err = fmt.Sprintf("cannot ask %s whether it has any: %s", best.from.Name, oneLine(best.err))
		return nil, nil
	}
	tree, matches := best.tree, []string{best.from.Name}
	for _, other := range copies {
		if other.err != nil || other.from.Name == best.from.Name {
			continue
		}
		newer, err := v2tree.Compare(ctx, best.from, tree, other.from)
		if errors.Is(err, v2tree.ErrDiffers) && !t.tolerates(other.from.Name) && !t.tolerates(best.from.Name) {
			return nil, fmt.Errorf("%w: %w", ErrDiffers, err)
		}
		if err == nil { // a member that stopped responding proves nothing
			tree, matches = newer, append(matches, other.from.Name)
		}
	}
	tree.ByDefault = tree.ByDefault || servedByDefault(ctx, best.from.Client)
	data, err := tree.Encode()
	if err != nil {
		return nil, fmt.Errorf("encode the v2 keys: %w", err)
	}
	sum := sha256.Sum256(data)
	t.m.V2 = &manifest.V2Store{Size: int64(len(data)), SHA256: hex.EncodeToString(sum[:]), Taken: time.Now().UTC().Truncate(time.Second),
		Index: tree.Index, Keys: int64(len(tree.Entries)), Complete: tree.Complete, Hidden: tree.Hidden, AuthLost: tree.AuthOn && !tree.Complete, Matches: matches}
	t.m.V2.Garbled = len(tree.Garbled())
	return data, nil
}

// servedByDefault reports whether the cluster is at a version that has the v2 API on by default.
func servedByDefault(ctx context.Context, c v2client.Client) bool {
	versions, err := c.Versions(ctx)
	if err != nil {
		return false
	}
	return slices.ContainsFunc([]string{versions.Cluster, versions.Server}, func(text string) bool {
		v, err := version.Parse(text)
		return err == nil && v.Less(version.V3_4)
	})
}

// v2Copy is the result of reading one member.
type v2Copy struct {
	from v2tree.Source
	tree *v2tree.Tree
	err  error
}

// v2Rank orders copies by how much they tell about the cluster's v2 data, best first.
type v2Rank int

const (
	rankComplete v2Rank = iota
	rankListed
	rankDenied
	rankNone // the member has no v2 data, or no v2 API
	rankFailed
)

func (c v2Copy) rank() v2Rank {
	switch {
	case v2client.Code(c.err) == v2client.CodeUnauthorized:
		return rankDenied
	case errors.Is(c.err, v2client.ErrNotServed), c.err == nil && c.tree.Empty():
		return rankNone
	case c.err != nil:
		return rankFailed
	case c.tree.Complete:
		return rankComplete
	}
	return rankListed
}

// readV2 reads all members at once. The snapshot's source comes first.
func (t *taking) readV2(ctx context.Context) []v2Copy {
	endpoints := slices.DeleteFunc(slices.Clone(t.o.Witnesses), func(e string) bool { return e == t.o.Endpoint })
	endpoints = slices.Insert(endpoints, 0, t.o.Endpoint)
	copies := make([]v2Copy, len(endpoints))
	var wg sync.WaitGroup
	for i, endpoint := range endpoints {
		c, o := &copies[i], t.o.V2
		client := v2client.Client{HTTP: o.HTTP, User: o.User, Password: o.Password, OrGuest: true}
		c.from = v2tree.Source{Name: endpoint, Hidden: o.Hidden, Client: client}
		c.from.Endpoint = sources.URL(endpoint)
		wg.Go(func() {
			if _, c.err = t.status(ctx, endpoint); c.err == nil {
				c.tree, c.err = c.from.Read(ctx)
			}
		})
	}
	wg.Wait()
	return copies
}

// keepV2 stores the v2 data. It comes before the manifest, which makes the backup.
func (t *taking) keepV2(ctx context.Context) error {
	switch {
	case t.v2 == nil:
		return nil
	case t.far != nil:
		return changelog.Create(ctx, t.far, t.m.ID+manifest.V2Suffix, t.v2)
	}
	return vfs.WriteFileAtomic(t.fs, filepath.Join(t.dir, t.m.ID+manifest.V2Suffix), t.v2, 0o600)
}

// ReadV2 returns the v2 store of a backup as the JSON of a Raft snapshot, after checking it
// against the manifest. It returns nil if the backup has no v2 data.
func ReadV2(ctx context.Context, location string, m *manifest.Manifest) ([]byte, error) {
	if m.V2 == nil {
		return nil, nil
	}
	s, err := openArchive(location)
	if err != nil {
		return nil, err
	}
	name := m.ID + manifest.V2Suffix
	data, err := objectstore.ReadAll(ctx, s, name, maxV2Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the v2 keys of %s: %w: "+
			"use another backup, or restore the v3 keys alone with --no-v2", m.ID, readError(m, unreadableError{err}))
	}
	if sum := sha256.Sum256(data); hex.EncodeToString(sum[:]) != m.V2.SHA256 {
		return nil, damaged(m, fmt.Errorf("%s does not match the checksum in its manifest: the v2 keys are damaged; "+
			"use another backup, or restore the v3 keys alone with --no-v2", name))
	}
	return data, nil
}

// V2Notes are the lines that a restore prints about the v2 data in its data directories.
func V2Notes(v *manifest.V2Store) []string {
	notes := []string{
		fmt.Sprintf("%s, as of the full backup at %s: later v2 changes are not archived",
			human.Count(v.Keys, "v2 key"), Point{Time: v.Taken}),
		"start the members with their previous --enable-v2 setting; etcd 3.6 and later need a restore with --no-v2",
	}
	if !v.Complete {
		notes = append(notes, manifest.V2Omits(v))
	}
	return notes
}
