package review

import (
	"path"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/textfile"
)

// directive is one line KEY=VALUE of a unit, with those that go on joined to it.
type directive struct {
	key, value string
	line       int
}

func directives(s *sheet, p *paper) (out []directive) {
	lines := strings.Split(p.text, "\n")
	for i := 0; i < len(lines); i++ {
		start := i
		line := strings.TrimSpace(lines[i])
		joined := oneEscape(line)
		for strings.HasSuffix(line, `\`) && joined[0] != '#' && joined[0] != ';' && i+1 < len(lines) {
			i++
			if line = strings.TrimSpace(lines[i]); strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
				line = `\` // systemd passes over it
			}
			joined += "\n" + oneEscape(line)
		}
		key, value, ok := strings.Cut(joined, "=")
		switch {
		case key == "" || key[0] == '#' || key[0] == ';' || key[0] == '[' || !known(key[:min(len(key), 3)]):
		case !ok || key[0] == '-':
			s.add(finding.NotUnderstood, p.before+start+1, "this line is not KEY=VALUE, so it was not analyzed; the line before it may lack a final backslash", "")
		default:
			out = append(out, directive{strings.TrimSpace(key), strings.TrimSpace(value), p.before + start + 1})
		}
	}
	return out
}

// oneEscape is a line's end as it is when the text has been through a shell or a template.
func oneEscape(line string) string {
	if strings.HasSuffix(line, `\\`) {
		return strings.TrimRight(line, `\`) + `\`
	}
	return line
}

// unit reviews a systemd unit together with its drop-ins and environment files; a drop-in
// whose unit is not here is reviewed as far as it goes.
func (s *sheet) unit() {
	all := directives(s, s.paper)
	name := path.Base(plainName(s.path))
	whole := strings.HasSuffix(name, ".service") || strings.HasSuffix(name, ".container") || strings.Contains(s.text, "[program:")
	if whole {
		for _, p := range s.find(name + ".d/*.conf") {
			p.read = true
			all = append(all, directives(s, p)...)
		}
	}
	l := &launch{part: !whole}
	vars := map[string]string{}
	var execs []directive
	for _, d := range all {
		switch d.key {
		case "Restart":
			if l.restart = 0; d.value == "always" {
				l.restart = d.line
			}
		case "KillSignal":
			if strings.Contains(d.value, "KILL") {
				s.add(finding.KillHard, d.line, "", "")
			}
		case "TemporaryFileSystem":
			for _, dir := range strings.Fields(d.value) {
				if dir, _, _ = strings.Cut(dir, ":"); dir != "/" { // under /, other directives bind the real directories
					l.inMemory = append(l.inMemory, dir)
				}
			}
		case "PrivateTmp":
			if on, _ := textfile.Bool(d.value); on {
				l.inMemory = append(l.inMemory, "/var/tmp")
			}
		case "WorkingDirectory", "directory":
			l.home = d.value
		case "EnvironmentFile":
			for _, a := range s.envFrom(l, d.value, d.line) {
				vars[a.name] = a.value
			}
		case "Environment":
			s.environment(l, d, vars)
		case "ExecStart", "ExecCondition", "ExecStartPre", "ExecStop", "ExecStopPost", "ExecReload", "ExecStartPost":
			if d.value == "" { // a drop-in that begins anew
				execs = without(execs, d.key)
				continue
			}
			execs = append(execs, d)
		case "command": // of supervisord, as are "directory" and "environment"
			execs = append(execs, d)
		case "environment":
			d.value = strings.ReplaceAll(d.value, ",", " ")
			s.environment(l, d, vars)
		case "Image", "Exec", "Volume":
			s.quadlet(l, d)
		}
	}
	s.runs(l, execs, vars)
}

func without(ds []directive, key string) (out []directive) {
	for _, d := range ds {
		if d.key != key {
			out = append(out, d)
		}
	}
	return out
}

// environment reads Environment=, whose words may be quoted and hold blanks then.
func (s *sheet) environment(l *launch, d directive, vars map[string]string) {
	sh, err := s.parse("env "+strings.ReplaceAll(d.value, "$", `\$`), d.line-1, nil)
	if err != nil || len(sh.commands) == 0 {
		return
	}
	for _, w := range sh.commands[0].words[1:] {
		k, v, _ := strings.Cut(w.text, "=")
		vars[k] = s.specifiers(v)
		l.env(k, vars[k], w.line)
	}
}

// specifiers makes holes of what systemd fills in, such as %H.
func (s *sheet) specifiers(v string) string {
	for i := 0; i+1 < len(v); i++ {
		if v[i] == '%' && strings.IndexByte("aAbBCEfgGhHiIjJlLmMnNoPpsStTuUvVwW", v[i+1]) >= 0 {
			v = v[:i] + s.hole(v[i:i+2]) + v[i+2:]
		}
	}
	return strings.ReplaceAll(v, "%%", "%")
}

// runs reads the commands of a unit with the shell's rules, which are near enough.
func (s *sheet) runs(l *launch, execs []directive, vars map[string]string) {
	r := s.script(l, vars)
	r.service = true
	for _, d := range execs {
		text := strings.TrimLeft(d.value, "-+!@:")
		if strings.HasPrefix(d.value, "@") { // the second word is what the program sees as its name
			program, rest, _ := strings.Cut(text, " ")
			_, rest, _ = strings.Cut(strings.TrimSpace(rest), " ")
			text = program + " " + rest
		}
		sh, err := s.parse(s.specifiers(strings.ReplaceAll(text, "$$", "$")), d.line-1, vars)
		if len(sh.commands) == 0 {
			s.add(finding.NotUnderstood, d.line, d.key+" could not be parsed", "")
			continue
		}
		if err != nil {
			s.add(finding.NotUnderstood, d.line, "part of "+d.key+" could not be parsed", "")
		}
		r.readAll(sh, nil, 0)
	}
	r.judgeAll()
	if len(r.launches) == 0 && len(l.settings) > 0 && (l.part || l.image != "") { // a drop-in, or a quadlet
		s.judge(l)
	}
}

// quadlet reads the keys by which Podman's units describe a container.
func (s *sheet) quadlet(l *launch, d directive) {
	switch d.key {
	case "Image":
		l.image, l.imageLine, l.container, l.line = d.value, d.line, true, d.line
	case "Volume":
		l.mounts = append(l.mounts, volume(d.value, d.line))
	case "Exec":
		if sh, err := s.parse(d.value, d.line-1, nil); err == nil && len(sh.commands) > 0 {
			ws := sh.commands[0].words
			if isEtcd(ws[0].text) {
				ws = ws[1:]
			}
			l.args(s, ws)
		}
	}
}
