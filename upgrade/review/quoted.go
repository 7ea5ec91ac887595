package review

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// Programs and descriptions in other languages than the shell's are not read as such. What
// counts here stands in them in a few forms, the same in all of them: commands in quotes, lists
// of words, texts that become files, settings by the names of etcd's flags, and calls and
// resources that remove or stop something.

// language is what of a language its quotes depend on.
type language struct {
	name   string
	escape byte
	lines  bool // a text in simple quotes may go over several lines
	dollar bool // ${name} is its own, and not the shell's
	role   bool // it is a part of something that runs again and again, on all hosts
}

var (
	ruby       = language{"Ruby", '\\', true, false, true}
	python     = language{name: "Python", escape: '\\'}
	powerShell = language{name: "PowerShell", escape: '`', lines: true}
	javaScript = language{name: "JavaScript", escape: '\\', dollar: true}
)

var languages = map[string]language{
	".rb": ruby, "Vagrantfile": ruby, "Berksfile": ruby, ".pp": {"Puppet", '\\', true, true, true}, ".py": python, ".ps1": powerShell, ".psm1": powerShell, ".js": javaScript, ".ts": javaScript,
	".mjs": javaScript, ".go": {name: "Go", escape: '\\'}, ".groovy": {name: "Groovy", escape: '\\'}, "Jenkinsfile": {name: "Groovy", escape: '\\'}, ".pl": {"Perl", '\\', true, true, false}, ".nix": {"Nix", '\\', true, true, true},
	".java": {name: "Java", escape: '\\'}, ".rs": {name: "Rust", escape: '\\'}, ".lua": {name: "Lua", escape: '\\'}, ".toml": {name: "TOML", escape: '\\'}, ".jsonnet": {"Jsonnet", '\\', true, false, true}, ".star": python, "Tiltfile": python,
	".cs": {name: "C#", escape: '\\'}, ".kt": {name: "Kotlin", escape: '\\'}, ".scala": {name: "Scala", escape: '\\'}, ".php": {"PHP", '\\', true, true, false}, ".exs": {"Elixir", '\\', true, false, false}, ".cue": {"CUE", '\\', true, false, true},
}

// token is a piece of such a text: 's' a text in quotes, 'w' a word, 'n' the end of a line, or a sign.
type token struct {
	kind byte
	text string
	line int
}

// lexer cuts a text into them.
type lexer struct {
	language
	text    string
	at      int
	line    int
	missing map[string]bool // ends of here-documents that do not come any more
	out     []token
}

// mostMissing bounds the searches for ends that are not there.
const mostMissing = 20

var (
	wordStart = lazy.Regexp(`^[A-Za-z_$@%][\w$@-]*[\w?!]|^[A-Za-z_$@]|^\d[\w.]*`)
	hereMark  = lazy.Regexp(`^(<<[-~]?\\?["']?([A-Za-z_]\w*)["']?|@\("?([A-Za-z_]\w*)"?[^)\n]*\))[^\n]*\n`)
)

func (l *lexer) add(kind byte, text string, line int) {
	l.out = append(l.out, token{kind, text, line})
}

// skip goes on by n bytes.
func (l *lexer) skip(n int) {
	l.line += strings.Count(l.text[l.at:l.at+n], "\n")
	l.at += n
}

func (l *lexer) run() []token {
	for l.at < len(l.text) {
		rest, line := l.text[l.at:], l.line
		blank := l.at == 0 || strings.IndexByte(" \t\n;{(", l.text[l.at-1]) >= 0
		switch c := rest[0]; {
		case c == '\n':
			l.add('n', "", line)
			l.skip(1)
		case c == '#' && blank, strings.HasPrefix(rest, "//") && blank:
			end := strings.IndexByte(rest, '\n')
			if end < 0 {
				end = len(rest)
			}
			l.skip(end)
		case l.here(rest):
		case c == '"' || c == '\'' || c == '`' && l.escape != '`':
			l.quoted(rest, c)
		default:
			w := ""
			if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("_$@%", c) >= 0 { // else the pattern would cost most of the time
				w = wordStart().FindString(rest[:min(len(rest), 200)])
			}
			if w != "" {
				if next := rest[len(w):]; len(w) > 2 || next == "" || next[0] != '"' && next[0] != '\'' { // else it says of which kind the text is
					l.add('w', w, line)
				}
				l.skip(len(w))
				continue
			}
			if c > ' ' && c < 0x7f {
				l.add(c, "", line)
			}
			l.skip(1)
		}
	}
	return l.out
}

// here takes a here-document, of which every language has its own form.
func (l *lexer) here(rest string) bool {
	if rest[0] != '<' && rest[0] != '@' || strings.IndexByte(rest[:min(len(rest), 1000)], '\n') < 0 {
		return false
	}
	if strings.HasPrefix(rest, "@\"\n") || strings.HasPrefix(rest, "@'\n") {
		if l.missing[rest[:2]] {
			return false
		}
		if end := strings.Index(rest, "\n"+rest[1:2]+"@"); end >= 3 {
			l.add('s', rest[3:end], l.line+1)
			l.skip(end + 3)
			return true
		} else if end < 0 {
			l.missing[rest[:2]] = true
		}
		return false
	}
	m := hereMark().FindStringSubmatchIndex(rest[:min(len(rest), 1000)])
	if m == nil || len(l.missing) > mostMissing {
		return false
	}
	mark := ""
	for _, i := range []int{4, 6} {
		if m[i] >= 0 {
			mark = rest[m[i]:m[i+1]]
		}
	}
	if l.missing[mark] {
		return false
	}
	for at := m[1]; at < len(rest); {
		line, _, more := strings.Cut(rest[at:], "\n")
		if strings.TrimLeft(strings.TrimSpace(line), "|- ") == mark {
			l.add('s', rest[m[1]:at], l.line+1)
			behind := &lexer{language: l.language, text: strings.TrimSpace(rest[m[3]:m[1]]), line: l.line, missing: map[string]bool{mark: true}}
			l.out = append(l.out, behind.run()...)
			l.skip(at + len(line))
			return true
		}
		if !more {
			break
		}
		at += len(line) + 1
	}
	l.missing[mark] = true
	return false
}

// quoted takes a text in quotes, simple or triple.
func (l *lexer) quoted(rest string, q byte) {
	line, size := l.line, 1
	if triple := strings.Repeat(string(q), 3); strings.HasPrefix(rest, triple) {
		size = 3
	} else if l.name == "Nix" && strings.HasPrefix(rest, "''") {
		size = 2
	}
	mark := strings.Repeat(string(q), size)
	if l.missing[mark] {
		l.skip(1)
		return
	}
	var b strings.Builder
	for i := size; i < len(rest); i++ {
		switch c := rest[i]; {
		case strings.HasPrefix(rest[i:], mark):
			l.add('s', b.String(), line)
			l.skip(i + size)
			return
		case c == l.escape && i+1 < len(rest) && strings.IndexByte("\"'`$", rest[i+1]) >= 0:
			i++
			b.WriteByte(rest[i])
		case c == '\n' && size == 1 && !l.lines && q != '`': // no text in quotes, but an apostrophe
			l.skip(i)
			return
		default:
			b.WriteByte(c)
		}
	}
	l.missing[mark] = true
	l.skip(1)
}

// program reviews a text in such a language.
type program struct {
	*script
	language
	tokens []token
	used   map[int]bool // tokens that were read
	seen   map[int]bool // lines on which something was
	file   string       // the last text that is a path
}

func (s *sheet) code() {
	lang := languageOf(s.path, s.text)
	l := lexer{language: lang, text: s.text, line: s.before + 1, missing: map[string]bool{}}
	p := &program{script: s.script(&launch{script: !lang.role}, nil), language: lang, tokens: l.run(), used: map[int]bool{}, seen: map[int]bool{}}

	if lang.escape == '`' {
		p.bare()
	}
	p.resources()
	p.removals()
	p.lists()
	p.quotes()
	p.settings()
	p.judgeAll()
	if !lang.role {
		p.tail()
	}
	s.add(finding.NotUnderstood, 0, "support for "+lang.name+" is partial: quoted commands and files, settings named like etcd flags, and removals and stops are analyzed; computed values are not", "")
	p.rest()
}

// took notes that tokens were made something of.
func (p *program) took(at ...int) {
	for _, i := range at {
		p.used[i] = true
		for n := 0; n <= strings.Count(p.tokens[i].text, "\n"); n++ {
			p.seen[p.tokens[i].line+n] = true
		}
	}
}

// rest counts the lines of which nothing was read.
func (p *program) rest() {
	for _, t := range p.tokens {
		for n := 0; t.kind != 'n' && n <= strings.Count(t.text, "\n"); n++ {
			if line := t.line + n; !p.seen[line] {
				p.blind[line] = true
			}
		}
	}
}

// inserted are places that a language fills in within a text.
var inserted = lazy.Regexp(`#\{[^{}]*\}|\$?\{[A-Za-z_][\w.]*(\[[^\]]*\])*(![rs])?\}|\{\d*\}|%(\(\w+\))?[sd]`)

func (p *program) filled(text string) string {
	if p.escape == '`' {
		text = strings.ReplaceAll(text, `\`, "/")
	}
	return inserted().ReplaceAllStringFunc(text, func(m string) string {
		if strings.HasPrefix(m, "${") && !p.dollar || m == "{}" && strings.Contains(text, "-exec") {
			return m // for the shell
		}
		return p.hole(m)
	})
}

// verbs are second words by which a command is told from a sentence.
var verbs = strings.Fields("run exec rm stop start restart kill create up down compose snapshot member endpoint del defrag migrate backup enable etcd etcd.exe etcd.service etcd3 delete scale apply reset cluster-health")

// isCommand says that a line is a command that counts here, and no sentence.
func isCommand(line string) bool {
	for _, part := range separators().Split(line, -1) {
		ws := strings.Fields(part)
		for len(ws) > 0 && (assigns(ws[0]) || ws[0] == "sudo" || ws[0] == "exec") {
			ws = ws[1:]
		}
		if len(ws) < 2 {
			continue
		}
		option := strings.HasPrefix(ws[1], "-")
		if isEtcd(ws[0]) && option || ws[0] == "ssh" && len(ws) > 2 || !isEtcd(ws[0]) && new(script).knows(ws[0]) && (option || strings.Contains(ws[1], "/") || slices.Contains(verbs, ws[1])) {
			return true
		}
	}
	return false
}

var separators = lazy.Regexp(`[;&|]+`)

// forPeople are calls whose text is for people.
var forPeople = lazy.Regexp(`(?i)^(puts|printf?|println|log\w*|echo|write-\w+|info|warn(ing)?|error|debug|raise|fail|notice|descr?(iption)?|message|msg|help|usage|name|title|comment)$`)

// quotes reads what stands in quotes: commands, scripts, and what becomes a file.
func (p *program) quotes() {
	before := ""
	for i := 0; i < len(p.tokens); i++ {
		t := p.tokens[i]
		if t.kind == 'w' {
			before = t.text
		}
		if t.kind != 's' || p.used[i] {
			continue
		}
		if strings.HasPrefix(t.text, "/") && !strings.ContainsAny(t.text, " \n") {
			p.file = t.text
		}
		if forPeople().MatchString(before) && !strings.Contains(t.text, "\n") {
			continue
		}
		if p.quote(t.text, word{p.filled(t.text), t.line}) {
			p.took(i)
		}
	}
}

// quote reads a text that stands in quotes as what it looks like: a file, or commands.
func (p *program) quote(raw string, text word) bool {
	lines := strings.Split(strings.TrimSpace(raw), "\n")
	about := len(lines) > 1 && strings.Contains(strings.ToLower(raw), "etcd")
	switch k := kindOf("", raw); {
	case about && k != kindUnknown && k != kindShell:
		p.put(cmp.Or(p.file, map[kind]string{kindUnit: "etcd.service"}[k]), text.text, text.line-1).kind = k
	case about && slices.ContainsFunc(lines, isCommand), isCommand(raw):
		p.shell(text)
	default:
		return false
	}
	return true
}

// lists reads a command that is a list of words, such as ["etcd", "--data-dir", dir].
func (p *program) lists() {
	for i, t := range p.tokens {
		if i+1 == len(p.tokens) || p.used[i] {
			continue
		}
		bare := t.kind == 's' && p.tokens[i+1].kind == ',' && (i == 0 || strings.IndexByte(",[({", p.tokens[i-1].kind) < 0)
		if !bare && t.kind != '[' && t.kind != '(' && t.kind != '{' || strings.IndexByte("[({", p.tokens[i+1].kind) >= 0 {
			continue
		}
		if !bare && p.tokens[i+1].kind == 'w' && (i+2 == len(p.tokens) || strings.IndexByte(",.", p.tokens[i+2].kind) < 0) { // no list of words begins so
			continue
		}
		from := i + 1
		if bare {
			from = i
		}
		ws, at := p.elements(from, bare)
		if len(ws) < 2 {
			continue
		}
		switch first := ws[0].text; {
		case first == "run" || first == "create":
			ws = append([]word{{"docker", ws[0].line}}, ws...)
		case strings.HasPrefix(first, "-"):
			ws = append([]word{{"etcd", ws[0].line}}, ws...)
		}
		own := slices.ContainsFunc(ws, func(w word) bool { return ownFlags().MatchString(w.text) })
		if own || !strings.HasPrefix(ws[0].text, "etcd") && isCommand(texts(ws)) {
			p.took(at...)
			p.takeWords(command{line: ws[0].line, around: p.around}, ws, 0)
		}
	}
}

// longestList is how many tokens one list goes over at most.
const longestList = 500

// elements are the parts of a list from one token on, without those that are named, and where
// their texts stand. A list without brackets ends with its line.
func (p *program) elements(i int, bare bool) (ws []word, at []int) {
	depth, w, named := 0, word{}, false
	end := func() {
		if w.line > 0 && !named {
			ws = append(ws, w)
		}
		w, named = word{}, false
	}
	for last := min(i+longestList, len(p.tokens)); i < last; i++ {
		switch t := p.tokens[i]; {
		case t.kind == '[' || t.kind == '(' || t.kind == '{':
			depth++
		case t.kind == ']' || t.kind == ')' || t.kind == '}':
			if depth--; depth < 0 {
				end()
				return ws, at
			}
		case t.kind == 'n' && bare && depth == 0 && p.tokens[i-1].kind != ',':
			end()
			return ws, at
		case depth > 0 || t.kind == 'n':
		case t.kind == ',':
			end()
		case t.kind == '=' || t.kind == ':':
			named = true
		case t.kind == 's' && !p.used[i]:
			w = word{w.text + p.filled(t.text), cmp.Or(w.line, t.line)}
			at = append(at, i)
		case t.kind == 'w' && i > 0 && p.tokens[i-1].kind == '.' && len([]rune(w.text)) == 1, t.kind == 'w' && w.text == "":
			w = word{p.hole(t.text), t.line} // of self.data_dir the last counts
		case t.kind == 'w' && p.tokens[i-1].kind != '.':
			w.text += p.hole(t.text)
		}
	}
	return nil, nil
}

var removing = lazy.Regexp(`(?i)^(rmtree|rm_rf?|rm_r|remove_?dirs?|remove_?all|remove_entry\w*|deltree|delete_?dir\w*|remove-item|rimraf)$`)

// removals reads calls that remove what they are given.
func (p *program) removals() {
	for i, t := range p.tokens {
		if t.kind != 'w' || !removing().MatchString(t.text) {
			continue
		}
		for n := i + 1; n < min(len(p.tokens), i+12) && p.tokens[n].line == t.line; n++ {
			x := p.tokens[n]
			if p.tokens[n-1].kind == '-' || x.kind != 's' && x.kind != 'w' {
				continue
			}
			w := word{p.filled(x.text), x.line}
			if x.kind == 'w' {
				if n+1 < len(p.tokens) && p.tokens[n+1].kind == '.' { // a call or a part of something
					continue
				}
				w.text = p.hole(x.text)
			}
			p.took(i, n)
			p.does(x.line, "rm", "-rf", w.text)
			break
		}
	}
}

func (p *program) does(line int, words ...string) {
	ws := make([]word, len(words))
	for i, w := range words {
		ws[i] = word{w, line}
	}
	p.takeWords(command{line: line, around: p.around}, ws, 0)
}

// resourceEnd is after how many tokens a resource's state is not looked for any more.
const resourceEnd = 120

// resources reads those of Puppet and Chef: a file that is to be absent, a service that is to be stopped.
func (p *program) resources() {
	for i, t := range p.tokens {
		if !p.role || t.kind != 'w' || !slices.Contains([]string{"file", "directory", "service", "systemd_unit", "package", "class"}, t.text) {
			continue
		}
		name := i + 1
		for name < len(p.tokens) && strings.IndexByte("{(n", p.tokens[name].kind) >= 0 {
			name++
		}
		if name >= len(p.tokens) || p.tokens[name].kind != 's' {
			continue
		}
		state := ""
		for n := name + 1; n < min(len(p.tokens), name+resourceEnd) && p.tokens[n].text != "end" && p.tokens[n].kind != '}'; n++ {
			if x := p.tokens[n]; x.kind == 'w' && (x.text == "action" || x.text == "ensure") {
				for n++; n < len(p.tokens) && p.tokens[n].kind != 'n'; n++ {
					state += " " + p.tokens[n].text
				}
			}
		}
		at := p.tokens[name]
		switch verb := stateWord().FindString(state); {
		case verb == "":
		case t.text == "package" || t.text == "class":
			if strings.Contains(at.text, "etcd") && (verb == "latest" || verb == "upgrade") {
				p.took(i, name)
				p.add(finding.VersionUnchecked, at.line, newest, "")
			}
		case verb == "latest" || verb == "upgrade":
		case t.text == "file" || t.text == "directory":
			if verb == "delete" || verb == "absent" {
				p.took(i, name)
				p.does(at.line, "rm", "-rf", p.filled(at.text))
			}
		default:
			p.took(i, name)
			p.does(at.line, "systemctl", map[bool]string{true: "restart", false: "stop"}[verb == "restart"], p.filled(at.text))
		}
	}
}

var stateWord = lazy.Regexp(`\b(delete|absent|stop|restart|latest|upgrade)`)

// flagOf is the flag that a name stands for, as in initial_cluster_state or listenClientUrls.
func flagOf(name string) string {
	if upper, ok := strings.CutPrefix(name, "ETCD_"); ok {
		name = strings.ToLower(upper)
	}
	name = strings.TrimPrefix(strings.ReplaceAll(name, "_", "-"), "etcd-")
	if Flags()[name].Name == "" {
		name = strings.ToLower(camel().ReplaceAllString(name, "-$0"))
	}
	return Flags()[name].Name
}

// common are flags whose names everybody has, and apart is how many lines lie between settings
// that are not of one member.
var common = strings.Fields("version help debug metrics logger proxy cors force")

const apart = 15

// settings reads names and values, as in 'data-dir' => '/var/lib/etcd'. Those of one member end
// where a name comes again.
func (p *program) settings() {
	l, last := &launch{part: true}, 0
	done := func() {
		if slices.ContainsFunc(l.settings, func(st setting) bool { return ownFlags().MatchString("--" + st.name) }) {
			p.judge(l)
		}
		l = &launch{part: true}
	}
	for i := 0; i+1 < len(p.tokens); i++ {
		t := p.tokens[i]
		if t.kind != 'w' && t.kind != 's' || p.used[i] {
			continue
		}
		if t.line > last+apart {
			done()
		}
		flag, n := flagOf(t.text), i+1
		for n < len(p.tokens) && strings.IndexByte("=>:", p.tokens[n].kind) >= 0 {
			n++
		}
		if flag == "" || slices.Contains(common, flag) || n >= len(p.tokens) || t.kind == 's' && n == i+1 {
			continue
		}
		value := p.tokens[n]
		if value.kind == '[' {
			value = p.several(n)
		}
		if value.kind != 's' && (value.kind != 'w' || n == i+1) {
			continue
		}
		if _, again := l.get(flag); again {
			done()
		}
		text := p.filled(value.text)
		if value.kind == 'w' && value.text != "true" && value.text != "false" && strings.Trim(value.text, "0123456789") != "" {
			text = p.hole(value.text)
		}
		if flag != "name" || value.kind == 's' {
			p.took(i, n)
			l.line, last = cmp.Or(l.line, t.line), t.line
			l.settings = append(l.settings, setting{name: flag, value: text, line: t.line, from: bySetting})
		}
	}
	done()
}

// several are the texts of a list, as one that has commas between them.
func (p *program) several(from int) token {
	var all []string
	for i := from + 1; i < min(len(p.tokens), from+longestList) && p.tokens[i].kind != ']'; i++ {
		if p.tokens[i].kind == 's' {
			all = append(all, p.tokens[i].text)
		}
	}
	return token{kind: 's', text: strings.Join(all, ","), line: p.tokens[from].line}
}

// languageOf is the language of a file by its name or its first line.
func languageOf(name, text string) language {
	name = path.Base(plainName(name))
	if l, ok := languages[name]; ok {
		return l
	}
	if l, ok := languages[path.Ext(name)]; ok {
		return l
	}
	head, _, _ := strings.Cut(text, "\n")
	for program, l := range map[string]language{"python": python, "ruby": ruby, "node": javaScript, "perl": languages[".pl"]} {
		if strings.HasPrefix(head, "#!") && strings.Contains(head, program) {
			return l
		}
	}
	return language{}
}
