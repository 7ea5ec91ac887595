package review

import (
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// assignment is one line of an environment file, or one variable of a unit.
type assignment struct {
	name, value string
	line        int
}

var (
	assignmentHead  = lazy.Regexp(`^(?:(?:export|declare -x|readonly|set)\s+)?([^\s=]+)\s*=\s*`)
	trailingComment = lazy.Regexp(`\s+#.*`)
	// exporting matches the lines of a sourced environment file that only export variables.
	exporting = lazy.Regexp(`^(set [-+]a|set [-+]o allexport|export( \w+)+|\w+)$`)
)

// assignments reads the lines NAME=VALUE of an environment file, and reports all other lines.
func (s *sheet) assignments(p *paper) (out []assignment) {
	lines := strings.Split(p.text, "\n")
	for i := 0; i < len(lines); i++ {
		at, line := p.before+i+1, strings.TrimSpace(lines[i])
		if line == "" || line[0] == '#' || line[0] == ';' || exporting().MatchString(line) {
			continue
		}
		head := assignmentHead().FindStringSubmatch(line)
		if head == nil {
			s.add(finding.NotUnderstood, at, "this line of an environment file is not NAME=VALUE, so it was not analyzed", "")
			continue
		}
		value, more := envValue(line[len(head[0]):], lines[i+1:])
		i += more
		out = append(out, assignment{head[1], value, at})
	}
	return out
}

// envValue returns a value without its quotes or comment, and how many of the next lines belong to it.
func envValue(value string, next []string) (string, int) {
	unclosed := func(v string) bool {
		return v != "" && (v[0] == '"' || v[0] == '\'') && !strings.Contains(v[1:], v[:1])
	}
	whole, more := value, 0
	for more < min(len(next), longestCommand) && (unclosed(whole) || strings.HasSuffix(whole, `\`)) && !strings.HasPrefix(next[more], "ETCD_") {
		before, continued := strings.CutSuffix(whole, `\`)
		if !continued {
			before += " "
		}
		whole = before + strings.TrimSpace(next[more])
		more++
	}
	if unclosed(whole) { // a missing quote must not swallow the lines after it
		return value[1:], 0
	}
	if whole != "" && (whole[0] == '"' || whole[0] == '\'') {
		quoted, rest, _ := strings.Cut(whole[1:], whole[:1])
		return quoted + strings.Trim(trailingComment().ReplaceAllString(rest, ""), `"'`), more
	}
	return trailingComment().ReplaceAllString(whole, ""), more
}

// flagLists matches the variables that an init script or a unit passes to etcd as flags.
var flagLists = lazy.Regexp(`^(ETCD_(\w+_)?|DAEMON_)(OPTS|OPTIONS|ARGS)$`)

// envFile reviews a file of ETCD_ variables that nothing here names. The rest may stand
// where etcd is started.
func (s *sheet) envFile() {
	l := &launch{line: s.before + 1, part: true}
	for _, a := range s.assignments(s.paper) {
		if !flagLists().MatchString(a.name) || !strings.HasPrefix(a.value, "-") || !strings.Contains(s.path+s.text, "ETCD_") && !strings.Contains(s.path, "etcd") {
			l.env(a.name, a.value, a.line)
		} else if sh, err := s.parse("etcd "+a.value, a.line-1, nil); err == nil && len(sh.commands) > 0 {
			l.args(s, sh.commands[0].words[1:])
		} else {
			s.add(finding.NotUnderstood, a.line, "the flags in "+a.name+" could not be parsed", "")
		}
	}
	if len(l.settings) > 0 {
		s.judge(l)
	}
}
