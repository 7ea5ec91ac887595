package kubeobject

import (
	"fmt"
	"io"
	"strings"

	"theseus/internal/cli/keytext"
)

// CommandLimitBytes is the limit of [Decode] for a command on the operator's machine.
const CommandLimitBytes = 32 << 20

// Print writes a value to stdout as one document of a YAML stream. It names unknown fields on stderr too,
// because nobody reads the comments of a stream that goes to kubectl.
func Print(stdout, stderr io.Writer, key, value []byte) error {
	object, err := Decode(value, CommandLimitBytes)
	if err != nil {
		return fmt.Errorf("%s is %w", keytext.Key(key), err)
	}
	if len(object.Unknown) > 0 {
		fmt.Fprintf(stderr, "Warning: %s has fields that this release does not know, and leaves out: %s\n",
			keytext.Key(key), strings.Join(object.Unknown, ", "))
	}
	_, err = fmt.Fprintf(stdout, "---\n# %s\n%s", keytext.Key(key), object.YAML)
	return err
}
