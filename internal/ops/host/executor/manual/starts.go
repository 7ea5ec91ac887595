package manual

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// Start is a line of a script, a crontab or a supervisor's file that names a member's program.
type Start struct {
	File    string
	Line    int
	Program string // as it is written
	Path    string // the program as an absolute path; empty if only a PATH can find it
	Other   bool   // the program is not the wanted one
	Exists  bool   // the program is a binary that was found on the host

	command  string // the line, with those that continue it
	variable string // that it is assigned to
	called   bool   // it is a command, and not the value of a variable
	quoted   bool
	serve    bool // the word "serve" follows
	section  bool // it is in a program section of supervisord
}

// Edit says how to make the line start a binary. serve says whether that needs [launch.ServeWord].
func (s Start) Edit(binary string, serve bool) string {
	from := s.Program
	to := shellquote.Word(binary)
	more := ""
	switch {
	case s.called && !s.quoted:
		if s.serve {
			from += " " + launch.ServeWord
		}
		if serve {
			to += " " + launch.ServeWord
		}
	case serve:
		more = ", and make 'serve' the program's first argument"
	case path.Base(s.Program) != executor.EtcdName || path.Base(binary) != executor.EtcdName:
		more = ", and remove the argument 'serve' if it has that"
	}
	return fmt.Sprintf("in line %d of %s, replace '%s' by '%s'%s", s.Line, s.File, from, to, more)
}

// Words returns those after the program, without their quotes. complete says that no variable can add to them.
func (s Start) Words() (words []string, complete bool) {
	_, rest, _ := strings.Cut(s.command, s.Program)
	words = lists.Map(strings.Fields(rest), strings.NewReplacer(`"`, "", "'", "", `\`, "", ";", "", "&", "").Replace)
	return lists.Filter(words, func(w string) bool { return w != "" }), s.called && !strings.ContainsAny(rest, "$`%")
}

var (
	word           = lazy.Regexp(`[^\s"'=;&|()]+`)
	serverName     = lazy.Regexp(`^(etcd|theseus)([-_.]?v?\d[\d.]*)?$`)
	programSection = lazy.Regexp(`^\[program:(.*)\]`)
	// These match what stands before and after a program in a command.
	commandPrefix = lazy.Regexp(`(^|^command\s*=|\b(exec|nohup|setsid)|\s-c|[;&])\s*["']?$`)
	commandSuffix = lazy.Regexp(`^["']?(\s+serve)?\s+(--?[a-z]{2}|["']?\$)`)
	otherCommand  = lazy.Regexp(`^["']?\s+--?version\b|^\s*[=(]`)
	subcommand    = lazy.Regexp(`^["']?\s+([a-z][a-z-]*)([\s;)]|$)`)
	mention       = lazy.Regexp(`\b(echo|printf|pkill|pgrep|killall|grep|cp|mv|ln|install|docker|podman|` +
		`chown|mkdir|rm|useradd|adduser|service|systemctl|supervisorctl)\s[^;&|]*$|(^|[\s"'(])--?[a-z][\w-]*[=\s]+["']?$`)
	endsWithFlag = lazy.Regexp(`(^|\s)--?[a-z][\w-]+\s*\\$`)
	identityFlag = lazy.Regexp(`\s--?(name|data-dir|config-file)[= ]+["']?([^\s"';&]+)`)
)

// starts returns the lines of f that appear to start the member with the state st. section is the member's name
// under supervisord, or empty.
func (f launchFile) starts(st executor.State, section string) (all []Start) {
	if strings.Contains(f.text, "\x00") || slices.Contains([]string{".yaml", ".yml"}, path.Ext(f.name)) {
		return nil // an inventory lists a process's first command
	}
	related := f.own || (f.isScript() && !f.other && (f.near || slices.Contains(word().FindAllString(f.text, -1), st.DataDir)))
	inSection := ""
	lines := strings.Split(f.text, "\n")
	for i, line := range lines {
		line = strings.TrimSpace(line)
		if m := programSection().FindStringSubmatch(line); m != nil {
			inSection = m[1]
		}
		s, found := startIn(line, continuation(lines[i:]))
		if !found || s.Program == st.DataDir || isArgument(lines[:i]) {
			continue
		}
		if s.variable != "" { // the member's own files may leave it to another file to run the variable
			if server, tool := usesOf(s, lines); !server && (tool || !f.own) {
				continue
			}
		}
		same, differs := identifies(" "+line+continuation(lines[i:]), st)
		mine := (same || related) && !differs
		if inSection != "" && section != "" {
			mine = inSection == section || (same && !differs)
		}
		if mine {
			s.File = f.name
			s.Line = i + 1
			s.command = line + continuation(lines[i:])
			s.section = inSection != ""
			all = append(all, s)
		}
	}
	return all
}

func (f launchFile) isScript() bool {
	return strings.HasPrefix(f.text, "#!") || path.Ext(f.name) == ".sh"
}

// isArgument reports whether the next line continues a command whose program, or a flag's name, is on an earlier line.
// A word on it, such as the member's name etcd-1, only looks like a program.
func isArgument(earlier []string) bool {
	if len(earlier) > 0 && endsWithFlag().MatchString(earlier[len(earlier)-1]) {
		return true
	}
	for _, previous := range slices.Backward(earlier[max(0, len(earlier)-maxCommandLines):]) {
		if !strings.HasSuffix(previous, `\`) || strings.ContainsAny(previous, ";&|") {
			break
		}
		if s, _ := startIn(strings.TrimSpace(previous), " --flag"); s.called {
			return true
		}
	}
	return false
}

const maxCommandLines = 100

// continuation returns the lines that continue the first one, after a backslash or with a flag.
func continuation(lines []string) (text string) {
	for i := 1; i < min(len(lines), maxCommandLines); i++ {
		next := strings.TrimSpace(lines[i])
		if !strings.HasSuffix(lines[i-1], `\`) && !strings.HasPrefix(next, "-") {
			break
		}
		text += " " + strings.TrimSuffix(next, `\`)
	}
	return text
}

// startIn finds a server program in a line: as a command, or as a path that is assigned to a variable.
func startIn(line, continued string) (Start, bool) {
	if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
		return Start{}, false
	}
	line = strings.TrimSuffix(line, `\`)
	for _, at := range word().FindAllStringIndex(line, -1) {
		s := Start{Program: line[at[0]:at[1]]}
		before := line[:at[0]]
		after := line[at[1]:] + continued
		if !serverName().MatchString(path.Base(s.Program)) || runsTool(after) {
			continue
		}
		if mention().MatchString(before) && !commandPrefix().MatchString(before) {
			continue
		}
		s.called = commandPrefix().MatchString(before) || commandSuffix().MatchString(after)
		s.quoted = strings.IndexAny(after, `"'`) == 0
		s.serve = word().FindString(after) == launch.ServeWord
		assigned := strings.HasSuffix(strings.TrimRight(before, `"'`), "=") && strings.Contains(s.Program, "/")
		if m := assignment().FindStringSubmatch(before); m != nil && !s.called {
			s.variable = m[1]
		}
		if s.called || assigned {
			return s, true
		}
	}
	return Start{}, false
}

// identifies compares the literal name, data directory and configuration file of a command with the member's. Members
// of different clusters may share a name, so an equal name proves nothing.
func identifies(command string, st executor.State) (same, differs bool) {
	settings := st.Settings()
	for _, m := range identityFlag().FindAllStringSubmatch(command, -1) {
		flag := m[1]
		value := m[2]
		switch {
		case strings.ContainsAny(value, "$%`{~"):
		case value == settings.Value(flag) || path.Clean(value) == st.DataDir:
			same = same || flag != "name"
		case st.Running || (flag == "data-dir" && path.IsAbs(value)):
			differs = true
		}
	}
	return same, differs
}
