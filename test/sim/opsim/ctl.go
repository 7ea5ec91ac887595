package opsim

import (
	"errors"

	"github.com/spf13/cobra"

	"theseus/internal/ops/inventory"
)

// ctlCommand stands in for the commands that end a NOSPACE alarm, because package ctl dials real addresses. The model
// has no history or free pages, so only disarming has an effect.
func ctlCommand() *cobra.Command {
	disarm := func(cmd *cobra.Command, _ []string) error {
		p := inventory.WorldOf(cmd.Context()).(*Process)
		return p.change(func() error {
			if leader := p.w.Leader(); leader == nil || !leader.Propose(func(s *State) { s.Alarms = nil }) {
				return errors.New("no leader")
			}
			return nil
		})
	}
	defrag := &cobra.Command{Use: "defrag", RunE: func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("disarm") {
			return nil
		}
		return disarm(cmd, args)
	}}
	defrag.Flags().Bool("disarm", false, "")
	alarm := &cobra.Command{Use: "alarm"}
	alarm.AddCommand(&cobra.Command{Use: "disarm", RunE: disarm})
	ctl := &cobra.Command{Use: "ctl"}
	nothing := func(*cobra.Command, []string) error { return nil }
	ctl.AddCommand(alarm, defrag, &cobra.Command{Use: "compaction", Args: cobra.ExactArgs(1), RunE: nothing})
	flags := ctl.PersistentFlags()
	flags.StringP("file", "f", "", "")
	flags.String("command-timeout", "", "")
	flags.String("endpoints", "", "")
	flags.Bool("cluster", false, "")
	flags.Bool("physical", false, "")
	return ctl
}
