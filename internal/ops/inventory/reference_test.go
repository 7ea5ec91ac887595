package inventory

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"theseus/test/harness/generated"
)

// TestReferenceInventory requires a table row in docs/reference/inventory.md for every key.
func TestReferenceInventory(t *testing.T) {
	page, err := os.ReadFile(generated.Path(t, "inventory.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range inventoryKeys(reflect.TypeFor[Inventory](), "") {
		key = strings.TrimPrefix(key, "members[].")
		key = strings.Replace(key, "hops[].", "target.", 1) // a hop has the keys of the target
		if !strings.Contains(string(page), "\n| `"+key+"` |") {
			t.Errorf("docs/reference/inventory.md has no row for %s", key)
		}
	}
}

// inventoryKeys returns the dotted paths of the values below a struct type.
func inventoryKeys(typ reflect.Type, prefix string) []string {
	var keys []string
	for f := range typ.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		switch {
		case !f.IsExported() || name == "-":
		case f.Type.Kind() == reflect.Struct:
			keys = append(keys, inventoryKeys(f.Type, prefix+name+".")...)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			keys = append(keys, inventoryKeys(f.Type.Elem(), prefix+name+"[].")...)
		default:
			keys = append(keys, prefix+name)
		}
	}
	return keys
}
