package succession

import (
	"errors"
	"testing"
	"time"

	"theseus/archive"
)

func TestOnlyTheLatestServiceRuns(t *testing.T) {
	store, err := archive.Open("dir:" + t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, start := range []struct {
		cluster   string
		installed int64
		want      error
	}{{"prod", 1, nil}, {"prod", 1, nil}, {"prod", 2, nil}, {"prod", 1, ErrReplaced}, {"prod", 2, nil}, {"pro", 1, nil}} {
		err := Claim(t.Context(), store, start.cluster, StampAt(time.Unix(start.installed, 0)))
		if !errors.Is(err, start.want) {
			t.Errorf("start %d: got %v, want %v", i, err, start.want)
		}
	}
}
