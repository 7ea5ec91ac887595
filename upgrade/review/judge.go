package review

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/parse"
	"theseus/version"
)

var (
	versionIn = lazy.Regexp(`\d+\.\d+\.\d+`)
	minorTag  = lazy.Regexp(`:v?\d+\.\d+$`)
)

// judge has the rules about one start of etcd, whatever reader found it.
type judge struct{ *sheet }

// judge applies every rule about one start of etcd.
func (s *sheet) judge(l *launch) {
	s.joined(l)
	judge{s}.all(l)
}

func (s judge) all(l *launch) {
	l.part = l.part || l.container && l.adds()
	s.place(l)
	from := s.opt.From
	image := path.Base(l.image)
	if !etcdImage(l.image) { // what its version is of, nobody knows
	} else if m := versionIn().FindString(image); m != "" {
		v, err := version.Parse(m)
		if err == nil && (v.Major > 3 || v.Less(version.V2_3)) {
			s.add(finding.VersionJump, l.imageLine, fmt.Sprintf("%s is older than 2.3, the oldest supported version", v), "upgrade to etcd 2.3 or later first")
		} else if err == nil {
			l.release = v
			s.versions(l, v)
			if from.IsZero() && !l.script {
				from = v
			}
		}
	} else if l.image != "" && known(l.image) && !strings.Contains(l.image, "$") && !strings.Contains(l.image, "@sha256:") {
		what := " does not name a version"
		if minorTag().MatchString(l.image) {
			what = " names a minor version but no patch release"
			if v, err := parse.Version(l.image[strings.LastIndexByte(l.image, ':')+1:]); err == nil && v.Major == 3 {
				l.release = v
			}
		}
		s.add(finding.ImageFloating, l.imageLine, "the image "+l.image+what, "")
	}
	s.effects(l, from)
	s.hops(l, from)
	s.values(l)
	s.twice(l)
	s.dataDir(l)
	if !l.container {
		s.hostDirs(l)
	}
	s.identity(l)
	s.urls(l)
	s.refusedWhole(l)
	s.unfilled(l)
	if l.background {
		s.add(finding.Background, l.line, "", "")
	}
}

// place finds the line of each flag of a command that goes over several, where its reader
// knows only the first: the lines that go on are set in deeper.
func (s judge) place(l *launch) {
	for i, st := range l.settings {
		if st.from != byFlag || st.line < 1 || st.line > len(s.lines) || names(s.lines[st.line-1], st.name) {
			continue
		}
		for at := st.line; at < min(st.line+longestCommand, len(s.lines)) && indent(s.lines[at]) > indent(s.lines[st.line-1]); at++ {
			if names(s.lines[at], st.name) {
				l.settings[i].line = at + 1
				break
			}
		}
	}
}

// names says that a flag stands on a line, and not one that begins like it.
func names(line, flag string) bool {
	for rest := line; ; {
		_, after, ok := strings.Cut(rest, "-"+flag)
		if !ok {
			return false
		}
		if after == "" || strings.IndexByte("= \t\"',\\", after[0]) >= 0 {
			return true
		}
		rest = after
	}
}

// longestCommand is how many lines one command goes over at most, for the search in it.
const longestCommand = 80

func indent(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }

// unfilled tells of values that envsubst or a person has still to put in. What a shell or
// systemd fills in at the start is none of them.
func (s judge) unfilled(l *launch) {
	first, n := 0, 0
	for _, st := range l.settings {
		if known(st.value) && !st.known() && st.line > 0 {
			s.blind[st.line] = true
			if n++; first == 0 {
				first = st.line
			}
		}
	}
	if n > 0 {
		s.add(finding.Template, first, fmt.Sprintf(openPlaces, n), "")
	}
}

// versions looks at the version that the artefact names.
func (s judge) versions(l *launch, v version.Version) {
	from := s.opt.From
	if l.script && from.IsZero() && !s.opt.NewCluster {
		s.add(finding.VersionUnchecked, l.imageLine, fmt.Sprintf("this installs %s without a check of the running version", v), "")
	}
	if l.script && !from.IsZero() {
		s.jump(l.imageLine, from, v)
	}
	runs := v
	if l.script || !from.IsZero() {
		runs = from
	}
	if !l.script {
		s.floor(l.imageLine, runs)
	}
}

func (s judge) jump(line int, from, v version.Version) {
	switch {
	case v.Trunc().Less(from.Trunc()):
		s.add(finding.VersionJump, line, fmt.Sprintf("%s is older than the running %s: an older binary refuses to join a cluster with a newer cluster version", v, from), "downgrade the cluster version first (etcdctl downgrade)")
	case v.Minor-minorOf3(from) > 1 && v.Minor >= 6:
		s.add(finding.VersionJump, line, fmt.Sprintf("%s is not a supported upgrade from %s: members panic on log entries from the other version", v, from), "")
	case minorOf3(v)-minorOf3(from) > 1:
		s.addAs(finding.VersionJump, Warn, line, fmt.Sprintf("%s to %s skips a minor version", from, v), "")
	}
	s.floor(line, from)
}

func (s judge) floor(line int, runs version.Version) {
	to, sev, then := s.opt.to(), Severity(""), ""
	if s.opt.theseus() {
		sev, then = Info, "; Theseus does not need that patch release"
	}
	if runs.Minor == 5 && runs.Patch < 3 {
		s.addAs(finding.PatchFloor, Warn, line, fmt.Sprintf("members that run %s can have inconsistent data after a crash; 3.5.3 fixed this", runs), "compare the hashes of all members first: etcdctl endpoint hashkv --cluster")
		return
	}
	if runs.Minor == 5 && runs.Patch < 26 && to.Minor >= 6 {
		s.addAs(finding.PatchFloor, sev, line, fmt.Sprintf("%s is too old to upgrade to 3.6, which needs 3.5.26, or 3.5.32 if members were ever replaced%s", runs, then), "")
	}
	if runs.Minor == 6 && runs.Patch < 11 && to.Minor >= 7 {
		s.addAs(finding.PatchFloor, sev, line, fmt.Sprintf("%s is too old to upgrade to 3.7, which needs 3.6.11%s", runs, then), "")
	}
}

// twice finds settings that stand on the command line and in the environment.
func (s judge) twice(l *launch) {
	for _, e := range l.settings {
		if e.from != byEnv {
			continue
		}
		for _, f := range l.settings {
			if f.from == byFlag && f.name == e.name {
				place := "as a flag"
				if f.line > 0 {
					at := s.page(f.line)
					place = fmt.Sprintf("as a flag on line %d", f.line-at.before)
					if at != s.page(max(e.line, 1)) {
						place += " of " + at.name
					}
				}
				s.add(finding.FlagTwice, e.line, fmt.Sprintf("%s is also set %s, which is fatal in etcd 3.4 and later", e.name, place), "")
			}
		}
	}
}

var movedName = lazy.Regexp(`(?i)(^|[-_./])(new|old|bak|backup|copy)([-_./]|\d*$)`)

// homes are where images keep the data when nobody says otherwise.
var homes = []struct{ image, dir string }{{"bitnami", "/bitnami/etcd/data"}, {"bitnamilegacy", "/bitnami/etcd/data"}}

func (s judge) dataDir(l *launch) {
	d, ok := l.get("data-dir")
	for _, h := range homes {
		if !ok && strings.Contains(l.image, h.image) {
			d, ok = setting{name: "data-dir", value: h.dir, line: cmp.Or(l.imageLine, l.line)}, true
		}
	}
	if !ok {
		s.dataDefault(l)
		return
	}
	if release().MatchString(d.value) && d.known() {
		s.addAs(finding.DataMoved, Warn, d.line, d.value+" is inside a release's directory: the next release uses another directory and would start empty", "keep the data directory separate from the binaries")
	}
	if !l.container {
		return
	}
	s.mounted(l, d)
	if wal, ok := l.get("wal-dir"); ok && !within(wal.value, d.value) {
		s.mounted(l, wal)
	}
}

// mounted judges the volume that holds a directory of a container.
func (s judge) mounted(l *launch, d setting) {
	var on *mount
	for i, m := range l.mounts {
		if within(d.value, m.inside) && (on == nil || len(m.inside) > len(on.inside)) {
			on = &l.mounts[i]
		}
	}
	open := slices.ContainsFunc(l.mounts, func(m mount) bool { return !known(m.inside) })
	switch {
	case on == nil && d.known() && !open:
		but := ""
		if len(l.mounts) > 0 {
			but = "; the volume is mounted at " + l.mounts[0].inside
		}
		s.add(finding.DataUnmounted, d.line, d.value+" is not on a volume, so the data is lost with the container"+but, "")
	case on == nil:
	case on.ephemeral:
		s.add(finding.DataUnmounted, on.line, "the volume that holds "+d.value+" is deleted with the pod", "")
	case strings.ContainsAny(s.plain(on.host), "/$") && s.volatile(l, on.host, on.line):
	case movedName().MatchString(on.host) && l.script:
		s.add(finding.DataMoved, on.line, fmt.Sprintf("the host path %s does not look like the one in use: an existing member that starts empty panics (tocommit out of range)", on.host), "")
	case movedName().MatchString(on.host):
		s.addAs(finding.DataMoved, Warn, on.line, fmt.Sprintf("the host path %s does not look like the one in use", on.host), "")
	}
}

// dataDefault judges a start that names no data directory. A service keeps the one that it
// has; a start by hand and a new container do not.
func (s judge) dataDefault(l *launch) {
	if l.part && l.container && !l.durable() {
		s.add(finding.DataUnmounted, l.line, "the container has no volume that could keep the data, so the data is lost with the container", "")
	}
	if s.opt.NewCluster || l.part {
		return
	}
	n, _ := l.get("name")
	where := cmp.Or(n.value, "default") + ".etcd"
	switch {
	case l.home == "" && (l.container || l.script):
		s.add(finding.DataDefault, l.line, "no --data-dir: the default is "+where+" under the working directory", "")
	case l.home != "":
		s.addAs(finding.DataDefault, Info, l.line, "no --data-dir: the default is "+path.Join(l.home, where)+", which changes if --name changes", "")
	default:
		s.addAs(finding.DataDefault, Warn, l.line, "no --data-dir: the default is "+where+" under the working directory, which is / for a service", "")
	}
}

// stateNew is why a start that says "new" matters, and how much. As long as the data is there
// etcd does not look at it: what runs so is not in danger by the upgrade itself.
const stateNew = "the member starts with initial-cluster-state=new: if its data directory is empty, it bootstraps again instead of joining its cluster"

func (s judge) identity(l *launch) {
	if s.opt.NewCluster {
		return
	}
	if st, ok := l.get("force-new-cluster"); ok && !isFalse(st.value) {
		s.add(finding.ForceNew, st.line, "", "")
	}
	ic, listed := l.get("initial-cluster")
	if st, ok := l.get("initial-cluster-state"); ok && st.value == "new" {
		if l.wiped {
			s.addAs(finding.StateNew, Block, st.line, "the script removes data, and then "+stateNew, "")
		} else {
			s.add(finding.StateNew, st.line, stateNew, "")
		}
	} else if !ok && listed && strings.Contains(ic.value, ",") && !l.part {
		s.add(finding.StateDefault, ic.line, "", "")
	}
	peer, hasPeer := l.get("initial-advertise-peer-urls")
	name, named := l.get("name")
	if named && name.known() && hasPeer && computed(peer.value) && name.line > 0 && (!listed || strings.Contains(ic.value, ",")) && !strings.ContainsAny(s.lines[name.line-1], "$%{") {
		s.add(finding.NameConstant, name.line, "the address is computed but the name "+name.value+" is fixed, so every host gets the same name", "")
	}
	if !listed {
		return
	}
	if _, ok := l.get("initial-cluster-token"); !ok && strings.Contains(ic.value, ",") && !l.part {
		s.add(finding.TokenDefault, ic.line, "", "")
	}
	if ic.known() && hasPeer && computed(peer.value) && l.script {
		s.add(finding.ClusterLiteral, ic.line, "", "")
	}
	s.even(ic)
	if ic.known() {
		s.list(ic, name, peer, named && name.known(), hasPeer && peer.known())
	}
}

// computed says that the host of a URL is known only when it runs. A place that a person fills
// in is none of that kind.
func computed(url string) bool {
	_, rest, ok := strings.Cut(url, "://")
	host, _, _ := strings.Cut(rest, ":")
	return !ok && !known(url) || !known(host) || strings.HasPrefix(host, "$")
}

// even counts the members of a list, also where their addresses are open.
func (s judge) even(ic setting) {
	names := map[string]bool{}
	for _, part := range strings.Split(ic.value, ",") {
		n, u, _ := strings.Cut(strings.TrimSpace(part), "=")
		if names[n] = true; !strings.Contains(u, "://") {
			return
		}
	}
	if len(names)%2 == 0 {
		s.add(finding.EvenMembers, ic.line, fmt.Sprintf("initial-cluster lists %d members, an even number", len(names)), "")
	}
}

// list checks initial-cluster against the member's own name and address.
func (s judge) list(ic, name, peer setting, named, addressed bool) {
	mine := []string{}
	for _, part := range strings.Split(ic.value, ",") {
		if n, u, _ := strings.Cut(strings.TrimSpace(part), "="); n == name.value {
			mine = append(mine, strings.TrimSuffix(u, "/"))
		}
	}
	if !named {
		return
	}
	if len(mine) == 0 {
		s.add(finding.NameUnlisted, ic.line, "initial-cluster does not list "+name.value, "")
		return
	}
	if addressed && !slices.Contains(mine, strings.TrimSuffix(strings.Split(peer.value, ",")[0], "/")) {
		s.add(finding.PeerURLChanged, peer.line, fmt.Sprintf("initial-cluster lists a different URL, %s, for %s", strings.Join(mine, ","), name.value), "")
	}
}

var urlFlags = []struct {
	name, wrong string
	cert, auto  string
	other       string // the flag on the other side of the same port
	advertise   bool
}{
	{"advertise-client-urls", "2380", "", "", "listen-client-urls", true},
	{"listen-client-urls", "2380", "cert-file", "auto-tls", "advertise-client-urls", false},
	{"initial-advertise-peer-urls", "2379", "", "", "listen-peer-urls", true},
	{"listen-peer-urls", "2379", "peer-cert-file", "peer-auto-tls", "initial-advertise-peer-urls", false},
}

func (s judge) urls(l *launch) {
	for _, u := range urlFlags {
		st, ok := l.get(u.name)
		if !ok {
			continue
		}
		tls, plain := false, false
		other, _ := l.get(u.other)
		for _, raw := range strings.Split(st.value, ",") {
			host, port, scheme := splitURL(raw)
			tls, plain = tls || scheme == "https", plain || scheme == "http"
			if port == u.wrong && !strings.Contains(other.value, ":"+port) {
				s.add(finding.URLPort, st.line, fmt.Sprintf("--%s contains %s, but port %s normally serves the other kind of traffic", u.name, raw, port), "")
			}
			if u.advertise && local(host, true) && !s.single(l) {
				s.add(finding.URLLoopback, st.line, fmt.Sprintf("--%s contains %s, which only this host can reach", u.name, raw), "")
			}
		}
		s.tls(l, st, u.cert, u.auto, tls, plain)
	}
	s.dropped(l)
}

func local(host string, any bool) bool {
	return host == "localhost" || strings.HasPrefix(host, "127.") || host == "::1" || any && host == "0.0.0.0"
}

// dropped finds plain URLs that others can reach, beside https elsewhere.
func (s judge) dropped(l *launch) {
	https := false
	for _, u := range urlFlags {
		st, _ := l.get(u.name)
		https = https || strings.Contains(st.value, "https://")
	}
	for _, u := range urlFlags {
		st, ok := l.get(u.name)
		for _, raw := range strings.Split(st.value, ",") {
			if host, _, scheme := splitURL(raw); ok && https && scheme == "http" && !local(host, false) {
				s.add(finding.TLSDropped, st.line, fmt.Sprintf("--%s contains %s, while other URLs of this member use https", u.name, raw), "")
			}
		}
	}
}

// single says that the member is alone and meant for this host only.
func (s judge) single(l *launch) bool {
	if ic, ok := l.get("initial-cluster"); ok && !strings.Contains(ic.value, ",") && ic.known() {
		return true
	}
	for _, name := range []string{"listen-peer-urls", "initial-advertise-peer-urls"} {
		if st, ok := l.get(name); ok && !strings.Contains(st.value, "127.0.0.1") && !strings.Contains(st.value, "localhost") {
			return false
		}
	}
	return true
}

func (s judge) tls(l *launch, st setting, cert, auto string, tls, plain bool) {
	if cert == "" {
		return
	}
	c, has := l.get(cert)
	if tls && !has && !l.set(auto) && !l.part {
		line := st.line
		if sec, ok := l.get("client-transport-security"); ok && cert == "peer-cert-file" {
			line = sec.line
		}
		s.add(finding.TLSMissing, line, fmt.Sprintf("--%s uses https, but %s is not set, so the listener has no certificate", st.name, cert), "")
	}
	if plain && !tls && has && st.known() {
		s.add(finding.TLSIgnored, c.line, fmt.Sprintf("--%s uses http, so the certificate is ignored", st.name), "")
	}
	if a, ok := l.get(auto); ok && plain && !tls && a.value != "false" {
		s.add(finding.TLSIgnored, a.line, fmt.Sprintf("--%s uses http, so --%s has no effect", st.name, auto), "")
	}
}

func splitURL(raw string) (host, port, scheme string) {
	if u, err := url.Parse(strings.TrimSpace(raw)); err == nil {
		return u.Hostname(), u.Port(), u.Scheme
	}
	scheme, rest, _ := strings.Cut(raw, "://")
	host, port, _ = strings.Cut(rest, ":")
	return host, strings.TrimRight(port, "/"), scheme
}
