// Package help renders the definition of a cobra command as a help page and as a man page, and
// writes completion scripts. It also gives our own name and manual to the command trees that stand
// in for etcd's tools.
package help

import (
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// Page is the manual of one command under our own name: the text, and the examples.
type Page [2]string

// Apply gives the commands below root their pages, which are by the words of the command.
// name is that of root, and what placeholder stands for in the examples.
func Apply(root *cobra.Command, name, placeholder string, pages map[string]Page) {
	Visit(root, func(cmd *cobra.Command) {
		path := strings.TrimPrefix(strings.TrimPrefix(cmd.CommandPath(), name), " ")
		if p, ok := pages[path]; ok {
			cmd.Long = p[0]
			cmd.Example = Indent(strings.ReplaceAll(p[1], placeholder, name))
		}
	})
}

// Visit calls f with a command and all below it.
func Visit(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		Visit(c, f)
	}
}

// Indent moves every line two columns in, empty ones too, as etcd's tools do.
func Indent(s string) string {
	if s == "" {
		return ""
	}
	return "  " + strings.ReplaceAll(s, "\n", "\n  ")
}

// CompletionCommand is the command that writes the scripts, but for what runs.
func CompletionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:                   "completion [bash|zsh|fish|powershell]",
		Short:                 "Generate completion script",
		DisableFlagsInUseLine: true,
		ValidArgs:             []string{"bash", "zsh", "fish", "powershell"},
		Args:                  cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
	}
	cmd.Flags().Bool(noDescriptions, false, "")
	cmd.Flags().Lookup(noDescriptions).Hidden = true
	return cmd
}

// noDescriptions is a flag that the command had in etcdctl 3.4 to 3.6.
const noDescriptions = "no-descriptions"

// Completion writes the script for the program that is called: of "theseus ctl" that is
// theseus, which asks its part of the words on. exact is for a tool of etcd's name, which
// writes cobra's older script for bash. cmd is the command of CompletionCommand.
func Completion(w io.Writer, cmd *cobra.Command, name, shell string, exact bool) error {
	root := cmd.Root()
	plain, _ := cmd.Flags().GetBool(noDescriptions) // fails where there is no such flag
	program, _, _ := strings.Cut(name, " ")
	if program != root.Name() {
		root = &cobra.Command{Use: program}
	}
	switch {
	case shell == "bash" && exact:
		return root.GenBashCompletion(w)
	case shell == "bash":
		return root.GenBashCompletionV2(w, !plain)
	case shell == "zsh" && plain:
		return root.GenZshCompletionNoDesc(w)
	case shell == "zsh":
		return root.GenZshCompletion(w)
	case shell == "fish":
		return root.GenFishCompletion(w, !plain)
	}
	return root.GenPowerShellCompletionWithDesc(w)
}
