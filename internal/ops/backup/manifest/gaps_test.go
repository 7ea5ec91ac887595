package manifest

import (
	"testing"

	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/judge/outcome"
)

func TestGaps(t *testing.T) {
	broken := &lineage.Record{Endings: lineage.Endings{{Backup: "old", Open: true}}}
	for name, c := range map[string]struct {
		m        Manifest
		accepted Accepted
		want     outcome.Outcome
	}{
		"no v2 data":          {want: outcome.Complete},
		"stale":               {m: Manifest{Stale: true}, accepted: Accepted{NoV2: true, Break: true}, want: outcome.Incomplete},
		"stale, accepted":     {m: Manifest{Stale: true}, accepted: Accepted{Stale: true}, want: outcome.Complete},
		"v2 denied":           {m: Manifest{V2Err: "denied"}, accepted: Accepted{Stale: true}, want: outcome.Incomplete},
		"v2 API unreachable":  {m: Manifest{V2Err: V2Unknown + "m1"}, want: outcome.Unknown},
		"v2 denied, accepted": {m: Manifest{V2Err: "denied"}, accepted: Accepted{NoV2: true}, want: outcome.Complete},
		"break":               {m: Manifest{Lineage: broken}, want: outcome.Incomplete},
		"break, accepted":     {m: Manifest{Lineage: broken}, accepted: Accepted{Break: true}, want: outcome.Complete},
		"closed ending":       {m: Manifest{Lineage: &lineage.Record{Endings: broken.Endings.Closed()}}, want: outcome.Complete},
	} {
		if got := outcome.Of(Gaps(&c.m, c.accepted)...); got.Outcome != c.want {
			t.Errorf("%s: got %+v, want %s", name, got, c.want)
		}
	}
}
