package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	yaml3 "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"

	"theseus/internal/filekey"
	"theseus/internal/textfile"
)

// fromFile reads the settings from a YAML or JSON file; nothing else counts
// then. Keys are flag names, with the two TLS groups and the names that etcd's
// file spells in its own way.
func fromFile(path string, readFile func(string) ([]byte, error)) (*Config, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	c := New()
	c.Warnings = append(c.Warnings, Warning{Info: true, Message: "loaded configuration file; other configuration command line flags and environment variables will be ignored if provided", Fields: []any{"path", path}})
	c.set["config-file"] = true
	if err := c.readFile(data); err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, err)
	}
	return c, nil
}

// entry is one key of the file, as each of the two YAML libraries sees it.
type entry struct {
	key     string          // in lower case, as a dotted path
	value   json.RawMessage // as etcd reads it: yes is true, and 010 is 8
	written *yaml3.Node     // for its line and its literal text; empty if it was not found
}

func (c *Config) readFile(data []byte) error {
	text, err := textfile.Decode(data)
	if err != nil {
		return err
	}
	docs, docsErr := textfile.Documents(text)
	if len(docs) > 0 {
		if err := textfile.CheckAliases(docs[0]); err != nil {
			return err
		}
	}
	asJSON, err := yaml.YAMLToJSON(text)
	if err != nil {
		return textfile.YAMLError(text, err)
	}
	top := entry{value: asJSON, written: &yaml3.Node{Line: 1}}
	if len(docs) > 0 {
		top.written = docs[0]
	}
	if len(docs) > 1 || docsErr != nil || len(docs) == 1 && string(asJSON) == "null" {
		c.warn("only the first YAML document of the configuration file is read, as in etcd; remove the '---' between the settings")
	}
	if len(docs) == 0 && docsErr == nil {
		c.warn("the configuration file has no settings; using the defaults, as etcd does")
	}
	entries, err := c.entries(top)
	if err != nil {
		return err
	}
	byName := map[string]field{filekey.ClientAllowedCN: {name: filekey.ClientAllowedCN, value: list{&c.ClientAllowedCN}}}
	for _, f := range c.fields() {
		byName[f.name] = f
	}
	// The keys that etcd ignores come first, so that a key that it reads has the last word.
	for _, ignoredOnes := range []bool{true, false} {
		for _, e := range entries {
			if _, ignored := filekey.Ignored(e.key); ignored != ignoredOnes {
				continue
			}
			if f, known := byName[filekey.Flag(e.key)]; !known {
				c.warn("unknown key in the configuration file is ignored; check its spelling", "key", e.key)
			} else if err := c.setKey(e, f); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Config) warn(message string, fields ...any) {
	c.Warnings = append(c.Warnings, Warning{Message: message, Fields: fields})
}

// entries lists the keys below parent that have a value, with sections flattened. As in etcd,
// keys match in any case.
func (c *Config) entries(parent entry) ([]entry, error) {
	var values map[string]json.RawMessage
	if json.Unmarshal(parent.value, &values) != nil {
		return nil, parent.wrong(errors.New("expected keys with values, one 'key: value' on each line"))
	}
	var all []entry
	written := valuesByKey(parent.written, 0)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		e := entry{key: strings.TrimPrefix(parent.key+"."+strings.ToLower(name), "."), value: values[name], written: &yaml3.Node{}}
		nodes := written[name]
		if len(nodes) > 0 {
			e.written = nodes[len(nodes)-1]
		}
		if len(nodes) > 1 {
			c.warn("a key is repeated in the configuration file; the last value is used, as in etcd", "key", e.key)
		}
		switch {
		case strings.Contains(name, "."): // not a way to write a section
			c.warn("unknown key in the configuration file is ignored; check its spelling", "key", e.key)
		case filekey.IsSection(e.key):
			inner, err := c.entries(e)
			if err != nil {
				return nil, err
			}
			all = append(all, inner...)
		case string(e.value) != "null":
			all = append(all, e)
		}
	}
	return all, nil
}

// valuesByKey returns the values of each key of a mapping. A key that the mapping lacks has those of
// the first merged mapping with that key.
func valuesByKey(mapping *yaml3.Node, depth int) map[string][]*yaml3.Node {
	const deepestMerge = 2
	found := map[string][]*yaml3.Node{}
	for i := 0; mapping.Kind == yaml3.MappingNode && i+1 < len(mapping.Content); i += 2 {
		name, value := mapping.Content[i].Value, mapping.Content[i+1]
		if value.Kind == yaml3.AliasNode {
			value = value.Alias
		}
		found[name] = append(found[name], value)
	}
	if depth == deepestMerge {
		return found
	}
	for _, merged := range found["<<"] {
		for name, values := range valuesByKey(merged, depth+1) {
			if found[name] == nil {
				found[name] = values
			}
		}
	}
	return found
}

// wrong adds the line and the key to an error about the entry.
func (e entry) wrong(err error) error {
	if e.key != "" {
		err = fmt.Errorf("%s: %w", e.key, err)
	}
	if e.written.Line > 0 {
		err = fmt.Errorf("line %d: %w", e.written.Line, err)
	}
	return err
}

// setKey sets one field. A file that starts etcd must start Theseus, so a bad value is only a
// warning where etcd 3.7 does not read the key. The exceptions are the keys that older
// releases read and that are dangerous to ignore.
func (c *Config) setKey(e entry, f field) error {
	text, err := e.text(f)
	if err == nil && text == "" && keepsDefault(e.key, f) {
		return nil
	}
	if err == nil {
		if err = f.value.Set(text); err != nil {
			err = fmt.Errorf("invalid value %q: %w", text, err)
		}
	}
	instead, ignored := filekey.Ignored(e.key)
	if err != nil {
		if dangerous := slices.Contains([]string{"proxy", "discovery", "discovery-proxy"}, e.key) || strings.HasSuffix(e.key, ".ca-file"); dangerous ||
			!ignored && !f.idle && f.older == "" && f.name != "v2-deprecation" {
			return e.wrong(err)
		}
		c.warn("a key in the configuration file has an invalid value and is ignored, as in etcd 3.7", "key", e.key, "error", err.Error())
		return nil
	}
	switch {
	case ignored && instead != "":
		c.warn("etcd ignores this key in a configuration file, but Theseus applies it; move it or remove it", "key", e.key, "key-that-both-read", instead)
	case ignored && !strings.HasPrefix(e.key, "raft-"):
		c.warn("etcd ignores this key in a configuration file, but Theseus applies it", "key", e.key)
	}
	if d, ok := f.value.(dur); ok && *d.p > 0 && *d.p < time.Millisecond {
		c.warn("a number in the configuration file is a duration in nanoseconds, as in etcd; 5000000000 means 5s", "key", e.key, "duration", d.String())
	}
	c.note(e.key, f)
	return nil
}

// keepsDefault reports whether an empty value means the default, as it does in etcd.
func keepsDefault(key string, f field) bool {
	_, isURLs := f.value.(urls)
	return isURLs || strings.Contains(key, ".") || slices.Contains([]string{"log-outputs", "initial-cluster-state", "auto-compaction-mode", "auto-compaction-retention"}, key)
}

// text returns the value as the flag f would be given it.
func (e entry) text(f field) (string, error) {
	var decoded any
	d := json.NewDecoder(bytes.NewReader(e.value))
	d.UseNumber()
	if err := d.Decode(&decoded); err != nil {
		return "", err
	}
	switch v := decoded.(type) {
	case string:
		if b, ok := textfile.Bool(v); ok && isSwitch(f) {
			return strconv.FormatBool(b), nil
		}
		return v, nil
	case []any:
		return joined(v, f)
	case bool, json.Number:
		switch f.value.(type) {
		case dur:
			if n, err := strconv.ParseInt(string(e.value), 10, 64); err == nil {
				return time.Duration(n).String(), nil
			}
		case text, list, release: // as written: 3.10 is not 3.1
			if e.written.Kind == yaml3.ScalarNode && f.name != "auto-compaction-retention" {
				return e.written.Value, nil
			}
		}
		return string(e.value), nil
	}
	return "", errors.New("expected a value, found keys with values")
}

func isSwitch(f field) bool {
	b, ok := f.value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// joined writes a YAML list as the comma-separated value of a flag that takes one.
func joined(items []any, f field) (string, error) {
	_, isList := f.value.(list)
	_, isURLs := f.value.(urls)
	if !isList && !isURLs && f.name != "initial-cluster" && f.name != "feature-gates" {
		return "", errors.New("expected a single value, found a list")
	}
	texts := make([]string, len(items))
	for i, item := range items {
		var ok bool
		if texts[i], ok = item.(string); !ok {
			return "", fmt.Errorf("item %d of the list is not text: put it in quotes", i+1)
		}
	}
	return strings.Join(texts, ","), nil
}
