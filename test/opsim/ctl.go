package opsim

import (
	"errors"

	"github.com/spf13/cobra"

	"theseus/internal/ops/inventory"
)

// ctlCommand stands in for the commands that end a NOSPACE alarm, because package ctl dials real addresses. The model
// has no history or free pages, so only disarm has an effect.
func ctlCommand() *cobra.Command {
	disarm := &cobra.Command{Use: "disarm", RunE: func(cmd *cobra.Command, _ []string) error {
		p := inventory.WorldOf(cmd.Context()).(*Process)
		return p.change(func() error {
			if leader := p.w.Leader(); leader == nil || !leader.Propose(func(s *State) { s.Alarms = nil }) {
				return errors.New("no leader")
			}
			return nil
		})
	}}
	alarm := &cobra.Command{Use: "alarm"}
	alarm.AddCommand(disarm)
	ctl := &cobra.Command{Use: "ctl"}
	nothing := func(*cobra.Command, []string) error { return nil }
	ctl.AddCommand(alarm, &cobra.Command{Use: "defrag", RunE: nothing},
		&cobra.Command{Use: "compaction", Args: cobra.ExactArgs(1), RunE: nothing})
	flags := ctl.PersistentFlags()
	flags.StringP("file", "f", "", "")
	flags.String("command-timeout", "", "")
	flags.String("endpoints", "", "")
	flags.Bool("cluster", false, "")
	flags.Bool("physical", false, "")
	return ctl
}
