package command

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FlagsAfterDashes is the key of a command's annotation, with any value. In such a command "--"
// protects only the next word, so that known flags may still follow it.
const FlagsAfterDashes = "flags-after-dashes"

// TakesFiles is the key of a command's annotation, with any value. In such a command the name of an
// existing file is an argument even if it starts with a dash, unless it is also that of a flag.
const TakesFiles = "takes-files"

// helpFlags are the names of the flag that every command has.
var helpFlags = []string{"h", "help"}

// line is a command line, rewritten in the syntax that cobra reads.
type line struct {
	cmd  *cobra.Command // the command that it names
	args []string
	help bool // it asks for the help page of cmd
}

// read finds the command that args name below top, and rewrites each flag as --name or
// --name=value. It accepts one or two dashes before a flag's name or its shorthand.
func read(top *cobra.Command, args []string) (line, error) {
	l := line{cmd: top, args: []string{}}
	var protected []string // the arguments after "--"
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		var err error
		switch {
		case word == "--" && !l.cmd.HasSubCommands():
			n := len(args)
			if _, ok := l.cmd.Annotations[FlagsAfterDashes]; ok {
				n = min(n, 1)
			}
			protected, args = append(protected, args[:n]...), args[n:]
		case len(protected) > 0 && (!isFlag(word) || lookup(l.cmd, flagName(word)) == nil):
			protected = append(protected, word)
		case isFlag(word) && slices.Contains(helpFlags, flagName(word)):
			l.help = true
			return l, nil
		case isFlag(word) && isFile(l.cmd, word):
			protected = append(protected, word)
		case isFlag(word):
			args, err = l.addFlag(word, args)
		case l.cmd.HasSubCommands():
			err = l.descend(word)
		default:
			l.args = append(l.args, word)
		}
		if err != nil {
			return l, err
		}
	}
	if len(protected) > 0 {
		l.args = append(append(l.args, "--"), protected...)
	}
	return l, nil
}

// descend moves to the subcommand that word names.
func (l *line) descend(word string) error {
	for _, sub := range l.cmd.Commands() {
		if sub.Name() == word || sub.HasAlias(word) {
			l.cmd, l.args = sub, append(l.args, word)
			return nil
		}
	}
	if word == "help" {
		l.help = true
		return nil
	}
	return fmt.Errorf("%q is not a command%s", word, suggestAnywhere(l.cmd, word))
}

// addFlag adds the flag in word, takes its value from rest if it needs one, and returns the
// remaining words.
func (l *line) addFlag(word string, rest []string) ([]string, error) {
	name := flagName(word)
	typed, value, hasValue := strings.Cut(word, "=")
	f := lookup(l.cmd, name)
	switch {
	case f == nil && isJoinedFormat(l.cmd, word):
		l.args = append(l.args, word)
	case f == nil && l.cmd.HasSubCommands():
		return nil, fmt.Errorf("%q is not a command: put flags after the command", typed)
	case f == nil:
		return nil, fmt.Errorf("unknown flag: %s%s", typed, SuggestFlag(l.cmd, name))
	case hasValue:
		l.args = append(l.args, "--"+f.Name+"="+value)
	case f.NoOptDefVal != "":
		l.args = append(l.args, "--"+f.Name)
	case len(rest) == 0:
		return nil, fmt.Errorf("flag needs an argument: %s", typed)
	default:
		l.args, rest = append(l.args, "--"+f.Name+"="+rest[0]), rest[1:]
	}
	return rest, nil
}

func isFlag(word string) bool { return len(word) > 1 && word[0] == '-' && word != "--" }

// isFile reports whether cmd takes a word that starts with a dash as a file; see [TakesFiles].
func isFile(cmd *cobra.Command, word string) bool {
	if _, ok := cmd.Annotations[TakesFiles]; !ok || lookup(cmd, flagName(word)) != nil {
		return false
	}
	_, err := os.Stat(word)
	return err == nil
}

// flagName returns the name in a flag as it was typed, without dashes and value.
func flagName(word string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(word[1:], "-"), "=")
	return name
}

// lookup returns the flag of cmd that has this name or shorthand, or nil.
func lookup(cmd *cobra.Command, name string) *pflag.Flag {
	flags := allFlags(cmd)
	if f := flags.Lookup(name); f != nil || len(name) != 1 {
		return f
	}
	return flags.ShorthandLookup(name)
}

// allFlags returns the flags of cmd, with those that it inherits.
func allFlags(cmd *cobra.Command) *pflag.FlagSet {
	cmd.InheritedFlags() // merges the persistent flags into Flags
	return cmd.Flags()
}

// isJoinedFormat reports whether word is a format joined to its flag, as in -ojson. No other value
// may be joined to a shorthand, because a mistyped -force would be read as -f orce.
func isJoinedFormat(cmd *cobra.Command, word string) bool {
	f := lookup(cmd, word[1:2])
	if f == nil {
		return false
	}
	if a, ok := f.Value.(alias); ok {
		f = a.target
	}
	c, ok := f.Value.(*choice)
	return ok && slices.Contains(c.allowed, word[2:])
}
