package frame

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/output/human"
)

// sshFlag is --ssh for a command that sets up hosts. A value with a host names the cluster. One without, such as
// root@, is the login to the new hosts, and goes to the job's own flag.
type sshFlag struct {
	pflag.Value
	forJob bool
	logins []string
}

// Set implements pflag.Value.
func (f *sshFlag) Set(text string) error {
	if provision.CheckLoginPattern(text) == nil {
		f.forJob = true
		return f.Value.Set(text)
	}
	f.logins = append(f.logins, text)
	return nil
}

// Discovers reports whether --ssh names the cluster of a command that sets up hosts.
func Discovers(flags *pflag.FlagSet) bool {
	f, ok := flags.Lookup(connflag.SSH).Value.(*sshFlag)
	return ok && len(f.logins) > 0
}

// AddHostLogin registers --ssh and --ssh-key for a job that logs in to new hosts. The frame passes on only the values
// of --ssh that have no host.
func AddHostLogin(flags *pflag.FlagSet, pattern, key *string) {
	flags.StringVar(pattern, connflag.SSH, "", "log in to the hosts as `USER@`, or USER@:PORT")
	flags.StringVar(key, connflag.SSHKey, "", "SSH private key `FILE` (default: the agent and the default keys)")
}

// discovery finds the cluster of a command that has no inventory.
type discovery struct {
	flags       []string        // those that have no other purpose
	found       *connflag.Found // nil if an inventory names the cluster
	logins      []string
	args        []string // the logins that were given as arguments
	stopsAll    bool     // see [Command.StopsAll]
	triesLocal  bool     // see [Command.TriesLocal]
	findsFormer bool     // see [Command.FindsFormer]
}

// addDiscovery registers the flags, after those of the job.
func (c *call) addDiscovery(line *cobra.Command) {
	flags := line.Flags()
	if f := flags.Lookup(connflag.SSH); f != nil {
		f.Value = &sshFlag{Value: f.Value}
		f.Usage = "find the cluster from the SSH `LOGIN` to a member's host, such as admin@node1; " +
			"USER@ or USER@:PORT is the login to new hosts"
	}
	c.discovery.flags = lists.Filter([]string{connflag.SSHKey, connflag.ClusterName, connflag.Endpoints},
		func(name string) bool { return flags.Lookup(name) == nil })
	c.conn.AddSSH()
}

// sshValues returns the values of --ssh that name the cluster.
func sshValues(flags *pflag.FlagSet) []string {
	switch value := flags.Lookup(connflag.SSH).Value.(type) {
	case *sshFlag:
		return value.logins
	case pflag.SliceValue:
		return value.GetSlice()
	}
	return nil
}

// readLogins returns the logins that name the cluster, and hides them from the job.
func (c *call) readLogins() ([]string, error) {
	flags := c.line.Flags()
	flag := flags.Lookup(connflag.SSH)
	if flag == nil {
		return nil, nil
	}
	values := sshValues(flags)
	if value, ok := flag.Value.(*sshFlag); ok {
		flag.Changed = value.forJob
	}
	unused, isUnused := lists.Find(c.discovery.flags, flags.Changed)
	switch {
	case len(values) == 0 && isUnused:
		return nil, command.Usagef("--%s needs --ssh LOGIN", unused)
	case len(values) > 0 && flags.Changed(connflag.Inventory):
		return nil, command.Usagef("-f and --ssh %s both name a cluster: use only one; "+
			"a login to new hosts has the form USER@", values[0])
	}
	return connflag.LoginsOf(values)
}

// findInventory returns the inventory that the command line names, or that of the cluster at its logins.
func (c *call) findInventory() (*inventory.Inventory, string, error) {
	if found := c.discovery.found; found != nil { // a first plan may have edited it
		edited, err := inventory.Load(found.File)
		if err != nil {
			return nil, "", err
		}
		if err := c.conn.Override(edited); err != nil {
			return nil, "", err
		}
		found.Inventory = edited
	} else if err := c.discover(); err != nil {
		return nil, "", err
	}
	found := c.discovery.found
	if found == nil {
		c.adoptCreated()
		return c.conn.LoadInventory()
	}
	if err := c.checkNotAMember(found.Inventory); err != nil {
		return nil, "", err
	}
	c.env.Discovered = true
	inventory.AwaitForwards(found.Inventory)
	return found.Inventory, found.File, nil
}

// discover sets the cluster that was found, unless an inventory applies.
func (c *call) discover() error {
	logins := c.discovery.logins
	if len(logins) == 0 && !c.namesNoCluster() {
		return nil
	}
	if len(logins) == 0 && !c.discovery.triesLocal {
		return errNoCluster
	}
	search := connflag.Search{Logins: logins, Keep: !c.change.DryRun, Resume: func(saved *inventory.Inventory) bool {
		_, unfinished := FindUnfinished(saved, "")
		return unfinished
	}}
	search.Former = c.discovery.findsFormer
	ctx, release := c.Interruptible("stopping")
	defer release()
	found, err := c.conn.Discover(ctx, search)
	c.discovery.found = found
	switch {
	case len(logins) > 0:
		return err
	case err != nil:
		return fmt.Errorf("%w (%s)", errNoCluster, remote.OneLine(err))
	}
	fmt.Fprintf(c.Stderr, "note: there is no inventory, so this is about the cluster on this machine: %s\n",
		strings.Join(inventory.Names(found.Inventory), ", "))
	return nil
}

var errNoCluster = advice.Wrap(errors.New("there is no "+connflag.DefaultInventory+" here"), advice.Action(
	"name a member's host with --ssh admin@node1, this machine with --ssh localhost, or an inventory with -f FILE"))

func (c *call) namesNoCluster() bool {
	return c.namesNoInventory() && len(connflag.NearbyInventories()) == 0
}

func (c *call) namesNoInventory() bool {
	named := c.line.Flags().Changed(connflag.Inventory) || os.Getenv(connflag.InventoryVariable) != ""
	return !named && inventory.WorldOf(c.line.Context()) == nil
}

// adoptCreated uses the inventory that create has written, if it is the only one nearby. With --yes, nobody would see
// which cluster that is before the command acts.
func (c *call) adoptCreated() {
	nearby := connflag.NearbyInventories()
	if !c.namesNoInventory() || c.change.Yes || len(nearby) != 1 || nearby[0] == connflag.DefaultInventory {
		return
	}
	if c.line.Flags().Set(connflag.Inventory, nearby[0]) == nil {
		fmt.Fprintln(c.Stderr, "note: using the inventory "+human.Sanitize(nearby[0]))
	}
}

// usable makes the commands in a text name the cluster as the operator has.
func (c *call) usable(text string) string { return c.discovery.found.Usable(text) }
