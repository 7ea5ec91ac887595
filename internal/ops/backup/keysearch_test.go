package backup_test

import (
	"fmt"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/lookup"
	"theseus/internal/ops/backup/replay"
)

func TestSearchReadsTheLastStateBeforeAWipe(t *testing.T) {
	for _, writesAfterWipes := range [][]int{{2}, {20}, {20, 3}} {
		onSite(t, func(s *site) {
			ctx := s.t.Context()
			s.putKeys("a", 3)
			s.run(backup.Care{})
			_, err := s.client.Put(ctx, "a0", "newer")
			s.must(err)
			_, err = s.client.Delete(ctx, "a1")
			s.must(err)
			s.putKeys("a-late", 1)
			for _, n := range writesAfterWipes {
				s.wipeMember()
				s.run(backup.Care{})
				s.putKeys("n", n)
			}
			open := func(key string, exact bool) *lookup.Finder {
				f, err := lookup.Open(ctx, lookup.Options{Archive: s.url, Keys: replay.Keys{Prefix: []byte(key), Exact: exact}})
				s.must(err)
				return f
			}
			for key, want := range map[string]string{"a0": "newer", "a1": "v", "a-late0": "v"} {
				found, err := open(key, true).LastValue(ctx, true)
				s.must(err)
				s.expect(string(found.Keys[0].Value) == want, key+" has its last value")
			}
			f := open("a", false)
			found, err := f.Deleted(ctx, 0)
			s.must(err)
			s.expect(len(found.Selected()) == 3 && found.At.Revision == 7, fmt.Sprint("the last state is selected: ", found))
			s.expect(f.After(&found).Source == "", "it is compared with the archive's latest state")
		})
	}
}
