package upgradecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/output/human"
	"theseus/internal/ops/upgrade/rollout"
)

// purpose says what a command needs of a cluster that it discovers.
type purpose int

const (
	visits   purpose = iota // it leaves no file, and accepts members whose host is unknown
	prepares                // it writes the inventory for the commands that follow, and needs every member's host
	runs                    // likewise, and it has a journal beside the inventory
	migrates                // likewise, and every member must run; without a login it looks on this machine
)

// source finds the cluster of a command: in the inventory if that file exists, and otherwise from the SSH logins.
type source struct {
	purpose     purpose
	conn        *connflag.Flags
	copySecrets *bool
	repairs     bool // members may be down, even if the purpose is migrates

	logins  []string // an empty one is this machine
	wrote   bool     // this command has written the inventory
	scratch string   // has the files of a cluster whose inventory is not written
}

const flagCopySecrets = "copy-secrets"

func addCopySecrets(flags *pflag.FlagSet) *bool {
	return flags.Bool(flagCopySecrets, false, "with --ssh: copy a client key from the host without asking")
}

// addSource gives cmd the flags and arguments that name a cluster.
func addSource(cmd *cobra.Command, p purpose) *source {
	s := &source{purpose: p, conn: connflag.AddWithoutEndpoints(cmd), copySecrets: addCopySecrets(cmd.Flags())}
	s.conn.DeclareSSH()
	s.conn.TakeLogins()
	cmd.Flag(connflag.SSH).Usage = "find the cluster from the member at this SSH `LOGIN`, such as admin@node1, " +
		"if there is no inventory; localhost needs no SSH; can be repeated, or given as an argument"
	if p != visits {
		cmd.Flag(connflag.Inventory).Usage = "inventory `FILE` to use or to write (default " + connflag.DefaultInventory + ")"
	}
	command.Annotate(cmd, help.Environment, connflag.InventoryEnvironment)
	return s
}

// open sets the verb's inventory. The caller must call close, also after an error.
func (s *source) open(cmd *cobra.Command, v *verb) (err error) {
	if s.logins, err = s.conn.SSHLogins(); err != nil {
		return err
	}
	searches := len(s.logins) > 0 || s.purpose == migrates
	if !searches && len(s.words()) > 0 {
		return command.Usagef("--ssh-key, --cluster, --endpoints and --copy-secrets apply only with --ssh")
	}
	if v.file, err = s.conn.InventoryFile(); err != nil {
		return command.Usagef("%v", err)
	}
	if _, absent := os.Lstat(v.file); searches && errors.Is(absent, fs.ErrNotExist) {
		err = s.discover(cmd, v)
	} else {
		err = s.load(cmd, v)
	}
	if err == nil && s.purpose != visits {
		err = v.requireLogin(cmd, s)
	}
	if err != nil {
		return err
	}
	return v.useDefaultArchive()
}

func (s *source) close() {
	_ = os.RemoveAll(s.scratch) // only this user can read what is left
}

// namesFile reports whether the operator has chosen file as the inventory.
func (s *source) namesFile(file string) bool {
	return file != connflag.DefaultInventory || s.conn.Lookup(connflag.Inventory).Changed
}

// load reads the inventory, unless the command line may mean another cluster.
func (s *source) load(cmd *cobra.Command, v *verb) (err error) {
	v.inv, _, err = s.conn.LoadInventory()
	if errors.Is(err, fs.ErrNotExist) && len(s.logins) == 0 {
		return fmt.Errorf("%w. Or name the host of a member: --ssh USER@HOST", err)
	}
	if err != nil {
		return err
	}
	if err := s.checkNotAMember(cmd, inventory.Names(v.inv)); err != nil {
		return err
	}
	logins := s.logins
	if s.purpose == migrates && len(logins) == 0 && !s.namesFile(v.file) {
		logins = []string{""}
	}
	if why := mismatch(v.inv, logins, s.conn.Value(connflag.ClusterName), s.conn.Value(connflag.Endpoints)); why != "" {
		return fmt.Errorf("%s already exists, and %s. To use that file, name the cluster only by -f %[1]s. "+
			"For another cluster, add -f with a new file and --cluster with a new name, or use another directory", shellquote.Word(v.file), why)
	}
	return nil
}

// checkNotAMember refuses an argument that may be meant as the value of --member. As a login it would select all members,
// and without a terminal, apply and rollback do not ask.
func (s *source) checkNotAMember(cmd *cobra.Command, members []string) error {
	flag := cmd.Flag("member")
	name := connflag.MemberAmong(members, cmd.Flags().Args())
	if s.purpose != runs || flag == nil || flag.Changed || name == "" || len(members) == 1 {
		return nil
	}
	return command.Usagef("%s is the name of a member: for only that member, add --member %[1]s. "+
		"If it is the host from which to find all members, write --ssh %[1]s", name)
}

// mismatch says why an inventory may not describe the cluster that a command line names, or returns "".
func mismatch(inv *inventory.Inventory, logins []string, cluster, endpoints string) string {
	if cluster != "" && cluster != inv.Cluster {
		return "describes the cluster " + inv.Cluster
	}
	known := lists.AppendNew(nil, lists.Map(inv.Members, func(m inventory.Member) string { return m.Host.SSH })...)
	isKnown := func(login string) bool {
		return slices.Contains(known, login) || slices.Contains(known, cmp.Or(login, connflag.ThisMachine))
	}
	if len(logins) > 0 && !slices.ContainsFunc(logins, isKnown) {
		return "its members are on " + strings.Join(lists.Map(known, discover.LoginText), ", ")
	}
	port := ":" + strings.TrimSuffix(endpoints[strings.LastIndex(endpoints, ":")+1:], "/")
	hasPort := func(m inventory.Member) bool {
		return strings.HasSuffix(m.Endpoint, port) || strings.HasSuffix(m.ForwardTo, port)
	}
	if endpoints != "" && !slices.ContainsFunc(inv.Members, hasPort) {
		return "its members are at " + strings.Join(inv.Endpoints(), ", ")
	}
	return ""
}

// discover writes nothing unless the inventory is complete, so that the command can simply be run again.
func (s *source) discover(cmd *cobra.Command, v *verb) error {
	ctx, stop := untilStopped()
	defer stop()
	o, err := s.options(ctx, cmd, v)
	if err != nil {
		return err
	}
	survey, err := discover.New(o)
	if err != nil {
		return err
	}
	if err = s.search(ctx, survey); err == nil {
		err = s.checkNotAMember(cmd, survey.Names())
	}
	if err == nil {
		v.inv, err = saveSurvey(survey, o.File, o.Cluster != "")
	}
	if err != nil {
		return errors.Join(connflag.ExplainSilence(ctx, cmd, s.logins, o.CopySecrets, err), survey.DiscardSecrets())
	}
	s.wrote = !v.unsaved
	v.reportFound(survey)
	inventory.AwaitForwards(v.inv)
	return nil
}

// options returns the settings of the discovery, and decides where its files go.
func (s *source) options(ctx context.Context, cmd *cobra.Command, v *verb) (o discover.Options, err error) {
	if v.file == "" || v.file == "-" {
		return o, command.Usagef("-f %q: give the name of a file", v.file)
	}
	s.conn.Anonymous = true
	s.conn.IgnoreInventory = true
	if o, err = discoveryOptions(ctx, cmd, s.conn, v.Call); err != nil {
		return o, err
	}
	ignoreVariables(&o, cmd)
	if endpoints := s.conn.Value(connflag.Endpoints); endpoints != "" {
		if o.Client.Endpoints, err = connect.URLs(connect.SplitEndpoints(endpoints), o.Client.TLS); err != nil {
			return o, command.Usagef("--endpoints %v", err)
		}
	}
	o.CopySecrets = *s.copySecrets || v.yes
	o.NameArchive = true
	o.ForUpgrade = true
	o.File = v.file
	if s.purpose != visits && !v.dryRun {
		return o, nil
	}
	v.unsaved = true
	if s.scratch, err = os.MkdirTemp("", "theseus-upgrade-"); err != nil {
		return o, err
	}
	o.Scratch = s.scratch    // a dry run sees the paths of the real one
	if s.purpose == visits { // a journal in this directory may be that of another cluster
		o.File = filepath.Join(s.scratch, connflag.DefaultInventory)
	}
	return o, nil
}

// search finds the members, and refuses a result that does not serve the purpose.
func (s *source) search(ctx context.Context, survey *discover.Survey) error {
	find, lacks := survey.FromUpgradedHosts, survey.Unmanaged
	if s.purpose == migrates && !s.repairs {
		find, lacks = survey.FromHosts, survey.Incomplete
	}
	if err := find(ctx, s.logins); err != nil || s.purpose == visits {
		return err
	}
	if err := lacks(); err != nil {
		return command.Exit{Code: command.CodeBlocked, Text: err.Error()}
	}
	return nil
}

// saveSurvey writes an inventory with its files, and returns it. named means that the operator has named the cluster.
func saveSurvey(s *discover.Survey, file string, named bool) (*inventory.Inventory, error) {
	if err := s.SavePassword(inventory.UpgradePassword); err != nil {
		return nil, err
	}
	if err := checkStateUnused(file, s.Cluster(), named); err != nil {
		return nil, err
	}
	if err := s.Save(); err != nil {
		return nil, err
	}
	return s.Inventory()
}

// checkStateUnused keeps two clusters with the same default name from sharing a journal.
func checkStateUnused(file, cluster string, named bool) error {
	inv := inventory.Inventory{Cluster: cluster}
	inv.Resolve(filepath.Dir(file))
	run, err := rollout.Load(inv.FS(), inv.State)
	if err != nil || len(run.Records) == 0 || named {
		return err
	}
	return fmt.Errorf("%s has the journal of an earlier run: add --cluster %s if that was this cluster, "+
		"and otherwise --cluster with a new name", inv.State, cluster)
}

func (v *verb) reportFound(s *discover.Survey) {
	text := "found " + human.Count(s.Size(), "member")
	if !v.unsaved {
		text += ", and wrote " + v.file
	}
	if !v.unsaved && s.SecretsDir() != "" {
		text += "; keep " + shortPath(s.SecretsDir()) + " out of version control"
	}
	_, _ = fmt.Fprintln(v.Stderr, text)
}

// words returns the flags that find the same cluster again.
func (s *source) words() []string {
	words := slices.Concat(loginFlags(s.logins), s.flags(connflag.ClusterName, connflag.Endpoints, connflag.SSHKey))
	if *s.copySecrets {
		words = append(words, "--"+flagCopySecrets)
	}
	return words
}

// flags returns those of the named flags that the command line has, with their values.
func (s *source) flags(names ...string) (words []string) {
	for _, name := range names {
		if value := s.conn.Value(name); value != "" {
			words = append(words, "--"+name, value)
		}
	}
	return words
}

func loginFlags(logins []string) (words []string) {
	for _, login := range logins {
		words = append(words, "--"+connflag.SSH, cmp.Or(login, connflag.ThisMachine))
	}
	return words
}

// withBareLogins drops --ssh before each login that has a user. Any other could be taken for a command.
func withBareLogins(flags []string) (words []string) {
	for i, word := range flags {
		if word != "--"+connflag.SSH || i+1 == len(flags) || !strings.Contains(flags[i+1], "@") {
			words = append(words, word)
		}
	}
	return words
}

// usable rewrites the commands in an advice so that they need no inventory, if there is none.
func (v *verb) usable(text string) string {
	if v.sshFlags == nil {
		return text
	}
	var pairs []string
	for _, name := range []string{v.name, "check", "status", "rollback", "finish"} {
		pairs = append(pairs, rollout.Command(v.file, name).String(), rollout.Command("", name).With(v.sshFlags...).String())
	}
	// Without the journal, apply would not know the target of a run that another command has found.
	forward := withBareLogins(v.sshFlags)
	apply := advice.Command("migrate").With(forward...)
	if v.foundTarget != "" {
		apply = advice.Command("upgrade").With(forward...).With("--to", v.foundTarget)
	}
	pairs = append(pairs, rollout.Command(v.file, "apply").String(), apply.String())
	return strings.NewReplacer(pairs...).Replace(text)
}
