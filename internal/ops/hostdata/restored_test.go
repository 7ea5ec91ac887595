package hostdata

import (
	"testing"
	"time"
)

func TestRestoredFiles(t *testing.T) {
	at := time.Unix(1e9, 0)
	first := dataFile{name: "0000000000000001-0000000000000003.snap", modified: at.Format(statTime)}
	later := dataFile{name: "0000000000000002-0000000000002711.snap", modified: at.Format(statTime)}
	for name, c := range map[string]struct {
		files []dataFile
		ran   time.Duration
		want  bool
	}{
		"restored":         {files: []dataFile{{name: "db"}, first}, want: true},
		"used since":       {files: []dataFile{first}, ran: time.Minute},
		"used, and copied": {files: []dataFile{first, later}},
		"a young cluster":  {files: []dataFile{{name: "db"}}},
	} {
		if got := (listing{files: c.files}).restored(at.Add(c.ran)); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
