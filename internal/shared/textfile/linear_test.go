package textfile

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCheckAliases(t *testing.T) {
	doubling := "a0: &a0 x\n"
	for i := range 100 {
		doubling += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	long := "a: &a " + strings.Repeat("x", 1<<20) + "\n"
	for text, refused := range map[string]bool{
		doubling: true, long + "b: [" + strings.Repeat("*a, ", 100) + "]": true, long + "b: [*a, *a]": false, "&a [*a]": false,
	} {
		docs, err := Documents([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if err := CheckAliases(docs[0]); (err != nil) != refused {
			t.Errorf("%.40q: %v", text, err)
		}
	}
}

type knownFields struct {
	Kind  string
	Items []struct {
		User *int64 `yaml:"runAs"`
		Args []string
	}
}

func TestKnownFieldsDropsOtherKeys(t *testing.T) {
	many := strings.Repeat("x: 1, ", 1000)
	docs, err := Documents([]byte("{" + many + "kind: a, kind: b, kind: c, items: [{" + many + "}]}"))
	if err != nil {
		t.Fatal(err)
	}
	top := pruner{}.prune(docs[0], reflect.TypeFor[knownFields]())
	if len(top.Content) != 6 || len(top.Content[5].Content[0].Content) != 0 {
		t.Errorf("%d nodes are left for the library to compare", len(top.Content))
	}
	if err := KnownFields(docs[0], new(knownFields)); err == nil {
		t.Error("a repeated key was accepted")
	}
}

// FuzzKnownFields compares with the library.
func FuzzKnownFields(f *testing.F) {
	f.Add("base: &b {runAs: 7, other: 1}\nkind: 1.30\nitems: [{<<: *b, args: [a, 01]}, *b, {<<: [*b]}]")
	f.Add("&a {items: [*a], <<: *a}")
	f.Fuzz(func(t *testing.T, text string) {
		docs, _ := Documents([]byte(text))
		if len(docs) == 0 || CheckAliases(docs[0]) != nil || strings.Contains(text, "!") { // a tag can encode a key
			return
		}
		var got, want knownFields
		if err := KnownFields(docs[0], &got); docs[0].Decode(&want) == nil && (err != nil || !cmp.Equal(got, want)) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	})
}
