package storehash

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/facts"
)

// slowAsker takes a minute for a snapshot, and a second for a hash.
type slowAsker struct{}

func (slowAsker) Hash(context.Context, string, int64) (facts.Hash, error) {
	time.Sleep(time.Second)
	return facts.Hash{}, nil
}

func (slowAsker) Digest(context.Context, string) (*Digest, error) {
	time.Sleep(time.Minute)
	return &Digest{Revision: 1}, nil
}

func TestMembersAreReadSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		etcd, theseus := facts.Member{DBSize: 1 << 30}, facts.Member{DBSize: 1 << 30, Theseus: "1"}
		began := time.Now()
		Collect(t.Context(), slowAsker{}, []facts.Member{theseus, etcd, etcd}, 1)
		if took := time.Since(began); took != time.Minute {
			t.Errorf("two snapshots of a minute took %s", took)
		}
	})
}

// compactingAsker has members that compact just after the one named "early" has opened its snapshot.
type compactingAsker struct{}

func (compactingAsker) Hash(context.Context, string, int64) (facts.Hash, error) {
	return facts.Hash{Compacted: 2}, nil
}

func (compactingAsker) Digest(_ context.Context, name string) (*Digest, error) {
	if name == "early" {
		return &Digest{Revision: 3, Compacted: 1}, nil
	}
	return &Digest{Revision: 3, Compacted: 2}, nil
}

func TestCompactionBetweenSnapshots(t *testing.T) {
	members := []facts.Member{{DBSize: 1 << 30, Theseus: "1"}, {Name: "early", DBSize: 1 << 30}, {DBSize: 1 << 30}}
	if all := Collect(t.Context(), compactingAsker{}, members, 3); Overtaken(all) {
		t.Errorf("the answers cannot be compared: %+v", all)
	}
}

func TestDirectReadsNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		etcd := facts.Member{DBSize: 1 << 30}
		for _, a := range Collect(Direct(t.Context()), slowAsker{}, []facts.Member{etcd, etcd}, 1) {
			if a.Digest != nil || a.Err != nil {
				t.Errorf("got %+v, want a hash from the member itself", a)
			}
		}
	})
}
