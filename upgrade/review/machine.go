package review

import (
	"encoding/base64"
	"net/url"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// What makes a machine at its first start writes files and units and runs commands. The files
// go onto the desk, and are reviewed there as if they had been given.

// cloudInit reads user data for cloud-init, and that of Container Linux.
func (s *sheet) cloudInit(top node) {
	for _, f := range top.at("write_files").list() {
		s.encoded(f.at("path").text(), f.at("content"), f.at("encoding").text())
	}
	s.units(top.at("coreos", "units"))
	for _, key := range []string{"etcd", "etcd2", "etcd3"} {
		l := &launch{line: top.at("coreos", key).line()}
		l.given(top.at("coreos", key), byFlag)
		for i := range l.settings {
			l.settings[i].value = s.specifiers(l.settings[i].value)
		}
		s.judgePart(l)
	}
	r := s.script(&launch{}, nil)
	r.service = true // there is nothing yet on that machine
	for _, key := range []string{"bootcmd", "runcmd"} {
		for _, c := range top.at(key).list() {
			if ws := c.words(); c.text() != "" {
				r.shell(c.word())
			} else if len(ws) > 0 {
				r.takeWords(command{words: ws, line: ws[0].line, around: r.around}, ws, 0)
			}
		}
	}
	r.judgeAll()
}

// encoded puts a file on the desk whose text may be written in base64.
func (s *sheet) encoded(name string, content node, encoding string) {
	switch encoding {
	case "b64", "base64":
		text, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(content.text()), ""))
		if err != nil {
			s.add(finding.NotUnderstood, content.line(), name+" could not be decoded", "")
			return
		}
		s.open(s.page(content.line()).name+" ("+name+")", text)
	case "", "text/plain":
		if text := content.text(); kindOf(name, text) != kindUnknown || strings.HasPrefix(text, "#!") {
			s.file(name, content)
		} else if strings.Contains(strings.TrimSpace(text), "\n") && strings.Contains(strings.ToLower(name+text), "etcd") && !passing(name) {
			s.add(finding.NotUnderstood, content.line(), "the format of "+name+" is not recognized, so it was not analyzed", "check it manually")
		}
	default:
		s.add(finding.NotUnderstood, content.line(), name+" is compressed, so it was not analyzed", "add that file to the review")
	}
}

// units puts systemd units and their drop-ins on the desk.
func (s *sheet) units(list node) {
	for _, u := range list.list() {
		name := u.at("name").text()
		if text := u.any("contents", "content"); text.text() != "" {
			s.file("/etc/systemd/system/"+name, text)
		}
		for _, d := range u.any("dropins", "drop-ins").list() {
			s.file("/etc/systemd/system/"+name+".d/"+d.at("name").text(), d.any("contents", "content"))
		}
	}
}

// ignition reads Ignition's configuration, and Butane's from which it is made.
func (s *sheet) ignition(top node) {
	s.units(top.at("systemd", "units"))
	for _, f := range top.at("storage", "files").list() {
		name, contents := f.at("path").text(), f.at("contents")
		source := contents.at("source").text()
		switch {
		case contents.is("inline"):
			s.encoded(name, contents.at("inline"), "")
		case contents.is("local"):
			s.find(contents.at("local").text())
		case strings.HasPrefix(source, "data:"):
			s.dataURL(name, source, contents.at("source").line(), contents.at("compression").text())
		}
	}
	if etcd := top.at("etcd"); etcd.shape() == yaml.MappingNode { // of Container Linux's form
		l := &launch{line: etcd.line()}
		l.tagged(etcd.at("version"))
		for k, v := range etcd.pairs() {
			if name := strings.ReplaceAll(k.Value, "_", "-"); name != "version" {
				l.settings = append(l.settings, setting{name: name, value: v.text(), line: k.Line})
			}
		}
		s.judgePart(l)
	}
}

func (s *sheet) dataURL(name, source string, line int, compression string) {
	head, text, _ := strings.Cut(source, ",")
	data, err := url.PathUnescape(text)
	if strings.HasSuffix(head, ";base64") && err == nil {
		var raw []byte
		raw, err = base64.StdEncoding.DecodeString(data)
		data = string(raw)
	}
	if err != nil || compression != "" {
		s.add(finding.NotUnderstood, line, name+" is compressed or could not be decoded, so it was not analyzed", "add that file to the review")
		return
	}
	if kindOf(name, data) != kindUnknown {
		p := s.open(s.page(line).name+" ("+name+")", []byte(data))
		p.path, p.kind = name, kindOf(name, data)
	}
}

// image is what starts a container: the words of its entry point and its command.
type image struct{ entry, cmd []word }

// dockerfile reads how an image starts, and with which variables. What runs while it is built
// touches no member. Flags and volumes come with the container.
func (s *sheet) dockerfile() {
	l, start := &launch{line: s.before + 1, part: true}, image{}
	vars := map[string]string{}
	lines := strings.Split(s.text, "\n")
	for i := 0; i < len(lines); i++ {
		at, text := s.before+i+1, strings.TrimSpace(lines[i])
		for strings.HasSuffix(text, `\`) && i+1 < len(lines) {
			i++
			text = strings.TrimSuffix(text, `\`) + " " + strings.TrimSpace(lines[i])
		}
		verb, rest, _ := strings.Cut(text, " ")
		rest = strings.TrimSpace(rest)
		switch strings.ToUpper(verb) {
		case "FROM": // what came before was another stage
			l.settings, start = nil, image{}
			if name, _, _ := strings.Cut(strings.TrimPrefix(rest, "--platform=$BUILDPLATFORM "), " "); etcdImage(name) {
				l.image, l.imageLine = name, at
			}
		case "ARG":
			if k, v, ok := strings.Cut(rest, "="); ok {
				vars[k] = strings.Trim(v, `"'`)
			}
		case "ENV":
			s.dockerEnv(l, rest, at, vars)
		case "WORKDIR":
			l.home = rest
		case "ENTRYPOINT":
			start = image{entry: s.execForm(rest, at)}
		case "CMD":
			start.cmd = s.execForm(rest, at)
		}
	}
	for name, v := range vars {
		l.image = strings.NewReplacer("${"+name+"}", v, "$"+name, v).Replace(l.image)
	}
	s.starts(l, append(start.entry, start.cmd...), vars)
}

// dockerEnv reads ENV NAME=VALUE..., and ENV NAME VALUE.
func (s *sheet) dockerEnv(l *launch, rest string, line int, vars map[string]string) {
	if name, value, _ := strings.Cut(rest, " "); !strings.Contains(name, "=") {
		rest = name + "='" + strings.TrimSpace(value) + "'"
	}
	sh, err := s.parse("env "+rest, line-1, vars)
	if err != nil || len(sh.commands) == 0 {
		return
	}
	for _, w := range sh.commands[0].words[1:] {
		k, v, _ := strings.Cut(w.text, "=")
		vars[k] = v
		l.env(k, v, line)
	}
}

// execForm reads a command as a list in JSON or as a text for the shell.
func (s *sheet) execForm(text string, line int) (out []word) {
	var list []string
	if strings.HasPrefix(text, "[") && yaml.Unmarshal([]byte(text), &list) == nil {
		for _, w := range list {
			out = append(out, word{w, line})
		}
		return out
	}
	return []word{{"sh", line}, {"-c", line}, {text, line}}
}

// starts reads what an image runs when nobody says otherwise.
func (s *sheet) starts(l *launch, ws []word, vars map[string]string) {
	r := s.script(l, vars)
	if r.service = true; len(ws) > 0 {
		r.takeWords(command{words: ws, line: ws[0].line, around: l}, ws, 0)
		r.judgeAll()
	}
	if len(r.launches) == 0 {
		s.judgePart(l)
	}
}

// procfile reads lines NAME: COMMAND, each a process.
func (s *sheet) procfile() {
	r := s.script(&launch{home: "."}, nil)
	r.service = true
	for i, line := range strings.Split(s.text, "\n") {
		name, text, ok := strings.Cut(line, ":")
		if ok && !strings.HasPrefix(strings.TrimSpace(name), "#") {
			r.shell(word{strings.TrimSpace(text), s.before + i + 1})
		}
	}
	r.judgeAll()
}

var (
	makeVar   = lazy.Regexp(`\$\([^()]*\)|\$\{\w+\}|\$[@<^*?+%]`)
	makeOwn   = lazy.Regexp(`^\s*(\$\((info|warning|error|eval)\b|[\w.]+\s*[:?+]?=\s)`) // lines that are not for the shell
	makeMarks = lazy.Regexp(`(?m)^[@+-]+`)
)

// makefile reads the recipes of a Makefile; each line is one for the shell.
func (s *sheet) makefile() {
	vars := map[string]string{}
	lines := strings.Split(s.text, "\n")
	goesOn := false
	for i, line := range lines {
		recipe, ok := strings.CutPrefix(line, "\t")
		if goesOn = goesOn && i > 0 && strings.HasSuffix(lines[i-1], `\`) || ok && !makeOwn().MatchString(recipe); goesOn {
			lines[i] = recipe
			continue
		}
		lines[i] = ""
		if k, v, ok := strings.Cut(line, "="); ok && !strings.ContainsAny(k, "\"'()#") && !strings.HasSuffix(line, `\`) {
			vars[strings.TrimSpace(strings.TrimRight(strings.TrimSpace(k), ":?+"))] = strings.TrimSpace(v)
		}
	}
	text := strings.ReplaceAll(strings.Join(lines, "\n"), "$$", "\x00")
	for range deepestValue { // variables of variables
		text = makeVar().ReplaceAllStringFunc(text, func(m string) string {
			if v, ok := vars[strings.Trim(m, "$(){}")]; ok && len(text) < maxWord {
				return strings.ReplaceAll(v, "$$", "\x00")
			}
			return s.hole(m)
		})
	}
	r := s.script(&launch{script: true}, nil)
	text = makeMarks().ReplaceAllString(text, "")
	r.shell(word{strings.ReplaceAll(text, "\x00", "$"), s.before + 1})
	r.judgeAll()
}
