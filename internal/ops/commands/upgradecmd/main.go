package upgradecmd

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/base/advice"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/observe/discover"
	"theseus/internal/ops/upgrade/oldinstaller"
	"theseus/internal/ops/upgrade/rollout"
)

// Command returns the command "theseus upgrade".
func Command() *cobra.Command {
	cmd := upgradeCommand()
	cmd.AddCommand(initCommand(), reviewCommand(), checkCommand(), planCommand(), rehearseCommand(),
		applyCommand(), finishCommand(), rollbackCommand(), statusCommand(), cleanCommand(), imageCommand(), migrateCommand())
	return runcli.Wrap(cmd)
}

// verb is one call of a verb that works on the cluster of an inventory.
type verb struct {
	*runcli.Call
	chosenTarget
	name string // such as "apply"
	file string
	inv  *inventory.Inventory

	change *command.Change // nil if the verb changes no cluster
	yes    bool
	events bool // the JSON output also has the findings, the plan and the rehearsal, each on a line

	verbose bool // show routine findings and every step; it overrides brief
	brief   bool // show only the main steps of a run, and a short summary
	dryRun  bool
	unsaved bool // the inventory was discovered and not written, so file does not exist

	sshFlags []string    // they stand for -f in advice, if --ssh has found the cluster and no file was written
	outdated bool        // the cluster has moved on without the stored run, so apply makes a new plan
	again    advice.Next // this command, for the advice to repeat it

	observe time.Duration // how long a run watches the first member on each new release

	manual []oldinstaller.Trap // those that the latest plan leaves to the operator

	unanswered []outcome.Gap   // about the hosts that the command line names, if the verb only reads
	findings   *outcome.Report // of the latest plan; nil if none was made
}

// The descriptions of flags that several verbs have.
const (
	liveFormatUsage  = "output `FORMAT`: text (a live table on a terminal) or json (one object per line)"
	everyStepUsage   = "show every step, and explain what the members log"
	routineUsage     = "also show routine findings, which most healthy clusters have"
	onlySecretsUsage = "do not ask; the only question is that of --copy-secrets"
)

// addVerbose adds the flag that withCluster reads into verb.verbose.
func addVerbose(cmd *cobra.Command, usage string) { cmd.Flags().Bool("verbose", false, usage) }

// addChange adds --yes, --dry-run and --output, and describes the first two.
func addChange(cmd *cobra.Command, yes, dryRun string) *command.Change {
	change := command.AddChange(cmd)
	cmd.Flag(command.FlagYes).Usage = yes
	cmd.Flag(command.FlagDryRun).Usage = dryRun
	return change
}

// reading makes cmd a verb that changes no cluster.
func reading(cmd *cobra.Command, p purpose, run func(*verb) error) *cobra.Command {
	var format string
	command.Output(cmd, &format, "text", "json")
	return withCluster(cmd, p, func() verb { return verb{Call: runcli.NewCall(cmd, format)} }, run)
}

// changing makes cmd a verb that changes a cluster.
func changing(cmd *cobra.Command, p purpose, change *command.Change, run func(*verb) error) *cobra.Command {
	return withCluster(cmd, p, func() verb { return changingVerb(cmd, change) }, run)
}

// running makes cmd a verb that runs the steps of a plan.
func running(cmd *cobra.Command, run func(*verb) error) *cobra.Command {
	change := addChange(cmd, "accept the plan, a point of no return, changes in the cluster and --copy-secrets, without asking",
		"check the cluster and list the steps, without running them")
	cmd.Flag(command.FlagOutput).Usage = liveFormatUsage
	return changing(cmd, runs, change, run)
}

func changingVerb(cmd *cobra.Command, change *command.Change) verb {
	return verb{Call: runcli.NewCall(cmd, change.Format), change: change, yes: change.Yes, dryRun: change.DryRun}
}

// withCluster lets the command line name a cluster, and makes cmd call run for it. newVerb reads the parsed flags.
func withCluster(cmd *cobra.Command, p purpose, newVerb func() verb, run func(*verb) error) *cobra.Command {
	source := addSource(cmd, p)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		v := newVerb()
		v.name = cmd.Name()
		v.verbose, _ = cmd.Flags().GetBool("verbose") // false for a command without the flag
		defer source.close()
		if err := source.open(cmd, &v); err != nil {
			return err
		}
		source.tryHosts(&v)
		if v.unsaved {
			v.sshFlags = source.words()
		}
		if p == runs || source.wrote {
			defer v.settlePassword()
		}
		member, _ := cmd.Flags().GetString("member")
		v.again = rollout.Command(v.file, rollout.Words(v.name, member)...)
		return run(&v)
	}
	return cmd
}

// useDefaultArchive completes an inventory without an archive. The first backup creates the directory.
func (v *verb) useDefaultArchive() error {
	if v.inv.Backup.Archive != "" {
		return nil
	}
	name := strings.TrimPrefix(discover.DefaultArchive(v.inv.Cluster), "dir:")
	dir, err := filepath.Abs(filepath.Join(filepath.Dir(v.file), name))
	v.inv.Backup.Archive = "dir:" + dir
	return err
}

// untilStopped is a context that ends when the operator says so.
func untilStopped() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}
