package review

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/finding"
	"theseus/internal/lazy"
	"theseus/internal/parse"
)

// script is the review of commands in their order: those of a shell script, of a unit, of a
// playbook.
type script struct {
	*sheet
	around                  *launch // what holds for every start in it
	vars                    map[string]string
	service                 bool      // a supervisor runs it whenever the member starts and stops
	commands                []command // all of them, also those that others run, in order
	writes                  []write
	functions               map[string]bool
	order, texts            int
	inside                  []string // data directories as their containers see them
	data                    []string // data directories, as a container and as the host see them
	launches                []*launch
	changed, health, backup int // order of the first change, last health check, first v3 backup
	lastChange, wiped       int
	old                     int    // line of a backup of the v2 store
	cwd                     string // that cd went to
	release                 string // of etcd that it fetched or unpacked last
	gated, grave, down      bool   // grave: what is changed cannot be taken back by a start
}

func (s *sheet) script(around *launch, vars map[string]string) *script {
	if vars == nil {
		vars = map[string]string{}
	}
	return &script{sheet: s, around: around, vars: vars, functions: map[string]bool{}}
}

// initScript is one that a supervisor runs at every start and stop.
var initScript = lazy.Regexp(`### BEGIN INIT INFO|(?m)^# *chkconfig:|^#!.*(openrc-run|runscript)`)

// userData is what a machine runs at its first start, when nothing is there yet.
const userData = "user-data"

// shellScript reviews a script that somebody runs.
func (s *sheet) shellScript() {
	r := s.script(&launch{script: true}, nil)
	if r.service = initScript().MatchString(s.text) || s.path == userData; r.service {
		r.around.script = false
	}
	sh := r.shell(word{s.forms(s.text), s.before + 1})
	if program := sh.vars["command"]; r.service && isEtcd(program) { // OpenRC's way to say it
		r.takeText(command{words: []word{{program, s.before + 1}}, line: s.before + 1, around: r.around}, word{program + " " + sh.vars["command_args"], s.before + 1}, 0)
	}
	r.judgeAll()
	if !r.service {
		r.tail()
	}
}

// shell takes in a text of the shell.
func (r *script) shell(text word) *shell {
	sh, err := r.parse(text.text, text.line-1, r.vars)
	r.broken(text, err)
	r.readAll(sh, nil, 0)
	return sh
}

// broken says where a text of the shell cannot be read on.
func (r *script) broken(text word, err error) {
	var mistake syntax.ParseError
	if errors.As(err, &mistake) {
		line := text.line + max(int(mistake.Pos.Line()), 1) - 1
		r.add(finding.NotUnderstood, line, "shell syntax error; the script was analyzed only up to this line: "+mistake.Text, "")
		r.skipped(line, text.line+1+strings.Count(text.text, "\n"))
	}
}

// judgeAll applies every rule to what was taken in.
func (r *script) judgeAll() {
	for i := range r.commands {
		if c := &r.commands[i]; c.name() == "cd" && len(c.words) > 1 {
			r.cwd = c.words[1].text
		}
		if l := r.launchOf(&r.commands[i]); l != nil {
			l.order = r.commands[i].order
			r.launches = append(r.launches, l)
			r.learn(l)
		}
		r.learnBackup(&r.commands[i])
	}
	r.judgeControlPlane()
	for i := range r.commands {
		r.command(&r.commands[i])
	}
	for _, w := range r.writes {
		r.written(w)
	}
	if r.old > 0 && r.backup == 0 {
		r.add(finding.BackupV2, r.old, "", "")
	}
	inMemory := r.memoryMounts()
	for _, l := range r.launches {
		l.inMemory = slices.Concat(l.inMemory, inMemory)
		if v, err := parse.Version(r.release); err == nil && !l.container && v.Major == 3 {
			l.release = v
		}
		if r.wiped > 0 && l.restart > 0 {
			r.add(finding.RestartWipes, l.restart, "a script that deletes the data is restarted automatically", "")
		}
		l.wiped = r.wiped > 0
		r.judge(l)
		if l.script && (l.container || l.background) { // else the script is what starts the member at every time
			r.grave = r.grave || r.changed > 0 // where nothing was stopped, nothing is replaced
			r.change(l.order)
		}
	}
}

func (r *script) learn(l *launch) {
	for _, n := range []string{"data-dir", "wal-dir"} {
		d, ok := l.get(n)
		if !ok || !d.known() {
			continue
		}
		if l.container {
			r.inside = append(r.inside, d.value)
		} else {
			r.data = append(r.data, d.value)
		}
		r.data = append(r.data, l.outside(d.value)...)
	}
}

func (r *script) learnBackup(c *command) {
	if c.name() != "etcdctl" && c.name() != "etcdutl" {
		return
	}
	for i, w := range c.words {
		if v, ok := strings.CutPrefix(w.text, "--data-dir="); ok && known(v) {
			r.data = append(r.data, v)
		} else if w.text == "--data-dir" && i+1 < len(c.words) && c.words[i+1].known() {
			r.data = append(r.data, c.words[i+1].text)
		}
	}
}

// ownFlags are those that no other program has.
var ownFlags = lazy.Regexp(`^--?(listen-(client|peer)-urls|initial-advertise-peer-urls|initial-cluster)\b`)

// launchOf finds a start of etcd in a command.
func (r *script) launchOf(c *command) *launch {
	ws := c.words
	if c.start != nil { // docker run
		return c.start
	}
	if !isEtcd(ws[0].text) && (known(c.name()) || !slices.ContainsFunc(ws[1:], func(w word) bool { return ownFlags().MatchString(w.text) })) {
		return nil
	}
	if len(ws) == 1 && c.around.script && !c.background || len(ws) > 1 && slices.Contains([]string{"--version", "--help", "-h", "grpc-proxy", "gateway"}, ws[1].text) {
		return nil
	}
	l := c.around.copy()
	l.line, l.background, l.home = c.line, c.background, cmp.Or(l.home, r.cwd)
	for _, a := range c.env {
		l.env(a.name, a.value, a.line)
	}
	l.args(r.sheet, ws[1:])
	return l
}

func (r *script) change(order int) {
	if r.changed == 0 || order < r.changed {
		r.changed = order
	}
	r.lastChange = max(r.lastChange, order)
}

// gate is a command that waits for a member, or a function that says so.
var gate = lazy.Regexp(`(?i)health|ready|wait[_-]\w|endpoint status|member list`)

// healthIn is the health check in a function of the script, if there is one.
func (r *script) healthIn(function string) *command {
	i := slices.IndexFunc(r.commands, func(d command) bool {
		return d.function == function && function != "" && strings.Contains(d.raw, "health")
	})
	if i < 0 {
		return nil
	}
	return &r.commands[i]
}

// looped asks whether a change in a loop waits for the member before the next one.
func (r *script) looped(c *command) {
	if len(c.loops) == 0 || r.service {
		return
	}
	around := c.loops[len(c.loops)-1]
	if (around.unsure || around.together) && around.told { // one play, one finding
		return
	}
	if around.told = true; around.unsure {
		r.addAs(finding.Parallel, Warn, c.line, "this runs on all hosts at once, unless the caller limits it to one at a time", "run it on one host at a time (Ansible: serial: 1; Salt: --batch-size 1), and wait until the member is healthy")
		return
	}
	if around.together {
		r.add(finding.Parallel, c.line, "this runs on all hosts of the play at once", "set serial: 1, and add a task that waits until the member is healthy")
		return
	}
	for _, d := range r.commands {
		if slices.Contains(d.loops, around) && d.order > c.order && (gate().MatchString(d.raw) || r.healthIn(d.words[0].text) != nil) {
			return
		}
	}
	if c.handler && !r.replaces(c.order) {
		r.addAs(finding.LoopNoGate, Warn, c.line, "this handler restarts the members in turn after a configuration change, without a health check; data and binary are unchanged, so each member is usually back before the next one stops",
			"add a task after it that waits until the member is healthy")
		return
	}
	at := r.page(around.line)
	r.add(finding.LoopNoGate, c.line, fmt.Sprintf("the loop at line %d changes one member after another without a health check", around.line-at.before), "")
}

// replaces tells whether data or the program are others by then.
func (r *script) replaces(order int) bool {
	return r.grave || r.release != "" || r.has(finding.VersionUnchecked, finding.DataRemoved) || slices.ContainsFunc(r.commands, func(d command) bool {
		return d.order < order && (d.has("install") || slices.Contains([]string{"cp", "mv", "install", "tar", "unzip"}, d.name())) && strings.Contains(d.raw+texts(d.words), "etcd")
	})
}

// documents puts the files that a command writes on the desk, to be read as such.
func (r *script) documents(c *command) {
	for _, d := range c.docs {
		if kindOf(d.name, d.text) != kindUnknown && d.name != "" {
			r.put(d.name, d.text, d.before)
		} else if d.name != "" && !passing(d.name) && strings.Contains(strings.ToLower(d.name+d.text), "etcd") {
			r.add(finding.NotUnderstood, c.line, "the text written to "+d.name+" was not analyzed", "add that text to the review")
		}
	}
}

// passing says that nothing starts or stops by what such a file holds.
func passing(name string) bool {
	return within(name, "/dev", "/tmp", "/var/tmp", "/var/log", "/proc") || slices.Contains([]string{".log", ".out", ".txt", ".json", ".pem", ".crt", ".key", ".csr", ".pid", ".gpg", ".list"}, path.Ext(name))
}

// written judges a file that a command's output goes to.
func (r *script) written(w write) {
	p := w.to.text
	switch {
	case p == "" || strings.Trim(p, "0123456789") == "": // another descriptor
	case within(p, r.data...) || strings.Contains(p, "member/wal") || strings.Contains(p, "member/snap"):
		r.add(finding.DataRemoved, w.line, p+" is in the data directory and is overwritten", "")
		r.change(w.order)
		r.grave = true
	case passing(p), !w.to.known() && passingName().MatchString(r.plain(p)):
	case !w.to.known():
		r.add(finding.NotUnderstood, w.line, "this writes to "+p+", a path that is known only at run time", "")
	case !strings.Contains(strings.ToLower(r.plain(p)), "etcd"):
	default:
		r.add(finding.NotUnderstood, w.line, "the text written to "+p+" was not analyzed", "add that text to the review")
	}
}

// tail says what the script as a whole lacks.
func (r *script) tail() {
	if r.changed == 0 || r.opt.NewCluster {
		return
	}
	if (r.backup == 0 || r.backup > r.changed) && !r.has(finding.BackupV2, finding.BackupCP) {
		sev := Severity("")
		if !r.grave { // a restart on the same data and program
			sev = Warn
		}
		r.addAs(finding.BackupNone, sev, 0, "", "")
	}
	if r.health < r.lastChange {
		r.add(finding.HealthNone, 0, "", "")
	} else if !r.gated && !r.has(finding.LoopNoGate) {
		r.add(finding.GateNone, 0, "", "")
	}
}
