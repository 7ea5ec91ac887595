package review

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// kind is the format of a text.
type kind int

const (
	kindUnknown kind = iota
	kindShell
	kindYAML
	kindUnit
	kindEnv
	kindHCL
	kindMake
	kindDocker
	kindProcfile
	kindBatch
	kindUpstart
	kindGuide
	kindCode
	kindCron
	kindOther // a format in which nothing is run
)

// readers has one reader a format. Each finds the starts of etcd and the commands in it and
// hands them to the same rules.
var readers = map[kind]func(*sheet){
	kindShell: (*sheet).shellScript, kindYAML: (*sheet).yaml, kindUnit: (*sheet).unit, kindEnv: (*sheet).envFile,
	kindHCL: (*sheet).hcl, kindMake: (*sheet).makefile, kindDocker: (*sheet).dockerfile, kindProcfile: (*sheet).procfile,
	kindBatch: (*sheet).batch, kindUpstart: (*sheet).upstart, kindGuide: (*sheet).guide, kindCode: (*sheet).code, kindCron: (*sheet).cron,
	kindOther: func(*sheet) {},
}

// Report is what a review found, and how much it could read.
type Report struct {
	Findings []Finding `json:"findings"`
	Files    int       `json:"files"`  // that were given, and those that these name
	Lines    int       `json:"lines"`  // in them that hold anything
	Unread   int       `json:"unread"` // of those: not understood, or left open by a template
	// Skipped counts the files that were not read at all. Each is also one unread line.
	Skipped int `json:"skipped,omitempty"`
}

// Skip adds a file or folder that the caller did not pass to [Read], and the reason.
func (r *Report) Skip(name, why string) {
	r.Findings = append(r.Findings, Finding{Code: finding.NotUnderstood.String(), Severity: Warn, File: strings.ToValidUTF8(name, "?"), Why: "not read: " + why, Mend: "review it by name, or check it manually"})
	r.Files, r.Lines, r.Unread, r.Skipped = r.Files+1, r.Lines+1, r.Unread+1, r.Skipped+1
}

// Read reads every artefact and what it names, and says what it found, file by file. It
// never changes or runs anything.
func Read(as []Artefact, o Options) Report {
	d := newDesk(o)
	if len(as) > 1 {
		d.preset(as)
	}
	for _, a := range as {
		d.open(a.Name, a.Data)
	}
	// What may be a part of another waits until the others have been read.
	for _, parts := range []bool{false, true} {
		for i := 0; i < len(d.papers); i++ {
			if p := d.papers[i]; !p.read && (parts || !p.part()) {
				d.read(p)
			}
		}
	}
	return d.report()
}

// part says that a text is most often joined to another: an environment file, a drop-in,
// etcd's own configuration.
func (p *paper) part() bool {
	return p.kind == kindEnv || p.kind == kindUnit && path.Ext(plainName(p.path)) != ".service" || p.kind == kindYAML && etcdKeys().MatchString(p.text)
}

func (d *desk) read(p *paper) {
	p.read = true
	s := &sheet{desk: d, paper: p}
	if read := readers[p.kind]; read != nil {
		read(s)
	} else {
		s.add(finding.NotUnderstood, 0, "the file format is not recognized, so the file was not analyzed", "give the file its usual extension, or check it manually")
		s.skipped(p.before+1, p.before+2+strings.Count(p.text, "\n"))
	}
	d.found = append(d.found, s.found...)
}

func (d *desk) report() Report {
	r := Report{Findings: []Finding{}, Files: len(d.pages)}
	place := map[string]int{}
	for i, p := range d.pages {
		place[p.name] = i
		r.Lines += p.lines
	}
	for line := range d.blind {
		if line > 0 && line <= len(d.lines) && strings.TrimSpace(d.lines[line-1]) != "" {
			r.Unread++
		}
	}
	if r.Unread == 0 && slices.ContainsFunc(d.found, func(f Finding) bool { return unread[f.Code] }) { // it is about a blank line
		r.Unread, r.Lines = 1, max(r.Lines, 1)
	}
	slices.SortStableFunc(d.found, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(place[a.File], place[b.File]), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Code, b.Code), cmp.Compare(a.Why, b.Why))
	})
	r.Findings = append(r.Findings, slices.Compact(d.found)...)
	return r
}

var (
	etcdKeys    = lazy.Regexp(`(?m)^(data-dir|listen-client-urls|listen-peer-urls|initial-cluster|client-transport-security):`)
	unitHead    = lazy.Regexp(`(?m)^\[(Service|Unit|Container|program:.*)\]\s*$`)
	dockerHead  = lazy.Regexp(`(?mi)^\s*FROM\s+\S+`)
	unitFirst   = lazy.Regexp(`\A(\s*([#;][^\n]*)?\n)*\s*\[(Unit|Service|Container|program:)`)
	cronHead    = lazy.Regexp(`(?m)^(@(reboot|hourly|daily|weekly|monthly)|[\d*][\d*/,-]*(\s+[\d*][\d*/,-]*){2}(\s+[\w*/,-]+){2})\s+((root|etcd)\s+)?`)
	upstartHead = lazy.Regexp(`(?m)^(start on|respawn)\b`)
	shellHead   = lazy.Regexp(`(?m)^\s*(sudo |export \w+=|(docker|podman) (run|rm|stop|compose) |systemctl \w|nohup |(\./)?etcd --?\w|rm -rf |(ETCDCTL_API=\d )?etcdctl )`)
	yamlHead    = lazy.Regexp(`(?m)^(apiVersion|kind|services|- hosts|- name):`)
)

// byName are the formats that a name or an ending tells.
var byName = map[string]kind{
	".sh": kindShell, ".bash": kindShell, ".ksh": kindShell, ".zsh": kindShell, ".yaml": kindYAML, ".yml": kindYAML, ".json": kindYAML, ".ign": kindYAML, ".bu": kindYAML,
	".manifest": kindYAML, ".service": kindUnit, ".container": kindUnit, ".env": kindEnv, ".sysconfig": kindEnv, ".tf": kindHCL, ".hcl": kindHCL, ".nomad": kindHCL, ".mk": kindMake,
	"Makefile": kindMake, "makefile": kindMake, "GNUmakefile": kindMake, "Dockerfile": kindDocker, "Containerfile": kindDocker, "Procfile": kindProcfile,
	".sls": kindYAML, ".t": kindYAML, ".bat": kindBatch, ".cmd": kindBatch, ".md": kindGuide, ".markdown": kindGuide, ".rst": kindGuide, ".adoc": kindGuide,
	".proto": kindOther, ".mod": kindOther, ".sum": kindOther, ".lock": kindOther, ".gitignore": kindOther, "LICENSE": kindOther, ".pem": kindOther, ".crt": kindOther, ".key": kindOther, ".timer": kindOther, ".socket": kindOther, ".target": kindOther,
}

// Aside says that a file of a folder is not read with it, but only when it is named itself: a
// text for people, or a program, that may speak of etcd without running it.
func Aside(name string) bool {
	k := kindOf(name, "")
	return k == kindGuide || k == kindCode && !languageOf(name, "").role
}

func kindOf(name, text string) kind {
	name = path.Base(plainName(name))
	if strings.HasPrefix(text, "#!") {
		head, _, _ := strings.Cut(text, "\n")
		switch {
		case strings.Contains(head, "sh") || strings.Contains(head, "openrc-run") || strings.Contains(head, "runscript"):
			return kindShell
		case languageOf(name, text).name != "":
			return kindCode
		}
		return kindUnknown
	}
	if strings.HasPrefix(text, "#cloud-config") {
		return kindYAML
	}
	if k := cmp.Or(byName[name], byName[path.Ext(name)]); k != kindUnknown {
		return k
	}
	for _, head := range []string{"Dockerfile", "Containerfile", "Makefile", "Procfile"} { // as in Dockerfile-release.arm64
		if strings.HasPrefix(name, head) {
			return byName[head]
		}
	}
	switch {
	case unitFirst().MatchString(text):
		return kindUnit
	case languageOf(name, text).name != "":
		return kindCode
	case unitHead().MatchString(text) && !shellHead().MatchString(text):
		return kindUnit
	case cronHead().MatchString(text):
		return kindCron
	case upstartHead().MatchString(text):
		return kindUpstart
	case envOnly(text):
		return kindEnv
	case etcdKeys().MatchString(text), yamlHead().MatchString(text), strings.HasPrefix(strings.TrimSpace(text), "{"):
		return kindYAML
	case dockerHead().MatchString(text) && strings.Contains(text, "ENTRYPOINT"):
		return kindDocker
	case shellHead().MatchString(text) && path.Ext(name) != ".txt":
		return kindShell
	}
	return kindUnknown
}

// envOnly says that a text is nothing but assignments, with etcd's variables among them.
func envOnly(text string) bool {
	if !strings.Contains(text, "ETCD_") {
		return false
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if k, _, ok := strings.Cut(line, "="); line != "" && line[0] != '#' && (!ok || strings.ContainsAny(strings.TrimPrefix(k, "export "), " \t")) {
			return false
		}
	}
	return true
}
