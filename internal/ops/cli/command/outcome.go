package command

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"theseus/internal/ops/judge/outcome"
)

// Conclude returns the error with which a command ends once it has printed r, or nil if r is complete.
func Conclude(r outcome.Report) error {
	if code := r.ExitCode(); code != 0 {
		return Exit{Code: code}
	}
	return nil
}

// runWithOutcome calls the RunE of cmd. With --output json, a command that ends with an error before it has
// printed anything still prints its outcome, so that a script can tell a refusal from an incomplete result.
func runWithOutcome(cmd *cobra.Command, run func() error) error {
	if !printsJSON(cmd) {
		return run()
	}
	defer cmd.SetOut(nil)
	return PrintOutcome(cmd.OutOrStdout(), func(out io.Writer) error {
		cmd.SetOut(out)
		return run()
	})
}

// PrintOutcome calls run, and writes the outcome as JSON if that fails without any output.
func PrintOutcome(stdout io.Writer, run func(stdout io.Writer) error) error {
	out := &watchedWriter{Writer: stdout}
	err := run(out)
	if err == nil || out.used.Load() {
		return err
	}
	gap := outcome.Gap{Outcome: outcome.Failed, Why: err.Error()}
	switch exit, _ := errors.AsType[Exit](err); exit.Code {
	case CodeUsage:
		return err
	case CodeBlocked:
		gap.Outcome = outcome.Refused
	case CodeUnknown:
		gap.Outcome = outcome.Unknown
	}
	_ = json.NewEncoder(out).Encode(outcome.Of(gap)) // err is reported on standard error too
	return err
}

func printsJSON(cmd *cobra.Command) bool {
	flag := cmd.Flags().Lookup("output")
	if flag == nil {
		return false
	}
	format, ours := flag.Value.(*choice)
	return ours && *format.value == "json"
}

// watchedWriter notes whether anything was written.
type watchedWriter struct {
	io.Writer
	used atomic.Bool
}

// Stat lets a command recognize a file name that stands for its standard output.
func (w *watchedWriter) Stat() (fs.FileInfo, error) {
	if f, ok := w.Writer.(*os.File); ok {
		return f.Stat()
	}
	return nil, errors.ErrUnsupported
}

func (w *watchedWriter) Write(p []byte) (int, error) {
	if len(p) > 0 {
		w.used.Store(true)
	}
	return w.Writer.Write(p)
}
