package launch

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/etcd/setting"
)

// Format is a kind of file that can start a program.
type Format int

// The formats.
const (
	Inert Format = iota // nothing runs it: it is a note, a log or a shell's history
	ShellScript
	unitFile
	supervisord
	crontab
	systemCrontab // it has a user before each command
	procfile
	quoting // monit, or a script in another language, has its commands in quotes
)

var inertName = lazy.Regexp(`(?i)^(readme|notes?$|todo$|typescript$)|history$|(^|\.)(log|out|md|rst|txt|ya?ml|json)(\.\d+)?$`)

// FormatOf tells what would run a file. runs says that it is executable, or has been seen to be run.
func FormatOf(file, text string, runs bool) Format {
	name := path.Base(file)
	first, _, _ := strings.Cut(text, "\n")
	switch hasLine := func(start string) bool { return strings.Contains("\n"+text, "\n"+start) }; {
	case strings.Contains(text, "\x00"), inertName().MatchString(name):
		return Inert
	case strings.HasPrefix(first, "#!") && interpreterOf(text) == Unknown && !strings.Contains(first, "execline"):
		return quoting
	case strings.HasPrefix(first, "#!"), slices.Contains([]string{".sh", ".bash"}, path.Ext(name)), name == "rc.local":
		return ShellScript
	case hasLine("[Service]"):
		return unitFile
	case hasLine("[program:"):
		return supervisord
	case file == "/etc/crontab", strings.Contains(file, "/cron.d/"):
		return systemCrontab
	case strings.Contains(file, "/spool/cron/"), name == "crontab":
		return crontab
	case strings.HasPrefix(name, "Procfile"):
		return procfile
	case strings.Contains(file, "monit") && strings.Contains(text, "check process"):
		return quoting
	case runs:
		return ShellScript
	}
	return Inert
}

// command is a part of a file, as a shell script.
type command struct {
	script, dir, section string
	env                  map[string]string
}

var (
	cronJob     = lazy.Regexp(`(?m)^[ \t]*(?:@\w+|[\d*]\S*(?:[ \t]+\S+){4})[ \t]+(\S+)(.*)`)
	procfileJob = lazy.Regexp(`(?m)^[\w-]+:(.*)`)
	quotedText  = lazy.Regexp(`(?m)^[ \t]*#.*|"((?:[^"\\\n]|\\.)*)"|'([^'\n]*)'`)
)

func (f Format) commands(text string, by Caller, files ScriptFiles) (all []command) {
	add := func(script string) { all = append(all, command{script: script, dir: by.Dir, env: by.Env}) }
	switch f {
	case Inert:
	case ShellScript:
		add(text)
	case unitFile:
		return unitCommands(text, by, files)
	case supervisord:
		return programCommands(text, by)
	case crontab, systemCrontab:
		variables := lists.Filter(strings.Split(text, "\n"), IsAssignment)
		for _, m := range cronJob().FindAllStringSubmatch(text, -1) {
			job := m[1] + m[2]
			if f == systemCrontab {
				job = m[2]
			}
			add("set -a\n" + strings.Join(variables, "\n") + "\nset +a\n" + job)
		}
	case procfile:
		for _, m := range procfileJob().FindAllStringSubmatch(text, -1) {
			add(m[1])
		}
	case quoting:
		for _, m := range quotedText().FindAllStringSubmatch(text, -1) {
			if quoted := m[1] + m[2]; strings.Contains(quoted, " ") {
				add(quoted)
			}
		}
	}
	return all
}

var specifier = lazy.Regexp(`%[a-zA-Z]`)

// unitCommands returns each ExecStart of a unit or a drop-in.
func unitCommands(text string, by Caller, files ScriptFiles) (all []command) {
	text = specifier().ReplaceAllLiteralString(text, Unknown)
	values := func(key string) []string { return ServiceValues([]string{text}, key) }
	env := map[string]string{}
	maps.Copy(env, by.Env)
	maps.Copy(env, setting.Environment(Fields(strings.Join(values("Environment"), " "))))
	for _, file := range values("EnvironmentFile") {
		if text, err := (&commandReader{files: files}).read(strings.TrimPrefix(file, "-")); err == nil {
			maps.Copy(env, setting.Environment(ReadEnvFile(string(text), SystemdEnv).Environ()))
		}
	}
	dir := by.Dir
	for _, value := range values("WorkingDirectory") {
		dir = strings.TrimPrefix(value, "-")
	}
	lookup := func(name, _ string) string { return cmp.Or(env[name], Unknown) }
	for _, line := range values("ExecStart") {
		var argv []string
		for _, word := range Fields(strings.TrimLeft(line, "-@+!:")) {
			argv = append(argv, ExpandExec(word, lookup)...)
		}
		all = append(all, command{script: shellquote.Join(argv...), dir: dir, env: env})
	}
	return all
}

var (
	programSection = lazy.Regexp(`(?m)^\[program:(.*)\].*((?:\n(?:[^\[\n].*)?)*)`)
	programOption  = lazy.Regexp(`(?m)^(\w+)[ \t]*[=:](.*(?:\n[ \t]+\S.*)*)`)
	iniComment     = lazy.Regexp(`(?m)(^|[ \t]+)[;#].*`)
	iniExpression  = lazy.Regexp(`%\(\w+\)\d*[sd]`)
)

// programCommands returns the command of each program of supervisord.
func programCommands(text string, by Caller) (all []command) {
	text = iniExpression().ReplaceAllLiteralString(iniComment().ReplaceAllString(text, ""), Unknown)
	for _, section := range programSection().FindAllStringSubmatch(text, -1) {
		option := map[string]string{}
		for _, m := range programOption().FindAllStringSubmatch(section[2], -1) {
			option[m[1]] = strings.TrimSpace(strings.NewReplacer("\\\n", " ", "\n", " ").Replace(m[2]))
		}
		all = append(all, command{option["command"], cmp.Or(option["directory"], by.Dir), section[1], by.Env})
	}
	return all
}
