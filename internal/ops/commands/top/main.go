package top

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/commands/cluster/leftover"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
)

// Command returns the command line of theseus top.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top [--ssh LOGIN | -f FILE | --endpoints URL,...]",
		Short: "show the live status of a cluster",
		Long: `Lists the members with their version, role, lag and database size. For each unhealthy member it
shows the reason and a fix. Members that --endpoints does not name are discovered from the member
list. It shows no keys or values and changes nothing. It works with etcd 3.0 to 3.7 and with Theseus.

It also checks every endpoint, client URL and peer URL, and shows when each certificate expires.
It compares the members' data by their hashes if the stores are small. It lists what it has not
checked. Neither that nor a warning, such as a certificate with 20 days left, changes the exit code.
With --ssh or an inventory, it also reads the hosts: free space, file owners, certificates, and the
reason for a member's last exit. No member needs to be running. From each host it connects to the
other members. It starts the program of a member that is down on empty data, without a network.

When it prints the status once, it also sends a request of 4 kB that changes no key through each voter.

On a terminal, the tables of certificates and URLs appear only if they show a problem, or with --all.
The last line shows the keys; q quits, which exits with 0. With -o json, or if the output is not a
terminal, it prints the status once.`,
		Example: help.Indent(`theseus top --ssh admin@node1
theseus top --endpoints http://127.0.0.1:2379
theseus top -f inventory.yaml --once -o json | jq .verdict`),
		Annotations: map[string]string{
			help.ExitCodes:   "0 healthy   1 failure   2 usage error   3 the cluster has a problem   4 a check could not be finished",
			help.Environment: connflag.Environment,
		},
	}
	command.MarkBusy(cmd)
	var t top
	conn := connflag.AddStatus(cmd)
	cmd.Flags().DurationVar(&t.every, "every", 2*time.Second, "refresh after each `DURATION`")
	cmd.Flags().BoolVar(&t.once, "once", false, "print the status once and exit")
	cmd.Flags().BoolVar(&t.all, "all", false, "on a terminal, also show the tables in which nothing is wrong")
	cmd.Flags().BoolVar(&t.leftovers, "leftovers", false,
		"print the status once, and list the old members, data and programs on the hosts")
	t.patience = leftover.AddFlag(cmd.Flags(), hostPatience)
	command.Output(cmd, &t.format, "text", "json")
	cmd.PreRunE = func(*cobra.Command, []string) (err error) {
		if t.every < 100*time.Millisecond {
			return fmt.Errorf("--every %s: must be at least 100ms", t.every)
		}
		t.reach, err = conn.Reach()
		if err == nil && t.live(cmd.OutOrStdout()) && conn.AdoptDefaultInventory() {
			t.adopted = true
			t.reach, err = conn.Reach()
		}
		t.inventory, t.unanswered = conn.Cluster.Inventory, conn.UnansweredHosts
		return err
	}
	cmd.RunE = command.UntilSignal(func(ctx context.Context, _ []string) error {
		stdin, _ := cmd.InOrStdin().(*os.File)
		if *t.patience > 0 {
			t.hosts = leftover.Start(ctx, conn.Cluster.Inventory, conn.Cluster.File)
			defer t.hosts.Close()
		}
		return t.run(ctx, stdin, cmd.OutOrStdout())
	})
	return cmd
}

// top is one command line.
type top struct {
	reach     inventory.Reach
	inventory *inventory.Inventory // may be nil
	every     time.Duration
	once      bool
	all       bool
	adopted   bool // nothing has named the inventory
	leftovers bool
	format    string
	hosts     *leftover.Scanner
	patience  *time.Duration // for the hosts

	unanswered func(context.Context) []outcome.Gap // the named hosts that do not respond
}

func (t top) run(ctx context.Context, stdin *os.File, stdout io.Writer) error {
	eye, err := New(t.reach)
	if err != nil {
		return err
	}
	defer eye.Close()
	eye.anonymous, eye.writes = true, !t.live(stdout)
	if t.live(stdout) {
		defer command.PauseBusy()()
		s := screen{command.FileOf(stdout), stdin, t.every, t.layout(stdout).tables}
		return s.run(ctx, func(ctx context.Context) Cluster { return t.look(ctx, eye, 0) })
	}
	c := t.look(ctx, eye, *t.patience).WithDoubts(t.unanswered(ctx))
	if err := t.show(stdout, c); err != nil || c.Healthy {
		return err
	}
	return &unwell{command.Conclude(c.Report), c}
}

// live reports whether top paints a screen for a person.
func (t top) live(stdout io.Writer) bool {
	return !t.once && !t.leftovers && t.format == "text" && terminal(command.FileOf(stdout))
}

func (t top) layout(stdout io.Writer) (l layout) {
	if l.fixLast = terminal(command.FileOf(stdout)); l.fixLast && !t.all {
		l.tables = troubledTables
	}
	l.color = l.fixLast && os.Getenv("NO_COLOR") == ""
	return l
}

func (t top) look(ctx context.Context, eye *Eye, patience time.Duration) Cluster {
	c := eye.Look(ctx).withHosts(ctx, t.hosts, patience)
	if t.reach.Inventory == "" {
		c = c.withNearby(connflag.NearbyInventories())
	}
	c = c.withUnfinished(t.inventory, t.reach.Inventory)
	if t.adopted {
		c.Verdict = t.reach.Inventory + ": " + c.Verdict
	}
	if t.reach.SSH != "" {
		c.renderAdvice(t.reach)
	}
	return c
}

func (t top) show(w io.Writer, c Cluster) error {
	if t.format == "text" {
		var listed string
		if t.leftovers {
			listed = c.Hosts.Text()
			c.Hosts = nil
		}
		_, err := io.WriteString(w, c.text(t.layout(w))+listed)
		return err
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(c)
}
