package command

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// UntilSignal returns a RunE that calls work with a context that ends at the first SIGINT, SIGTERM
// or SIGHUP. A second signal ends the process at once. A signal that the process was told to
// ignore, as by nohup, stays ignored.
func UntilSignal(work func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if cmd.Context().Value(noSignalsKey{}) != nil {
			return work(cmd.Context(), args)
		}
		var ends []os.Signal
		for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP} {
			if !signal.Ignored(s) {
				ends = append(ends, s)
			}
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), ends...)
		defer stop()
		defer context.AfterFunc(ctx, stop)()
		return work(ctx, args)
	}
}

type noSignalsKey struct{}

// WithoutSignals returns a context in which [UntilSignal] installs no handler. A simulated command has no
// process of its own.
func WithoutSignals(ctx context.Context) context.Context {
	return context.WithValue(ctx, noSignalsKey{}, true)
}
