package glance

import (
	"strings"

	"theseus/internal/shared/facts"
)

// Row is a member as a table shows it.
type Row = facts.Row

// Rows are the members as a table shows them. A lag of -1 is not known.
func Rows(views []facts.Member) []Row { return facts.Rows(views) }

// Level is how far a member has applied the log; before 3.4 only how far it has it.
func Level(v facts.Member) uint64 { return facts.Level(v) }

// Fine says that a member is well by its own account.
func Fine(v facts.Member) bool { return facts.Fine(v) }

// Leader is the view of the member that the fine members call leader.
func Leader(views []facts.Member) (facts.Member, bool) { return facts.Leader(views) }

// Program is a member's program for people.
func Program(v facts.Member) string { return facts.Program(v) }

// Trouble is why a member is not fine.
func Trouble(v facts.Member) string { return facts.Trouble(v) }

// StateText returns the wording of a Row.State for display. The State values themselves appear
// in JSON output and must not change.
func StateText(state string) string {
	name, detail, hasDetail := strings.Cut(state, " (")
	switch name {
	case "held":
		name = "blocked from starting"
	case "does not answer":
		name = "not responding"
	case "sees no leader":
		name = "no leader"
	case "not healthy", "is not healthy":
		name = "unhealthy"
	case WantsLogin:
		name = "login required"
	}
	if hasDetail {
		return name + " (" + detail
	}
	return name
}
