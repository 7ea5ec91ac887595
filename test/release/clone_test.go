package release

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/embed"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestInstallAndEmbed runs the commands and the program of go-api.md on a clone of
// this repository. A clone has only what is committed.
func TestInstallAndEmbed(t *testing.T) {
	tier.Need(t, tier.Long)
	var scripts, programs []string
	for _, block := range regexp.MustCompile("(?s)```(sh|go)\n(.*?)```").FindAllStringSubmatch(manualPage(t), -1) {
		if block[1] == "sh" {
			scripts = append(scripts, block[2])
		} else {
			programs = append(programs, block[2])
		}
	}
	if len(scripts) != 2 || len(programs) != 1 {
		t.Fatalf("go-api.md has %d shell and %d Go blocks, want 2 and 1", len(scripts), len(programs))
	}
	dir := t.TempDir()
	t.Setenv("REPOSITORY", "file://"+cluster.Root())
	t.Setenv("GOBIN", filepath.Join(dir, "bin"))
	t.Setenv("GOWORK", "off")
	t.Setenv("CGO_ENABLED", "0") // shares the build cache with `make build`

	run(t, dir, "bash", "-ec", scripts[0])
	if got := run(t, dir, filepath.Join(dir, "bin", "theseus"), "version"); !strings.Contains(got, embed.Version) {
		t.Errorf("the installed binary prints %q, want version %s", got, embed.Version)
	}

	app := filepath.Join(dir, "app")
	write(t, filepath.Join(app, "main.go"), programs[0])
	if got := run(t, app, "bash", "-ec", scripts[1]); got != "greeting = hello\n" {
		t.Errorf("the embedding program prints %q", got)
	}
}
