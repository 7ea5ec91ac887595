package executor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/launch"
)

// Definition is what a member's next start would use, as its unit, container, manifest or command
// line has it now. A value that only running a script would tell contains [launch.Unknown].
type Definition struct {
	Args []string // without the program
	Env  map[string]string
	Call launch.Call
	// Owner is the member's user as chown takes it on the host. It is empty for root, for the user
	// of this tool, and if it is not known.
	Owner string
	// Active reports that the member runs, or that its supervisor is about to start it again.
	Active bool
	// HostNetwork reports that the member's container is known to have the addresses of its host.
	HostNetwork bool
	// Mounts are the paths in the member's container at which something is mounted.
	Mounts []string
	// HostPath returns where a path, as the member names it, is on the host. Its error wraps
	// ErrUnreachable if the path is not there.
	HostPath func(ctx context.Context, name string) (string, error)
	// ReadFile reads a file, as the member names it.
	ReadFile func(ctx context.Context, name string) ([]byte, error)
	// Deletes are the paths on the host that a script removes before each start.
	Deletes []string
	// WritesConfig reports that a script writes the configuration file before each start.
	WritesConfig bool
	// Host shows the process of [State.PID] to [Definition.Compare]. It may be nil.
	Host *Host
}

// KeepsData refuses a definition that would delete the member's data directory at the next start.
func (d Definition) KeepsData(ctx context.Context, dataDir string) error {
	for _, deleted := range d.Deletes {
		if dir := d.onHost(ctx, dataDir); dir != "" && strings.HasPrefix(dir+"/member/", deleted+"/") {
			why := "its start script deletes " + deleted + ", and with that the member's data"
			return &StartError{SupervisorFailed, why, "remove that rm from the script"}
		}
	}
	return nil
}

// HidesSettings reports whether a script may add settings of which not even the names are known.
func (d Definition) HidesSettings() bool {
	unnamed := func(a setting.Arg) bool { return strings.Contains(cmp.Or(a.Name, a.Value), launch.Unknown) }
	return d.Env[launch.AnyVariable] != "" || slices.ContainsFunc(setting.Split(d.Args), unnamed)
}

// Reader returns ReadFile for [launch.ReadEntrypoint].
func (d Definition) Reader(ctx context.Context) func(name string) ([]byte, error) {
	return func(name string) ([]byte, error) { return d.ReadFile(ctx, name) }
}

// ErrUnreachable is the error for a member's file that cannot be reached from its host.
var ErrUnreachable = errors.New("cannot be reached from the host")

// OnHost returns the definition of a member that sees the host's own files, which read reads.
func OnHost(l launch.Launch, read func(ctx context.Context, file string) ([]byte, error)) Definition {
	at := launch.From(l.Dir)
	return Definition{
		Args: l.Args, Env: l.Env, Call: l.Call, Owner: l.User, Deletes: l.Deletes, WritesConfig: l.Config != "",
		HostPath: func(_ context.Context, name string) (string, error) { return at(name), nil },
		ReadFile: func(ctx context.Context, name string) ([]byte, error) { return read(ctx, at(name)) },
	}
}
