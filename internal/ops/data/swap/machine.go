package swap

import (
	"context"
	"math/rand/v2"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/inventory"
	"theseus/internal/storage/vfs"
)

// Machine is the operator's machine, on which the data is rebuilt.
type Machine interface {
	// WithWork gives use a private directory, and removes it afterwards: the copies hold the cluster's secrets.
	WithWork(state string, use func(work string) error) error
	// RemoveStaleWork removes the directories that killed runs have left. The caller holds the journal's lock.
	RemoveStaleWork(state string) error
	FreeBytes(dir string) (int64, error)
	Replay(ctx context.Context, dir string, o rebuild.ReplayOptions) (rebuild.Log, *rebuild.Database, error)
	Compare(ctx context.Context, all []rebuild.Replayed) error
	Build(db *rebuild.Database, t rebuild.Target, out string) (rebuild.Result, error)
	NewMemberID() uint64
}

// MachineOf returns the machine on which this program runs, or the simulator's.
func MachineOf(inv *inventory.Inventory) Machine { return inventory.Part[Machine](inv, local{}) }

// CheckWorkRoom refuses working copies of a size for which work has no room.
func CheckWorkRoom(inv *inventory.Inventory, work string, bytes int64) error {
	free, err := MachineOf(inv).FreeBytes(work)
	if err != nil {
		return err
	}
	return rebuild.CheckRoom(work, free, bytes)
}

type local struct{}

func (local) WithWork(state string, use func(string) error) error {
	return rebuild.WithWorkDir(state, use)
}

func (local) RemoveStaleWork(state string) error { return rebuild.RemoveStaleWorkDirs(state) }

func (local) FreeBytes(dir string) (int64, error) { return vfs.Free(dir) }

func (local) Replay(ctx context.Context, dir string, o rebuild.ReplayOptions) (rebuild.Log, *rebuild.Database, error) {
	return salvage.Replay(ctx, dir, o)
}

func (local) Compare(ctx context.Context, all []rebuild.Replayed) error {
	return rebuild.Compare(ctx, all)
}

func (local) Build(db *rebuild.Database, t rebuild.Target, out string) (rebuild.Result, error) {
	return rebuild.Build(db, t, out)
}

func (local) NewMemberID() uint64 { return rand.Uint64() }
