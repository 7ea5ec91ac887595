package connflag

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/inventory"
)

// DefaultInventory is the inventory of [Flags.LoadInventory] if the user names none.
const DefaultInventory = "upgrade.yaml"

// ErrNotMember refuses endpoints and an inventory that may name different clusters.
var ErrNotMember = errors.New("not a member in the inventory")

// Cluster is the cluster that a command line names.
type Cluster struct {
	connect.Options
	Inventory *inventory.Inventory // nil if none names the cluster
	File      string               // the path of Inventory
	Found     *Found               // nil unless Inventory was discovered
}

// Resolve returns the cluster that the flags, the inventory and the variables name. It connects
// only for --ssh. On a terminal it prompts for the password of a --user that has none.
func (f *Flags) Resolve() (c Cluster, err error) {
	if f.discovers && f.cmd.Flags().Changed(SSH) {
		return f.resolveOverSSH()
	}
	if f.discovers && f.cmd.Flags().Changed(SSHKey) {
		return c, errors.New("--ssh-key applies only with --ssh")
	}
	if f.set.Lookup(Inventory) != nil && !f.IgnoreInventory {
		if c, err = f.InventoryCluster(); err != nil {
			return c, err
		}
	}
	if c.Inventory != nil {
		err = f.overrideCluster(&c)
		return c, err
	}
	c.Logins = new(connect.Logins)
	source, variables, endpoints := "--"+Endpoints, os.Getenv, f.endpoints()
	explicit := endpoints != nil
	switch {
	case !explicit:
		source, endpoints = Variable(Endpoints), variableEndpoints()
	case f.NoDefault && namesOthers(variableEndpoints(), endpoints):
		variables = noVariables
	case f.NoDefault && (slices.ContainsFunc(tlsFlags, f.set.Changed) || halfKeyPair()):
		variables = passwordVariables
	}
	if err := f.applyCredentials(&c.Options, variables); err != nil {
		return c, err
	}
	switch {
	case f.NoDefault && strings.Join(endpoints, "") == "":
		return c, f.SuggestNearby(f.missingEndpoints())
	case f.NoDefault && explicit:
		c.Endpoints = endpoints
	case endpoints == nil:
		c.Endpoints = []string{connect.DefaultEndpoint}
	default:
		if c.Endpoints, err = connect.URLs(endpoints, c.TLS); err != nil {
			return c, fmt.Errorf("%s %w", source, err)
		}
	}
	return c, nil
}

// Reload returns a result of Resolve with its inventory read again, and without the delay that follows a
// rejected login.
func (f *Flags) Reload(old Cluster) (Cluster, error) {
	if old.Inventory == nil || old.Found != nil {
		old.Logins = new(connect.Logins)
		return old, nil
	}
	c, err := f.InventoryCluster()
	if err != nil {
		return c, err
	}
	if now, was := c.Inventory.Cluster, old.Inventory.Cluster; now != was {
		return c, fmt.Errorf("%s now describes cluster %s instead of %s: restart to use it", c.File, now, was)
	}
	err = f.overrideCluster(&c)
	return c, err
}

// InventoryCluster is [Select] for these flags. It applies no TLS or login flag.
func (f *Flags) InventoryCluster() (Cluster, error) {
	return selectIn(inventory.WorldOf(f.cmd.Context()), f.Lookup(Inventory), f.endpoints())
}

// InventoryFile returns the path of the inventory of a command that needs one: that of -f, of
// THESEUS_INVENTORY, or the default. It refuses to choose between the last two.
func (f *Flags) InventoryFile() (string, error) {
	if path, ok := f.given(Inventory); ok {
		return path, nil
	}
	path := os.Getenv(InventoryVariable)
	if path == "" {
		return DefaultInventory, nil
	}
	if local, err := os.Stat(DefaultInventory); err == nil {
		if named, err := os.Stat(path); err != nil || !os.SameFile(local, named) {
			return "", fmt.Errorf("%s is %s, but this directory has its own %s: choose one with -f",
				InventoryVariable, path, DefaultInventory)
		}
	}
	return path, nil
}

// LoadInventory loads and checks the whole of [Flags.InventoryFile]. TLS and login flags replace
// its settings. A mistake in the flags is a usage error.
func (f *Flags) LoadInventory() (inv *inventory.Inventory, path string, err error) {
	if path, err = f.InventoryFile(); err != nil {
		return nil, "", command.Usagef("%v", err)
	}
	if inv, err = inventory.LoadIn(inventory.WorldOf(f.cmd.Context()), path); err != nil {
		return nil, "", suggestCreated(path, err)
	}
	if err := f.Override(inv); errors.Is(err, errPasswordRemoved) {
		return nil, "", err
	} else if err != nil {
		return nil, "", command.Usagef("%v", err)
	}
	inventory.AwaitForwards(inv) // now, while Ctrl-C still ends the process
	return inv, path, nil
}

// NearbyInventories returns the default inventory and those of `cluster create`, if they exist. It reads none.
func NearbyInventories() (files []string) {
	for _, pattern := range []string{DefaultInventory, "cluster.yaml", "*/cluster.yaml"} {
		found, _ := filepath.Glob(pattern) // the patterns are valid
		files = append(files, found...)
	}
	return files
}

// SuggestNearby adds the nearby inventories to err, unless a flag or variable names the cluster.
func (f *Flags) SuggestNearby(err error) error {
	named := f.set.Changed(Inventory) || f.set.Changed(Endpoints) || f.found != nil
	inherited := os.Getenv(InventoryVariable) != "" || hasVariable(Endpoints)
	if err == nil || named || inherited {
		return err
	}
	found := NearbyInventories()
	if len(found) == 0 {
		return err
	}
	// The hint has its own line, because the error may end in a command.
	return fmt.Errorf("%w\nto use an inventory found here, pass -f %s", err, strings.Join(found, " or -f "))
}

// suggestCreated names the inventories that `cluster create` has left nearby, if the default one is missing.
// None is used here, because a command could then act on a cluster that was not meant.
func suggestCreated(path string, err error) error {
	missing, ok := errors.AsType[*fs.PathError](err)
	if path != DefaultInventory || !ok || !errors.Is(missing, fs.ErrNotExist) {
		return err
	}
	found := NearbyInventories()
	if len(found) == 0 {
		return err
	}
	return advice.Wrap(fmt.Errorf("read the inventory: %w", missing),
		advice.Actionf("pass -f %s, or set %s to that file", strings.Join(found, " or -f "), InventoryVariable))
}

// Select returns the cluster of the inventory that applies, or the zero value if none does. flag
// is --inventory, and endpoints are those of the command line, or nil.
func Select(flag *pflag.Flag, endpoints []string) (Cluster, error) {
	return selectIn(nil, flag, endpoints)
}

func selectIn(w inventory.World, flag *pflag.Flag, endpoints []string) (Cluster, error) {
	path, pathSource, endpointSource := flag.Value.String(), "-f", "--"+Endpoints
	switch {
	case flag.Changed && path == "":
		return Cluster{}, errors.New("-f is empty: give the path of an inventory")
	case !flag.Changed && endpoints == nil:
		path, endpoints = os.Getenv(InventoryVariable), variableEndpoints()
		pathSource, endpointSource = InventoryVariable, Variable(Endpoints)
	}
	if path == "" {
		return Cluster{}, nil
	}
	inv, err := inventory.LoadClusterIn(w, path)
	if err != nil && !flag.Changed {
		err = fmt.Errorf("%s: %w", InventoryVariable, err)
	}
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{Options: inv.Connection(), Inventory: inv, File: path}
	for _, urls := range [][]string{c.Endpoints, c.Standbys} {
		for i, member := range urls {
			urls[i] = strings.TrimRight(member, "/")
		}
	}
	all := slices.Concat(c.Endpoints, c.Standbys)
	var chosen []string
	for _, e := range endpoints {
		i := slices.IndexFunc(all, func(member string) bool { return sameEndpoint(e, member) })
		if i < 0 {
			return Cluster{}, fmt.Errorf("%s has %q, which is %w %s: use either %s or %s",
				endpointSource, e, ErrNotMember, path, endpointSource, pathSource)
		}
		chosen = append(chosen, all[i])
	}
	if chosen != nil {
		c.Endpoints = chosen
	}
	return c, nil
}

// endpoints returns those of --endpoints, or nil.
func (f *Flags) endpoints() []string {
	if text, ok := f.given(Endpoints); ok {
		return connect.SplitEndpoints(text)
	}
	return nil
}

func hasVariable(flag string) bool { return os.Getenv(Variable(flag)) != "" }

// halfKeyPair reports whether the variables have a certificate without its key, or the reverse.
func halfKeyPair() bool { return hasVariable(Cert) != hasVariable(Key) }

func variableEndpoints() []string {
	if text := os.Getenv(Variable(Endpoints)); text != "" {
		return connect.SplitEndpoints(text)
	}
	return nil
}

// namesOthers reports whether a has endpoints, and none of them is in b.
func namesOthers(a, b []string) bool {
	return a != nil && !slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool { return sameEndpoint(x, y) })
	})
}

// sameEndpoint compares two endpoints by value. HOST:PORT matches either scheme.
func sameEndpoint(a, b string) bool {
	a, b = memberurl.Key(a), memberurl.Key(b)
	return a == b || strings.HasSuffix(a, "://"+b) || strings.HasSuffix(b, "://"+a)
}

func (f *Flags) missingEndpoints() error {
	text := "--endpoints is required: list the client URLs of all members, or name an inventory with -f"
	if f.discovers {
		text += ", or a member's host with --ssh USER@HOST"
	}
	return errors.New(text)
}
