package oldinstaller

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/container"
	"theseus/internal/ops/host/launch"
)

// This file finds the traps that only the operator can remove.

const (
	opScripts    operation = "scripts"
	opDefinition operation = "definition"
	opPuppet     operation = "puppet"
	opBirth      operation = "birth"
	opReadOnly   operation = "read-only"
)

// read returns the files that an operation lists.
func (s *site) read(ctx context.Context, op operation, args ...string) ([]file, error) {
	names, err := s.ask(ctx, op, args...)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	texts, err := s.host.ReadFiles(ctx, names...)
	return lists.Map(names, func(name string) file { return file{name, texts[name]} }), err
}

// scripts finds what would re-create a container that neither Compose nor a unit runs.
func (s *site) scripts(ctx context.Context) ([]Trap, error) {
	name := s.host.Spec.Container
	if name == "" || s.origin.Service != "" || s.unit() != "" {
		return nil, nil
	}
	files, err := s.read(ctx, opScripts)
	if err != nil {
		return nil, fmt.Errorf("look for the script that runs %s: %w", name, err)
	}
	image := s.state.Program.Image
	files, edits := s.scriptEdits(ctx, files)
	found, known := staleScripts(files, name, image, s.moved())
	found = slices.Concat(found, edits, s.staleSettings(ctx, files))
	known = known || len(edits) > 0
	if !known && s.origin.Remade && s.moved() {
		found = []Trap{{Kind: Script, unseen: true,
			Why: "the command that made its container is not on the host, and may still name the old image",
			Fix: "wherever you keep that command, replace the image by " + image}}
	}
	return found, nil
}

// imageName matches an image of etcd or Theseus with a tag, and neither a mount nor a URL.
var imageName = lazy.Regexp(`(?:^|[\s"'=])((?:[\w$][\w.:${}-]*/)*(?:etcd|theseus)[\w-]*[:@][\w$][\w.:${}-]*)`)

// staleScripts returns a trap for each script that makes a container from another image than the given one, and
// whether any script makes that container. Unless the member was moved, an image that a script does not show may be its own.
func staleScripts(files []file, name, image string, moved bool) (found []Trap, known bool) {
	named := nameFlag(name)
	for _, f := range files {
		lines := codeLines(f.text)
		code := strings.Join(lines, "\n")
		makesIt := named.MatchString(code) || (computedName().MatchString(code) && memberSetting().MatchString(code))
		known = known || makesIt
		_, runs := container.RunScript{Text: f.text}.Runs()
		if !makesIt || strings.Contains(code, image) || runs == image {
			continue
		}
		fix := fmt.Sprintf("in %s, replace the image by %s", f.name, image)
		shows := runs != "" && !launch.Computed(runs)
		if i := slices.IndexFunc(lines, imageName().MatchString); i >= 0 {
			old := imageName().FindStringSubmatch(lines[i])[1]
			shows = !strings.Contains(old, "$") || (shows && !strings.HasSuffix(runs, ":"))
			fix = fmt.Sprintf("in line %d of %s, replace %s by %s", i+1, f.name, old, image)
		}
		found = append(found, Trap{Kind: Script, Fatal: named.MatchString(code) && (moved || shows), unseen: true,
			Why: f.name + " would re-create its container from another image", Fix: fix})
	}
	return found, known
}

func nameFlag(container string) *regexp.Regexp {
	return regexp.MustCompile(`--name[= ]+["']?` + regexp.QuoteMeta(container) + `(["'\s]|$)`)
}

// codeLines returns the lines of a script. Those of comments are empty.
func codeLines(text string) []string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			lines[i] = ""
		}
	}
	return lines
}

var (
	computedName  = lazy.Regexp(`--name[= ]+\S*\$`)
	memberSetting = lazy.Regexp(`-advertise-client-urls|ETCD_ADVERTISE_CLIENT_URLS`)
	managerMark   = lazy.Regexp(`(?im)^\s*[#;].*\b(ansible|puppet|chef|salt)(?:stack|_managed)?\b`)
)

// managed returns a trap for the first of the files that a configuration management tool writes.
func (s *site) managed(ctx context.Context, files []file, harm, edit string) ([]Trap, error) {
	ofPuppet, err := s.ask(ctx, opPuppet, lists.Map(files, func(f file) string { return f.name })...)
	for _, f := range files {
		tool := "Puppet"
		if mark := managerMark().FindStringSubmatch(f.text); mark != nil {
			tool = strings.ToUpper(mark[1][:1]) + strings.ToLower(mark[1][1:])
		} else if !slices.Contains(ofPuppet, f.name) {
			continue
		}
		return []Trap{{Kind: Managed, unseen: true,
			Why: fmt.Sprintf("%s manages %s, and %s", tool, f.name, harm),
			Fix: fmt.Sprintf("in your %s code, %s", tool, edit)}}, err
	}
	return nil, err
}

// editedInPlace finds a definition that has no drop-in, so that an upgrade has to change the installer's own file.
func (s *site) editedInPlace(ctx context.Context) ([]Trap, error) {
	what, err := s.startScript(ctx)
	program := s.state.Program.String()
	switch kind := executor.Kind(s.host.Spec.Kind); {
	case err != nil:
		return nil, err
	case what != "":
		program = "'" + s.command() + "'"
	case kind == executor.KindRunit, kind == executor.KindS6:
		what = path.Join(s.host.Spec.Service, "run")
	case kind != executor.KindSystemd && s.unit() != "":
		what = s.unit() + " or its script"
	default:
		return nil, nil
	}
	return []Trap{{Kind: Managed, unseen: true,
		Why: "an installer that writes " + what + " again brings " + s.replaced() + " back",
		Fix: "in that installer, replace " + s.replaced() + " by " + program}}, nil
}

// replaced names what the member's installer would install.
func (s *site) replaced() string {
	if s.Theseus {
		return "etcd"
	}
	return "the old etcd"
}

// startScript returns the script of the member's unit that an upgrade edits, or "".
func (s *site) startScript(ctx context.Context) (string, error) {
	if unit, ok := s.x.(executor.Scripted); ok {
		return unit.StartScript(ctx)
	}
	return "", nil
}

// binary returns the member's program, or else that of the package.
func (s *site) binary() string { return cmp.Or(s.state.Program.Binary, "/usr/bin/theseus") }

// command returns what stands before the member's flags.
func (s *site) command() string {
	if !s.Theseus || path.Base(s.binary()) == "etcd" {
		return s.binary()
	}
	return s.binary() + " " + launch.ServeWord
}

// managedUnit finds a unit that such a tool defines with another program.
func (s *site) managedUnit(ctx context.Context) ([]Trap, error) {
	if executor.Kind(s.host.Spec.Kind) != executor.KindSystemd {
		return nil, nil
	}
	if file, err := s.startScript(ctx); file != "" || err != nil {
		return nil, err // editedInPlace names it
	}
	files, err := s.read(ctx, opDefinition, s.unit())
	if err != nil {
		return nil, fmt.Errorf("read the files of %s: %w", s.unit(), err)
	}
	if s.Theseus && slices.ContainsFunc(files, func(f file) bool { return strings.Contains(f.text, s.binary()) }) {
		return nil, nil
	}
	files = append(files, file{s.state.Settings().ConfigFile(), s.state.File})
	if !s.Theseus {
		return s.managed(ctx, files, "its next run may bring the old etcd or its settings back",
			"set etcd's version and settings to those that the member has now")
	}
	return s.managed(ctx, files, "brings etcd back if it rebuilds the host or purges drop-ins",
		fmt.Sprintf("install Theseus, and put '%s' in the place of etcd in the ExecStart of %s", s.command(), s.unit()))
}

// hiddenEdit finds a unit whose own command line would not take effect.
func (s *site) hiddenEdit(ctx context.Context) ([]Trap, error) {
	unit, ok := s.x.(executor.Overrider)
	if !ok || s.planning() {
		return nil, nil
	}
	why, fix, err := unit.HiddenEdit(ctx)
	if why == "" {
		return nil, err
	}
	return []Trap{{Kind: HiddenEdit, Why: why, Fix: fix}}, err
}
