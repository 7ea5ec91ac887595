package connflag

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
)

// The names of the flags.
const (
	Inventory    = "inventory"
	Endpoints    = "endpoints"
	CACert       = "cacert"
	Cert         = "cert"
	Key          = "key"
	SkipVerify   = "insecure-skip-tls-verify"
	User         = "user"
	Password     = "password"
	PasswordFile = "password-file"
)

// InventoryVariable names the inventory of a command line that names no cluster.
const InventoryVariable = "THESEUS_INVENTORY"

// Environment is the help text on the variables that [Flags.Resolve] reads.
const Environment = `THESEUS_INVENTORY names the inventory if neither -f nor --endpoints is given.
Without an inventory, ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY,
ETCDCTL_INSECURE_SKIP_TLS_VERIFY, ETCDCTL_USER, ETCDCTL_PASSWORD and ETCDCTL_PASSWORD_FILE
apply when the matching flag is not set.`

// AnonymousEnvironment is [Environment] for [Flags.Anonymous].
const AnonymousEnvironment = `THESEUS_INVENTORY names the inventory if neither -f nor --endpoints is given.
Without an inventory, ETCDCTL_ENDPOINTS, ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY and
ETCDCTL_INSECURE_SKIP_TLS_VERIFY apply when the matching flag is not set.`

// NoDefaultEnvironment is [Environment] for [Flags.NoDefault].
const NoDefaultEnvironment = Environment + ` With --endpoints and a TLS flag, only the password
variables apply, and none apply if ETCDCTL_ENDPOINTS names other endpoints than --endpoints.`

// InventoryEnvironment is the help text on the variables that [Flags.LoadInventory] reads.
const InventoryEnvironment = `THESEUS_INVENTORY names the inventory if -f is not given. ETCDCTL_ variables are ignored.`

// Flags are the connection flags of one command.
type Flags struct {
	// Anonymous ignores the login of the inventory and of the variables.
	Anonymous bool
	// IgnoreInventory makes Resolve ignore -f and THESEUS_INVENTORY.
	IgnoreInventory bool
	// NoDefault requires the user to name the cluster, and takes --endpoints literally: they may
	// have any form that the etcd client accepts. It also keeps variables from changing who a
	// complete command line connects as; see [NoDefaultEnvironment].
	NoDefault bool
	// Access is what the command needs of the members; see [Flags.RequireLogin].
	Access safety.Access

	set *pflag.FlagSet
	cmd *cobra.Command

	discovers bool   // it has --ssh
	diagnoses bool   // it shows the state of all members, also of those that have split off
	found     *Found // by Resolve

	ownsSSHKey bool           // --ssh-key is for the members' hosts, and not for new ones
	typed      connect.Login  // with a password that is in no file, and so cannot be read again
	borrowed   *inventory.TLS // in place of a removed key; nil until it is needed
}

// Add gives cmd all connection flags. Call [Flags.Resolve] after parsing.
func Add(cmd *cobra.Command) *Flags {
	f := newFlags()
	f.addInventory("take the endpoints, TLS files and login from the inventory in `FILE`")
	f.addEndpoints()
	return f.attach(cmd)
}

// AddWithoutInventory is Add without -f and THESEUS_INVENTORY.
func AddWithoutInventory(cmd *cobra.Command) *Flags {
	f := newFlags()
	f.addEndpoints()
	return f.attach(cmd)
}

// AddWithoutEndpoints is for a command that needs an inventory. Call [Flags.LoadInventory] after
// parsing.
func AddWithoutEndpoints(cmd *cobra.Command) *Flags {
	f := newFlags()
	f.addInventory("inventory `FILE` (default " + DefaultInventory + ")")
	return f.attach(cmd)
}

// AddInventory gives cmd only -f, with the given description. It is for a command that does not connect with
// credentials from its command line.
func AddInventory(cmd *cobra.Command, usage string) *Flags {
	f := newFlags()
	f.addInventory(usage)
	return f.addTo(cmd)
}

// Lookup returns one of the flags, so that a command can reword it.
func (f *Flags) Lookup(name string) *pflag.Flag { return f.set.Lookup(name) }

func newFlags() *Flags {
	set := pflag.NewFlagSet("connection", pflag.ContinueOnError)
	set.SortFlags = false
	return &Flags{set: set}
}

func (f *Flags) addInventory(usage string) { f.set.StringP(Inventory, "f", "", usage) }

func (f *Flags) addEndpoints() {
	f.set.String(Endpoints, "", "client URLs as `URL,...` (default http://127.0.0.1:2379)")
}

// attach adds the credential flags. No flag has a variable as its default, which help would show.
func (f *Flags) attach(cmd *cobra.Command) *Flags {
	f.set.String(CACert, "", "verify the members' certificates with the CA bundle in `FILE`")
	f.set.String(Cert, "", "client certificate `FILE`")
	f.set.String(Key, "", "key `FILE` of the client certificate")
	f.set.Bool(SkipVerify, false, "do not verify the members' certificates (for testing only)")
	f.set.String(User, "", "log in as `NAME[:PASSWORD]`, if authentication is enabled")
	f.set.String(Password, "", "the user's `PASSWORD`; other users of this machine can see it")
	f.set.String(PasswordFile, "", "read the user's password from `FILE`")
	return f.addTo(cmd)
}

func (f *Flags) addTo(cmd *cobra.Command) *Flags {
	help.Section(f.set, "CONNECTION FLAGS")
	cmd.Flags().AddFlagSet(f.set)
	f.cmd = cmd
	return f
}

// given returns the value of a flag, and whether the command line has it.
func (f *Flags) given(name string) (string, bool) {
	flag := f.set.Lookup(name)
	if flag == nil || !flag.Changed {
		return "", false
	}
	return flag.Value.String(), true
}

// Variable returns the name of the variable that stands for a flag in etcdctl.
func Variable(flag string) string {
	return "ETCDCTL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}
