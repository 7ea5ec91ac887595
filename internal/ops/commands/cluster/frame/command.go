package frame

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/run/clusterlock"
)

const exitCodes = `0 done, or nothing to do   1 a step failed, or interrupted   2 usage error
3 refused as unsafe, not confirmed, or incomplete   4 the result could not be verified`

// Cobra returns the command line of cmd, for one invocation.
func (cmd Command) Cobra() *cobra.Command {
	words := strings.Fields(cmd.Name)
	line := &cobra.Command{
		Use:     strings.TrimSpace(words[len(words)-1] + " " + cmd.Args),
		Short:   cmd.Short,
		Long:    cmd.Long,
		Example: help.Indent(cmd.Example),
		Args:    cobra.ArbitraryArgs, // the job checks them
	}
	job, prelude, supply := cmd.jobs(line.Flags())
	_, founds := job.(Founder)
	c := withCall(line, founds, func(c *call, args []string) error {
		c.supply = supply
		c.discovery.triesLocal = cmd.TriesLocal
		c.discovery.findsFormer = cmd.FindsFormer
		c.discovery.stopsAll = cmd.StopsAll
		return c.executeBoth(cmd, prelude, job, args)
	})
	if !founds {
		c.addDiscovery(line)
	}
	if !founds && !cmd.hasArgs() {
		c.takeLogins(line)
	}
	return line
}

// hasArgs reports whether the job has arguments of its own. Its usage line may also begin with flags.
func (cmd Command) hasArgs() bool {
	return cmd.Args != "" && !strings.HasPrefix(strings.TrimPrefix(cmd.Args, "["), "-")
}

// withCall gives line the flags that all subcommands have, and makes it call run. A command that founds a cluster
// creates the credentials, so it has no flags for them.
func withCall(line *cobra.Command, founds bool, run func(c *call, args []string) error) *call {
	line.Annotations = map[string]string{help.ExitCodes: exitCodes, help.Environment: connflag.InventoryEnvironment}
	c := &call{env: &Env{}, change: command.AddChange(line)}
	if founds {
		c.conn = connflag.AddInventory(line, "write the inventory to `FILE` (default NAME/cluster.yaml)")
	} else {
		c.conn = connflag.AddWithoutEndpoints(line)
	}
	line.Flags().Lookup(command.FlagOutput).Usage += " (one object per line)"
	line.Flags().BoolVar(&c.takeOver, "take-over", false, clusterlock.TakeOverUsage)
	line.RunE = func(line *cobra.Command, args []string) error {
		c.Call, c.env.Stderr = runcli.NewCall(line, c.change.Format), line.ErrOrStderr()
		c.line = line
		var err error
		if c.discovery.logins, err = c.readLogins(); err != nil {
			return err
		}
		defer func() { c.discovery.found.Close() }()
		if c.discovery.args != nil {
			args = nil
		}
		return run(c, args)
	}
	return c
}

// execute checks the arguments, opens the inventory and runs the job.
func (c *call) execute(cmd Command, job Job, args []string) error {
	defer closeJob(job)
	request, err := job.Request(args)
	if err != nil {
		return c.badRequest(err, args)
	}
	c.founder, _ = job.(Founder)
	return c.withJournal(cmd, func() error { return c.runSupplied(cmd, job, request) })
}

// withJournal calls run with the inventory, the journal and the lock, and reports a refusal.
func (c *call) withJournal(cmd Command, run func() error) error {
	c.conn.Access = access[cmd.Name]
	if err := c.open(); err != nil {
		return err
	}
	defer c.close()
	c.diagnoses = cmd.Diagnoses
	c.newLock(cmd)
	c.hooks = cmd.Hooks
	err := c.env.refuseManaged(cmd.Name)
	if err == nil {
		err = c.requireLogin()
	}
	if err == nil {
		err = run()
	}
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return c.refuse(refusal)
	}
	return err
}

func closeJob(job Job) {
	if closer, ok := job.(io.Closer); ok {
		_ = closer.Close() // only connections
	}
}

// Words returns those of the named flags that the command line has, in a form that can be parsed again.
func Words(flags *pflag.FlagSet, names ...string) (words []string) {
	for _, name := range names {
		switch f := flags.Lookup(name); {
		case f == nil || !f.Changed:
		case f.Value.Type() == "bool" && f.Value.String() == "true":
			words = append(words, "--"+name)
		default:
			words = append(words, "--"+name+"="+f.Value.String())
		}
	}
	return words
}
