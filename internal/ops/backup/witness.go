package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/client/remote"
	"theseus/internal/storage/storehash"
)

// compareRevisions rejects a source whose revision shows that its data is not that of most members.
func (t *taking) compareRevisions(ctx context.Context) error {
	t.revisions = sources.Compare(ctx, t.o.Source, t.o.Witnesses, t.o.Connect)
	_, sourceDiffers := t.revisions.Differs(t.o.Endpoint)
	named := lists.Filter(t.o.Witnesses, func(endpoint string) bool { return t.unnamedAt(endpoint) == nil })
	for _, endpoint := range t.o.Witnesses {
		if _, differs := t.revisions.Differs(endpoint); differs || sourceDiffers {
			t.tolerates(endpoint) // a named member that is outvoted does not fail the backup either
		}
	}
	if sourceDiffers && len(named) < len(t.o.Witnesses) {
		t.revisions = sources.Compare(ctx, t.o.Source, named, t.o.Connect)
	}
	if f, differs := t.revisions.Differs(t.o.Endpoint); differs {
		return fmt.Errorf("%w: %s: run theseus upgrade check to find the inconsistent member", ErrDiffers, f.Why)
	}
	return nil
}

// testimony gets the hashes of all live members at the revision of the image, which is in the
// given file.
func (t *taking) testimony(ctx context.Context, image string) []manifest.Witness {
	all := make([]manifest.Witness, len(t.o.Witnesses))
	t.hashless = make([]bool, len(all))
	var wg sync.WaitGroup
	var compacted atomic.Bool
	for i, endpoint := range t.o.Witnesses {
		if found := t.unnamedAt(endpoint); found != nil && found.Differs { // it may never reach the revision
			all[i] = *found
			continue
		}
		wg.Go(func() {
			all[i] = manifest.Witness{Endpoint: endpoint}
			if err := t.witness(ctx, &all[i], image); err != nil {
				_, differs := t.revisions.Differs(endpoint)
				all[i] = manifest.Witness{Endpoint: endpoint, Err: oneLine(err), Differs: differs}
				t.hashless[i] = errors.Is(err, errTooOld) || errors.Is(err, errKeptHash)
				if errors.Is(err, rpctypes.ErrCompacted) {
					compacted.Store(true)
				}
			}
		})
	}
	wg.Wait()
	// No compaction reaches the file, so it would be the only witness left, and verify itself.
	if i := slices.Index(t.o.Witnesses, t.o.Endpoint); i >= 0 && t.fileHashed && compacted.Load() {
		all[i], t.hashless[i] = manifest.Witness{Endpoint: t.o.Endpoint, Err: oneLine(rpctypes.ErrCompacted)}, false
	}
	return all
}

// witness asks one member until it has come as far as the image: in revisions, and in
// what it has compacted.
func (t *taking) witness(ctx context.Context, w *manifest.Witness, image string) error {
	if f, differs := t.revisions.Differs(w.Endpoint); differs {
		return errors.New("its data differs: " + f.Why)
	}
	member, err := t.status(ctx, w.Endpoint)
	if err != nil {
		return err
	}
	return t.level(ctx, func() error {
		h, err := t.hashOf(ctx, w.Endpoint, member, image)
		w.HashKV, w.Compacted = h.Hash, h.Compacted
		if err == nil && max(w.Compacted, 0) < t.m.Compacted {
			if t.m.Compacted == t.m.Revision {
				return errKeptHash
			}
			err = rpctypes.ErrFutureRev // its compaction lags, which changes what is hashed
		}
		if later(err) && t.leaderless(ctx, w.Endpoint) {
			return errors.New("the member is behind and has no leader")
		}
		if old(err) {
			return errTooOld
		}
		return err
	})
}

// leaderless reports whether a member says that it has no leader to catch up with.
func (t *taking) leaderless(ctx context.Context, endpoint string) bool {
	ctx, cancel := context.WithTimeout(ctx, liveTimeout)
	defer cancel()
	st, err := t.o.Source.Status(ctx, endpoint)
	return err == nil && st.Leader == 0
}

// level asks a member until it has come as far as the image.
func (t *taking) level(ctx context.Context, question func() error) error {
	late, stop := context.WithTimeoutCause(ctx, levelTimeout, fmt.Errorf("the member did not reach revision %d within %s", t.m.Revision, levelTimeout))
	defer stop()
	for {
		if err := question(); !later(err) {
			return err
		}
		if !(wait.System{}).Sleep(late, askAgain, nil) {
			return context.Cause(late)
		}
	}
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// status has a short limit, so that a member that hangs is not waited for as long as a hash may take.
func (t *taking) status(ctx context.Context, endpoint string) (facts.Member, error) {
	ctx, cancel := remote.WithLimit(ctx, liveTimeout)
	defer cancel()
	member, err := t.member(endpoint).Status(ctx)
	return member, remote.Explain(ctx, err)
}

// member reaches a member through the source's client, which can stream snapshots of the source only.
func (t *taking) member(endpoint string) storehash.Member {
	return storehash.Member{Client: t.o.Source, Endpoint: endpoint, HTTP: t.o.V2.HTTP}
}

// hashOf gets a member's hash without stalling it. That of a large etcd member comes from a
// snapshot; the source has just sent one.
func (t *taking) hashOf(ctx context.Context, endpoint string, member facts.Member, image string) (facts.Hash, error) {
	switch {
	case !storehash.Stalls(member):
		return t.member(endpoint).Ask(ctx, member, t.m.Revision)
	case storehash.TooOld(member):
		return facts.Hash{}, storehash.ErrTooOld
	case endpoint == t.o.Endpoint:
		t.fileHashed = true
	}
	if h, found := t.early.take(endpoint, t.m.Revision); found {
		return h.Hash, h.err
	}
	if endpoint == t.o.Endpoint {
		return t.hashOfFile(ctx, image, t.m.Revision)
	}
	d, err := t.digestOf(ctx, endpoint, t.m.Revision)
	if err != nil {
		return facts.Hash{}, err
	}
	return d.Hash(t.m.Revision, t.m.Compacted)
}

// hashOfFile hashes the image as it was received, with none of the code that restored it. Revision 0 is its last.
func (t *taking) hashOfFile(ctx context.Context, image string, revision int64) (facts.Hash, error) {
	f, err := t.fs.OpenFile(image, os.O_RDONLY, 0)
	if err != nil {
		return facts.Hash{}, err
	}
	defer func() { _ = f.Close() }()
	r := t.reader(ctx, f, false)
	defer func() { _ = r.Close() }()
	d, err := storehash.Read(r)
	if err != nil {
		return facts.Hash{}, err
	}
	return d.Hash(cmp.Or(revision, d.Revision), 0)
}

// judge compares. The members may have been compacted since the image was made; the
// scratch store is then compacted as far, member by member in that order. Of those that
// tell no hash, the keys are read.
func (t *taking) judge(ctx context.Context, s *scratch.Store) error {
	hashed := slices.DeleteFunc(slices.Clone(t.m.Witnesses), func(w manifest.Witness) bool { return w.Err != "" })
	slices.SortStableFunc(hashed, func(a, b manifest.Witness) int { return cmp.Compare(a.Compacted, b.Compacted) })
	for _, w := range hashed {
		h, err := s.Hash(w.Compacted)
		if err != nil {
			return err
		}
		if samedata.Hashes(facts.Hash{Hash: h}, facts.Hash{Hash: w.HashKV}) != samedata.Same && !t.tolerates(w.Endpoint) {
			return fmt.Errorf("%w: the restored snapshot has hash %d at revision %d, but live member %s has %d: first run theseus upgrade check to "+
				"find the inconsistent member", ErrDiffers, h, t.m.Revision, w.Endpoint, w.HashKV)
		}
	}
	if err := t.readKeys(ctx, s); err != nil {
		return err
	}
	if t.recordUnnamed(); t.m.Proven() > 0 {
		return nil
	}
	text := strings.Join(lists.Map(t.m.Witnesses, func(w manifest.Witness) string { return w.Endpoint + ": " + w.Err }), "; ")
	return fmt.Errorf("backup verification failed: no live member reported its state at revision %d (%s): try again", t.m.Revision, text)
}
