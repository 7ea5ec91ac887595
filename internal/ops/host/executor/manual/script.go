package manual

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// Script is a shell script that starts one member and no other. Its methods write nothing.
type Script struct {
	Path    string
	Texts   executor.Texts // of the script, and of the files that it reads
	Own     []string       // those of them that name the member, so that no other member can use them
	Program string         // the path of the binary that it starts

	dir   string // where it is assumed to be run
	files launch.ScriptFiles
}

// scriptOf returns f as a script that is certain to start the member with the state st, if it is one. named says that
// a line of f names the member's program.
func scriptOf(f launchFile, named bool, st executor.State, dir string, files launch.ScriptFiles) (Script, bool) {
	if !named && (!f.isScript() || (!f.own && !f.near)) {
		return Script{}, false
	}
	s := Script{Path: f.name, Texts: executor.Texts{f.name: f.text}, dir: dir, files: files}
	l, err := s.load()
	if err != nil || !isLaunchOf(l, st, dir) {
		return Script{}, false
	}
	s.Program = l.Call.Program
	if !named { // it may take the program from a file that it sources, or only call the start script
		if _, err := s.withProgram("/other/etcd"); err != nil || !serverName().MatchString(path.Base(s.Program)) {
			return Script{}, false
		}
	}
	s.Own = s.filesNaming(setting.Read(l.Args, l.Env).Value("name"))
	return s, true
}

// WithTexts returns the script as it would be with other texts.
func (s Script) WithTexts(texts executor.Texts) (Script, error) {
	l, err := s.read(texts)
	s.Texts, s.Program = texts, l.Call.Program
	return s, err
}

// sharedPrograms returns the binaries that f starts with another member's name, data or configuration file.
func (f launchFile) sharedPrograms(st executor.State) (programs []string) {
	lines := strings.Split(f.text, "\n")
	for i, line := range lines {
		more := continuation(lines[i:])
		s, found := startIn(strings.TrimSpace(line), more)
		if !found {
			continue
		}
		if _, differs := identifies(" "+line+more, st); differs {
			programs = append(programs, path.Clean(launch.From(path.Dir(f.name))(s.Program)))
		}
	}
	return programs
}

// isLaunchOf reports whether l starts a known binary as the member that runs in dir.
func isLaunchOf(l launch.Launch, st executor.State, dir string) bool {
	identity := func(args []string, env map[string]string, dir string) [3]string {
		m := setting.Read(args, env)
		if file := m.ConfigFile(); file != "" {
			return [3]string{path.Clean(launch.From(dir)(file))}
		}
		return [3]string{path.Clean(launch.DataDir(args, env, dir)), m.Value("name"), m.Value("listen-peer-urls")}
	}
	known := path.IsAbs(l.Call.Program) && !strings.Contains(l.Call.Program, launch.Unknown)
	return known && !l.Call.Serve && identity(l.Args, l.Env, l.Dir) == identity(st.Args, st.Env, dir)
}

// follow reads the script as it is started, with some arguments.
func (s Script) follow(from launch.Launch, args ...string) (launch.Launch, error) {
	files := s.files
	files.Read = func(file string) ([]byte, error) {
		if text, ok := s.Texts[file]; ok {
			return []byte(text), nil
		}
		return s.files.Read(file)
	}
	l, err := launch.ReadCommand(append([]string{"sh", s.Path}, args...), from, files)
	l.Call.Program = path.Clean(l.Call.Program)
	return l, err
}

// read follows the script as if its files had these texts.
func (s Script) read(texts executor.Texts) (launch.Launch, error) {
	s.Texts = texts
	return s.follow(launch.Launch{Dir: s.dir})
}

// load follows the script, and adds the files that it reads to its texts.
func (s Script) load() (launch.Launch, error) {
	read := s.files.Read
	s.files.Read = func(file string) ([]byte, error) {
		text, err := read(file)
		if err == nil {
			s.Texts[file] = string(text)
		}
		return text, err
	}
	return s.read(s.Texts)
}

// filesNaming returns the script, and the files from which it has the member's name.
func (s Script) filesNaming(name string) []string {
	return lists.Filter(slices.Sorted(maps.Keys(s.Texts)), func(file string) bool {
		if file == s.Path || !slices.Contains(word().FindAllString(s.Texts[file], -1), name) {
			return file == s.Path
		}
		without := maps.Clone(s.Texts)
		without[file] = ""
		settings, err := executor.Settings(s.read(without))
		return err == nil && settings.Value("name") != name
	})
}

// Settings returns those that the script gives the member. If they are in a configuration file that the script
// does not write, they are not [setting.Member.Known].
func (s Script) Settings() (setting.Member, error) { return executor.Settings(s.read(s.Texts)) }

// With returns the texts with which the script starts a binary, with changes in its flags and variables.
func (s Script) With(binary string, changes []setting.Change) (executor.Texts, error) {
	texts, err := s.withProgram(binary)
	if err != nil {
		return nil, err
	}
	form := executor.TextForm(func(texts executor.Texts) (setting.Member, error) { return executor.Settings(s.read(texts)) })
	now, err := form.Read(texts)
	if edits := now.Edits(changes); err == nil && len(edits) > 0 {
		texts, err = form.Rewrite(&executor.Edit{Edits: edits}, s.Path, texts)
	}
	return texts, err
}

// Alike reports whether two texts of the script's files give the same program the same settings.
func (s Script) Alike(a, b executor.Texts) bool {
	first, errA := s.read(a)
	second, errB := s.read(b)
	return errA == nil && errB == nil && first.Call == second.Call && sameValues(first, second)
}

func sameValues(a, b launch.Launch) bool {
	return maps.Equal(setting.Read(a.Args, a.Env).Values(), setting.Read(b.Args, b.Env).Values())
}

var variableWord = lazy.Regexp(`^\$(\w+|\{\w+\})$`)

// withProgram replaces the one word of the script that changes the program and nothing else: its path, or else the
// variable that has it.
func (s Script) withProgram(binary string) (executor.Texts, error) {
	before, err := s.read(s.Texts)
	if err != nil || binary == before.Call.Path() || binary == before.Call.Program {
		return s.Texts, err
	}
	text := s.Texts[s.Path]
	words := word().FindAllStringIndex(text, -1)
	paths := lists.Filter(words, func(at []int) bool { return serverName().MatchString(path.Base(text[at[0]:at[1]])) })
	variables := lists.Filter(words, func(at []int) bool { return variableWord().MatchString(text[at[0]:at[1]]) })
	for _, at := range append(paths, variables...) {
		texts := maps.Clone(s.Texts)
		texts[s.Path] = text[:at[0]] + shellquote.Word(binary) + text[at[1]:]
		after, err := s.read(texts)
		if err == nil && after.Call.Path() == binary && after.Dir == before.Dir && sameValues(before, after) {
			return texts, nil
		}
	}
	return nil, errors.New("no single word of it names the program")
}
