package status

import (
	"testing"

	"theseus/internal/ops/backup/manifest"
)

// format1 must stay readable.
const format1 = `{"format":1,"checksum":"fc35a2e1","backup":{"keep":"k","prune":"p","verify":"v","space":"s"}}`

func TestFormat1(t *testing.T) {
	if got, err := decode([]byte(format1)); err != nil || got != (Report{"k", "p", "v", "s", false, ""}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(format1))
	f.Fuzz(func(t *testing.T, file []byte) {
		want, err := decode(file)
		if err != nil {
			return
		}
		if file, err = manifest.Wrap(format, want); err != nil {
			t.Fatal(err)
		}
		if got, err := decode(file); err != nil || got != want {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	})
}
