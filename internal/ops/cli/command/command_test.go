package command

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// tool returns a group whose verbs print the values that they were given.
func tool() *cobra.Command {
	verb := func(name string, annotations map[string]string) *cobra.Command {
		cmd := &cobra.Command{Use: name, Short: "a verb", Args: cobra.ArbitraryArgs, Annotations: annotations}
		var format string
		Output(cmd, &format, "text", "json")
		file := cmd.Flags().StringP("inventory", "f", "", "")
		Alias(cmd.Flags(), "inventory", "plan", "")
		dryRun, hold := cmd.Flags().Bool("dry-run", false, ""), cmd.Flags().Duration("hold", 0, "")
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed("inventory")
			cmd.Printf("%s f=%s/%t dry=%t hold=%s %q", format, *file, given, *dryRun, *hold, args)
			return nil
		}
		return cmd
	}
	failing := func(name string, err error) *cobra.Command {
		return &cobra.Command{Use: name, RunE: func(*cobra.Command, []string) error { return err }}
	}
	top := &cobra.Command{Use: "tool", Short: "a group"}
	look := failing("look", nil)
	look.Flags().String("ssh", "", "")
	top.AddCommand(look, verb("apply", nil), verb("get", map[string]string{FlagsAfterDashes: ""}),
		failing("fail", errors.New("it broke")), failing("block", fmt.Errorf("wrapped: %w", ErrBlocked)),
		failing("misuse", Usagef("not so")))
	return top
}

func TestMain_commandLines(t *testing.T) {
	const try = "\nTry 'theseus tool apply --help'.\n"
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"apply a -dry-run b -o=json", 0, `json f=/false dry=true hold=0s ["a" "b"]`},
		{"apply --o json --f x -hold 1d", 0, `json f=x/true dry=false hold=24h0m0s []`},
		{"apply -ojson -dry-run=false -plan=a=b -", 0, `json f=a=b/true dry=false hold=0s ["-"]`},
		{"apply -w json -f=", 0, `json f=/true dry=false hold=0s []`},
		{"apply -f -dry-run", 0, `text f=-dry-run/true dry=false hold=0s []`},
		{"apply -f --help", 0, `text f=--help/true dry=false hold=0s []`},
		{"apply -f -- -dry-run", 0, `text f=--/true dry=true hold=0s []`},
		{"apply a -- -dry-run -- -h", 0, `text f=/false dry=false hold=0s ["a" "-dry-run" "--" "-h"]`},
		{"apply help", 0, `text f=/false dry=false hold=0s ["help"]`},
		{"get -- -f -dry-run -- -x b", 0, `text f=/false dry=true hold=0s ["-f" "-x" "b"]`},
		{"apply -force", 2, "theseus tool apply: unknown flag: -force" + try},
		{"apply --dryrun=true", 2, "theseus tool apply: unknown flag: --dryrun: did you mean --dry-run?" + try},
		{"apply ---dry-run", 2, "unknown flag: ---dry-run"},
		{"apply -f", 2, "flag needs an argument: -f" + try},
		{"apply -w xml", 2, `theseus tool apply: -o "xml": use text or json` + try},
		{"apply -hold 5", 2, `invalid value "5" for flag --hold: a duration needs a unit`},
		{"apply -hold 5 -h", 2, `invalid value "5" for flag --hold`},
		{"aply", 2, "theseus tool: \"aply\" is not a command: did you mean apply?\nTry 'theseus tool --help'.\n"},
		{"-f x apply", 2, `"-f" is not a command: put flags after the command`},
		{"apply -dry-run=maybe", 2, `invalid value "maybe" for flag --dry-run: expected true or false`},
		{"app", 2, "is not a command"},
		{"", 2, "theseus tool - a group"},
		{"help", 0, "theseus tool - a group"},
		{"help apply", 0, "theseus tool apply - a verb"},
		{"apply -help --no-such", 0, "theseus tool apply - a verb"},
		{"fail", 1, "theseus tool fail: it broke\n"},
		{"fail now", 2, `unexpected argument "now"`},
		{"fail admin@node1", 2, "only flags\nTry"},
		{"look admin@node1", 2, `write --ssh "admin@node1"`},
		{"misuse", 2, "theseus tool misuse: not so\nTry"},
		{"block", 3, ""},
	} {
		var stdout, stderr strings.Builder
		code := Main(tool(), strings.Fields(c.line), &stdout, &stderr)
		got, other := stdout.String(), stderr.String()
		if code != 0 {
			got, other = other, got
		}
		if code != c.code || !strings.Contains(got, c.want) || other != "" || (c.want == "" && got != "") {
			t.Errorf("%s: exit code %d, stdout %q, stderr %q; want %d, %q",
				c.line, code, &stdout, &stderr, c.code, c.want)
		}
	}
}

func TestExecuteEtcd(t *testing.T) {
	for _, c := range []struct {
		line    string
		ownName bool
		want    string
	}{
		{"apply a -dry-run --o json -hold=1d", true, `json f=/false dry=true hold=24h0m0s ["a"]`},
		{"apply -fx -wjson", true, `json f=x/true dry=false`},
		{"apply -f -dry-run", true, `f=-dry-run/true dry=false`},
		{"apply --inventory -hold", true, `f=-hold/true`},
		{"--inventory -hold apply", true, `f=-hold/true`},
		{"apply -- -dry-run", true, `dry=false hold=0s ["-dry-run"]`},
		{"apply --dryrun", true, "unknown flag: --dryrun: did you mean --dry-run?"},
		{"apply -dryrun", true, "did you mean --dry-run?"},
		{"aply", true, `unknown command "aply" for "tool": did you mean apply?`},
		{"apply -dry-run", false, "unknown shorthand flag: 'd' in -dry-run\n"},
		{"apply --dryrun", false, "unknown flag: --dryrun\n"},
	} {
		var out strings.Builder
		root := tool()
		root.SetOut(&out)
		root.SilenceErrors, root.SilenceUsage = true, true
		if _, err := ExecuteEtcd(root, strings.Fields(c.line), c.ownName); err != nil {
			fmt.Fprintln(&out, err)
		}
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %q, want %q", c.line, &out, c.want)
		}
	}
}

// FuzzCommandLine checks that any words are read without a panic, and that a value arrives unchanged.
func FuzzCommandLine(f *testing.F) {
	for _, seed := range []string{"", "-", "--", "-=", "--=x", "-é", "-h", "get -- -x", "apply -o", "__complete"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Main(tool(), strings.Split(text, " "), io.Discard, io.Discard)
		fixDashes(tool(), strings.Split(text, " "))
		var out strings.Builder
		Main(tool(), []string{"apply", "-f", text, "--", text}, &out, &out)
		if want := fmt.Sprintf("text f=%s/true dry=false hold=0s [%q]", text, text); out.String() != want {
			t.Errorf("got %s, want %s", &out, want)
		}
	})
}
