package viasnapshot

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/inventory"
	"theseus/internal/storage/vfs"
)

// Machine is the operator's machine, on which the data is rebuilt.
type Machine interface {
	// WithWork gives use a private directory, and removes it afterwards.
	WithWork(state string, use func(work string) error) error
	// RemoveStaleWork removes the directories that killed runs have left.
	RemoveStaleWork(state string) error
	FreeBytes(dir string) (int64, error)
	// WriteTrial makes dir a small data directory, with which to try an upload.
	WriteTrial(dir string) error
	Replay(ctx context.Context, dir string, o rebuild.ReplayOptions) (rebuild.Log, *rebuild.Database, error)
	Compare(ctx context.Context, all []rebuild.Replayed) error
	AuthUse(db *rebuild.Database) (rebuild.AuthUse, error)
	Build(db *rebuild.Database, t rebuild.Target, out string) (rebuild.Result, error)
	NewMemberID() uint64
}

func (j Job) machine() Machine { return inventory.Part[Machine](j.Control.Hosts.Inventory, local{}) }

// local is the machine on which this program runs.
type local struct{}

func (local) WithWork(state string, use func(string) error) error {
	return rebuild.WithWorkDir(state, use)
}

func (local) RemoveStaleWork(state string) error { return rebuild.RemoveStaleWorkDirs(state) }

func (local) FreeBytes(dir string) (int64, error) { return vfs.Free(dir) }

func (local) WriteTrial(dir string) error {
	member := filepath.Join(dir, "member")
	if err := os.Mkdir(member, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(member, "trial"), []byte("trial\n"), 0o600)
}

func (local) Replay(ctx context.Context, dir string, o rebuild.ReplayOptions) (rebuild.Log, *rebuild.Database, error) {
	return salvage.Replay(ctx, dir, o)
}

func (local) Compare(ctx context.Context, all []rebuild.Replayed) error {
	return rebuild.Compare(ctx, all)
}

func (local) AuthUse(db *rebuild.Database) (rebuild.AuthUse, error) { return db.AuthUse() }

func (local) Build(db *rebuild.Database, t rebuild.Target, out string) (rebuild.Result, error) {
	return rebuild.Build(db, t, out)
}

func (local) NewMemberID() uint64 { return rand.Uint64() }
