package members

import (
	"github.com/spf13/pflag"

	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/commands/cluster/frame"
)

// Replace is `theseus cluster replace`.
var Replace = frame.Command{
	Name:  "replace",
	Args:  "NAME",
	Short: "replace a dead or damaged member, or move it",
	Long: `Removes the member, moves its data aside, adds it again as a learner, and promotes it once
it has caught up. Its unit, container or manifest stays, but an etcd member gets
--initial-cluster-state=existing. All other voters must be healthy.

To move a member, first define it on the new host or at the new address, without starting
it, and point its inventory entry there. The old host need not be reachable. If the old
member is healthy, it is removed only after the new one votes.`,
	Example:  "theseus cluster replace m2 --ssh admin@node1",
	Leftover: halfReplaced,
	New: func(flags *pflag.FlagSet) frame.Job {
		return &changeJob{job: job{installs: true, skipComparison: skipComparison(flags)}, planner: planReplace, replaces: true}
	},

	Diagnoses: frame.AllServe,
}

// Add is `theseus cluster add`.
var Add = frame.Command{
	Name:  "add",
	Args:  "NAME",
	Short: "add a member, as a learner first",
	Long: `First define the member on its host, without starting it, and add it to the inventory. It
needs its own name, URLs and data directory; its --initial-cluster setting is not used. The
command adds it as a learner, starts it, promotes it once it has caught up, and compares
its hash with those of the others. All voters must be healthy.

A member whose entry has "standby: true" stays a learner. Every member then needs a
--max-learners above the number of standbys, so that a voter can still be replaced.`,
	Example: `theseus cluster add m4 -f prod.yaml
theseus cluster add s1 --standby -f prod.yaml`,
	New: newAddJob,

	FindsFormer: true,
	Diagnoses:   frame.AllServe,
}

func newAddJob(flags *pflag.FlagSet) frame.Job {
	j := &changeJob{job: job{installs: true}, planner: planAdd}
	flags.BoolVar(&j.standby, "standby", false, "add a standby, which keeps a copy of the data and does not vote")
	return j
}

// Remove is `theseus cluster remove`.
var Remove = frame.Command{
	Name:  "remove",
	Args:  "NAME",
	Short: "remove a member and move its data aside",
	Long: `Hands over leadership if the member has it, stops and removes the member, and moves its
data aside. The remaining voters must have a healthy quorum. If its host is unreachable, the
member is only removed from the cluster. NAME may also be a member ID in hexadecimal.
Its systemd unit is disabled, and an etcd member gets --initial-cluster-state=existing.
Afterwards, 'theseus cluster retire' deletes the member's entry from the inventory.`,
	Example: "theseus cluster remove m4 -f prod.yaml",
	New: func(flags *pflag.FlagSet) frame.Job {
		return &changeJob{job: job{skipComparison: skipComparison(flags)}, planner: planRemove}
	},

	Diagnoses: frame.AllServe,
}

func skipComparison(flags *pflag.FlagSet) *consent.Consent {
	return consent.Flag(flags, "skip-comparison", "do not check whether the member has the only copy of the data")
}

// Restart is `theseus cluster restart`.
var Restart = frame.Command{
	Name:  "restart",
	Args:  "[NAME...]",
	Short: "restart members one at a time, the leader last",
	Long: `Restarts the named members, or all, so that they pick up new flags or certificates.
Unhealthy members go first, and the leader hands over before it stops. Each member must be
healthy and have the same data as the others before the next one stops. An etcd above 8 MiB
is read for that only once, unless its release or settings change. If a member does not
come back, the command stops and shows its log; fix the cause and run it again.

With --set or --unset, each member's definition is edited while it is stopped, wherever the
setting is written. The program and the other members are first checked against the result.
A member that does not come back gets its earlier settings again, and the command stops.`,
	Example: `theseus cluster restart -f prod.yaml
theseus cluster restart -f prod.yaml --set snapshot-count=10000 --unset log-level`,
	Leftover: keptChanges,
	New:      newRestartJob,

	Diagnoses: frame.AllServe,
}

func newRestartJob(flags *pflag.FlagSet) frame.Job {
	j := &restartJob{}
	j.authOff = consent.Flag(flags, "allow-auth-off", "restart etcd 3.0, although that turns its authentication off")
	flags.BoolVar(&j.withoutQuorum, "without-quorum", false, "restart even though no quorum is visible, "+
		"as when certificates have expired; health is checked only after the last member")
	flags.StringArrayVar(&j.set, "set", nil, "give each member the setting `FLAG=VALUE` (repeatable)")
	flags.StringArrayVar(&j.unset, "unset", nil, "remove the setting `FLAG` from each member (repeatable)")
	flags.BoolVar(&j.merge, "merge-variables", false, "move each flag whose variable is set too, "+
		"which etcd 3.4 and later refuse, into that variable")
	return j
}
