package textfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Documents returns the top node of each YAML document that is not empty. After an error it
// also returns the documents before it.
func Documents(text []byte) ([]*yaml.Node, error) {
	var all []*yaml.Node
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			return all, YAMLError(text, err)
		case len(doc.Content) > 0 && doc.Content[0].ShortTag() != "!!null":
			all = append(all, doc.Content[0])
		}
	}
}

// YAMLError rewords a YAML parser's error about text, and names a likely cause.
func YAMLError(text []byte, err error) error {
	var mismatch *yaml.TypeError
	if errors.As(err, &mismatch) && len(mismatch.Errors) > 0 {
		if line, _, ok := strings.Cut(mismatch.Errors[0], ": cannot unmarshal"); ok {
			return errors.New(line + ": the value is of the wrong kind for its key")
		}
	}
	message := strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "yaml: ")
	if strings.Contains(message, "map key") { // followed by a dump of Go values
		message = "a key is not plain text; a {{ template }} may have been left unfilled"
	}
	return errors.New("not valid YAML: " + message + likelyCause(text))
}

// likelyCause names the first of the mistakes that an editor or a web page makes hard to see.
func likelyCause(text []byte) string {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		content := bytes.TrimLeft(line, " \t")
		switch {
		case len(bytes.TrimSpace(content)) == 0 || content[0] == '#':
		case bytes.ContainsRune(line[:len(line)-len(content)], '\t'):
			return fmt.Sprintf("; line %d is indented with a tab: use spaces", number)
		case bytes.ContainsRune(line, '\u00a0'):
			return fmt.Sprintf("; line %d has a no-break space: use plain spaces", number)
		case bytes.HasPrefix(line, []byte("```")):
			return fmt.Sprintf("; line %d is a Markdown fence: remove it", number)
		}
	}
	return ""
}

// YAML decodes one YAML or JSON document into a struct with json tags. A string gets the text
// as written, so 1.30 and 01 keep their zeros. Keys match in any case. An unknown key, a repeated
// key and a second document are errors, each with its line.
func YAML[T any](text []byte, into *T) error {
	docs, err := Documents(text)
	switch {
	case err != nil:
		return err
	case len(docs) == 0:
		return errors.New("the file is empty")
	case len(docs) > 1:
		return fmt.Errorf("line %d: a second YAML document starts here: remove the '---' before it, or use one file for each", docs[1].Line)
	}
	d := decoder{budget: maxValues}
	return cmp.Or(d.value(docs[0], reflect.ValueOf(into).Elem(), ""), CheckAliases(docs[0]))
}

// maxValues bounds the values of a document after its aliases are expanded.
const maxValues = 100_000

type decoder struct{ budget int }

// resolve follows an alias, and counts the node against the budget.
func (d *decoder) resolve(n *yaml.Node) (*yaml.Node, error) {
	if d.budget--; d.budget < 0 {
		return nil, fmt.Errorf("line %d: the document has more than %d values, counting those that aliases repeat", n.Line, maxValues)
	}
	if n.Kind == yaml.AliasNode {
		return n.Alias, nil
	}
	return n, nil
}

// value stores n in to. path names the place for errors, as in members[0].host.
func (d *decoder) value(n *yaml.Node, to reflect.Value, path string) error {
	n, err := d.resolve(n)
	if err != nil || n.ShortTag() == "!!null" {
		return err
	}
	switch kind := to.Kind(); {
	case kind == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		return d.value(n, to.Elem(), path)
	case kind == reflect.Struct && n.Kind == yaml.MappingNode:
		return d.mapping(n, to, path, map[int]bool{})
	case kind == reflect.Slice && n.Kind == yaml.SequenceNode:
		to.Set(reflect.MakeSlice(to.Type(), len(n.Content), len(n.Content)))
		for i, item := range n.Content {
			if err := d.value(item, to.Index(i), fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return err
			}
		}
		return nil
	case n.Kind == yaml.ScalarNode && setScalar(to, n.Value):
		return nil
	}
	return mismatch(n, path, expected(to.Type()))
}

func mismatch(n *yaml.Node, path, want string) error {
	found := fmt.Sprintf("%.40q", n.Value)
	switch n.Kind {
	case yaml.SequenceNode:
		found = "a list"
	case yaml.MappingNode:
		found = "keys with values"
	}
	return fmt.Errorf("line %d: %s: expected %s, found %s", n.Line, cmp.Or(path, "top level"), want, found)
}

func setScalar(to reflect.Value, text string) bool {
	switch {
	case to.Kind() == reflect.String:
		to.SetString(text)
		return true
	case to.Kind() == reflect.Bool:
		b, ok := Bool(text)
		to.SetBool(b)
		return ok
	case to.CanUint():
		n, err := strconv.ParseUint(text, 10, to.Type().Bits())
		to.SetUint(n)
		return err == nil
	case to.CanInt():
		n, err := strconv.ParseInt(text, 10, to.Type().Bits())
		to.SetInt(n)
		return err == nil
	}
	return false
}

// Bool reads the booleans of YAML 1.1, which include yes, no, on and off.
func Bool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}

// mapping stores the keys of n in the fields of to, except those that are done already. So a
// mapping's own keys take precedence over those that it merges with "<<".
func (d *decoder) mapping(n *yaml.Node, to reflect.Value, path string, done map[int]bool) error {
	keys, lines := keysOf(to.Type()), map[int]int{}
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], pair[1]
		if key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode {
			merged = append(merged, value.Content...)
			continue
		} else if key.ShortTag() == "!!merge" {
			merged = append(merged, value)
			continue
		}
		field := slices.IndexFunc(keys, func(k string) bool { return k != "" && strings.EqualFold(k, key.Value) })
		if field < 0 {
			return fmt.Errorf("line %d: %s: unknown field %.40q: use %s", key.Line, cmp.Or(path, "top level"), key.Value,
				strings.Join(slices.DeleteFunc(keys, func(k string) bool { return k == "" }), ", "))
		}
		inner := strings.TrimPrefix(path+"."+keys[field], ".")
		if first, again := lines[field]; again {
			return fmt.Errorf("line %d: %s is already set on line %d: keep one of them", key.Line, inner, first)
		}
		lines[field] = key.Line
		if !done[field] {
			done[field] = true
			if err := d.value(value, to.Field(field), inner); err != nil {
				return err
			}
		}
	}
	for _, from := range merged {
		from, err := d.resolve(from)
		if err != nil {
			return err
		}
		if from.Kind != yaml.MappingNode {
			return mismatch(from, path+".<<", "keys with values")
		}
		if err := d.mapping(from, to, path, done); err != nil {
			return err
		}
	}
	return nil
}

// keysOf returns the key of each field of a struct, or "" for a field that has none.
func keysOf(t reflect.Type) []string {
	keys := make([]string, t.NumField())
	for i := range keys {
		if name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ","); name != "-" {
			keys[i] = name
		}
	}
	return keys
}
