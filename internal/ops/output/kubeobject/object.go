// Package kubeobject decodes what a Kubernetes API server stores to the YAML that kubectl prints.
//
// It does not link the Kubernetes libraries, which would slow the start of every command. Field names come from
// schema.txt, which `make long AREA=kubernetes-storage` derives from k8s.io/api and compares with that module's own encoders.
// Like kubectl, it leaves out managedFields.
package kubeobject

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"theseus/internal/ops/output/human"
)

// The reasons why a value is not decoded.
var (
	ErrNotObject   = errors.New("not a Kubernetes object")
	ErrEncrypted   = errors.New("encrypted by the API server")
	ErrCBOR        = errors.New("stored as CBOR, which this release cannot decode")
	ErrDamaged     = errors.New("a damaged Kubernetes object")
	ErrUnknownKind = errors.New("of a kind whose fields this release does not know")
	ErrTooLarge    = errors.New("too large or too deeply nested to decode")
)

const (
	protobufPrefix  = "k8s\x00"
	encryptedPrefix = "k8s:enc:"
	cborPrefix      = "\xd9\xd9\xf7"
)

// members are those of a JSON object.
type members map[string]json.RawMessage

// head is the part of an object that names it.
type head struct {
	APIVersion, Kind string
	Metadata         struct{ Namespace, Name string }
}

// Title returns an object's version, kind and name, or "" if value is no object.
func Title(value []byte) string {
	var h head
	if IsProtobuf(value) {
		h, _ = unwrap(value)
	} else if json.Unmarshal(value, &h) != nil {
		return ""
	}
	if h.APIVersion == "" || h.Kind == "" {
		return ""
	}
	name := h.Metadata.Name
	if h.Metadata.Namespace != "" {
		name = h.Metadata.Namespace + "/" + name
	}
	return strings.ToValidUTF8(strings.TrimSpace(h.APIVersion+" "+h.Kind+" "+name), "\ufffd")
}

// IsProtobuf reports whether value begins as the protobuf form of an object does.
func IsProtobuf(value []byte) bool { return bytes.HasPrefix(value, []byte(protobufPrefix)) }

// Object is a decoded value.
type Object struct {
	// YAML begins with a comment for each entry of Unknown. Control characters are escaped.
	YAML string
	// Unknown names the fields that the schema lacks, and that the YAML therefore leaves out.
	Unknown []string
}

// Decode decodes a stored value. It returns [ErrTooLarge] before it expands one to much more than limitBytes.
func Decode(value []byte, limitBytes int) (Object, error) {
	return decode(value, limitBytes, func(*decoder, members) {})
}

func decode(value []byte, limitBytes int, change func(*decoder, members)) (Object, error) {
	d := decoder{leftBytes: limitBytes, messages: map[typeName][]field{}}
	object, err := d.toJSON(value)
	if err != nil {
		return Object{}, err
	}
	change(&d, object)
	text := encode(&d, object)
	if d.err != nil {
		return Object{}, d.err
	}
	if human.YAMLBytes(text) > int64(limitBytes) {
		return Object{}, ErrTooLarge
	}
	body, err := yaml.JSONToYAML(escapeControls(text))
	if err != nil {
		return Object{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	var out strings.Builder
	for _, name := range d.unknown {
		out.WriteString("# unknown, and left out: " + name + "\n")
	}
	out.Write(body)
	return Object{YAML: out.String(), Unknown: d.unknown}, nil
}

func (d *decoder) toJSON(value []byte) (members, error) {
	switch {
	case bytes.HasPrefix(value, []byte(encryptedPrefix)):
		return nil, encrypted(value[len(encryptedPrefix):])
	case bytes.HasPrefix(value, []byte(cborPrefix)):
		return nil, ErrCBOR
	case IsProtobuf(value):
		return d.object(value)
	case Title(value) == "":
		return nil, ErrNotObject
	}
	var object members
	if err := json.Unmarshal(value, &object); err != nil {
		return nil, ErrNotObject
	}
	d.edit(object, func(metadata members) { metadata.remove(managedFields) }, "metadata")
	d.upgradeDefinition(object)
	return object, d.err
}

// encrypted describes a value of the form PROVIDER:VERSION:KEY:DATA.
func encrypted(value []byte) error {
	parts := bytes.SplitN(value, []byte(":"), 4)
	if len(parts) < 4 {
		return ErrEncrypted
	}
	return fmt.Errorf("%w (provider %.40q, key %.80q)", ErrEncrypted, parts[0], parts[2])
}

// escapeControls escapes the characters that JSON permits in a string and a YAML parser does not.
func escapeControls(text []byte) []byte {
	var out bytes.Buffer
	for _, r := range string(text) {
		control := r >= 0x7f && r <= 0x9f
		if control || r == 0xfffe || r == 0xffff {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.Bytes()
}
