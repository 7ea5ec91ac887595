package launch

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/etcd/setting"
)

// ReadCommand tells how a command line that is started as from would start the member. It follows
// launchers such as nice and env, shells and wrapper scripts, and runs nothing.
func ReadCommand(argv []string, from Launch, files ScriptFiles) (Launch, error) {
	return (&commandReader{files: files}).command(argv, from)
}

// commandReader is the state that a command line shares with all the scripts that it runs.
type commandReader struct {
	files         ScriptFiles
	scripts       int // read so far
	functionCalls int // followed so far
	printed       int // files that $(cat FILE) has read so far
	written       writtenFiles
	callers       []string // the functions, and in a survey the scripts, that are being followed
	unread        bool     // see [Start.Unread]
	survey        *survey  // nil if one start is sought
}

func (r *commandReader) command(argv []string, l Launch) (Launch, error) {
	at := max(ProgramAt(argv), ShellAt(argv))
	if argv[at] == Unknown {
		at += memberAt(argv[at:])
	}
	l, err := l.Through(argv[:at], r.files)
	if err != nil {
		return l, err
	}
	if argv = argv[at:]; IsShell(argv[0]) {
		return r.shell(argv[0], argv[1:], l)
	}
	if r.files.ToEngine && RunsContainer(argv) {
		l.Call.Program = argv[0]
		l.Args = argv[1:]
		return l, nil
	}
	program, isScript := argv[0], false
	if r.files.Find != nil && !Computed(program) {
		program, isScript = r.files.Find(program, l)
	}
	if isScript {
		inner, err := r.shell("", append([]string{program}, argv[1:]...), l)
		unclear := errors.Is(err, ErrOpaque) || (err == nil && inner.HasUnknown())
		if !unclear || !r.files.TrustFlags || !slices.ContainsFunc(argv, isFlag) {
			return inner, err
		}
	}
	if at = memberAt(argv); at > 0 && !IsMember(program) {
		if runsText(argv) { // in su etcd -c TEXT, etcd is the user
			return l, hiddenBy(program)
		}
		if l, err = l.Through(argv[:at], r.files); err != nil {
			return l, err
		}
		return r.command(argv[at:], l)
	}
	if NamesProgram(argv) {
		argv, l.Call.Renamed = argv[1:], true
	}
	l.Args = MemberArgs(argv[1:])
	call := CallOf(program, argv[1:len(argv)-len(l.Args)])
	call.Renamed = l.Call.Renamed
	l.Call = call
	l.Config = r.writtenConfig(l)
	if len(l.Args) > 0 && !isFlag(l.Args[0]) && !IsMember(program) {
		return l, hiddenBy(program)
	}
	return l, nil
}

// ShellAt returns the index of the shell that a command line runs, directly or through an init
// such as tini, and -1 if it runs none.
func ShellAt(argv []string) int {
	for i := ProgramAt(argv); i < len(argv); i++ {
		switch word, base := argv[i], path.Base(argv[i]); {
		case IsShell(word):
			return i
		case strings.HasPrefix(base, "etcd"), strings.HasPrefix(base, "theseus"), strings.HasPrefix(word, "-") && word != "--":
			return -1
		}
	}
	return -1
}

// memberAt finds the program behind a launcher whose syntax is not known: the last word with a member's
// name before the first of etcd's flags. It returns 0 if there is none.
func memberAt(argv []string) (at int) {
	for i, word := range argv {
		if IsEtcdFlag(word) {
			break
		}
		last := i+1 == len(argv) || argv[i+1] == ServeWord || strings.HasPrefix(argv[i+1], "-") || Computed(argv[i+1])
		if last && IsMember(word) && !strings.Contains(word, "=") {
			at = i
		}
	}
	return at
}

func isFlag(word string) bool { return strings.HasPrefix(word, "-") }

func hiddenBy(program string) error {
	return Opaque(fmt.Errorf("it starts the member through %s: start the etcd binary directly", program))
}

// shell follows the script that a shell's arguments hold or name. An empty shell is the one that the script names.
func (r *commandReader) shell(shell string, args []string, l Launch) (Launch, error) {
	args, inline := ShellOperands(args)
	switch {
	case len(args) == 0:
		return l, errScript
	case inline:
		return r.follow(shell, args[0], args[1:], l)
	}
	text, err := r.read(From(l.Dir)(args[0]))
	if err != nil {
		return l, err
	}
	return r.follow(shell, string(text), args, l)
}

func (r *commandReader) read(file string) ([]byte, error) {
	if strings.Contains(file, Unknown) || r.files.Read == nil {
		return nil, errScript
	}
	if text, ok := r.writtenText(file); ok && r.survey != nil {
		return []byte(text), nil
	}
	return r.files.Read(file)
}

// ErrEditChangesMore is the error for an edited definition that does not read back as intended.
var ErrEditChangesMore = Opaque(errors.New("an edit of the member's command would change more than its program: " +
	"start it as /PATH/TO/etcd, without quotes"))

// Becomes reports whether edited makes the call, and differs from l in nothing else.
func (l Launch) Becomes(edited Launch, call Call) bool {
	sameSettings := slices.Equal(l.Args, edited.Args) && maps.Equal(l.Env, edited.Env)
	return edited.Call == call && sameSettings && l.Dir == edited.Dir && l.User == edited.User
}

// HasUnknown reports whether only running a script would tell one of the member's settings.
func (l Launch) HasUnknown() bool {
	for name, value := range l.Env {
		if strings.HasPrefix(name, "ETCD_") && Computed(name+"="+value) {
			return true
		}
	}
	return slices.ContainsFunc(l.Args, Computed)
}

// Through returns l with the user, directory and variables that the wrappers in words leave.
func (l Launch) Through(words []string, files ScriptFiles) (_ Launch, err error) {
	env := map[string]string{}
	maps.Copy(env, l.Env)
	l.Env = env
	for len(words) > 0 {
		program, args := words[0], words[1:]
		switch w, isWrapper := WrapperOf(program); {
		case path.Base(program) == "export" && len(args) > 1: // of execline
			env[args[0]] = args[1]
			args = args[2:]
		case LeavesHost(program):
			err = hiddenBy(program)
		case isWrapper && w.Form != Shell:
			r := w.Read(args)
			for _, c := range r.Changes {
				err = errors.Join(err, l.apply(c, files))
			}
			args = args[r.At:]
		}
		words = args
	}
	return l, err
}

func (l *Launch) apply(c Change, files ScriptFiles) error {
	switch c.Effect {
	case SetsUser:
		l.User = strings.TrimPrefix(c.Value, ":")
	case SetsDir:
		l.Dir = From(l.Dir)(c.Value)
	case SetsName:
		l.Call.Renamed = true
	case SetsVariable:
		maps.Copy(l.Env, setting.Environment([]string{c.Value}))
	case UnsetsVariable:
		delete(l.Env, c.Value)
	case ClearsEnv:
		kept := strings.Split(c.Value, ",")
		maps.DeleteFunc(l.Env, func(name, _ string) bool { return !slices.Contains(kept, name) })
	case ReadsEnvDir:
		return readEnvDir(l.Env, From(l.Dir)(c.Value), files)
	case HidesSettings, SplitsText, RunsText:
		return errScript
	}
	return nil
}

// readEnvDir adds the variables of a directory that has one file for each.
func readEnvDir(env map[string]string, dir string, files ScriptFiles) error {
	if files.List == nil || strings.Contains(dir, Unknown) {
		return errScript
	}
	names, err := files.List(dir)
	for _, name := range names {
		text, readErr := files.Read(path.Join(dir, name))
		line, _, _ := strings.Cut(string(text), "\n")
		env[name], err = strings.TrimRight(line, " \t"), errors.Join(err, readErr)
	}
	return err
}

// ReadEntrypoint is ReadCommand for a container, whose files read reads. An entrypoint script that does
// not show all settings is taken to pass on the container's flags and variables, as those of images do.
func ReadEntrypoint(argv []string, from Launch, read func(file string) ([]byte, error)) (Launch, error) {
	find := func(name string, l Launch) (string, bool) {
		if !strings.Contains(name, "/") || (IsMember(name) && path.Ext(name) != ".sh") {
			return name, false
		}
		text, err := read(From(l.Dir)(name))
		return name, err == nil && strings.HasPrefix(string(text), "#!")
	}
	if l, err := ReadCommand(argv, from, ScriptFiles{Read: read, Find: find}); err == nil && !l.HasUnknown() {
		return l, nil
	}
	return ReadCommand(argv, from, ScriptFiles{Read: read})
}
