package manual

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
	"theseus/internal/ops/output/human"
)

// change has the facts from which instructions are worded.
type change struct {
	launcher
	spec   executor.Spec
	state  executor.State
	now    executor.Process // zero if the member is down
	to     executor.Program
	serve  bool    // to needs launch.ServeWord
	starts []Start // the lines that name another binary
	ofSnap bool    // to is the program of the snap that runs the member
}

// Instructions implements [executor.Instructor].
func (x *manual) Instructions(ctx context.Context, p executor.Program) (lines []string, err error) {
	c := change{spec: x.host.Spec, to: p}
	if c.state, c.now, err = x.inspect(ctx); err != nil {
		return nil, err
	}
	c.launcher, _ = readLauncher(ctx, x.host, c.state, c.now.Dir) // without it, the instructions name no file
	if x.engine == nil {
		version, err := x.host.TellVersion(ctx, p)
		if err != nil {
			return nil, err
		}
		c.serve = len(executor.Words(version)) > 0
		starts := c.judge().Starts
		_ = comparePrograms(ctx, x.host, starts, p.Binary) // likewise
		c.starts = lists.Filter(starts, func(s Start) bool { return s.Other })
		if snap := snapOf(c.spec.Unit); snap != "" {
			c.ofSnap = snapHas(ctx, x.host, snap, p.Binary)
		}
	}
	return lists.Map(c.asRoot(c.instructions()), human.Sanitize), nil
}

// asRoot adds a first step for a login with sudo. A line has several commands, and sudo in front of it would only
// stop the member. Steps without a command get none: a plain process must be started by its own user.
func (c change) asRoot(steps []string) []string {
	isCommand := func(step string) bool { return strings.HasPrefix(step, "run: ") }
	if !c.spec.Sudo || !slices.ContainsFunc(steps, isCommand) {
		return steps
	}
	return append([]string{"open a root shell for the next steps, with 'sudo -i'"}, steps...)
}

func (c change) instructions() []string {
	switch top, isRKE2 := rke2Dir(c.spec); {
	case isRKE2:
		return rke2Instructions(top, c.to.Image)
	case c.spec.Container == flatcarName:
		return c.onFlatcar()
	case c.to.Image != "":
		return append(c.imageEdits(), c.restart())
	case snapOf(c.spec.Unit) != "":
		return c.underSnap(snapOf(c.spec.Unit))
	}
	return append(c.binaryEdits(), c.restart())
}

// flatcarName is the name of Flatcar's unit and of its container. The unit's wrapper prefers ETCD_IMAGE to the
// image that it computes.
const flatcarName = "etcd-member"

func (c change) onFlatcar() []string {
	unit := strings.TrimSuffix(cmp.Or(c.spec.Unit, flatcarName), ".service") + ".service"
	dir := "/etc/systemd/system/" + unit + ".d"
	file := dir + "/zz-etcd-image.conf"
	edit := writeCommand(dir, file, "[Service]", "Environment=ETCD_IMAGE="+c.to.Image)
	if c.to.Image == c.state.Env["ETCD_IMAGE_URL"]+":"+c.state.Env["ETCD_IMAGE_TAG"] {
		edit = "run: " + shellquote.Join("rm", "-f", file)
	}
	return []string{edit, restartUnit(unit)}
}

func writeCommand(dir, file string, lines ...string) string {
	return fmt.Sprintf(`run: mkdir -p %s && printf '%%s\n' %s >%s`,
		shellquote.Word(dir), shellquote.Join(lines...), shellquote.Word(file))
}

func restartUnit(unit string) string {
	return "run: systemctl daemon-reload && " + shellquote.Join("systemctl", "restart", unit)
}

func (c change) imageEdits() (edits []string) {
	old := c.state.Program.Image
	for _, f := range c.files {
		if !f.own && !slices.Contains(word().FindAllString(f.text, -1), c.spec.Container) {
			continue
		}
		for i, line := range strings.Split(f.text, "\n") {
			if slices.Contains(word().FindAllString(line, -1), old) {
				edits = append(edits, fmt.Sprintf("in line %d of %s, replace '%s' by '%s'", i+1, f.name, old, c.to))
			}
		}
	}
	if len(edits) > 0 {
		return edits
	}
	return []string{fmt.Sprintf("in %s, set the image to %s, which is on the host: do not pull it", c.where(), c.to)}
}

func (c change) binaryEdits() []string {
	if len(c.starts) > 0 {
		return lists.AppendNew(nil, lists.Map(c.starts, func(s Start) string { return s.Edit(c.to.Binary, c.serve) })...)
	}
	return []string{fmt.Sprintf("in %s, make the program %s; keep its flags and variables", c.where(), c.command())}
}

// command describes how the new binary is called.
func (c change) command() string {
	if c.serve {
		return "'" + shellquote.Join(c.to.Binary, launch.ServeWord) + "'"
	}
	if c.now.PID != "" && !slices.Contains(c.now.Args, launch.ServeWord) {
		return "'" + shellquote.Word(c.to.Binary) + "'"
	}
	return "'" + shellquote.Word(c.to.Binary) + "', without the word 'serve'"
}

// where names the place of an edit for which no line was found.
func (c change) where() string {
	own := lists.Filter(c.files, func(f launchFile) bool { return f.own })
	if len(own) == 0 {
		return "whatever starts it"
	}
	names := lists.Map(own, func(f launchFile) string { return f.name })
	return "whatever starts it (see " + strings.Join(names, ", ") + ")"
}

func (c change) restart() string {
	switch {
	case c.process != "":
		return c.restartUnderSupervisord()
	case !c.state.Running:
		return "start it in your usual way"
	case c.spec.Unit != "":
		return restartUnit(c.spec.Unit)
	case c.to.Image != "":
		return "have its container created again, with the same volumes and settings"
	}
	return fmt.Sprintf("restart it through its supervisor; without one, run 'kill %s', wait until it has exited, "+
		"and start it as before, in %s", c.now.PID, shellquote.Word(c.now.Dir))
}

func (c change) restartUnderSupervisord() string {
	ctl := "supervisorctl"
	if c.config != "" {
		ctl = shellquote.Join(ctl, "-c", c.config)
	}
	name := shellquote.Word(c.process)
	shared := c.group != c.process
	if shared {
		name = shellquote.Word(c.group + ":" + c.process)
	}
	commands := []string{ctl + " stop " + name}
	if launch.IsShellOrLauncher(c.parent) { // supervisord signals only its own child, and the member would stay
		commands = append(commands, "kill "+c.now.PID, "while [ -e /proc/"+c.now.PID+"/exe ]; do sleep 1; done")
	}
	// Only update reads the configuration again. It starts a changed program, unless that has autostart=false.
	update := ctl + " update " + shellquote.Word(c.group)
	start := ctl + " start " + name
	switch {
	case slices.ContainsFunc(c.starts, func(s Start) bool { return s.Launch.Section != "" }):
		commands = append(commands, update, ctl+" status "+name+" || "+start)
	case len(c.starts) == 0:
		commands = append(commands, update, start)
	default:
		commands = append(commands, start)
	}
	line := "run: " + strings.Join(commands, "; ")
	if shared && slices.Contains(commands, update) {
		line += "  # update restarts the whole group: first move any other member out of it"
	}
	return line
}
