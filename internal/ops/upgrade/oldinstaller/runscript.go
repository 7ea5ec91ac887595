package oldinstaller

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
)

var (
	runCommand  = lazy.Regexp(`(docker|podman|nerdctl)( container)? +(run|create)`)
	pullCommand = lazy.Regexp(`(docker|podman|nerdctl)( image)? +pull|--pull[= ]+always`)
)

// scriptEdits returns an automatic fix for each script in which one release of etcd can simply take the place of
// another, and the other scripts. Theseus may need another command, so it gets none.
func (s *site) scriptEdits(ctx context.Context, files []file) (others []file, edits []Trap) {
	for _, f := range files {
		old, edited, ok := s.editedScript(ctx, f)
		if !ok {
			others = append(others, f)
			continue
		}
		trap := Trap{Kind: Script, Fatal: true, Why: f.name + " would re-create its container from another image",
			Fix: fmt.Sprintf("in %s, replace the image by %s", f.name, s.state.Program.Image)}
		if flag := s.relativeData(ctx, f); flag != "" {
			trap.Fix += ", and give --" + flag + " its present path in the container, because that image may have " +
				"another working directory"
			edits = append(edits, trap)
			continue
		}
		trap.remove = func(ctx context.Context) error {
			return s.writeScript(ctx, f.name, s.state.Program, old, edited)
		}
		edits = append(edits, trap)
	}
	return others, edits
}

// relativeData returns the flag with which a script would start the member's image on an empty directory, or "". An
// image that is made of the site's has the same working directory.
func (s *site) relativeData(ctx context.Context, f file) string {
	if executor.Delivered(s.state.Program) {
		return ""
	}
	script := container.RunScript{Path: f.name, Text: f.text}
	envFiles, _ := s.host.ReadFiles(ctx, script.EnvFiles()...) // without them, the default counts, which is relative
	return script.RelativeData(envFiles)
}

// editedScript returns the present texts of a script and its files, and those with which it makes the member's container.
func (s *site) editedScript(ctx context.Context, f file) (old, edited executor.Texts, ok bool) {
	text, ok := withImage(f.text, s.host.Spec.Container, s.Route, s.state.Program.Image)
	if !ok || s.Theseus || s.Move == NotMoved || s.traits().ByHand {
		return nil, nil, false
	}
	script := container.RunScript{Path: f.name, Text: text}
	envFiles, _ := s.host.ReadFiles(ctx, script.EnvFiles()...) // WithSettings fails if it needs them
	old = executor.Texts{f.name: f.text}
	maps.Copy(old, envFiles)
	edited, err := s.withSettings(script, envFiles)
	if err != nil {
		return nil, nil, false
	}
	earlier := s.unedited(ctx, f.name, old)
	script.Text = earlier[f.name]
	if _, image := script.Runs(); image == s.state.Program.Image {
		if texts, err := s.withSettings(script, earlier); err == nil {
			edited = texts
		}
	}
	closed := func(name string) bool { return s.host.Writable(ctx, name, path.Dir(name)) != nil }
	return old, edited, !slices.ContainsFunc(changedFiles(f.name, old, edited), closed)
}

// withSettings returns the texts with which a script gives the container the settings that this tool has given it.
func (s *site) withSettings(script container.RunScript, envFiles executor.Texts) (executor.Texts, error) {
	changes := s.origin.Changes()
	if now, _, err := script.Settings(envFiles); err == nil && !s.planning() {
		rest := s.fit(now.With(changes)).Changes
		again := func(c setting.Change) bool {
			return slices.ContainsFunc(rest, func(later setting.Change) bool { return later.Flag == c.Flag })
		}
		changes = append(slices.DeleteFunc(changes, again), rest...)
	}
	texts, err := script.WithSettings(envFiles, changes)
	if err == nil && hasPlaceholder(texts) {
		return nil, errComputed
	}
	return texts, err
}

// staleSettings returns the traps of the scripts that name the member's image, but do not have its settings.
func (s *site) staleSettings(ctx context.Context, files []file) (found []Trap) {
	for _, f := range files {
		script := container.RunScript{Path: f.name, Text: f.text}
		if name, image := script.Runs(); name != s.host.Spec.Container || image != s.state.Program.Image {
			continue
		}
		envFiles, _ := s.host.ReadFiles(ctx, script.EnvFiles()...) // Settings fails if it needs them
		now, texts, err := script.Settings(envFiles)
		if edits := s.settingEdits(); err != nil && edits != "" {
			found = append(found, Trap{Kind: Unknown, Why: fmt.Sprintf("the settings in %s could not be read: %v", f.name, err), Fix: edits})
		}
		if err != nil {
			continue
		}
		if changes := s.fit(now).Changes; len(changes) > 0 {
			found = append(found, Trap{Kind: Script, Fatal: true, exact: true, Why: otherSettings(f.name),
				Fix: "in " + f.name + ", " + describeChanges(changes)})
		}
		found = append(found, s.ownSettings(f.name, texts, now)...)
	}
	return found
}

// withImage returns a script with another image. That takes a script which creates only this container, from an
// image of the route.
func withImage(script, name string, route []executor.Program, image string) (string, bool) {
	lines := codeLines(script)
	code := strings.Join(lines, "\n")
	cannotPull := strings.HasPrefix(image, "localhost/") && pullCommand().MatchString(code)
	if len(runCommand().FindAllString(code, -1)) != 1 || cannotPull || managerMark().MatchString(script) {
		return "", false
	}
	replaceable := func(old string) bool { return old != image && slices.Contains(route, executor.Program{Image: old}) }
	names := imageName().FindAllStringSubmatch(code, -1)
	if len(names) == 1 && replaceable(names[0][1]) && nameFlag(name).MatchString(code) { // it need not be shell
		at := slices.IndexFunc(lines, imageName().MatchString)
		all := strings.Split(script, "\n")
		all[at] = strings.Replace(all[at], names[0][1], image, 1)
		return strings.Join(all, "\n"), true
	}
	run := container.RunScript{Text: script}
	if named, old := run.Runs(); named != name || !replaceable(old) {
		return "", false
	}
	run, ok := run.WithImage(image)
	return run.Text, ok
}
