package upgrade

import (
	"errors"
	"flag"
	"io"
	"regexp"
	"testing"

	"theseus/internal/runcli"
)

// TestFlagsOnPages: the page of a verb describes each flag that it takes.
func TestFlagsOnPages(t *testing.T) {
	for name, x := range tool.Commands {
		v := &runcli.Call{Name: name, Stdout: io.Discard, Stderr: io.Discard, Flags: flag.NewFlagSet(name, flag.ContinueOnError)}
		v.Flags.SetOutput(io.Discard)
		if err := x.Run(v, []string{"--help"}); !errors.Is(err, flag.ErrHelp) {
			t.Errorf("%s --help: %v", name, err)
		}
		v.Flags.VisitAll(func(f *flag.Flag) {
			if !regexp.MustCompile(`(?m)^  --?` + regexp.QuoteMeta(f.Name) + `\b`).MatchString(x.Usage) {
				t.Errorf("the page of %s is silent about --%s", name, f.Name)
			}
		})
	}
}
