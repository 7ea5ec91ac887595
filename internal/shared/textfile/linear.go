package textfile

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// This file keeps the cost of decoding a YAML tree in proportion to the size of its file.

// maxRepeatedBytes bounds what the aliases of one document may add to it.
const maxRepeatedBytes = 16 << 20

// CheckAliases refuses a document that its aliases would make much larger than its file.
func CheckAliases(doc *yaml.Node) error {
	var c aliasCounter
	if c.size(doc); c.overAt > 0 {
		return fmt.Errorf("line %d: aliases repeat more than %d MiB of text: use fewer of them", c.overAt, maxRepeatedBytes>>20)
	}
	return nil
}

type aliasCounter struct {
	anchored map[*yaml.Node]int // the expanded size of each anchored node that has ended
	repeated int
	overAt   int // the line at which repeated passed the limit
}

// size returns the bytes of a node with its aliases expanded. It visits each node once, because an
// anchor comes before its aliases.
func (c *aliasCounter) size(n *yaml.Node) int {
	if c.overAt > 0 {
		return 0
	}
	if n.Kind == yaml.AliasNode {
		if c.repeated += c.anchored[n.Alias]; c.repeated > maxRepeatedBytes {
			c.overAt = n.Line
		}
		return c.anchored[n.Alias]
	}
	size := len(n.Value) + 2 // with its separators
	for _, child := range n.Content {
		size += c.size(child)
	}
	if n.Anchor != "" {
		if c.anchored == nil {
			c.anchored = map[*yaml.Node]int{}
		}
		c.anchored[n] = size
	}
	return size
}

// KnownFields is [yaml.Node.Decode] for a type made of structs, slices and scalars. It first drops
// the keys that the type does not have, because the library compares all keys of a mapping in pairs.
func KnownFields[T any](doc *yaml.Node, into *T) error {
	if err := CheckAliases(doc); err != nil {
		return err
	}
	return pruner{}.prune(doc, reflect.TypeFor[T]()).Decode(into)
}

// pruner holds the pruned copy of each node that has been visited, for aliases to share.
type pruner map[typedNode]*yaml.Node

type typedNode struct {
	node *yaml.Node
	as   reflect.Type
}

// prune returns a copy of n with only what a value of type t takes from it.
func (p pruner) prune(n *yaml.Node, t reflect.Type) *yaml.Node {
	if n.Kind == yaml.ScalarNode {
		return n
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if done := p[typedNode{n, t}]; done != nil {
		return done
	}
	out := new(*n)
	p[typedNode{n, t}], out.Content = out, nil
	switch {
	case n.Kind == yaml.AliasNode:
		out.Alias = p.prune(n.Alias, t)
	case n.Kind != yaml.MappingNode:
		if n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		for _, item := range n.Content {
			out.Content = append(out.Content, p.prune(item, t))
		}
	case t.Kind() == reflect.Struct:
		out.Content = p.prunePairs(n, t)
	}
	return out
}

// prunePairs keeps a repeated key twice, which is enough for the library to report it.
func (p pruner) prunePairs(n *yaml.Node, t reflect.Type) (kept []*yaml.Node) {
	types, seen := map[string]reflect.Type{"<<": t}, map[string]int{}
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("yaml"), ",")
		types[cmp.Or(name, strings.ToLower(t.Field(i).Name))] = t.Field(i).Type
	}
	for pair := range slices.Chunk(n.Content, 2) {
		key := pair[0].Value
		if pair[0].Kind == yaml.AliasNode {
			key = pair[0].Alias.Value
		}
		if field, known := types[key]; known && seen[key] < 2 {
			seen[key]++
			kept = append(kept, pair[0], p.prune(pair[1], field))
		}
	}
	return kept
}
