package help

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

func example() *cobra.Command {
	cmd := &cobra.Command{
		Use:         "get KEY",
		Short:       "Prints a key.",
		Long:        "Reads one key.\n\n.dotted is a key too.",
		Example:     Indent("tool get a \\\n  --every 1h"),
		Annotations: map[string]string{Forms: "--all", ExitCodes: "0 found   1 absent"},
		Run:         func(*cobra.Command, []string) {},
	}
	flags := cmd.Flags()
	flags.Duration("every", 6*time.Hour, "repeat after each `DURATION`"+strings.Repeat(", and again", 5))
	flags.StringP("output", "o", "text", "output `FORMAT`")
	flags.StringP("write-out", "w", "", "")
	MarkAlias(flags.Lookup("output"), flags.Lookup("write-out"))
	flags.Bool("secret", false, "")
	flags.Lookup("secret").Hidden = true
	flags.Bool("insecure-skip-tls-verification", false, "trust anyone")
	FlagSection(flags.Lookup("insecure-skip-tls-verification"), "CONNECTION FLAGS")
	(&cobra.Command{Use: "tool"}).AddCommand(cmd)
	return cmd
}

func TestText(t *testing.T) {
	const want = `NAME
  tool get - prints a key

USAGE
  tool get KEY [flags]
  tool get --all

  Reads one key.

  .dotted is a key too.

FLAGS
  --every DURATION     repeat after each DURATION, and again, and again, and again, and again, and
                       again (default 6h)
  -o, --output FORMAT  output FORMAT (default text; also -w, --write-out)

CONNECTION FLAGS
  --insecure-skip-tls-verification
    trust anyone

EXIT CODES
  0 found   1 absent

EXAMPLES
  tool get a \
    --every 1h
`
	if diff := cmp.Diff(want, Text(example())); diff != "" {
		t.Error(diff)
	}
}

func TestMan(t *testing.T) {
	got := Man(example(), "1.2.3", time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC))
	for _, want := range []string{
		`.TH TOOL\-GET 1 2026-01-02 "Theseus 1.2.3"`,
		".SH DESCRIPTION\nReads one key.\n.PP\n\\&.dotted",
		".TP\n.B \\-o, \\-\\-output FORMAT\noutput FORMAT (default text;",
		".SH EXIT STATUS\n.nf\n0 found   1 absent\n.fi\n",
		"tool get a \\e\n",
		".SH SEE ALSO\n.BR tool (1)\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %q:\n%s", want, got)
		}
	}
}
