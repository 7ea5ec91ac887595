package inventory

import (
	"context"

	"theseus/internal/base/textfile"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/storage/vfs"
)

// World replaces everything outside a command's process. Only the simulator in test/sim/opsim supplies
// one. A nil World is the real one.
//
// A package that reaches the outside in another way declares its own interface, and uses the World
// or the executor if that implements it.
type World interface {
	connect.Network
	// Host replaces [host.New].
	Host(host.Spec) (executor.Executor, error)
	// HasShell reports whether commands can be run on a host, beside its executor.
	HasShell(host.Spec) bool
	// FS holds the inventory and the state directory.
	FS() vfs.FS
	// Interruptible returns a context that ends when the operator presses Ctrl-C.
	Interruptible() (context.Context, context.CancelFunc)
}

type worldKey struct{}

// WithWorld returns the context for a command that is to run in w.
func WithWorld(ctx context.Context, w World) context.Context {
	return context.WithValue(ctx, worldKey{}, w)
}

// WorldOf returns the World of a command's context, which may be nil.
func WorldOf(ctx context.Context) World {
	if ctx == nil {
		return nil
	}
	w, _ := ctx.Value(worldKey{}).(World)
	return w
}

// LoadIn is [Load] in w. The inventory's clients, executors and files are those of w.
func LoadIn(w World, path string) (*Inventory, error) { return load(w, path, (*Inventory).Validate) }

// BackupTaker is a [World] that takes a run's backup itself.
type BackupTaker interface {
	TakeBackup(ctx context.Context) (id string, err error)
}

// LoadClusterIn is [LoadCluster] in w.
func LoadClusterIn(w World, path string) (*Inventory, error) {
	return load(w, path, (*Inventory).validateCluster)
}

// LoadBeside is [Load] in the World of inv.
func LoadBeside(inv *Inventory, path string) (*Inventory, error) { return LoadIn(inv.world, path) }

// WorldFor returns the World that inv was loaded in.
func WorldFor(inv *Inventory) World { return inv.world }

// Part returns the implementation of T in the inventory's World, which is standard unless the World has its own.
func Part[T any](inv *Inventory, standard T) T {
	if own, ok := inv.world.(T); ok {
		return own
	}
	return standard
}

// FS returns the file system of the state directory.
func (inv *Inventory) FS() vfs.FS {
	if inv.world == nil {
		return vfs.Beside(inv.file)
	}
	return inv.world.FS()
}

// Host returns an executor for spec. The caller closes it.
func (inv *Inventory) Host(spec host.Spec) (executor.Executor, error) {
	if inv.world == nil {
		return host.New(spec)
	}
	return inv.world.Host(spec)
}

// HasShell reports whether [executor.NewHost] can run commands on the host of spec.
func (inv *Inventory) HasShell(spec host.Spec) bool {
	if inv.world == nil {
		return spec.Traits().Shell
	}
	return inv.world.HasShell(spec)
}

func readIn(w World, path string) ([]byte, error) {
	if w == nil {
		return textfile.Read(path, textfile.Settings)
	}
	return vfs.ReadFile(w.FS(), path)
}
