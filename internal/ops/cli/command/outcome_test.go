package command

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestJSONNamesTheOutcome(t *testing.T) {
	refusal := Exit{Code: CodeBlocked, Text: "unsafe"}
	for name, tc := range map[string]struct {
		format, prints string
		err            error
		want           string
		code           int
	}{
		"refusal":      {"json", "", refusal, `{"outcome":"refused","gaps":[{"outcome":"refused","why":"unsafe"}]}` + "\n", 3},
		"failure":      {"json", "", errors.New("no disk"), `{"outcome":"failed","gaps":[{"outcome":"failed","why":"no disk"}]}` + "\n", 1},
		"usage":        {"json", "", Usagef("no such member"), "", 2},
		"its own JSON": {"json", "{}", refusal, "{}", 3},
		"text":         {"text", "", refusal, "", 3},
	} {
		cmd := &cobra.Command{Use: "try", RunE: func(cmd *cobra.Command, _ []string) error {
			fmt.Fprint(cmd.OutOrStdout(), tc.prints)
			return tc.err
		}}
		Output(cmd, new(string), "text", "json")
		var out strings.Builder
		if code := Main(cmd, []string{"-o", tc.format}, &out, io.Discard); code != tc.code || out.String() != tc.want {
			t.Errorf("%s: code %d and %q, want %d and %q", name, code, &out, tc.code, tc.want)
		}
	}
}
