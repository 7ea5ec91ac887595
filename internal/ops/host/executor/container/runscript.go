package container

import (
	"errors"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// RunScript is a shell script that runs one container. Its methods are pure.
type RunScript struct{ Path, Text string }

func (s RunScript) read() (launch.Launch, launch.Run, error) {
	l, err := launch.ReadScript(s.Text, launch.Launch{Dir: path.Dir(s.Path)}, launch.ScriptFiles{ToEngine: true})
	if err != nil {
		return l, launch.Run{}, err
	}
	line, err := launch.ReadRun(l.Args)
	return l, line, err
}

// Runs returns the name and the image of the script's container. They are empty if the script does not show them.
func (s RunScript) Runs() (name, image string) {
	_, line, err := s.read()
	if err != nil {
		return "", ""
	}
	return line.Value("name"), line.Image
}

// RelativeData returns the flag, data-dir or wal-dir, whose path begins in the working directory of the script's image.
// It is empty if there is none, or if the script does not show it.
func (s RunScript) RelativeData(envFiles executor.Texts) string {
	l, line, err := s.read()
	if err != nil || line.Value("workdir") != "" || launch.ShellAt(line.Command) >= 0 {
		return ""
	}
	settings, _ := runSettings(l, envFiles) // it fails only as read does
	relative := func(dir string) bool { return dir != "" && !path.IsAbs(dir) && !launch.Computed(dir) }
	switch {
	case relative(settings.DataDir()):
		return "data-dir"
	case relative(settings.Value("wal-dir")):
		return "wal-dir"
	}
	return ""
}

// EnvFiles returns the paths of the container's --env-file options.
func (s RunScript) EnvFiles() []string {
	l, line, _ := s.read() // WithSettings reports the error
	return lists.Map(line.Values("env-file"), launch.From(l.Dir))
}

// WithImage returns the script with another image, where variables may hold the repository and the tag. It changes
// their definitions, so that the script stays as easy to edit. ok is false if that would change another argument.
func (s RunScript) WithImage(image string) (edited RunScript, ok bool) {
	l, line, err := s.read()
	if err != nil {
		return s, false
	}
	want := slices.Clone(l.Args)
	want[line.ImageAt] = image
	oldRepository, oldTag := cutTag(line.Image)
	repository, tag := cutTag(image)
	replace := strings.NewReplacer(oldRepository, repository, oldTag, tag).Replace
	lines := strings.Split(s.Text, "\n")
	for i, text := range lines {
		if !strings.HasPrefix(strings.TrimSpace(text), "#") {
			lines[i] = replace(text)
		}
	}
	edited = RunScript{s.Path, strings.Join(lines, "\n")}
	after, _, err := edited.read()
	return edited, err == nil && slices.Equal(after.Args, want) && oldTag != "" && tag != ""
}

// cutTag returns an image's repository and its tag. The "v" of a version is in neither, as scripts put it on either side.
func cutTag(image string) (repository, tag string) {
	repository, tag, _ = strings.CutLast(image, ":")
	if strings.Contains(tag, "/") { // the colon is that of a registry's port
		return image, ""
	}
	return repository, strings.TrimPrefix(tag, "v")
}

// Settings returns the container's flags and variables, and the texts of the script and of its [RunScript.EnvFiles].
func (s RunScript) Settings(envFiles executor.Texts) (setting.Member, executor.Texts, error) {
	texts := executor.Texts{s.Path: s.Text}
	for _, name := range s.EnvFiles() {
		text, found := envFiles[name]
		if !found {
			return setting.Member{}, nil, errors.New("its --env-file " + name + " was not found")
		}
		texts[name] = text
	}
	now, err := s.settingsIn(texts)
	return now, texts, err
}

func (s RunScript) settingsIn(texts executor.Texts) (setting.Member, error) {
	l, _, err := RunScript{s.Path, texts[s.Path]}.read()
	if err != nil {
		return setting.Member{}, err
	}
	return runSettings(l, texts)
}

// WithSettings returns those texts with changes in the container's flags and variables.
func (s RunScript) WithSettings(envFiles executor.Texts, changes []setting.Change) (executor.Texts, error) {
	if len(changes) == 0 {
		return executor.Texts{s.Path: s.Text}, nil
	}
	now, old, err := s.Settings(envFiles)
	if err != nil {
		return nil, err
	}
	return executor.TextForm(s.settingsIn).Rewrite(&executor.Edit{Edits: now.Edits(changes)}, s.Path, old)
}
