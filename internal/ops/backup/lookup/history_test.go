package lookup

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/api"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/replay"
)

// play reads one revision from each word, from revision 2 on. "+ab" puts two keys, "~a" puts one with a lease, and
// "-a" deletes it.
func play(t testing.TB, script string, compacted int64) *history {
	h := newHistory()
	revision := int64(1)
	for word := range strings.FieldsSeq(script) {
		revision++
		for _, key := range []byte(word[1:]) {
			kv := &mvccpb.KeyValue{Key: []byte{key}, Value: []byte(word), CreateRevision: revision}
			if word[0] == '~' {
				kv.Lease = 7
			}
			if err := h.add(revision, word[0] == '-', api.AppendKV(nil, kv), nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	h.finish(backup.Reached{Revision: revision, Compacted: compacted})
	return h
}

func permanent(e *replay.Entry) bool { return e.Lease == 0 }

func names(keys []Key) string {
	all := lists.Map(keys, func(k Key) byte { return k.Key[0] })
	slices.Sort(all)
	return string(all)
}

func TestLastDeletion(t *testing.T) {
	for name, c := range map[string]struct {
		script, selected, earlier string
		compacted                 int64
		created                   map[string]int64
	}{
		"none":                       {script: "+ab"},
		"an intended one before":     {script: "+abc -a -bc", selected: "bc", earlier: "a"},
		"a second run":               {script: "+abc -a -bc +bc", selected: "bc", earlier: "a"},
		"a loop":                     {script: "+abcd -a + -b -c -d", selected: "bcd", earlier: "a"},
		"a lease ends later":         {script: "+ab ~lm -abl -m", selected: "abl"},
		"earlier ones with leases":   {script: "+abc ~klm -k -alm -bc", selected: "bc", earlier: "alm"},
		"being compacted":            {script: "+ab -ab", compacted: 3},
		"inside the snapshot":        {script: "+abc -a", created: map[string]int64{"b": 2, "c": 2}, selected: "a"},
		"after the snapshot":         {script: "+abc -a", created: map[string]int64{}, selected: "bc", earlier: "a"},
		"restored from the snapshot": {script: "+ab -a", created: map[string]int64{"b": 9}, selected: "b", earlier: "a"},
	} {
		found := play(t, c.script, c.compacted).lastDeletion(c.created, permanent)
		if names(found.Selected()) != c.selected || names(found.Earlier()) != c.earlier {
			t.Errorf("%s: selected %q, and left out %q", name, names(found.Selected()), names(found.Earlier()))
		}
	}
}

func TestEarlierDeletionsWithoutTimes(t *testing.T) {
	for name, c := range map[string]struct {
		script  string
		dirs    map[byte]string // below /app/
		related bool
	}{
		"routine ones before a range": {script: "+abcde -a + -b -cde"},
		"a smaller range before":      {script: "+abcde -ab -cde", dirs: map[byte]string{'a': "old/", 'b': "old/"}},
		"leases that ended":           {script: "+abc ~klm -a -klm -bc"},
		"a loop between writes":       {script: "+abc -a + -b + -c", related: true},
		"a loop with a pause":         {script: "+abcd -a + -b -c -d", related: true},
		"batches":                     {script: "+abcde -abc -de", related: true},
		"a second accident":           {script: "+ab -ab +ac -ac", related: true},
		"one directory after another": {script: "+abc -a -bc", dirs: map[byte]string{'b': "y/", 'c': "y/"}, related: true},
	} {
		found := play(t, c.script, 0).lastDeletion(nil, permanent)
		for _, k := range found.Keys {
			k.Key = append([]byte("/app/"+c.dirs[k.Key[0]]), k.Key...)
		}
		if got := new(Finder).Recent(t.Context(), &found); got != c.related || len(found.Earlier()) == 0 {
			t.Errorf("%s: %d earlier keys; related: %t", name, len(found.Earlier()), got)
		}
	}
}

func TestLeasedKeysLostAfterASnapshotAreNotPassedOverSilently(t *testing.T) {
	found := play(t, "+a -a ~lm", 0).lastDeletion(map[string]int64{}, permanent)
	if later, routine := found.PassedOver(); routine || names(later.Selected()) != "lm" {
		t.Errorf("passed over %q; routine: %t", names(later.Selected()), routine)
	}
}

func TestFirstDeletionSince(t *testing.T) {
	for name, c := range map[string]struct {
		script      string
		created     map[string]int64
		since, want int64 // want is the revision of the value
	}{
		"an intended one before":       {"+a -a +a -a +a -a", nil, 5, 4},
		"many later ones":              {strings.Repeat("+a -a ", 3*maxOthers), nil, 3, 2},
		"again after the snapshot":     {"+a -a +a", map[string]int64{}, 3, 2},
		"a placeholder with its lease": {"+a -a ~a", map[string]int64{}, 3, 2},
	} {
		found := play(t, c.script, 0).lastDeletion(c.created, permanent)
		found.SelectFirstSince(c.since)
		if got := found.Selected(); len(got) != 1 || got[0].Revision != c.want || len(found.DeletedAgain()) != 1 {
			t.Errorf("%s: selected %+v", name, got)
		}
	}
}

func TestSavedKeysOfRelease070(t *testing.T) {
	found, err := Shelf{}.Load(t.Context(), "testdata/saved-0.7.0.json.gz")
	if err != nil || len(found.Selected()) != 3 || len(found.Earlier()) != 1 {
		t.Errorf("got %+v, %v", found, err)
	}
}

func FuzzSavedKeys(f *testing.F) {
	want := play(f, "+abc -a -bc", 0).lastDeletion(nil, permanent)
	var file bytes.Buffer
	if err := want.encode(&file); err != nil {
		f.Fatal(err)
	}
	whole := file.Bytes()
	got, err := decode(bytes.NewReader(whole), 1<<20)
	if diff := cmp.Diff(want.Selected(), got.Selected()); err != nil || diff != "" {
		f.Fatal(err, diff)
	}
	for n := range whole {
		if _, err := decode(bytes.NewReader(whole[:n]), 1<<20); err == nil {
			f.Fatalf("accepted %d of %d bytes", n, len(whole))
		}
	}
	f.Add(whole)
	f.Fuzz(func(t *testing.T, data []byte) {
		found, _ := decode(bytes.NewReader(data), 1<<20)
		if slices.ContainsFunc(found.Keys, func(k Key) bool { return len(k.Key) == 0 }) {
			t.Error("a key is empty")
		}
	})
}
