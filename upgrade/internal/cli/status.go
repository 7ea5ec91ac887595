package cli

import (
	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/help"
	"theseus/upgrade/internal/rollout"
)

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "show upgrade progress and member health",
		Long: `Reads the journal and queries the members. It changes nothing and is safe to run while
an upgrade is in progress.`,
		Annotations: map[string]string{
			help.ExitCodes: "0 success   1 error   2 usage error",
		},
	}
	return withInventory(cmd, formatUsage, (*verb).status)
}

func (v *verb) status() error {
	s, err := rollout.Inspect(v.inv, v.file)
	if err != nil {
		return err
	}
	if v.Format == "json" {
		return encode(v.Stdout, s.Status)
	}
	return s.Show(v.Stdout)
}
