package space

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestGroups(t *testing.T) {
	for _, root := range []string{"/registry/", "/kubernetes.io/", "/k8s/", "/clusters/a/", "/a.b/registry/", "/registry/a/", "/"} {
		for _, c := range []struct{ resource, namespace string }{
			{"pods/", "shop"}, {"services/specs/", "shop"}, {"ingress/", "pods"}, {"minions/", ""}, {"namespaces/", ""},
			{"example.com/widgets/", "shop"}, {"example.com/sheep/", "shop"}, {"example.com/services/", ""},
			{"apiextensions.k8s.io/customresourcedefinitions/", ""},
		} {
			key := root + c.resource + strings.TrimPrefix(c.namespace+"/a.name", "/")
			if g := groupOf(key, true); g.prefix != root+c.resource || g.namespace != cmp.Or(c.namespace, ClusterScoped) {
				t.Errorf("%s counts under %+v", key, g)
			}
		}
	}
	for key, want := range map[string]group{
		"/registry/pods/minions/a": {"/registry/pods/", "minions", "/registry/pods/minions/"},
		"/shop/carts/ann/1":        {prefix: "/shop/carts/"},
		"/registry/health":         {prefix: "/registry/"},
		"user:7":                   {prefix: "user:"},
	} {
		if got := groupOf(key, false); got != want {
			t.Errorf("%s counts under %+v", key, got)
		}
	}
}

// TestTally compares the tally with plain sums, for many prefixes that interleave.
func TestTally(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	keys := map[string]Usage{}
	for range 20_000 {
		name := fmt.Sprintf("/%d/%d%s", random.IntN(200), random.IntN(30), []string{"", "/a", "/b"}[random.IntN(3)])
		keys[name] = Usage{1, random.Int64N(1e6), random.Int64N(1e9), random.Int64N(1e6)}
	}
	var tally Tally
	sums := map[string]Usage{}
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		tally.Add(Key{Name: name, Usage: keys[name]})
		prefix := groupOf(name, false).prefix
		sums[prefix] = sums[prefix].plus(keys[name], 1)
		if len(tally.prefixes.open) > 2 {
			t.Fatalf("at %s, the tally remembers %v", name, tally.prefixes.open)
		}
	}
	sorted := func(all map[string]Usage, figure func(Usage) int64) (rows []Row) {
		for name, u := range all {
			rows = append(rows, Row{name, u})
		}
		slices.SortFunc(rows, func(a, b Row) int { return cmp.Compare(figure(b.Usage), figure(a.Usage)) })
		return rows
	}
	r := tally.Report(File{})
	for _, c := range []struct{ got, want []Row }{
		{r.Prefixes, Fold(sorted(sums, Usage.Bytes), MaxRows)},
		{r.LargestKeys, sorted(keys, Usage.Bytes)[:MaxRows]},
		{r.MostChanged, sorted(keys, func(u Usage) int64 { return u.OldRevisions })[:MaxRows]},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("got  %v\nwant %v", c.got, c.want)
		}
	}
}

func FuzzGroup(f *testing.F) {
	for _, key := range []string{"", "/", "//", "/registry///", "a/\xff/\x1b/c", strings.Repeat("a/", 900)} {
		f.Add(key, true)
	}
	f.Fuzz(func(t *testing.T, key string, object bool) {
		if g := groupOf(key, object); !strings.HasPrefix(key, g.prefix) || !strings.HasPrefix(key, g.inNamespace) {
			t.Errorf("%q counts under %+v", key, g)
		}
		if name := readable(key); strings.Contains(name, "\x1b") || len(name) > 5*maxNameBytes {
			t.Errorf("%q is shown as %q", key, name)
		}
	})
}

func TestBinaryNumbersCountUnderTheirPrefix(t *testing.T) {
	for start, want := range map[string]string{"jfs\xfdA": "jfs", "inode": "inode", "/app/": "/app/", "\x01": `"\x01"`} {
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			keys := []string{"/other/a/b", "z:1"}
			for i := range uint64(20_000) {
				keys = append(keys, string(order.AppendUint64([]byte(start), i)))
			}
			slices.Sort(keys)
			var tally Tally
			for _, key := range keys {
				tally.Add(Key{Name: key, Usage: Usage{Keys: 1, LiveBytes: 1}})
			}
			if rows := tally.Report(File{}).Prefixes; rows[0].Name != want || rows[0].Keys != 20_000 {
				t.Errorf("%q, %v: %v", start, order, rows)
			}
		}
	}
}
