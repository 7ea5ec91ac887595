package chart

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// fields maps paths such as "Service/theseus.spec.ports[client].port" to JSON values.
type fields map[string]string

// parse returns the fields of all objects and hooks. Like Kustomize, through which Flux passes them
// together, it refuses two of one kind and name.
func parse(t *testing.T, manifest string) fields {
	t.Helper()
	all := fields{}
	for text := range strings.SplitSeq(manifest, "\n---\n") {
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		object, err := yaml.YAMLToJSONStrict([]byte(text))
		must(t, err)
		must(t, json.Unmarshal(object, &head))
		id := head.Kind + "/" + head.Metadata.Name
		if all[id+".kind"] != "" {
			t.Errorf("%s is defined twice", id)
		}
		all.add(id, object)
	}
	return all
}

func (f fields) add(path string, value json.RawMessage) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	switch {
	case json.Unmarshal(value, &object) == nil:
		for key, field := range object {
			f.add(path+"."+key, field)
		}
	case json.Unmarshal(value, &list) == nil:
		for i, item := range list {
			named := struct{ Name string }{fmt.Sprint(i)}
			_ = json.Unmarshal(item, &named) // an item without a name keeps its index
			f.add(path+"["+named.Name+"]", item)
		}
	default:
		f[path] = string(value)
	}
}

// text returns a field without its quotes, or "" if it is absent.
func (f fields) text(path string) string { return strings.Trim(f[path], `"`) }

func (f fields) want(t *testing.T, path, text string) {
	t.Helper()
	if got := f.text(path); got != text {
		t.Errorf("%s is %q, want %q", path, got, text)
	}
}
