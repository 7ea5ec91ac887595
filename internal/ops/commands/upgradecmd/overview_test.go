package upgradecmd

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/download"
)

func TestOverviewShowsTheTargetsOfADirectory(t *testing.T) {
	running := version.V(3, 5, 30)
	members := []facts.Member{{Name: "m1", Server: running, Cluster: running.Trunc(), Healthy: true, Leader: 1}}
	for archives, want := range map[string]string{
		"3.5.31 3.6.16 3.6.17 3.7.1": "3.5.31 -; 3.6.17 -; 3.7.1 3.6.17",
		"3.5.20 3.6.17":              "3.6.17 -",
		"3.7.1":                      "3.7.1 (missing)",
		"3.4.40 3.5.30":              "",
	} {
		m := &migration{to: &etcdRequest{releases: t.TempDir()}}
		m.inv = new(inventory.Inventory)
		for text := range strings.FieldsSeq(archives) {
			v, _ := version.Parse(text)
			name := download.Name{Version: v, Arch: download.Arch(runtime.GOARCH)}
			if err := os.WriteFile(filepath.Join(m.to.releases, name.File()), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.to.parseSource(); err != nil {
			t.Fatal(err)
		}
		var rows []string
		o := newOverview("c", members, advice.Command("upgrade"), m.chooserFor(t.Context(), members))
		for line := range strings.Lines(o.text(time.Now())) {
			if cells := strings.Fields(line); strings.HasPrefix(line, "3.") {
				rows = append(rows, cells[0]+" "+cells[len(cells)-1])
			}
		}
		if got := strings.Join(rows, "; "); got != want {
			t.Errorf("with %s: got %q, want %q", archives, got, want)
		}
	}
}
