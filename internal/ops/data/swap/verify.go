package swap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
)

// The errors of [SameAsSource].
var (
	ErrOtherData = errors.New(
		"it runs with other data than this run has installed: correct its --data-dir, and restart it")
	ErrLoginDenied = errors.New("the cluster does not accept the inventory's login as root")
)

// DifferentError is the error of [SameAsSource] for a voter whose hash is wrong.
type DifferentError string

func (e DifferentError) Error() string { return string(e) }

// Voter is a member whose data is to be verified. A learner may refuse to give a hash.
type Voter struct {
	Name           string
	DropsTombstone bool // see [samedata.DropsTombstone]
	NoHashKV       bool // its hash has to be computed from a snapshot
}

// SameAsSource reports whether the hashes of the started voters equal that of the data that was built. It fails if
// one differs, and returns false if one is not comparable, as after a compaction. It waits for a voter that does
// not respond, unless that has exited.
func SameAsSource(ctx context.Context, m control.Members, p health.Probe, voters []Voter, source rebuild.Result) (bool, error) {
	names := lists.Map(voters, func(v Voter) string { return v.Name })
	hashes := make([]facts.Hash, len(voters))
	err := control.Each(names, func(name string) (err error) {
		i := slices.Index(names, name)
		hashes[i], err = hashAt(ctx, m, p, voters[i], source.Revision)
		return err
	})
	if loginDenied(err) {
		return false, ErrLoginDenied
	} else if err != nil {
		return false, fmt.Errorf("verify the data: %w", err)
	}
	return matches(source, voters, hashes)
}

func loginDenied(err error) bool {
	return errors.As(err, new(*connect.LoginError)) || remote.Denied(err)
}

// hashAt returns a voter's hash at a revision. It retries, because a member that has just started can be too busy
// for a login. After a compaction it returns the zero hash, which is comparable with nothing.
func hashAt(ctx context.Context, m control.Members, p health.Probe, v Voter, revision int64) (hash facts.Hash, err error) {
	err = health.Retry(ctx, m.Limits.Catchup, m.Screen, func() (err error) {
		hash, err = askHash(ctx, p, v, revision)
		switch {
		case err == nil, errors.Is(err, rpctypes.ErrCompacted):
			return nil
		case errors.Is(err, rpctypes.ErrFutureRev):
			return health.Final(ErrOtherData)
		case loginDenied(err):
			return health.Final(err)
		}
		return cmp.Or(m.Exited(ctx, v.Name), fmt.Errorf("the request for the hash failed: %w", err))
	})
	return hash, err
}

func askHash(ctx context.Context, p health.Probe, v Voter, revision int64) (facts.Hash, error) {
	if !v.NoHashKV {
		return p.Hash(ctx, v.Name, revision)
	}
	digest, err := p.Digest(ctx, v.Name)
	if err != nil {
		return facts.Hash{}, err
	}
	return digest.Hash(revision, 0)
}

// matches reports whether all hashes equal the source's. It returns false if one is not comparable,
// and an error if one differs.
func matches(r rebuild.Result, voters []Voter, hashes []facts.Hash) (bool, error) {
	all := true
	source := samedata.Evidence{
		Name: "the source", Keys: &r.Keys, Hash: &facts.Hash{Revision: r.Revision, Compacted: r.Compacted, Hash: r.Hash},
	}
	for i, v := range voters {
		member := samedata.Evidence{Name: v.Name, Hash: &hashes[i], DropsTombstone: v.DropsTombstone}
		verdict, why := samedata.Compare(member, source)
		if verdict == samedata.Different {
			return false, DifferentError(why)
		}
		all = all && verdict == samedata.Same
	}
	return all, nil
}
