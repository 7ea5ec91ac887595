// Package statetest gives unit tests the real state machine on a real database file, without Raft.
// Every request is committed and applied at once.
package statetest

import (
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/statemachine/applied"
	"theseus/internal/statemachine/machine"
	"theseus/internal/storage/backend"
)

// Store is the applied state of one run of a member. It is closed when the test ends.
type Store struct {
	applied.State
	t      testing.TB
	path   string
	closed bool
}

// New returns an empty store.
func New(t testing.TB) *Store { return open(t, filepath.Join(t.TempDir(), "db")) }

// Restart closes the store and returns a new one on the same file.
func (s *Store) Restart() *Store {
	s.close()
	return open(s.t, s.path)
}

// Apply applies a request as the next log entry. field is its number in InternalRaftRequest, such
// as api.FieldPut. Apply is safe for concurrent use.
func (s *Store) Apply(field int, r proto.Message, who *pb.RequestHeader) machine.Result {
	s.Writer.Lock()
	defer s.Writer.Unlock()
	index := s.Applied.Current() + 1
	header := &pb.RequestHeader{ID: index, Username: who.GetUsername(), AuthRevision: who.GetAuthRevision()}
	entry := raftpb.Entry{Term: 1, Index: index, Data: api.AppendInternal(nil, field, api.Append(nil, r), header)}
	m := s.Now().Machine
	m.Begin()
	result := m.Apply(machine.Decode(&entry), true)
	m.End()
	if result.Fatal != nil {
		s.t.Errorf("apply %T: %v", r, result.Fatal)
	}
	s.Applied.Advance(index)
	return result
}

func open(t testing.TB, path string) *Store {
	t.Helper()
	be, err := backend.Open(backend.Options{Path: path, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	m, err := machine.Open(machine.Options{Backend: be, NoReplay: true, PersistCheckpoints: true})
	if err != nil {
		t.Fatal(err, be.Close())
	}
	s := &Store{t: t, path: path}
	s.Set(applied.NewStore(be, m))
	s.Applied.Advance(m.Applied().Index)
	t.Cleanup(s.close)
	return s
}

func (s *Store) close() {
	if s.closed {
		return
	}
	s.closed = true
	if err := s.Close(); err != nil {
		s.t.Error(err)
	}
}
