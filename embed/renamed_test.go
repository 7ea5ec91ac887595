package embed

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDataOfOtherNames(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"old.etcd/member/snap", "empty.etcd", "lib/old/member/snap"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for dir, want := range map[string]string{"new.etcd": "/old.etcd", "lib/new/": "/lib/old", "data": "", "no/new": ""} {
		got := strings.Join(dataOfOtherNames(root+"/"+dir, "new"), " ")
		if strings.TrimPrefix(got, root) != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}
