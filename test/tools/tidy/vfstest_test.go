package tidy

import "testing"

func TestProductHasNoFaultInjection(t *testing.T) {
	_, all := load(t)
	for _, s := range all {
		if s.test || within(s.folder, "test") {
			continue
		}
		for _, im := range s.file.Imports {
			if im.Path.Value == `"theseus/internal/storage/vfs/vfstest"` {
				t.Errorf("%s: only tests may import vfstest", s.path)
			}
		}
	}
}
