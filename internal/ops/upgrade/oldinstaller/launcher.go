package oldinstaller

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/base/textpatch"
	"theseus/internal/etcd/secret"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/manual"
	"theseus/internal/ops/host/launch"
)

// launchers searches the host for what starts the member.
func (s *site) launchers(ctx context.Context) (manual.Launchers, error) {
	if s.searchOnce != nil {
		return s.searchOnce()
	}
	return s.search(ctx)
}

func (s *site) search(ctx context.Context) (manual.Launchers, error) {
	st := s.state
	if st.Program.Binary == "" {
		return manual.Launchers{}, nil
	}
	st.Running = st.Running || s.traits().InInventory // its settings are known even while it is down
	return manual.Search(ctx, s.host, st, s.knownLaunchers(ctx)...)
}

// oldStarts finds what would start a member with its earlier program or settings, where its executor does not edit
// its launcher.
func (s *site) oldStarts(ctx context.Context) (found []Trap, err error) {
	_, byHand := s.x.(executor.Instructor)
	switch {
	case byHand && s.planning(): // the run will ask for that edit
		return nil, nil
	case s.state.Program.Image != "" && s.host.Spec.Unit == "":
		return s.scripts(ctx)
	case s.state.Program.Binary == "":
		return nil, nil
	}
	l, err := s.launchers(ctx)
	if err != nil {
		return nil, err
	}
	judged := executor.Texts{}
	replaced := s.handedBack(ctx, l)
	ofLines := func(file string) (traps []Trap) {
		for _, start := range l.Starts {
			if start.File == file {
				start.Other = start.Other && (!start.Exists || start.Path != replaced)
				traps = append(traps, s.startTraps(start, byHand)...)
			}
		}
		return traps
	}
	for _, script := range l.Scripts {
		traps, err := s.scriptTraps(ctx, script, replaced, ofLines(script.Path))
		if err != nil {
			return found, fmt.Errorf("read %s: %w", script.Path, err)
		}
		found = append(found, traps...)
		maps.Copy(judged, script.Texts)
	}
	for _, file := range lists.AppendNew(nil, lists.Map(l.Starts, func(s manual.Start) string { return s.File })...) {
		if _, ok := judged[file]; !ok {
			found = append(found, ofLines(file)...)
		}
	}
	for _, start := range l.Starts {
		_, inScript := judged[start.File]
		found = append(found, s.outOfReach(start, inScript)...)
	}
	if len(l.Scripts)+len(l.Starts) == 0 && !byHand {
		return s.withoutLauncher(ctx, s.neighbors(l)), nil
	}
	return found, nil
}

// handedBack returns the site's file in whose place a planned upgrade will put the new etcd, or "". A launcher that
// names that file needs no other program.
func (s *site) handedBack(ctx context.Context, l manual.Launchers) string {
	x, ok := s.x.(executor.Forecaster)
	if !ok || !s.planning() || s.Theseus || !s.host.IsCopy(s.binary()) {
		return ""
	}
	file, _ := x.WillReplace(ctx, s.neighbors(l)) // after an error, the launchers need their edits
	return file
}

// scriptTraps judges a start script by the program and the settings of its next start. replaced is the result of
// handedBack. ofLines are the traps of its lines, which count if no edit of it can be worked out.
func (s *site) scriptTraps(ctx context.Context, script manual.Script, replaced string, ofLines []Trap) ([]Trap, error) {
	settings, err := script.Settings()
	if err != nil {
		return nil, err
	}
	found, changes := s.ownSettings(script.Path, script.Texts, settings), s.fit(settings).Changes
	runsIt := s.hasProgram(ctx, script.Program)
	if runsIt && len(changes) == 0 {
		return found, nil
	}
	t := Trap{Kind: Launcher, Why: s.runsOther(script.Path), Fatal: true, unseen: true, exact: true}
	if runsIt {
		t.Kind, t.Why = Script, otherSettings(script.Path)
	}
	e, unclear := s.following(ctx, script)
	follows := unclear == nil && s.traits().InInventory && s.editable(ctx, e)
	switch {
	case follows && s.planning():
		t = Trap{Kind: Follows, Why: script.Path + " starts it", Fix: "change " + script.Path + " together with the member"}
	case follows && s.editsAtOnce(), len(changes) == 0 && script.Program == replaced: // laggingScripts has the first
		return found, nil
	case unclear == nil:
		t.Fix = describeEdits(script.Path, script.Texts, e.texts)
	case slices.ContainsFunc(ofLines, Blocks):
		return append(found, ofLines...), nil
	case runsIt:
		t.Fix = "in " + script.Path + ", " + describeChanges(changes)
	default:
		t.Fix = strings.TrimSuffix("make "+script.Path+" run '"+s.command()+"'; "+describeChanges(changes), "; ")
	}
	return append(found, t), nil
}

// lineEdits says how the flags on a line must change. One that it lacks may be in a variable that it uses.
func (s *site) lineEdits(start manual.Start) (fixes []string) {
	words, complete := start.Words()
	line := setting.Read(words, nil)
	fit := s.fit(line)
	fix := func(verb, word string) {
		fixes = append(fixes, fmt.Sprintf("in the command in line %d of %s, %s '%s'", start.Line, start.File, verb, shown(word)))
	}
	for _, flag := range fit.Refused {
		fit.Changes = append(fit.Changes, setting.Change{Flag: flag, Unset: true})
	}
	for _, c := range s.Settings.Made(s.settings()).Changes { // the line does not show its variables
		if c.Once {
			fit.Changes = append(fit.Changes, setting.Change{Flag: c.Flag, Unset: true})
		}
	}
	for _, c := range line.Edits(fit.Changes) {
		old, written := lists.Find(setting.Split(words), func(a setting.Arg) bool { return a.Name == c.Flag })
		if written {
			fix("remove", strings.Join(words[old.Start:old.End], " "))
		}
		if !c.Unset && !c.Once && c.Source != setting.FromVariable && (written || complete) {
			fix("add", "--"+c.Flag+"="+c.Value)
		}
	}
	return lists.AppendNew(nil, fixes...)
}

// hidesChanges reports whether a line may take a setting that the run has changed from somewhere else.
func (s *site) hidesChanges(start manual.Start) bool {
	_, complete := start.Words()
	made := s.Settings.Made(s.settings())
	isVariable := func(c setting.Change) bool { return c.Source == setting.FromVariable }
	over := s.moved() || s.Finish
	return over && s.settingEdits() != "" && (!complete || slices.ContainsFunc(slices.Concat(made.Changes, made.Undo), isVariable))
}

// startTraps judges a line that this tool does not edit. That takes a program which it has seen, or else the line may
// be out of use, or compute the right one.
func (s *site) startTraps(start manual.Start, byHand bool) []Trap {
	fixes := s.lineEdits(start)
	if start.Other && len(fixes) == 0 && launch.Computed(start.Launch.Call.Program) { // its path is only inferred
		start.Other, start.Exists = false, false
	}
	t := Trap{Kind: Script, Why: otherSettings(start.File), Fatal: start.Exists, unseen: true}
	edit := start.Edit(s.binary(), s.command() != s.binary())
	switch {
	case s.Theseus && !isEtcd(start.Program):
		return nil
	case start.Other:
		t.Kind, t.Why = Launcher, s.runsOther(start.File)
		fixes = slices.Insert(fixes, 0, edit)
	case !start.Exists && !byHand && !s.planning() && s.moved() && s.state.Program != s.ownProgram():
		t.Why = start.File + " may still start " + s.replaced()
		fixes = slices.Insert(fixes, 0, edit)
	case len(fixes) == 0 && s.hidesChanges(start):
		return []Trap{{Kind: Script, unseen: true, exact: true, Fix: "wherever they are written, " + s.settingEdits(),
			Why: start.File + " does not show all settings of the member, which may be those of another version"}}
	case len(fixes) == 0:
		return nil
	}
	t.Fix = strings.Join(fixes, "; ")
	return []Trap{t}
}

// ownWord returns the program with which the site has started a plain process, as it is written.
func (s *site) ownWord() string { return s.host.Spec.Command[launch.ProgramAt(s.host.Spec.Command)] }

// ownProgram returns the path of that program.
func (s *site) ownProgram() executor.Program {
	return executor.Program{Binary: launch.From(s.host.Spec.Dir)(s.ownWord())}
}

func (s *site) runsOther(file string) string {
	if s.Theseus {
		return file + " would run etcd at the member's next start"
	}
	return file + " would run another version at the member's next start"
}

func otherSettings(file string) string {
	return file + " would start the member with the settings of another version"
}

// shown returns words of a launcher without their secrets.
func shown(text string) string { return strings.Join(secret.Args(strings.Fields(text)), " ") }

// describeEdits says how to turn the files of a script into the edited ones. It shows no secret.
func describeEdits(script string, old, edited executor.Texts) string {
	var steps []string
	for _, name := range changedFiles(script, old, edited) {
		for _, c := range textpatch.Changes(old[name], edited[name]) {
			step := fmt.Sprintf("replace '%s' by '%s'", shown(c.Old), shown(c.New))
			if c.New == "" {
				step = "remove '" + shown(c.Old) + "'"
			} else if c.Old == "" {
				step = "add '" + shown(c.New) + "'"
			}
			steps = append(steps, fmt.Sprintf("in line %d of %s, %s", c.Line, name, step))
		}
	}
	return strings.Join(steps, "; ")
}

func isEtcd(program string) bool { return strings.HasPrefix(path.Base(program), "etcd") }

// builtInEtcd finds a launcher that opens the member's data itself.
func (s *site) builtInEtcd(ctx context.Context) ([]Trap, error) {
	x, ok := s.x.(executor.Instructor)
	if !ok {
		return nil, nil
	}
	need, err := x.NeedsPin(ctx)
	if need.Why == "" {
		return nil, err
	}
	return []Trap{{Kind: Launcher, Why: need.Why, Fix: need.Next}}, err
}
