package launch

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
)

// Start is one way in which a file may start a server.
type Start struct {
	Launch
	Callers []string // the functions and the other scripts through which it is reached, the outermost first
	Looped  bool     // it is in a for loop
	Unread  bool     // something before it could not be read, and may change its settings
	Section string   // its program's name under supervisord
}

// Caller is what is known of whoever runs a file.
type Caller struct {
	Dir string
	Env map[string]string
	// Open says that it may pass any arguments and further variables. A variable for which the file has a default is
	// still taken to be unset.
	Open bool
}

// Survey returns every start of a server in a file of any [Format], in the order of the text. It also reads the forms
// that [ReadScript] refuses because an executor could not control the member, such as start-stop-daemon, su -c and
// eval, and passes over what it cannot follow.
func Survey(file string, format Format, text string, by Caller, files ScriptFiles) []Start {
	s := &survey{open: by.Open, defaults: map[string]bool{}}
	args := []string{file}
	if by.Open {
		args = append(args, Unknown)
	}
	for _, c := range format.commands(text, by, files) {
		s.section = c.section
		r := &commandReader{files: files, survey: s}
		s.running = []string{file}
		_, _ = r.follow("sh", c.script, args, Launch{Dir: c.dir, Env: c.env}) // the starts are in s
	}
	return s.starts
}

// survey is the state of [Survey].
type survey struct {
	open     bool
	defaults map[string]bool // the variables that have a default
	section  string
	running  []string // the scripts that are being followed
	looped   bool     // one of them has called the present one in a loop
	starts   []Start
}

// maxStarts bounds the results of a survey.
const maxStarts = 64

func (r *commandReader) startCount() int {
	if r.survey == nil {
		return 0
	}
	return len(r.survey.starts)
}

func (r *commandReader) noteUnread(unread bool) { r.unread = r.unread || unread }

// maxUnrolled bounds the turns of a for loop that a survey follows one by one.
const maxUnrolled = 9

// unrolled follows each turn of a loop over known words, and reports whether it could.
func (r *scriptReader) unrolled(c *syntax.ForClause, sure bool) bool {
	each, ok := c.Loop.(*syntax.WordIter)
	if !ok || r.survey == nil || c.Select {
		return false
	}
	words := r.fields(each.Items)
	if r.functionCalls += len(words); len(words) == 0 || len(words) > maxUnrolled || r.functionCalls > maxFunctionCalls ||
		strings.ContainsAny(strings.Join(words, ""), "*?[") { // a pattern, or Unknown
		return false
	}
	for node := range syntax.Preorder(c) {
		if s, ok := node.(*syntax.Stmt); ok && calls(s, "break", "continue") {
			return false
		}
	}
	for _, word := range words {
		r.set(each.Name.Value, word, false)
		r.statements(c.Do, sure)
	}
	return true
}

// mayInherit reports whether a variable that the script has not assigned may come from its caller.
func (r *scriptReader) mayInherit(name string) bool {
	return r.survey != nil && r.survey.open && !r.survey.defaults[name]
}

// noteDefaults finds the variables in ${NAME:-VALUE} and in [ -z "$NAME" ].
func (r *scriptReader) noteDefaults(file *syntax.File) {
	if r.survey == nil {
		return
	}
	tested := false
	for node := range syntax.Preorder(file) {
		switch n := node.(type) {
		case *syntax.Stmt:
			tested = calls(n, "[", "test")
		case *syntax.TestClause:
			tested = true
		case *syntax.ParamExp:
			if n.Param != nil && (tested || (n.Exp != nil && slices.Contains(defaultOperators, n.Exp.Op))) {
				r.survey.defaults[n.Param.Value] = true
			}
		}
	}
}

// isInitLibrary reports whether a file has a distribution's functions for init scripts. Those that start a program
// are known by their names.
func isInitLibrary(file string) bool {
	return strings.HasSuffix(file, "/lsb/init-functions") || strings.HasSuffix(file, "/init.d/functions")
}

// surveySubstitutions finds a start such as PID=$(etcd & echo $!).
func (r *scriptReader) surveySubstitutions(c *syntax.CallExpr) {
	if r.survey == nil {
		return
	}
	syntax.Walk(c, func(n syntax.Node) bool {
		inner, ok := n.(*syntax.CmdSubst)
		if ok {
			outer := r.streams
			r.streams = streams{}
			r.subshell(func() { r.statements(inner.Stmts, true) })
			r.streams = outer
		}
		return !ok
	})
}

// surveyCommand follows a command through its wrappers, and notes the servers that it starts.
func (r *scriptReader) surveyCommand(argv []string, l Launch) {
	for len(argv) > 0 {
		name := path.Base(argv[0])
		w, isWrapper := WrapperOf(name)
		if starter, ok := starters()[name]; ok {
			w, isWrapper = starter, true
		}
		switch {
		case name == "start-stop-daemon":
			argv = startedByDaemonTool(argv[1:], &l)
			continue
		case argv[0] == Unknown && len(argv) > 1 && !isFlag(argv[1]) && memberAt(argv) > 0: // as in $SUDO etcd
			argv = argv[memberAt(argv):]
			continue
		case !isWrapper:
			r.surveyProgram(argv, l)
			return
		case LeavesHost(name), w.Repeats, name == "command" && len(argv) > 1 && strings.EqualFold(argv[1], "-v"):
			return
		case w.Form == Shell:
			if operands, isText := ShellOperands(argv[1:]); isText && len(operands) > 0 {
				r.surveyText(operands[0], operands[1:], l)
			} else if len(operands) > 0 {
				r.surveyScript(From(l.Dir)(operands[0]), operands, l)
			}
			return
		}
		read := w.Read(argv[1:])
		l.Env = maps.Clone(l.Env)
		for _, c := range read.Changes {
			r.noteUnread(c.Effect != RunsText && l.apply(c, r.files) != nil)
		}
		argv = argv[1+read.At:]
		if text, ok := read.Find(RunsText); ok || read.Form == Joined {
			r.surveyText(cmp.Or(text.Value, strings.Join(argv, " ")), nil, l)
			return
		}
	}
}

// starters are the further wrappers of a survey. They leave their command running in the background.
var starters = sync.OnceValue(func() map[string]Wrapper {
	return map[string]Wrapper{
		"daemon": {Form: Joined, options: options{SetsDir: "-D --chdir", SetsVariable: "-e --env", RunsText: "-X --command",
			noEffect: "-u --user -F --pidfile -P --pidfiles --check -n --name -o --output -O --stdout -E --stderr -l --errlog " +
				"-b --dbglog -a --acceptable -A --attempts -L --delay -M --limit -m --umask"}},
		"start_daemon": {options: valued("-n -p -u")},
		"startproc":    {options: valued("-n -p -u -g -l -t -T")},
		"screen":       {options: valued("-S -t -c -Logfile")},
		"tmux":         {Form: Joined, operands: oneOperand, interleaves: true, options: valued("-s -n -t -c -L -S")},
	}
})

// startedByDaemonTool returns the command that start-stop-daemon starts with these arguments, if any.
func startedByDaemonTool(args []string, l *Launch) []string {
	own, rest := args, []string(nil)
	if at := slices.Index(args, "--"); at >= 0 {
		own, rest = args[:at], args[at+1:]
	}
	const values = "-p --pidfile -n --name -u --user -g --group -c --chuid -r --chroot -s --signal -R --retry " +
		"-N --nicelevel -P --procsched -I --iosched -k --umask -O --output -1 --stdout -2 --stderr -w --wait -e --env"
	const exec, startAs, starts, onlyTests = RunsText, SetsName, RunsInput, StopsAtError // with a value, and without
	read := Wrapper{Form: InOption, options: options{noEffect: values, SetsDir: "-d --chdir",
		exec: "-x --exec", startAs: "-a --startas", starts: "-S --start", onlyTests: "-t --test"}}.Read(own)
	program, named := read.Find(startAs)
	if !named {
		program, named = read.Find(exec)
	}
	if !named || !read.Has(starts) || read.Has(onlyTests) {
		return nil
	}
	file := program.Value
	if strings.Contains(file, "/") && !Computed(file) {
		file = From(l.Dir)(file)
	}
	dir, _ := read.Find(SetsDir)
	l.Dir = From(l.Dir)(cmp.Or(dir.Value, "/"))
	return append([]string{file}, rest...)
}

func (r *scriptReader) surveyText(text string, args []string, l Launch) {
	looped, unread := r.survey.looped, r.unread
	r.survey.looped = looped || r.loops > 0
	_, _ = r.follow("sh", text, args, l) // the starts are in the survey
	r.survey.looped, r.unread = looped, unread
}

// surveyScript follows another script. An init script may call itself. One that writes the other first is its
// installer, and no launcher.
func (r *scriptReader) surveyScript(file string, args []string, l Launch) {
	s, file := r.survey, path.Clean(file)
	if _, installs := r.written[file]; installs || slices.Contains(s.running, file) {
		return
	}
	text, err := r.read(file)
	if err != nil || FormatOf(file, string(text), true) != ShellScript {
		return
	}
	s.running, r.callers = append(s.running, file), append(r.callers, file)
	r.surveyText(string(text), args, l)
	s.running, r.callers = s.running[:len(s.running)-1], r.callers[:len(r.callers)-1]
}

// surveyProgram notes a command that is no wrapper.
func (r *scriptReader) surveyProgram(argv []string, l Launch) {
	program, isScript := argv[0], false
	serves := isServer(argv)
	if r.files.Find != nil && !Computed(program) && (serves || strings.Contains(program, "/")) {
		program, isScript = r.files.Find(program, l)
	}
	before := r.startCount()
	if isScript {
		r.surveyScript(program, append([]string{program}, argv[1:]...), l)
	}
	if !serves || r.startCount() > before || before >= maxStarts {
		return
	}
	l.Args = MemberArgs(argv[1:])
	l.Call = CallOf(program, argv[1:len(argv)-len(l.Args)])
	l.Config = r.writtenConfig(l)
	l.suspendDefaults()
	s := r.survey
	s.starts = append(s.starts, Start{l, slices.Clone(r.callers), s.looped || r.loops > 0, r.unread, s.section})
}

// ServerName matches the usual file names of a member's program.
var ServerName = lazy.Regexp(`^(etcd|theseus)([-_.]?v?\d[\d.]*)?$`)

// isServer tells a command that starts a member from a tool, and from any other program.
func isServer(argv []string) bool {
	name, args := path.Base(argv[0]), MemberArgs(argv[1:])
	if strings.HasPrefix(name, "theseus") {
		return len(args) < len(argv)-1
	}
	all := lists.Filter(setting.Split(args), func(a setting.Arg) bool { return a.Name != "" || !Computed(a.Value) })
	has := func(parts ...string) bool {
		return slices.ContainsFunc(all, func(a setting.Arg) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return strings.HasSuffix("-"+a.Name, part) })
		})
	}
	switch {
	case len(all) > 0 && all[0].Name == "" && all[0].Value != "", slices.Contains(args, "-h"), slices.Contains(args, "--help"),
		slices.Contains(args, "--version"), slices.Contains(args, "-version"):
		return false
	case ServerName().MatchString(name):
		return true
	case slices.ContainsFunc(all, func(a setting.Arg) bool { return a.Name == "" }), name == "echo", name == "printf", name == "set":
		return false
	case IsMember(name), name == Unknown:
		return has("-urls", "-data-dir", "-config-file")
	}
	return has("-listen-client-urls", "-listen-peer-urls", "-initial-cluster")
}
