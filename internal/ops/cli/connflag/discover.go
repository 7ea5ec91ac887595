package connflag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host/distro"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/discover"
)

// How long discovery waits for the login to another member's host. A repair waits longer, because it must not take
// a slow host for a lost one.
const (
	lookPatience   = 3 * time.Second
	repairPatience = 8 * time.Second
)

// Search says which cluster [Flags.Discover] looks for, and what for.
type Search struct {
	Logins []string // nil is this machine
	// Keep saves the inventory, and the client's key while a run is unfinished, for a command that changes the cluster.
	Keep   bool
	Former bool // see [discover.Scope]
	// Resume, if set, reports whether a saved inventory has an unfinished run. It is then used as it is, because the
	// hosts show a cluster that is half changed.
	Resume func(*inventory.Inventory) bool

	listedOnly bool // see [discover.Scope]
	unasked    bool // see ownMember
	withoutKey bool // no client key is taken from a host
}

// Found is a cluster that was discovered. Call Close when the command ends.
type Found struct {
	Inventory    *inventory.Inventory
	File         string      // the path of Inventory; without Search.Keep, it may last only until Close
	Flags        []string    // those that find the same cluster again, without any password
	Distribution distro.Name // that runs the members, if any

	scratch  string // the directory of a temporary File
	cleanups []func()
	took     time.Duration // a measure of how slow the hosts are
}

// Discover turns SSH logins into an inventory. No member needs to run. The TLS and login flags apply to the result,
// and variables do not, since they may be meant for another cluster.
func (f *Flags) Discover(ctx context.Context, s Search) (*Found, error) {
	if len(s.Logins) == 0 {
		s.Logins = []string{""}
	}
	o, err := f.discoveryOptions(s)
	if err != nil {
		return nil, command.Usagef("%v", err)
	}
	found := &Found{Flags: f.words(s), cleanups: []func(){hostshell.Share()}}
	if !s.Keep {
		found.cleanups = append(found.cleanups, container.LookOnly())
	}
	began := time.Now()
	o.Client.Login = connect.Login{} // discovery needs none, and must not save one
	if err := f.search(ctx, s, o, found); err != nil {
		found.Close()
		return nil, err
	}
	found.took = time.Since(began)
	inv := found.Inventory
	if s.Keep {
		found.cleanups = append(found.cleanups, func() { found.removeKey(s) })
	}
	if err := f.Override(inv); err != nil {
		found.Close()
		return nil, err
	}
	for _, m := range inv.Members {
		found.Distribution = cmp.Or(found.Distribution, distro.OfEntry(executor.Spec(m.Host)))
	}
	return found, nil
}

func (f *Flags) discoveryOptions(s Search) (o discover.Options, err error) {
	o = discover.Options{Cluster: f.Value(ClusterName), SSHKey: f.Value(SSHKey), CopySecrets: !s.withoutKey}
	if o.Cluster != "" && !inventory.ValidName(o.Cluster) {
		return o, fmt.Errorf("--cluster %q: use only letters, digits, dots and dashes", o.Cluster)
	}
	if err := f.applyCredentials(&o.Client, noVariables); err != nil {
		return o, err
	}
	endpoints := f.Value(Endpoints)
	o.NamedEndpoints = endpoints != "" || s.unasked
	o.Client.Endpoints, err = connect.URLs(connect.SplitEndpoints(cmp.Or(endpoints, connect.DefaultEndpoint)), o.Client.TLS)
	if err != nil {
		return o, fmt.Errorf("--endpoints %w", err)
	}
	return o, nil
}

// search sets the inventory and its file.
func (f *Flags) search(ctx context.Context, s Search, o discover.Options, found *Found) error {
	home, err := discover.HomeOf(s.Logins, f.selection())
	if err != nil && s.Keep {
		return err
	}
	found.File = home.File()
	found.Inventory = home.Saved
	if home.Saved != nil && s.Resume != nil && s.Resume(home.Saved) {
		found.Flags = append(found.Flags, f.selection()...)
		return nil
	}
	scope := discover.Scope{
		Patience: repairPatience, NamedOnly: s.unasked, ListedOnly: s.listedOnly, ExactName: f.Value("archive") == "",
		Former: s.Former, LookOnly: !s.Keep,
	}
	if !s.Keep {
		if found.scratch, err = os.MkdirTemp("", "theseus-ssh-"); err != nil {
			return fmt.Errorf("%w: set TMPDIR to a directory with free space, such as /dev/shm", err)
		}
		found.File = filepath.Join(found.scratch, "inventory.yaml")
		scope.Patience = lookPatience
	}
	o.File = found.File
	result, err := home.Discover(ctx, s.Logins, o, scope)
	if s.Keep && errors.Is(err, discover.ErrNoMember) && home.DefinesMembers() {
		return nil
	}
	if err != nil {
		return err
	}
	if s.Keep { // the same flags lead to the same journal
		result.Selection = f.selection()
	}
	found.Flags = append(found.Flags, result.Selection...)
	for _, why := range result.Missed {
		if !s.unasked {
			f.cmd.PrintErrln("note:", why)
		}
	}
	found.Inventory, err = inventory.Load(found.File)
	return err
}

// selection returns the flags that choose among the clusters of a host.
func (f *Flags) selection() (words []string) {
	for _, name := range []string{ClusterName, Endpoints} {
		if value := f.Value(name); value != "" {
			words = append(words, "--"+name, value)
		}
	}
	return words
}

func (f *Flags) words(s Search) (words []string) {
	for _, login := range s.Logins {
		words = append(words, "--"+SSH, cmp.Or(login, ThisMachine))
	}
	if key := f.Value(SSHKey); key != "" {
		words = append(words, "--"+SSHKey, key)
	}
	return append(words, f.credentialWords()...)
}

// Aim makes the commands in next find this cluster again. d may be nil.
func (d *Found) Aim(next advice.Next) advice.Next {
	if d == nil {
		return next
	}
	return inventory.Aim(inventory.Reach{SSH: d.Flags[1], SSHFlags: d.Flags[2:]}, next)
}

// Usable is Aim for a text whose commands name d.File.
func (d *Found) Usable(text string) string {
	if d == nil {
		return text
	}
	return strings.ReplaceAll(text, shellquote.Join("-f", d.File), shellquote.Join(d.Flags...))
}

// Close ends the logins, and removes the temporary files. d may be nil.
func (d *Found) Close() {
	if d == nil {
		return
	}
	for _, cleanup := range slices.Backward(d.cleanups) {
		cleanup()
	}
	d.cleanups = nil
	_ = os.RemoveAll(d.scratch) // only this user can read what is left
}

// removeKey deletes the copy of a host's key, unless the next command cannot discover the cluster again.
func (d *Found) removeKey(s Search) {
	home := discover.Home{Dir: filepath.Dir(d.File), Saved: d.Inventory}
	if !home.DefinesMembers() && (s.Resume == nil || !s.Resume(d.Inventory)) {
		_ = os.Remove(filepath.Join(home.Dir, "secrets", "client.key")) // there need not be one
	}
}
