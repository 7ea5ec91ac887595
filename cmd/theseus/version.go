package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"theseus/embed"
	"theseus/internal/ops/cli/command"
	"theseus/version"
)

func versionCommand() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "version",
		Short: "print version information",
		Long: `Prints the version of Theseus, and that of the etcd whose API it serves. 'theseus --version'
does the same.`,
		Args: cobra.ArbitraryArgs, // every release has ignored them
	}
	command.Output(cmd, &format, "text", "json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if format == "text" {
			printVersion(cmd.OutOrStdout())
			return nil
		}
		return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]string{
			"theseus": embed.Version, "etcd": version.Current.String(),
			"go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
		})
	}
	return cmd
}

// runVersion runs `theseus version`. It reports a mistake in the flags, but still prints the version,
// because releases up to 0.3.0 ignored all flags.
func runVersion(args []string) int {
	code := command.Main(versionCommand(), args, os.Stdout, os.Stderr)
	if code != command.CodeUsage {
		return code
	}
	printVersion(os.Stdout)
	return 0
}

func printVersion(w io.Writer) {
	_, _ = fmt.Fprintf(w, "theseus Version: %s\netcd Version: %s\nGo Version: %s\nGo OS/Arch: %s/%s\n",
		embed.Version, version.Current, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
