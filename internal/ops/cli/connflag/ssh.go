package connflag

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
)

// The names of the flags of discovery.
const (
	SSH         = "ssh"
	SSHKey      = "ssh-key"
	ClusterName = "cluster"
)

// ThisMachine, as the value of --ssh, needs no SSH.
const ThisMachine = "localhost"

// AddSSH is [Flags.DeclareSSH], and makes [Flags.Resolve] discover the cluster if --ssh is given.
func (f *Flags) AddSSH() {
	f.DeclareSSH()
	f.discovers = true
}

// DeclareSSH declares that the command works on a cluster, and gives it those flags of discovery that it lacks. Call
// it after adding the command's own flags.
func (f *Flags) DeclareSSH() {
	f.ownsSSHKey = f.cmd.Flags().Lookup(SSHKey) == nil
	set := newFlags().set
	DefineSSH(set)
	set.String(ClusterName, "", "with --ssh: the `NAME` or token of one of several clusters on that host")
	set.String(Endpoints, "", "with --ssh: the client `URL` of one of several members on that host")
	help.Section(set, "CONNECTION FLAGS")
	f.cmd.Flags().AddFlagSet(set)
	command.MarkCluster(f.cmd)
}

// TakeLogins makes each argument of the command a value of --ssh. It is for a command without other arguments.
func (f *Flags) TakeLogins() {
	if !strings.Contains(f.cmd.Use, command.LoginArgs) {
		f.cmd.Use = strings.Replace(f.cmd.Use, f.cmd.Name(), f.cmd.Name()+" "+command.LoginArgs, 1)
	}
	f.cmd.Args = func(cmd *cobra.Command, args []string) error {
		for _, arg := range args {
			if err := checkLoginArg(cmd, arg); err != nil {
				return err
			}
		}
		for _, login := range args {
			if err := cmd.Flags().Set(SSH, login); err != nil {
				return err
			}
		}
		return nil
	}
}

// checkLoginArg refuses an argument that is more likely to be a mistake than a host, so that it is not dialed.
func checkLoginArg(cmd *cobra.Command, arg string) error {
	if _, err := ParseLogins([]string{arg}); err != nil || !IsPlainWord(arg) {
		return err
	}
	var why string
	file, missing := os.Stat(arg)
	switch hint := command.SuggestCommand(cmd, arg); {
	case hint != "":
		why = "is not a command" + hint
	case arg == "help":
		why = "is not a command: use --help."
	case missing == nil && file.Mode().IsRegular():
		why = "is a file, and an argument can only be the login to a member's host."
	case numberOrTime().MatchString(arg):
		why = "is not the login to a member's host, such as admin@node1."
	default:
		return nil
	}
	return command.Usagef("%q %s If it is a host, write ssh://%[1]s", arg, why)
}

var numberOrTime = lazy.Regexp(`^\d+(:\d\d){0,2}$`)

// IsPlainWord reports whether an argument has nothing that marks it as a login.
func IsPlainWord(arg string) bool {
	return !strings.Contains(arg, "@") && !strings.HasPrefix(arg, "ssh://")
}

// MemberAmong returns the first of a command's arguments that may mean one of the named members and not a host, or "".
// Like logins, several may be separated by commas.
func MemberAmong(members, args []string) string {
	words := strings.Split(strings.Join(lists.Filter(args, IsPlainWord), ","), ",")
	return lists.First(words, func(word string) bool { return word != "" && slices.Contains(members, word) })
}

// DefineSSH defines --ssh and --ssh-key.
func DefineSSH(set *pflag.FlagSet) {
	set.StringArray(SSH, nil, "find the cluster, running or not, from the SSH `LOGIN` to a member's host, "+
		"such as admin@node1; localhost needs no SSH; can be repeated")
	set.String(SSHKey, "", "with --ssh: SSH private key `FILE`")
}

// ParseLogins accepts SSH logins as separate arguments, or separated by commas.
func ParseLogins(args []string) (logins []string, err error) {
	for _, arg := range args {
		for login := range strings.SplitSeq(strings.TrimSuffix(arg, ","), ",") {
			login = strings.TrimPrefix(login, "ssh://")
			_, address := hostshell.SplitLogin(login)
			switch {
			case strings.HasSuffix(login, ".yaml"):
				return nil, command.Usagef("%q is not a host: name an inventory with -f", login)
			case address == "" || strings.Contains(login, "/") || strings.HasSuffix(login, ":2379"):
				return nil, command.Usagef("%q is not an SSH login: name a member's host, such as admin@node1", login)
			}
			logins = lists.AppendNew(logins, login)
		}
	}
	return logins, nil
}

// SSHLogins returns the logins of --ssh. An empty one is this machine.
func (f *Flags) SSHLogins() ([]string, error) { return LoginsOf(f.Values(SSH)) }

// LoginsOf is [Flags.SSHLogins] for the flag's values.
func LoginsOf(values []string) ([]string, error) {
	logins, err := ParseLogins(values)
	if i := slices.Index(logins, ThisMachine); i >= 0 {
		logins[i] = ""
	}
	return logins, err
}

// Values returns what the command line has for any flag of the command that takes text.
func (f *Flags) Values(name string) []string {
	flag := f.cmd.Flags().Lookup(name)
	if flag == nil || !flag.Changed || flag.Value.Type() == "bool" {
		return nil
	}
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	return []string{flag.Value.String()}
}

// Value is [Flags.Values] as one text.
func (f *Flags) Value(name string) string { return strings.Join(f.Values(name), ",") }

// OverSSH is [Flags.Resolve] for a command with --ssh that defines its flags itself, and applies its own login.
func OverSSH(cmd *cobra.Command) (Cluster, error) { return withoutLogin(cmd).resolveOverSSH() }

// withoutLogin returns the flags of cmd that discovery reads.
func withoutLogin(cmd *cobra.Command) *Flags {
	f := newFlags()
	f.cmd = cmd
	for _, name := range tlsFlags {
		f.set.AddFlag(cmd.Flags().Lookup(name))
	}
	return f
}

func (f *Flags) resolveOverSSH() (Cluster, error) {
	if f.cmd.Flags().Changed(Inventory) {
		return Cluster{}, command.Usagef("-f and --ssh both name a cluster: use only one")
	}
	logins, err := f.SSHLogins()
	if err != nil {
		return Cluster{}, err
	}
	c, err := f.connectTo(Search{Logins: logins, Former: f.diagnoses, listedOnly: !f.diagnoses})
	if _, hasCode := errors.AsType[command.Exit](err); err != nil && !hasCode {
		err = command.WithCode(command.CodeFailure, err) // it is no mistake in the flags
	}
	return c, err
}

// connectTo discovers a cluster for a command that only connects to it. The command needs no cleanup of its own.
func (f *Flags) connectTo(s Search) (Cluster, error) {
	if f.found == nil {
		if prompt := SecretPrompt(); prompt != nil && !s.unasked {
			defer askUntil(prompt)()
		}
		discover := command.UntilSignal(func(ctx context.Context, _ []string) (err error) {
			f.found, err = f.Discover(ctx, s)
			return err
		})
		if err := discover(f.cmd, nil); err != nil {
			return Cluster{}, err
		}
		if key := &f.found.Inventory.TLS.Key; f.found.scratch != "" && strings.HasPrefix(*key, f.found.scratch) {
			f.found.cleanups = append(f.found.cleanups, unlink(key))
		}
		command.Defer(f.cmd, f.found.Close)
	}
	inv := f.found.Inventory
	c := Cluster{Options: inv.Connection(), Inventory: inv, File: f.found.File, Found: f.found}
	if f.diagnoses || f.Value(Endpoints) == "" {
		return c, nil
	}
	named := connect.SplitEndpoints(f.Value(Endpoints))
	chosen := lists.Filter(c.Endpoints, func(e string) bool { return !namesOthers([]string{e}, named) })
	if len(chosen) > 0 {
		c.Endpoints = chosen
	} else if !memberurl.Loopback(named[0]) { // which only selects the cluster on its host
		return c, command.Usagef("--endpoints names no member of that cluster: choose among %s", strings.Join(c.Endpoints, ","))
	}
	return c, nil
}

// askUntil lets hosts ask for passwords until stop is called. Those that were typed stay in use, but no later
// question disturbs the command's output.
func askUntil(prompt hostshell.Prompt) (stop func()) {
	var stopped atomic.Bool
	hostshell.AskWith(func(question string) string {
		if stopped.Load() {
			return ""
		}
		return prompt(question)
	})
	return func() { stopped.Store(true) }
}

// ownMember returns the cluster of this machine's member on the default port, if nothing names a cluster and the
// default endpoint does not respond. That is still the cluster of the default, but its host can tell what is wrong.
// Nobody has asked for sudo or for a login, so it needs root, and stays on this machine.
func (f *Flags) ownMember() (c Cluster, ok bool) {
	named := func(flag string) bool { return f.set.Changed(flag) || hasVariable(flag) }
	// A console without a login must not be given the access of a key that nobody has named.
	if f.found != nil || f.Anonymous || slices.ContainsFunc(append([]string{Inventory, Endpoints}, Credentials...), named) {
		return c, false
	}
	ctx := f.cmd.Context()
	if ctx == nil || os.Getenv(InventoryVariable) != "" || os.Geteuid() != 0 || inventory.WorldOf(ctx) != nil {
		return c, false
	}
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	if r, err := client.Get(connect.DefaultEndpoint + "/version"); err == nil {
		_ = r.Body.Close()                         // only its status matters
		if r.StatusCode != http.StatusBadRequest { // which is how a port with TLS responds
			return c, false
		}
	}
	c, err := f.connectTo(Search{unasked: true})
	return c, err == nil
}
