package oldinstaller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"theseus/internal/base/textpatch"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/manual"
	"theseus/internal/ops/host/launch"
)

// This file changes a member's start scripts together with the member, so that they can start it at any time.

// Follow makes the scripts that start a member name the program and the settings that a swap has just given it.
// m.Settings are the changes of that swap. A script that cannot be edited is left to [Member.Find].
func (m Member) Follow(ctx context.Context) error {
	return m.visit(ctx, func(s *site) error {
		find := s.laggingScripts
		if !s.traits().InInventory {
			find = s.scripts
		}
		found, _ := find(ctx) // the end of the run reports a host that cannot be searched
		for _, t := range found {
			if t.remove == nil {
				continue
			}
			if err := t.remove(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// Restore makes the automatic fixes for a member that an undo has given another program.
func (m Member) Restore(ctx context.Context) error {
	_, err := m.Protect(ctx)
	return err
}

// launchersName names the entry among a member's trails that lists the files which start it.
const launchersName = "launchers"

// NoteLaunchers records which files start a plain process. Some are found only through its parent process, which is
// gone once this tool has restarted it.
func (m Member) NoteLaunchers(ctx context.Context) error {
	return m.visit(ctx, func(s *site) error {
		l, err := s.launchers(ctx)
		files := executor.Trail{}
		for _, script := range l.Scripts {
			files[script.Path] = textpatch.Patch{}
		}
		for _, start := range l.Starts {
			files[start.File] = textpatch.Patch{}
		}
		s.keepTrail(ctx, launchersName, files)
		return err
	})
}

func (s *site) knownLaunchers(ctx context.Context) []string {
	return slices.Sorted(maps.Keys(s.trails(ctx)[launchersName]))
}

// laggingScripts finds the start scripts of a plain process that can be given its present program and settings.
func (s *site) laggingScripts(ctx context.Context) (found []Trap, err error) {
	l, err := s.launchers(ctx)
	for _, script := range l.Scripts {
		if e, err := s.following(ctx, script); err == nil && e.changes() && s.editable(ctx, e) {
			found = append(found, Trap{Kind: Script, Fatal: true, Why: s.runsOther(script.Path),
				Fix: "make " + script.Path + " start " + s.binary(), remove: func(ctx context.Context) error { return s.write(ctx, e) }})
		}
	}
	return found, err
}

// scriptEdit is a change of a plain process's start script.
type scriptEdit struct {
	script   manual.Script
	original executor.Texts // of its files before the upgrade
	texts    executor.Texts // after the change
	place    string         // the file that it then starts
}

func (e scriptEdit) changes() bool { return !maps.Equal(e.texts, e.script.Texts) }

// following returns the edit after which a script starts the member as it is now. On the way back, the script
// names the site's own program if that is intact.
func (s *site) following(ctx context.Context, script manual.Script) (scriptEdit, error) {
	files := []string{script.Program}
	if s.returned() {
		files = []string{s.original(ctx, script).Program, script.Program}
	}
	for _, file := range files {
		if s.hasProgram(ctx, file) {
			return s.editTo(ctx, script, file)
		}
	}
	if !s.Theseus || s.command() == s.binary() {
		return s.editTo(ctx, script, s.binary())
	}
	// Through a link named etcd, Theseus takes etcd's arguments as they are.
	link := s.linker().LinkTo(s.binary())
	if launch.Unlinked(link) != s.binary() || s.traits().ByHand || s.host.Writable(ctx, link) != nil {
		return scriptEdit{}, errors.New("no link to Theseus can be made")
	}
	return s.editTo(ctx, script, link)
}

// linker returns the member's host, on which all start scripts share one link to a Theseus. It has no connection of
// its own.
func (s *site) linker() *executor.Host {
	return &executor.Host{Shell: s.host.Shell, Spec: executor.Spec{Service: "script"}}
}

// editTo returns the edit after which a script starts the member from place. At the end of an upgrade or a rollback,
// it starts from the original texts if that has the same effect, so that the site's own words come back.
func (s *site) editTo(ctx context.Context, script manual.Script, place string) (e scriptEdit, err error) {
	original := s.original(ctx, script)
	e = scriptEdit{script: script, original: original.Texts, place: place}
	now, err := script.Settings()
	if err != nil {
		return e, err
	}
	changes := s.fit(now).Changes
	if s.returned() || s.Finish {
		if texts, ok := s.fromOriginal(original, place, now.With(changes)); ok {
			e.texts = texts
			return e, nil
		}
	}
	e.texts, err = withChanges(script, place, changes)
	return e, err
}

// fromOriginal returns the texts with which the original script starts the member from place, if that gives it the
// wanted settings.
func (s *site) fromOriginal(original manual.Script, place string, want setting.Member) (executor.Texts, bool) {
	was, err := original.Settings()
	if err != nil {
		return nil, false
	}
	changes := s.fit(was).Changes
	if len(was.With(changes).Differences(want)) > 0 {
		return nil, false
	}
	texts, err := withChanges(original, place, changes)
	return texts, err == nil
}

var errComputed = errors.New("it computes a setting that must change")

// withChanges is [manual.Script.With]. A value that the script computes can only be renamed where it stands.
func withChanges(script manual.Script, place string, changes []setting.Change) (executor.Texts, error) {
	texts, err := script.With(place, changes)
	if err == nil && hasPlaceholder(texts) {
		return nil, errComputed
	}
	return texts, err
}

// hasPlaceholder reports whether an edit has written the stand-in for a computed value.
func hasPlaceholder(texts executor.Texts) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(texts)), func(text string) bool { return strings.Contains(text, launch.Unknown) })
}

// editable reports whether this tool may write the files of an edit. Other members may share a file that does not name
// this one, and a configuration management tool would undo the edit.
func (s *site) editable(ctx context.Context, e scriptEdit) bool {
	return !slices.ContainsFunc(changedFiles(e.script.Path, e.script.Texts, e.texts), func(name string) bool {
		return !slices.Contains(e.script.Own, name) || managerMark().MatchString(e.texts[name]) || s.host.Writable(ctx, name) != nil
	})
}

// write makes an edit, after it has recorded the way back to the original texts.
func (s *site) write(ctx context.Context, e scriptEdit) error {
	if err := s.linker().MakeLinks(ctx, e.place); err != nil {
		return err
	}
	s.keepTrail(ctx, s.trailName(e.script.Path, launch.Unlinked(e.place)), executor.TrailOf(e.texts, e.original))
	return s.writeFiles(ctx, e.script.Path, e.script.Texts, e.texts)
}

// original returns a script as it was before the upgrade, with what the site has changed elsewhere in it since.
func (s *site) original(ctx context.Context, script manual.Script) manual.Script {
	texts, ok := s.trails(ctx)[s.trailName(script.Path, script.Program)].Back(script.Texts)
	if !ok {
		return script
	}
	earlier, err := script.WithTexts(texts)
	if err != nil {
		return script
	}
	return earlier
}

// trailName names the trail of a script that starts a program. A run that is killed between two writes therefore
// finds the one that fits. The site's own program is the same file in every upgrade, so there the target counts.
func (s *site) trailName(script, program string) string {
	p := executor.Program{Binary: program}
	if !isEtcd(program) || s.host.IsCopy(program) || (slices.Contains(s.Route, p) && p != s.before()) {
		return editName(script, p)
	}
	return editName(script, s.last()) + ", handed back"
}
