package command

import (
	"context"

	"github.com/spf13/cobra"
)

type deferredKey struct{}

// Defer has cleanup called when a command that is executing ends, also if it fails before its RunE.
func Defer(cmd *cobra.Command, cleanup func()) {
	earlier, _ := cmd.Context().Value(deferredKey{}).([]func())
	cmd.SetContext(context.WithValue(cmd.Context(), deferredKey{}, append([]func(){cleanup}, earlier...)))
}

// RunDeferred calls the functions of [Defer], the latest first. [Main] does that by itself.
func RunDeferred(cmd *cobra.Command) {
	if cmd == nil || cmd.Context() == nil {
		return
	}
	all, _ := cmd.Context().Value(deferredKey{}).([]func())
	for _, cleanup := range all {
		cleanup()
	}
}
