package review

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/filekey"
	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/textfile"
	"theseus/version"
)

// source is where a setting comes from: each treats a removed name differently.
type source int

const (
	byFlag source = iota
	byEnv
	byFile
	bySetting // by something that makes flags, variables or a file of it
)

// setting is one flag, variable or key with its value.
type setting struct {
	name, value string
	line        int
	from        source
	key         string // of the configuration file, as a dotted path
	refused     string // of a key: why Theseus does not take it
}

// toFill are places that a person or another program is to fill in, as samples have them.
var toFill = lazy.Regexp(`\{([A-Za-z][\w.-]*)?\}|<[A-Za-z][^<>]*>|@\w+@|__\w+__|\$\{?\w|://[A-Z][A-Z0-9_]+[:/]`)

func (st setting) known() bool { return known(st.value) && !toFill().MatchString(st.value) }

// mount is one volume of a container: host "" is a named or claimed volume.
type mount struct {
	host, inside string
	line         int
	ephemeral    bool
	readOnly     bool
}

// launch is one start of etcd, whatever started it: what every reader finds.
type launch struct {
	line       int
	order      int // where it stands in its script
	settings   []setting
	image      string
	imageLine  int
	release    version.Version // of the etcd that it starts; zero if that is not known
	inMemory   []string        // directories of the host that a reboot clears, beside the usual ones
	container  bool
	mounts     []mount
	home       string // the working directory, if it is given
	restart    int    // line of an always-restart policy, 0 none
	background bool
	script     bool // it is run once more by hand: its image is put in place, and is not what runs
	wiped      bool // its script removes data
	part       bool // settings may stand where they could not be read: none is missing for certain
	tree       node // the configuration file that they are from, if it is one
}

func (l *launch) get(name string) (setting, bool) {
	if i := slices.IndexFunc(l.settings, func(st setting) bool { return st.name == name }); i >= 0 {
		return l.settings[i], true
	}
	return setting{}, false
}

func (l *launch) set(name string) bool { st, ok := l.get(name); return ok && !isFalse(st.value) }

// copy is a start under the same conditions, with settings of its own.
func (l *launch) copy() *launch {
	c := *l
	c.settings, c.mounts = slices.Clone(l.settings), slices.Clone(l.mounts)
	return &c
}

// mostSettings bounds those of one start; etcd has some 150.
const mostSettings = 1000

// notFlags are variables of etcd's images and packages that are no flags.
var notFlags = strings.Fields("version ver unsupported-arch verify image image-tag image-url user home root-password on-k8s cluster-domain init-snapshot-filename init-snapshots-dir " +
	"start-from-snapshot disaster-recovery snapshots-dir snapshot-history-limit trusted-ca-file-base opts args extra-args daemon-args initial-cluster-members cluster member-name ssl-dir release")

// env adds a variable of the environment if it is one of etcd's.
func (l *launch) env(name, value string, line int) {
	flag, ok := strings.CutPrefix(name, "ETCD_")
	flag = strings.ToLower(strings.ReplaceAll(flag, "_", "-"))
	if ok && flag == "image-tag" { // of the wrapper that Container Linux had
		l.image, l.imageLine = "etcd:"+value, line
	}
	if !ok || value == "" || slices.Contains(notFlags, flag) || len(l.settings) > mostSettings {
		return
	}
	l.settings = slices.DeleteFunc(l.settings, func(st setting) bool { return st.from == byEnv && st.name == flag }) // the last one counts
	l.settings = append(l.settings, setting{name: flag, value: value, line: line, from: byEnv})
}

// args reads etcd's flags into settings.
func (l *launch) args(s *sheet, words []word) {
	for i := 0; i < len(words); i++ {
		w := words[i]
		if !strings.HasPrefix(w.text, "-") {
			if !w.known() {
				l.part = true
				s.add(finding.NotUnderstood, w.line, "the value of "+w.text+" is known only at run time, so its flags were not analyzed", "")
			} else if w.text != "" {
				s.add(finding.FlagUnknown, w.line, fmt.Sprintf("%q is not a valid flag", w.text), "")
			}
			continue
		}
		name, value, has := strings.Cut(strings.TrimLeft(w.text, "-"), "=")
		st := setting{name: name, value: value, line: w.line}
		if f := Flags()[name]; !has && f.Kind == "bool" {
			st.value = "true"
		} else if !has && i+1 < len(words) && (f.Name != "" || !strings.HasPrefix(words[i+1].text, "-")) {
			i++
			st.value = words[i].text
		}
		if known(name) {
			l.settings = slices.DeleteFunc(l.settings, func(old setting) bool { return old.from == byFlag && old.name == name }) // the last one counts
			l.settings = append(l.settings, st)
		} else {
			l.part = true
		}
	}
}

// file reads etcd's own configuration. The keys that etcd ignores come last, because the same
// setting in its section takes precedence.
func (l *launch) file(s *sheet, top node) {
	l.tree = top
	var ignored []setting
	for k, v := range top.pairs() {
		key, refused := strings.ToLower(k.Value), ""
		if s.opt.theseus() {
			refused = refusedKey(key, v)
		}
		st := setting{name: filekey.Flag(key), key: key, value: fileValue(key, v), line: k.Line, from: byFile, refused: refused}
		st.name = cmp.Or(st.name, key)
		switch _, isIgnored := filekey.Ignored(key); {
		case strings.HasSuffix(key, "-transport-security") && filekey.IsSection(key) && v.shape() == yaml.MappingNode:
			l.settings = append(l.settings, setting{name: key, key: key, line: k.Line, from: byFile})
			for inner, value := range v.pairs() {
				st.key, st.line = key+"."+strings.ToLower(inner.Value), inner.Line
				st.name = cmp.Or(filekey.Flag(st.key), st.key)
				if st.value = fileValue(st.name, value); st.value != "" {
					l.settings = append(l.settings, st)
				}
			}
		case key == "discovery-config" || key == "socket-options" || v.text() == "" && v.Kind == yaml.ScalarNode:
		case isIgnored:
			ignored = append(ignored, st)
		case key == "auto-compaction-retention" && v.Tag != "!!str" && known(v.text()):
			judge{s}.soften(refused == "", finding.FlagType, k.Line, "auto-compaction-retention must be a string in 3.3 and later, which cannot load a file that has a number here", `quote it: "`+v.text()+`h" or "`+v.text()+`"`)
			fallthrough
		default:
			l.settings = append(l.settings, st)
		}
	}
	l.settings = append(l.settings, ignored...)
}

// fileValue is a value of the configuration file as its flag would have it.
func fileValue(flag string, v node) string {
	if on, ok := textfile.Bool(v.text()); ok && Flags()[flag].Kind == "bool" {
		return strconv.FormatBool(on)
	}
	var all []string
	for _, w := range v.words() {
		all = append(all, w.text)
	}
	return strings.Join(all, ",")
}

// joined reads the file that --config-file names. Nothing else counts then.
func (s *sheet) joined(l *launch) {
	c, ok := l.get("config-file")
	if !ok || c.from == byFile {
		return
	}
	judge{s}.configVariable(l)
	if slices.ContainsFunc(l.settings, func(st setting) bool { return st.name != "config-file" }) {
		s.add(finding.ConfigShadows, c.line, "--config-file is set, so all other flags and variables are ignored", "")
	}
	for _, name := range append(l.outside(c.value), c.value) {
		for _, p := range s.find(name) {
			if top, err := s.tree(p); err == nil && top.Node != nil && p.kind == kindYAML {
				p.read = true
				l.settings, l.part = nil, false
				l.file(s, top)
				judge{s}.onlyDocument(p)
				return
			}
		}
	}
	l.settings, l.part = []setting{c}, true
	s.add(finding.NotUnderstood, c.line, c.value+" contains the settings and was not analyzed", "add that file to the review")
}

// onlyDocument reports the YAML documents after the first in a configuration file.
func (s judge) onlyDocument(p *paper) {
	if docs, err := textfile.Documents([]byte(p.text)); len(docs) > 1 || err != nil {
		line := 1
		if len(docs) > 1 {
			line = docs[1].Line
		}
		s.add(finding.NotUnderstood, p.before+line, "etcd and Theseus read only the first YAML document of a configuration file, so the rest has no effect and was not analyzed", "remove the '---' between the settings")
	}
}

// outside is a path of a container as its host sees it.
func (l *launch) outside(inside string) (out []string) {
	for _, m := range l.mounts {
		if m.host != "" && within(inside, m.inside) {
			out = append(out, path.Join(m.host, strings.TrimPrefix(path.Clean(inside), path.Clean(m.inside))))
		}
	}
	return out
}

// within says whether p is one of dirs or lies below it.
func within(p string, dirs ...string) bool {
	p = path.Clean(p)
	return slices.ContainsFunc(dirs, func(dir string) bool {
		dir = path.Clean(dir)
		return p == dir || dir == "/" || strings.HasPrefix(p, dir+"/")
	})
}

func isEtcd(s string) bool {
	base := strings.TrimSuffix(path.Base(s), ".exe")
	return base == "etcd" || base == "etcd3" || base == "etcd2" || base == "etcd-wrapper"
}

var dockerBare = lazy.Regexp(`^(-[ditP]+|--(detach|rm|init|privileged|read-only|interactive|tty|publish-all|no-healthcheck|net-host|sig-proxy|replace|tls-verify))$`)

// dockerRun reads what is behind `docker run`, and the command in the container.
func dockerRun(s *sheet, around *launch, line int, ws []word) (l *launch, rest []word) {
	l = &launch{line: line, container: true, script: around.script, restart: around.restart}
	i, entry, files := 0, "", []word{}
	for ; i < len(ws) && strings.HasPrefix(ws[i].text, "-"); i++ {
		w := ws[i]
		if dockerBare().MatchString(w.text) {
			continue
		}
		name, value, has := strings.Cut(w.text, "=")
		if !has && i+1 < len(ws) {
			i++
			value = ws[i].text
		}
		switch name {
		case "-v", "--volume":
			l.mounts = append(l.mounts, volume(value, w.line))
		case "--mount":
			l.mounts = append(l.mounts, mountOption(value, w.line))
		case "--tmpfs":
			l.mounts = append(l.mounts, tmpfs(value, w.line))
		case "--volumes-from":
			l.mounts = append(l.mounts, mount{inside: s.hole("the volumes of " + value), line: w.line})
		case "--restart":
			if value == "always" || value == "unless-stopped" {
				l.restart = w.line
			}
		case "-w", "--workdir":
			l.home = value
		case "--entrypoint":
			entry = value
		case "-e", "--env":
			k, v, _ := strings.Cut(value, "=")
			l.env(k, v, w.line)
		case "--env-file":
			files = append(files, word{value, w.line})
		}
	}
	if i >= len(ws) {
		return nil, nil
	}
	l.image, l.imageLine = ws[i].text, ws[i].line
	rest = ws[i+1:]
	if entry != "" {
		rest = append([]word{{entry, l.imageLine}}, rest...)
	}
	for _, f := range files {
		if s.concerns(l.image, rest) {
			s.envFrom(l, f.text, f.line)
		}
	}
	return l, rest
}

// plainEtcd are the images in which nothing stands between the container and etcd.
var plainEtcd = lazy.Regexp(`^((mirrored-)?coreos-)?etcd(-(amd64|arm64|arm|ppc64le|s390x))?$`)

// adds says that what a container is given may not be all that its etcd starts with: the
// image has a script before it, or is for more than etcd.
func (l *launch) adds() bool {
	base, _, _ := strings.Cut(path.Base(l.image), ":")
	base, _, _ = strings.Cut(base, "@")
	return l.image != "" && known(base) && !plainEtcd().MatchString(base) || strings.Contains(l.image, "bitnami")
}

// ofEtcd are the names of images in which etcd itself is, and not a tool for it.
var ofEtcd = lazy.Regexp(`^([a-z0-9]+[-_.])*etcd\d?(-(amd64|arm64|arm|ppc64le|s390x|server|member|node|cluster))?$`)

// etcdImage says that an image starts etcd by itself.
func etcdImage(image string) bool {
	base, _, _ := strings.Cut(path.Base(image), "@")
	base, _, _ = strings.Cut(base, ":")
	return ofEtcd().MatchString(base)
}

func volume(v string, line int) mount {
	p := strings.Split(v, ":")
	if len(p) == 1 {
		return mount{inside: v, line: line}
	}
	return mount{host: p[0], inside: p[1], line: line, readOnly: len(p) > 2 && slices.Contains(strings.Split(p[2], ","), "ro")}
}

// tmpfs reads PATH[:OPTIONS].
func tmpfs(v string, line int) mount {
	inside, _, _ := strings.Cut(v, ":")
	return mount{inside: inside, line: line, ephemeral: true}
}

func mountOption(v string, line int) mount {
	m := mount{line: line}
	for _, kv := range strings.Split(v, ",") {
		switch k, x, _ := strings.Cut(kv, "="); k {
		case "source", "src":
			m.host = x
		case "target", "destination", "dst":
			m.inside = x
		case "type":
			m.ephemeral = x == "tmpfs"
		}
	}
	return m
}

// envFrom joins an environment file, which goes after what is there, and returns its lines.
func (s *sheet) envFrom(l *launch, name string, line int) (all []assignment) {
	name = strings.TrimPrefix(name, "-") // it may be missing
	files := s.find(name)
	for _, p := range files {
		p.read = true
		all = append(all, s.assignments(p)...)
	}
	for _, a := range all {
		l.env(a.name, a.value, a.line)
	}
	if len(files) == 0 {
		l.part = true
		s.add(finding.NotUnderstood, line, name+" was not found, so its settings were not analyzed", "add that file to the review")
	}
	return all
}
