package embed

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/config"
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

func TestFormerPlaces(t *testing.T) {
	const open = "--listen-peer-urls=http://0.0.0.0:2380"
	for _, c := range []struct {
		flags   string
		service bool
		want    string
	}{
		{"--data-dir=/srv/a/", true, "/srv ."},
		{"--data-dir=/srv/a --birth-record=/b", true, ""},
		{"", false, ""},
		{open, false, "."},
		{open + " --data-dir=/tmp/a", false, ""},
	} {
		cfg, err := config.Parse(strings.Fields(c.flags), nil, nil)
		noError(t, err)
		if got := strings.Join(formerPlaces(cfg, c.service), " "); got != c.want {
			t.Errorf("%q, service %t: got %q, want %q", c.flags, c.service, got, c.want)
		}
	}
}
