package manual

import (
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// Script is a shell script that starts one member and no other, perhaps in several places. Its methods write nothing.
type Script struct {
	Path    string
	Texts   executor.Texts // of the script, and of the files that it reads
	Own     []string       // those of them that no other member can use
	Program string         // the path of the binary that it starts

	reading reading
	member  subject
	starts  []launch.Start // with Texts
}

// scriptOf returns f as a script that is certain to start the member, if it is one. A script that needs nothing from
// its caller is read without arguments.
func scriptOf(f launchFile, m subject, files launch.ScriptFiles) (Script, bool) {
	if f.format() != launch.ShellScript {
		return Script{}, false
	}
	for _, open := range []bool{false, true} {
		s := Script{Path: f.name, member: m, reading: reading{f.name, launch.ShellScript, m.caller(f, open), files}}
		if s.starts, s.Texts = s.reading.load(f.text); len(s.starts) == 0 {
			continue
		}
		s.Program = m.program(s.starts[0])
		differs := func(start launch.Start) bool {
			return m.match(start, f) != certain || m.program(start) != s.Program || start.Call.Serve || start.Looped
		}
		if path.IsAbs(s.Program) && !launch.Computed(s.Program) && !slices.ContainsFunc(s.starts, differs) {
			return s, true
		}
	}
	return Script{}, false
}

var errOtherStarts = errors.New("it would no longer start the member in the same places")

// WithTexts returns the script as it would be with other texts.
func (s Script) WithTexts(texts executor.Texts) (Script, error) {
	starts := s.reading.starts(texts)
	if len(starts) != len(s.starts) {
		return s, errOtherStarts
	}
	s.Texts, s.starts, s.Program = texts, starts, s.member.program(starts[0])
	return s, nil
}

// Settings returns those that the script gives the member in any of its starts. If they are in a configuration file
// that the script does not write, they are not [setting.Member.Known].
func (s Script) Settings() (setting.Member, error) {
	all := s.starts[0].Launch
	all.Env = maps.Clone(all.Env)
	for _, start := range s.starts[1:] {
		if !slices.Equal(all.Args, start.Args) {
			all.Args = slices.Concat(start.Args, all.Args)
		}
		maps.Copy(all.Env, start.Env)
	}
	return all.Settings(), nil
}

// With returns the texts with which the script starts a binary, with changes in its flags and variables, or in the
// configuration file that it writes.
func (s Script) With(binary string, changes []setting.Change) (texts executor.Texts, err error) {
	texts = s.Texts
	for i := range s.starts {
		form := executor.TextForm(func(texts executor.Texts) (setting.Member, error) {
			edited, err := s.WithTexts(texts)
			return edited.starts[i].Settings(), err
		})
		if texts, err = s.withProgram(texts, i, binary); err != nil {
			return nil, err
		}
		now, err := form.Read(texts)
		if edits := now.Edits(changes); err == nil && now.Known() && len(edits) > 0 {
			texts, err = form.Rewrite(&executor.Edit{Edits: edits}, s.Path, texts)
		}
		if err != nil {
			return nil, err
		}
	}
	return texts, nil
}

// controlledProgram matches what stands before the program where an init script stops it or asks for its status.
const controlledProgram = `((?:--exec[ =]|start-stop-daemon.* -x |(?:killproc|pidofproc|status_of_proc)(?: +-p +\S+)? )[ "']*)`

// withProgram gives the i-th start another program.
func (s Script) withProgram(texts executor.Texts, i int, binary string) (executor.Texts, error) {
	before, err := s.WithTexts(texts)
	if start := before.starts[i]; err != nil || binary == start.Call.Path() || binary == s.member.program(start) {
		return texts, err
	}
	w, found := s.reading.programWord(texts, i)
	if !found {
		return nil, errors.New("no single word of it names the program")
	}
	one := w.replaced(texts, shellquote.Word(binary))
	all := maps.Clone(one)
	others := regexp.MustCompile(controlledProgram + regexp.QuoteMeta(strings.ToValidUTF8(w.in(texts), "")) + `([\s"';]|$)`)
	all[w.file] = others.ReplaceAllString(one[w.file], "${1}"+strings.ReplaceAll(shellquote.Word(binary), "$", "$$")+"${2}")
	for _, edited := range []executor.Texts{all, one} {
		if s.reading.gives(edited, before.starts, i, binary) {
			return edited, nil
		}
	}
	return nil, errors.New("the path of the program cannot be written in it")
}

// owns reports whether a file that the script reads is for this member alone: it names the member or its data, or it
// has the defaults of this very script.
func (s Script) owns(file string) bool {
	isDefaults := slices.Contains([]string{"/etc/default", "/etc/sysconfig", "/etc/conf.d"}, path.Dir(file))
	if file == s.Path || (isDefaults && path.Base(file) == path.Base(s.Path)) {
		return true
	}
	words := word().FindAllString(s.Texts[file], -1)
	// The file may compute them from its own variables.
	if l, err := launch.ReadScript("set -a\n"+s.Texts[file]+"\netcd", launch.Launch{}, launch.ScriptFiles{}); err == nil {
		words = append(words, word().FindAllString(strings.Join(slices.Collect(maps.Values(l.Env)), " "), -1)...)
	}
	without := maps.Clone(s.Texts)
	without[file] = ""
	rest := s.reading.starts(without)
	return slices.ContainsFunc([]string{"name", "data-dir", "config-file"}, func(flag string) bool {
		value := s.starts[0].Settings().Value(flag)
		return slices.Contains(words, value) && (len(rest) == 0 || rest[0].Settings().Value(flag) != value)
	})
}

// onlyCalls reports whether s adds nothing to the settings of a script that it runs or sources.
func (s Script) onlyCalls(inner Script) bool {
	outer, _ := s.Settings() // it has no error
	alone, _ := inner.Settings()
	return maps.EqualFunc(alone.Values(), outer.Values(), launch.MayBe) && s.Program == inner.Program
}
