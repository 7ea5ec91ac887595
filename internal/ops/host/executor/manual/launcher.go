package manual

import (
	"cmp"
	"context"
	_ "embed" // for launcher.sh
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

//go:embed launcher.sh
var launcherScript string

// launcher is what a host shows of how a member is started.
type launcher struct {
	parent         string // the program of the parent process
	group, process string // its names under supervisord
	config         string // that of supervisord, if its command line has one
	files          []launchFile

	member subject
	host   launch.ScriptFiles
}

// launchFile is a file that mentions etcd or Theseus, or that runs one which does.
type launchFile struct {
	name, text string
	own        bool // the member's unit or one of its ancestors names it
	near       bool // it is beside the member's data, or in its working directory
	executable bool
}

func (f launchFile) format() launch.Format {
	return launch.FormatOf(f.name, f.text, f.executable || f.own)
}

// readLauncher searches the usual places. dir is the member's working directory, or empty. known are files that were
// found to start the member earlier.
func readLauncher(ctx context.Context, h *executor.Host, st executor.State, dir string, known ...string) (l launcher, err error) {
	l.member, l.host = subject{State: st, dir: dir}, h.ScriptFiles(ctx).Cached()
	if command := h.Spec.Command; len(command) > 0 && strings.Contains(command[launch.ProgramAt(command)], "/") {
		l.member.site = path.Clean(launch.From(dir)(command[launch.ProgramAt(command)]))
	}
	l.member.path = path.Dir(cmp.Or(l.member.site, "/usr/local/bin/etcd")) // unless its process shows one
	args := []string{"", h.Spec.Unit, "etcd|theseus"}
	if st.PID != 0 {
		args[0] = strconv.Itoa(st.PID)
	}
	args = lists.AppendNew(args, lists.Filter([]string{dir, path.Dir(st.DataDir)}, path.IsAbs)...)
	out, err := h.Script(ctx, launcherScript, args...)
	if err != nil {
		return l, fmt.Errorf("look for what starts the member: %w", err)
	}
	l.files = lists.Map(known, func(name string) launchFile { return launchFile{name: name, own: true} })
	for line := range strings.Lines(out) {
		switch word, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " "); word {
		case "parent":
			l.parent = value
		case "group":
			l.group = value
		case "process":
			l.process, l.member.section = value, value
		case "config":
			l.config = value
		case "path":
			l.member.path = value
		case "own", "near", "other":
			mode, name, _ := strings.Cut(value, " ")
			l.add(launchFile{name: path.Clean(name), own: word == "own", near: word == "near", executable: mode == "x"})
		}
	}
	texts, err := h.ReadFiles(ctx, lists.Map(l.files, func(f launchFile) string { return f.name })...)
	for i, f := range l.files {
		l.files[i].text = texts[f.name]
	}
	return l, err
}

func (l *launcher) add(f launchFile) {
	if path.IsAbs(f.name) && !slices.ContainsFunc(l.files, func(other launchFile) bool { return other.name == f.name }) {
		l.files = append(l.files, f)
	}
}

// Launchers is what a host has to start a member.
type Launchers struct {
	Scripts []Script // those that are certain to start it
	Starts  []Start  // the lines that appear to, in those scripts too
	Shared  []string // the programs with which any file may start other members; see [executor.Neighbors]
}

// Search returns what would start the member with the state st, whose program is the wanted one. It searches only the
// usual places and the known files, so an empty result proves nothing.
func Search(ctx context.Context, h *executor.Host, st executor.State, known ...string) (Launchers, error) {
	l, err := readLauncher(ctx, h, st, workingDir(ctx, h, st), known...)
	if err != nil {
		return Launchers{}, err
	}
	found := l.judge()
	return found, comparePrograms(ctx, h, found.Starts, st.Program.Binary)
}

// judge reads the files, and the scripts that they run.
func (l launcher) judge() (found Launchers) {
	l.files = slices.Clone(l.files)
	var readForOthers []string
	called := map[string]bool{}
	generic := map[string][]string{} // the programs of the files that may start any member
	for i := 0; i < len(l.files); i++ {
		f := l.files[i]
		script, isScript := scriptOf(f, l.member, l.host)
		r := script.reading
		if isScript {
			found.Scripts = append(found.Scripts, script)
		} else {
			r = reading{f.name, f.format(), l.member.caller(f, true), l.host}
			if f.own || f.near { // it may leave the variables to its caller
				maps.Copy(r.by.Env, l.member.Env)
			}
		}
		starts, texts := r.load(f.text)
		for n, s := range starts {
			match := l.member.match(s, f)
			switch {
			case match == possible:
				generic[f.name] = append(generic[f.name], s.Call.Program)
			case match == another, servesSeveral(s):
				found.Shared = lists.AppendNew(found.Shared, s.Call.Program)
				readForOthers = append(readForOthers, filesOf(s, starts, texts)...)
			}
			if match >= likely {
				found.addStart(r.line(texts, starts, n), l.member.program(s))
			}
			for _, name := range lists.Filter(s.Callers, path.IsAbs) {
				called[name] = true
				l.add(launchFile{name: name, text: texts[name], near: match >= likely, executable: true})
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(generic)) {
		if !called[name] { // or else its callers have told
			found.Shared = lists.AppendNew(found.Shared, generic[name]...)
		}
	}
	found.Scripts = withOwnFiles(found.Scripts, readForOthers)
	return found
}

// filesOf returns the files from which one of a launcher's starts may have its settings. If it is in a script that the
// launcher runs, that script tells the rest.
func filesOf(s launch.Start, all []launch.Start, texts executor.Texts) []string {
	if scripts := lists.Filter(s.Callers, path.IsAbs); len(scripts) > 0 {
		return scripts
	}
	return lists.Filter(slices.Collect(maps.Keys(texts)), func(file string) bool {
		return !slices.ContainsFunc(all, func(other launch.Start) bool { return slices.Contains(other.Callers, file) })
	})
}

func (found *Launchers) addStart(s Start, program string) {
	if s.Program = program; path.IsAbs(program) && !launch.Computed(program) {
		s.Path = program
	}
	same := func(other Start) bool {
		return other.File == s.File && other.Line == s.Line && slices.Equal(other.Launch.Args, s.Launch.Args)
	}
	if !slices.ContainsFunc(found.Starts, same) {
		found.Starts = append(found.Starts, s)
	}
}

// withOwnFiles says which files of each script may be edited. Of two scripts of which one runs the other, it keeps
// the one that has all the settings.
func withOwnFiles(all []Script, readForOthers []string) []Script {
	isScript := func(file string) bool { return slices.ContainsFunc(all, func(s Script) bool { return s.Path == file }) }
	reads := func(outer, inner Script) bool {
		_, reads := outer.Texts[inner.Path]
		_, mutual := inner.Texts[outer.Path]
		return reads && !mutual
	}
	kept := lists.Filter(all, func(s Script) bool {
		return !slices.ContainsFunc(all, func(other Script) bool {
			return (reads(s, other) && s.onlyCalls(other)) || (reads(other, s) && !other.onlyCalls(s))
		})
	})
	for i, s := range kept {
		kept[i].Own = lists.Filter(slices.Sorted(maps.Keys(s.Texts)), func(file string) bool {
			return !slices.Contains(readForOthers, file) && (isScript(file) || s.owns(file))
		})
	}
	return kept
}

// resolveScript prints, for each file after $1, whether it is the program $1, another binary, neither, or no file at all.
const resolveScript = `want=$1; shift
for f; do
	if [ ! -e "$f" ]; then echo none; elif cmp -s -- "$f" "$want"; then echo same
	elif [ -f "$f" ] && [ -x "$f" ] && [ "$(head -c 2 -- "$f")" != '#!' ]; then echo other; else echo neither; fi
done`

// comparePrograms notes in each of starts whether its program is want.
func comparePrograms(ctx context.Context, h *executor.Host, starts []Start, want string) error {
	if len(starts) == 0 {
		return nil
	}
	out, err := h.Script(ctx, resolveScript, append([]string{want}, lists.Map(starts, func(s Start) string { return s.Path })...)...)
	if err != nil {
		return fmt.Errorf("compare the programs of the member's launchers: %w", err)
	}
	for i, verdict := range strings.Fields(out) {
		s := &starts[i]
		// A program that is computed, or not in the PATH, can be judged only by its last element.
		byName := verdict == "none" && (s.Path != "" || !launch.MayBe(path.Base(s.Program), path.Base(want)))
		s.Other = s.Program != want && (verdict == "other" || byName)
		s.Exists = verdict == "other" || verdict == "same"
	}
	return nil
}

// workingDir returns that of the member's process, or else that of its inventory entry.
func workingDir(ctx context.Context, h *executor.Host, st executor.State) string {
	if p, err := h.Process(ctx, strconv.Itoa(st.PID)); err == nil {
		return p.Dir
	}
	return h.Spec.Dir
}
