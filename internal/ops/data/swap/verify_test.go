package swap

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
)

// failingOnce fails the first request for a hash.
type failingOnce struct {
	health.Probe
	err error
}

func (p *failingOnce) Hash(_ context.Context, _ string, revision int64) (facts.Hash, error) {
	if err := p.err; err != nil {
		p.err = nil
		return facts.Hash{}, err
	}
	return facts.Hash{Revision: revision}, nil
}

type process struct {
	executor.Executor
	exited bool
}

func (p process) Inspect(context.Context) (executor.State, error) {
	return executor.State{Running: !p.exited}, nil
}
func (process) CheckStart(context.Context, executor.Program) error { return nil }
func (process) Logs(context.Context, int) ([]string, error)        { return nil, nil }

func TestHashAtRetriesOnlyWhatCanChange(t *testing.T) {
	for name, c := range map[string]struct {
		first, want error
		exited      bool
		revision    int64
	}{
		"slow login":     {first: context.DeadlineExceeded, revision: 7},
		"exited":         {first: context.DeadlineExceeded, exited: true},
		"compacted":      {first: rpctypes.ErrCompacted},
		"other data":     {first: rpctypes.ErrFutureRev, want: ErrOtherData},
		"not authorized": {first: rpctypes.ErrPermissionDenied, want: rpctypes.ErrPermissionDenied},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hosts := survey.Opened(nil, map[string]executor.Executor{"m1": process{exited: c.exited}})
				hash, err := hashAt(t.Context(), control.Members{Hosts: hosts}, &failingOnce{err: c.first}, Voter{Name: "m1"}, 7)
				if c.exited && errors.As(err, new(*control.ExitError)) {
					return
				}
				if c.exited || !errors.Is(err, c.want) || hash.Revision != c.revision {
					t.Errorf("got revision %d and error %v, want %d and %v", hash.Revision, err, c.revision, c.want)
				}
			})
		})
	}
}

func TestHashesMatch(t *testing.T) {
	source := rebuild.Result{Revision: 9, Compacted: 8, Hash: 1}
	for _, c := range []struct {
		name         string
		hash         facts.Hash
		equal, wrong bool
	}{
		{name: "m1", hash: facts.Hash{Revision: 9, Compacted: 8, Hash: 1}, equal: true},
		{name: "m1", hash: facts.Hash{Revision: 9, Compacted: 8, Hash: 2}, wrong: true},
		{name: "m1", hash: facts.Hash{Revision: 9, Compacted: 9, Hash: 2}},
		{name: "m1"},
		{name: "old", hash: facts.Hash{Revision: 9, Compacted: 8, Hash: 2}},
	} {
		voter := Voter{Name: c.name, DropsTombstone: c.name == "old"}
		if equal, err := matches(source, []Voter{voter}, []facts.Hash{c.hash}); equal != c.equal || (err != nil) != c.wrong {
			t.Errorf("%+v: got %v, %v", c, equal, err)
		}
	}
}
