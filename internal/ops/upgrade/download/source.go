package download

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"theseus/internal/etcd/releases"
	"theseus/internal/etcd/version"
)

// Official is where the etcd project publishes its releases.
const Official = "https://github.com/etcd-io/etcd/releases/download"

// Source is a place that has release archives.
type Source struct {
	Cache string    // the directory for downloads and unpacked programs
	Log   io.Writer // gets a line for each download
	// Unverified is asked before an archive without a checksum is downloaded or unpacked, and refuses with an error.
	Unverified func(archive string) error

	dir  string
	base *url.URL // nil for a directory
}

// NewSource returns the source at a directory or an HTTP URL. The caller sets its exported fields.
func NewSource(place string) (Source, error) {
	if !strings.Contains(place, "://") {
		info, err := os.Stat(place)
		if err == nil && !info.IsDir() {
			err = fmt.Errorf("%s is not a directory", place)
		}
		return Source{dir: place}, err
	}
	u, err := url.Parse(place)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return Source{}, errors.New("expected a directory, or a URL that begins with https:// or http://")
	}
	return Source{base: u}, nil
}

// String returns the place, without a password.
func (s Source) String() string {
	if s.base != nil {
		return s.base.Redacted()
	}
	return s.dir
}

// Dir returns the directory, or "" for a URL.
func (s Source) Dir() string { return s.dir }

// Lacks reports whether the source is a directory without that archive. What a URL has is not known before [Source.Get].
func (s Source) Lacks(n Name) bool { return s.base == nil && s.inDir(n) == "" }

// Choose returns the newest release that has the minor version of least, and is not older. For a directory that
// is the newest in it if it will do, and otherwise the newest known. The source may lack the result.
func (s Source) Choose(least version.Version, arch Arch) (version.Version, error) {
	best, found := s.newestInDir(least, arch)
	if minor, known := releases.MinorOf(least); known && (!found || best.Less(least)) {
		best, found = minor.Newest, true
	}
	if !found && least.Patch == 0 {
		return best, fmt.Errorf("no release of etcd %s is known: name one in full, such as %s", least.MinorString(), least)
	}
	if best.Less(least) {
		return least, nil
	}
	return best, nil
}

func (s Source) newestInDir(minor version.Version, arch Arch) (best version.Version, found bool) {
	if s.base != nil {
		return best, false
	}
	entries, _ := os.ReadDir(s.dir) // Get reports what cannot be read
	for _, e := range entries {
		n, ok := parseName(e.Name())
		if !ok {
			n, ok = parseName("etcd-" + e.Name() + "-linux-" + string(arch) + ".tar.gz") // a folder such as v3.7.5
		}
		fits := ok && n.Arch == arch && n.Version.SameMinor(minor)
		if fits && best.Less(n.Version) && s.inDir(n) != "" {
			best = n.Version
			found = true
		}
	}
	return best, found
}

// inDir returns the file of an archive in a directory, or "".
func (s Source) inDir(n Name) string {
	for _, file := range []string{filepath.Join(s.dir, n.tag(), n.File()), filepath.Join(s.dir, n.File())} {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			return file
		}
	}
	return ""
}

// ErrMissing means that a source does not have a release.
var ErrMissing = errors.New("not found")

// Get returns the programs of a release. It uses no network if the cache has a verified download from this source.
func (s Source) Get(ctx context.Context, n Name) (Unpacked, error) {
	if s.base != nil {
		return s.download(ctx, n)
	}
	file := s.inDir(n)
	if file == "" {
		return Unpacked{}, fmt.Errorf("%s: %w in %s: download it from %s/%s/%s", n.File(), ErrMissing, s, Official, n.tag(), n.File())
	}
	want, err := listedIn(filepath.Dir(file), n.File())
	if err == nil && want == "" {
		want, err = listedIn(s.dir, n.File())
	}
	if err != nil {
		return Unpacked{}, fmt.Errorf("verify %s: %w", file, err)
	}
	if want == "" {
		if err := s.Unverified(file); err != nil {
			return Unpacked{}, err
		}
	}
	return unpack(s.Cache, file, want)
}
