package kubeobject

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"theseus/internal/ops/cli/keytext"
)

// CommandLimitBytes is the limit of [Decode] for a command on the operator's machine.
const CommandLimitBytes = 32 << 20

// Printer writes objects for a command.
type Printer struct {
	Stdout, Stderr io.Writer
	// Manifest selects the form from which kubectl apply creates the object anew, instead of what kubectl get prints.
	Manifest bool
}

// Print writes a value to stdout as one document of a YAML stream. It names unknown fields on stderr too,
// because nobody reads the comments of a stream that goes to kubectl.
func (p Printer) Print(key, value []byte, modRevision int64) error {
	owned := false
	object, err := decode(value, CommandLimitBytes, func(d *decoder, object members) {
		if p.Manifest {
			owned = d.strip(object, IsProtobuf(value))
			return
		}
		d.addDefaults(object)
		version := encode(d, strconv.FormatInt(modRevision, 10))
		d.edit(object, func(metadata members) { metadata["resourceVersion"] = version }, "metadata")
	})
	if err != nil {
		return fmt.Errorf("%s is %w", keytext.Key(key), err)
	}
	if len(object.Unknown) > 0 {
		fmt.Fprintf(p.Stderr, "Warning: %s has fields that this release does not know, and leaves out: %s\n",
			keytext.Key(key), strings.Join(object.Unknown, ", "))
	}
	if owned {
		fmt.Fprintf(p.Stderr, "Warning: the ownerReferences of %s are left out, because Kubernetes deletes an object "+
			"whose owners are gone\n", keytext.Key(key))
	}
	_, err = fmt.Fprintf(p.Stdout, "---\n# %s\n%s", keytext.Key(key), object.YAML)
	return err
}
