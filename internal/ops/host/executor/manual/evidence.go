package manual

import (
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// This file tells a start of the member from that of another.

// subject is the member whose launchers are sought.
type subject struct {
	executor.State
	dir     string // its working directory, or empty
	path    string // its PATH, or empty
	site    string // the program with which the site has started it, or empty
	section string // its name under supervisord, or empty
}

// match says whether a start is the member's.
type match int

const (
	another  match = iota
	possible       // nothing tells
	likely         // it is reported, but not edited
	certain
)

// match judges a start in the file f.
func (m subject) match(s launch.Start, f launchFile) match {
	if s.Section == "" || m.section == "" {
		return m.matchSettings(s, f)
	}
	if s.Section == m.section {
		return likely
	}
	return m.matchSettings(s, launchFile{})
}

func (m subject) matchSettings(s launch.Start, f launchFile) match {
	theirs, ours := setting.Read(s.Args, s.Env), m.Settings()
	name, peers := theirs.Value("name"), theirs.Value("listen-peer-urls")
	place, want := m.places(s, f)
	if !m.Running || ours.ConfigFile() != "" { // its flags are not known, or do not count
		ours = theirs
	}
	sameName := name == ours.Value("name") || (name != "" && launch.MayBe(name, ours.Name()))
	switch {
	case !launch.MayBe(place, want), name != "" && !sameName:
		return another
	case place == want && (sameName || hidesFlags(s)):
		return certain
	case place == want:
		return likely
	case peers != "" && ours.Value("listen-peer-urls") != "" && !launch.MayBe(peers, ours.Value("listen-peer-urls")):
		return another
	}
	// The place is computed, so something else must point to this member.
	start, _, _ := strings.Cut(place, launch.Unknown)
	hasText := strings.Trim(strings.ReplaceAll(place, launch.Unknown, ""), "/.") != ""
	known := func(value string) bool { return m.Running && value != "" && !launch.Computed(value) }
	points := f.own || f.near || (hasText && (len(start) > 1 || known(name) || known(peers)))
	samePeers := peers == ours.Value("listen-peer-urls") && !launch.Computed(peers) && !hidesFlags(s)
	switch {
	case points && hasText && samePeers && !s.Looped && m.Running && theirs.ConfigFile() == "":
		return certain
	case points, m.Running && len(s.Args) > 1 && slices.EqualFunc(s.Args, m.Args, launch.MayBe):
		return likely
	}
	return possible
}

// places returns the paths that identify a start and the member: their configuration files, or else their data
// directories.
func (m subject) places(s launch.Start, f launchFile) (theirs, ours string) {
	resolved := func(name, dir string) string {
		if name == "" || strings.HasPrefix(name, launch.Unknown) {
			return name
		}
		return path.Clean(launch.From(dir)(name))
	}
	given, member := setting.Read(s.Args, s.Env), m.Settings()
	switch {
	case given.ConfigFile() != "" && !m.Running:
		return launch.Unknown, m.DataDir
	case given.ConfigFile() != "":
		return resolved(given.ConfigFile(), s.Dir), resolved(member.ConfigFile(), m.dir)
	case given.Value("data-dir") == "" && (f.own || hidesFlags(s)):
		theirs = resolved(given.DataDir(), s.Dir)
		if theirs != resolved(member.DataDir(), m.dir) {
			return launch.Unknown, m.DataDir
		}
	}
	if theirs = resolved(given.DataDir(), s.Dir); theirs == m.DataDir || !m.Running {
		return theirs, m.DataDir
	}
	return theirs, resolved(member.DataDir(), m.dir)
}

// hidesFlags reports whether a start may have flags of which not even the names are known.
func hidesFlags(s launch.Start) bool {
	return s.Unread || executor.Definition{Args: s.Args, Env: s.Env}.HidesSettings()
}

// servesSeveral reports whether a start is written for several members on one host.
func servesSeveral(s launch.Start) bool {
	settings := setting.Read(s.Args, s.Env)
	peers := settings.Value("listen-peer-urls")
	_, address, _ := strings.Cut(peers, "://")
	_, port, _ := strings.Cut(address, ":")
	return launch.Computed(settings.DataDir()+settings.ConfigFile()) && (s.Looped || launch.Computed(port))
}

// program returns the binary of a start of the member. If the text does not tell all of its path, that is the site's.
func (m subject) program(s launch.Start) string {
	switch p := s.Call.Program; {
	case path.IsAbs(p) && !launch.Computed(p):
		return path.Clean(p)
	case m.site != "" && path.Base(p) == path.Base(m.site) && (p == path.Base(p) || launch.MayBe(p, m.site)):
		return m.site
	default:
		return p
	}
}

// caller returns how f is assumed to be run.
func (m subject) caller(f launchFile, open bool) launch.Caller {
	by := launch.Caller{Dir: path.Dir(f.name), Env: map[string]string{"PATH": m.path}, Open: open}
	switch {
	case f.own, f.near:
		by.Dir = m.dir
	case strings.HasPrefix(f.name, "/etc/") && strings.Contains(f.name, ".d/"), path.Base(f.name) == "rc.local":
		by.Dir = "/"
	}
	if home := homeDir().FindString(f.name); home != "" {
		by.Env["HOME"] = path.Clean(home)
	}
	return by
}

var homeDir = lazy.Regexp(`^(/root|/home/[^/]+)/`)
