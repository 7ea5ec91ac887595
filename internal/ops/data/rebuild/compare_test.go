package rebuild_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/backend"
)

func TestAChangedValueIsOutvoted(t *testing.T) {
	h := newHistory("3.5.0")
	h.put("first")
	h.put("victim")
	var all []rebuild.Replayed
	for id := range uint64(3) { // each log is longer than the one before
		log, db, err := rebuild.Replay(t.Context(), h.write(t, 6, 6), rebuild.ReplayOptions{})
		check(err)
		log.MemberID = id + 1
		all = append(all, rebuild.Replayed{Name: fmt.Sprint("m", id+1), Log: log, DB: db})
		h.put("first")
	}
	choose := func() replica.Choice {
		check(rebuild.Compare(t.Context(), all))
		return replica.Choose(lists.Map(all, rebuild.Replayed.Copy))
	}
	if c := choose(); c.Source != "m3" || !c.Complete || len(c.Outvoted) > 0 {
		t.Errorf("of intact copies, the choice is %+v", c)
	}
	check(all[2].DB.Edit(func(b *backend.Backend) error {
		var at, changed []byte
		check(b.Scan(mvcc.Bucket, nil, nil, func(key, record []byte) bool {
			at, changed = bytes.Clone(key), bytes.Replace(record, []byte("value"), []byte("VALUE"), 1)
			return !bytes.Contains(record, []byte("victim"))
		}))
		b.Begin()
		defer b.End()
		b.Put(mvcc.Bucket, at, changed)
		return nil
	}))
	if c := choose(); c.Source != "m2" || !c.Complete || !strings.HasSuffix(c.Outvoted["m3"], "1 key at revision 3 (victim)") {
		t.Errorf("with a changed value on m3, the choice is %+v", c)
	}
}
