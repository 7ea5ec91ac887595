package manual

import (
	"fmt"
	"path"

	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// Start is a line of a script, a crontab or a supervisor's file that names a member's program.
type Start struct {
	File    string
	Line    int
	Program string // a path, unless it was not found or is computed
	Path    string // the program, if it is a known path
	Other   bool   // the program is not the wanted one
	Exists  bool   // the program is a binary that was found on the host
	// Launch is how the member would start.
	Launch launch.Start

	written string // the word that names the program
	called  bool   // it stands alone as a command, so another word may follow it
}

// Edit says how to make the line start a binary. serve says whether that needs [launch.ServeWord].
func (s Start) Edit(binary string, serve bool) string {
	from := s.written
	to := shellquote.Word(binary)
	more := ""
	switch {
	case s.called:
		if s.Launch.Call.Serve {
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
	if s.written == "" {
		return fmt.Sprintf("in %s, make the program '%s'%s", s.File, to, more)
	}
	return fmt.Sprintf("in line %d of %s, replace '%s' by '%s'%s", s.Line, s.File, from, to, more)
}

// Words returns those after the program. complete says that all of them are known.
func (s Start) Words() (words []string, complete bool) {
	return s.Launch.Args, !s.Launch.HasUnknown() && !s.Launch.Unread
}

// HidesFlags reports whether the start may have flags of which not even the names are known.
func (s Start) HidesFlags() bool { return hidesFlags(s.Launch) }
