package pages

import (
	"bytes"
	"slices"
	"testing"
)

func TestOnlyAlignedZerosAreALostSector(t *testing.T) {
	text, zeros := func(n int) []byte { return bytes.Repeat([]byte("x"), n) }, func(n int) []byte { return make([]byte, n) }
	for name, c := range map[string]struct {
		value []byte // it begins 100 bytes before a sector
		want  bool
	}{
		"a lost sector":               {slices.Concat(text(100), zeros(512), text(50)), true},
		"between the value's zeros":   {slices.Concat(text(98), zeros(517), text(50)), true},
		"after many of them":          {slices.Concat(text(40), zeros(572), text(50)), true},
		"up to the value's end":       {slices.Concat(text(100), zeros(700)), true},
		"after a run that is written": {slices.Concat(text(50), zeros(1000), text(74), zeros(512), text(9)), true},
		"the end of a tar file":       {slices.Concat(text(700), zeros(9540)), false},
		"a page of written zeros":     {slices.Concat(text(20), zeros(4096), text(20)), false},
	} {
		r := Record{Value: c.value, ValueOffset: 4096 - 100}
		if got := r.hasAlignedZeros(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
