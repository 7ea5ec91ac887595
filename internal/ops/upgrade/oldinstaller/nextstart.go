package oldinstaller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/secret"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// This file compares the settings of a launcher's next start with the member's, in either direction.

// settings returns those that the member has, or is about to get.
func (s *site) settings() setting.Member {
	now := s.state.Settings()
	if s.planning() {
		return now.With(s.Settings.For(now, s.Release))
	}
	return now
}

// fit compares a launcher's settings with the member's. Only a flag of etcd or Theseus can be refused, because
// another may be a wrapper's.
func (s *site) fit(launcher setting.Member) setting.Fit {
	fit := s.Settings.Fit(launcher, s.settings(), s.Release)
	if !launcher.Known() { // they are in a file, which the run edits
		fit.Changes = nil
	}
	fit.Refused = lists.Filter(fit.Refused, isSetting)
	return fit
}

func isSetting(flag string) bool {
	_, ofEtcd := setting.History()[flag]
	return ofEtcd || (!launch.Computed(flag) && executor.IsSetting(flag))
}

// ownSettings returns the traps for what a script has of its own, which no edit of this tool changes. texts are its files.
func (s *site) ownSettings(file string, texts executor.Texts, launcher setting.Member) (found []Trap) {
	fit := s.fit(launcher)
	if len(fit.Refused) > 0 {
		found = append(found, Trap{Kind: Script, Fatal: true, exact: true,
			Why: fmt.Sprintf("%s has settings on which etcd %s exits", file, s.Release.MinorString()),
			Fix: "in " + file + ", remove or correct " + dashed(fit.Refused)})
	}
	// A value that is not in the texts, and a variable, may come from whatever calls the script.
	text, after, member := strings.Join(slices.Collect(maps.Values(texts)), "\n"), launcher.With(fit.Changes), s.settings()
	certain := lists.Filter(fit.Differs, func(flag string) bool {
		if value := after.Value(flag); value != "" {
			return strings.Contains(text, value) && isSetting(flag)
		}
		return member.Get(flag).Source > setting.FromVariable && !strings.Contains(text, flag) && !takesArguments().MatchString(text)
	})
	if len(certain) > 0 && !s.planning() {
		found = append(found, Trap{Kind: OwnSettings, unseen: true,
			Why: file + " would start it with other values of " + dashed(certain) + " than it has now",
			Fix: "if that is not intended, correct them in " + file})
	}
	return found
}

// definition reads the next start of a running member whose executor edits its launcher, as that of a unit does. The
// member has started from it, but the hand-back or an installer may have changed it since.
func (s *site) definition(ctx context.Context) ([]Trap, error) {
	if s.planning() || !s.state.Running || s.state.Program.Binary == "" {
		return nil, nil
	}
	d, err := s.x.Definition(ctx)
	if errors.Is(err, launch.ErrOpaque) || errors.Is(err, executor.ErrUnreachable) { // only a start tells
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var fixes []string
	next := d.Call.Program
	named := path.IsAbs(next) && !launch.Computed(next) && launch.IsMember(next) && next != s.state.Program.Binary
	if named && !s.hasProgram(ctx, next) && !s.x.Runs(ctx, executor.Program{Binary: next}) && s.host.Interpreter(ctx, next) == "" {
		fixes = append(fixes, "make it start "+s.state.Program.Binary+" instead of "+next)
	}
	if fit := s.fit(setting.Read(d.Args, d.Env)); !d.HidesSettings() {
		removals := lists.Map(fit.Refused, func(flag string) setting.Change { return setting.Change{Flag: flag, Unset: true} })
		if edits := describeChanges(slices.Concat(fit.Changes, removals)); edits != "" {
			fixes = append(fixes, edits)
		}
	}
	if fixes == nil {
		return nil, nil
	}
	return []Trap{{Kind: Launcher, Fatal: true, exact: true, Fix: "in its definition, " + strings.Join(fixes, "; "),
		Why: "its next start would have the program or the settings of another version"}}, nil
}

func dashed(flags []string) string { return "--" + strings.Join(flags, ", --") }

// settingEdits says how the settings in a launcher must change, or returns "". A configuration file needs no
// advice, because the run edits it.
func (s *site) settingEdits() string {
	now := s.settings()
	if now.ConfigFile() != "" {
		return ""
	}
	return describeChanges(s.Settings.Made(now).Changes)
}

// describeChanges returns changes in words, without their secrets.
func describeChanges(changes []setting.Change) string {
	if len(changes) == 0 {
		return ""
	}
	words := lists.Map(changes, func(c setting.Change) string {
		switch value := shellquote.Word(secret.Value(c.Flag, c.Value)); {
		case c.Unset:
			return "remove --" + c.Flag
		case c.Once:
			return "replace --" + c.Flag + " by " + setting.VariableOf(c.Flag) + "=" + value
		default:
			return "set --" + c.Flag + "=" + value
		}
	})
	return strings.Join(words, ", ") + " (each once: as a flag or as its ETCD_ variable)"
}

// withoutLauncher returns the trap of a plain process for which no launcher was found, if it has one.
func (s *site) withoutLauncher(ctx context.Context, around executor.Neighbors) []Trap {
	if s.planning() || (!s.moved() && !s.Finish) {
		return nil
	}
	const why = "nothing was found that starts it after a reboot"
	edits := s.settingEdits()
	own := s.host.LookPath(ctx, s.ownWord(), launch.Launch{Dir: s.host.Spec.Dir, Env: s.state.Env})
	runsIt := s.hasProgram(ctx, own)
	works := s.Compatible || (runsIt && edits == "")
	if works && !s.Compatible && !s.moved() { // the upgrade may have named another file than the site's own
		obstacle, err := s.host.Obstacle(ctx, own, around)
		works = s.Move == Returned && obstacle == "" && err == nil
	}
	switch {
	case works && s.First && s.moved():
		return []Trap{{Kind: NoLauncher, Why: why, Fix: "if something does, it must run '" + s.command() + "'"}}
	case works:
		return nil
	}
	program := []string{s.binary()}
	if s.command() != s.binary() {
		program = append(program, launch.ServeWord)
	} else if runsIt {
		program = []string{own}
	}
	fix := "if something starts it, give that the command line below"
	if edits != "" {
		fix += ": " + edits
	}
	return []Trap{{Kind: CommandLine, unseen: true, Why: why + ", and its previous command line no longer works", Fix: fix,
		Command: commandLine(s.host.Spec.Dir, s.state.Env, append(program, s.state.Args...))}}
}

// commandLine returns the shell command that starts a member in dir, without its secrets. dir may be empty.
func commandLine(dir string, env map[string]string, argv []string) string {
	var words []string
	if dir != "" {
		words = []string{shellquote.Join("cd", dir), "&&"}
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if _, ok := setting.FlagOf(name); ok && variableName().MatchString(name) {
			words = append(words, name+"="+shellquote.Word(secret.Value(name, env[name])))
		}
	}
	return strings.Join(append(words, shellquote.Join(secret.Args(argv)...)), " ")
}

var (
	takesArguments = lazy.Regexp(`\$\{?[@*]`)
	variableName   = lazy.Regexp(`^\w+$`)
)
