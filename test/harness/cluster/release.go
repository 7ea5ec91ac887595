package cluster

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/tier"
)

// commits has the commit of each release.
var commits = map[string]string{
	"0.1.0": "01dbe2d", "0.2.0": "1e57e85", "0.3.0": "ae46205", "0.4.0": "3495c90", "0.5.0": "ce5c933c",
	"0.6.0": "037005b3", "0.7.0": "a8a4b0c4", "0.8.0": "b85a7406", "0.9.0": "4ca3c435",
}

// OwnReleases returns the releases of Theseus.
func OwnReleases(t testing.TB) []version.Version {
	t.Helper()
	var all []version.Version
	for _, name := range slices.Sorted(maps.Keys(commits)) {
		release, err := version.Parse(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, release)
	}
	return all
}

// ReleaseCommit returns the commit of a release of Theseus.
func ReleaseCommit(release version.Version) string { return commits[release.String()] }

// Release returns a release of Theseus, which it builds once into build/theseus-releases. THESEUS_RELEASE_DIR names a directory
// to take it from instead.
func Release(t testing.TB, release version.Version) Binary {
	t.Helper()
	b := Theseus(t)
	if dir := os.Getenv("THESEUS_RELEASE_DIR"); dir != "" {
		b.Path = filepath.Join(dir, "theseus-"+release.String())
		return b
	}
	tier.Need(t, tier.Long)
	b.Path = filepath.Join(Root(), "build", "theseus-releases", ReleaseCommit(release), "theseus")
	defer LockDir(t, filepath.Dir(b.Path))()
	if _, err := os.Stat(b.Path); err == nil {
		return b
	}
	const script = `git -C "$1" archive "$2" >source.tar
		tar -xf source.tar
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -o "$3.new" ./cmd/theseus
		mv "$3.new" "$3"`
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", Root(), ReleaseCommit(release), b.Path)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build release %s: %v\n%s", release, err, out)
	}
	return b
}
