package facts

import (
	"cmp"
	"slices"
	"strings"
)

// Level is how far a member has applied the log; before 3.4 only how far it has it.
func Level(v Member) uint64 {
	if v.Applied > 0 {
		return v.Applied
	}
	return v.Index
}

// Fine says that a member is well by its own account.
func Fine(v Member) bool { return v.Err == "" && v.Healthy && v.Leader != 0 }

// Leader is the view of the member that the fine members call leader.
func Leader(views []Member) (Member, bool) {
	for _, v := range views {
		if v.Err == "" && v.Leader != 0 && v.Leader == v.ID {
			return v, true
		}
	}
	return Member{}, false
}

// Program is a member's program for people.
func Program(v Member) string {
	switch {
	case v.Err != "" || v.Server.IsZero():
		return "?"
	case v.Theseus != "":
		return "Theseus " + v.Theseus + " (" + v.Server.MinorString() + ")"
	}
	return v.Server.String()
}

// Row is a member as a table shows it.
type Row struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Role    string `json:"role"`
	Lag     int64  `json:"lag"`
	State   string `json:"state"`
	Standby bool   `json:"standby,omitempty"` // it is a learner that is meant to stay one
}

// RoleText is the member's role for display.
func (r Row) RoleText() string {
	if r.Standby {
		return "standby"
	}
	return r.Role
}

// Rows are the members as a table shows them. A lag of -1 is not known.
func Rows(views []Member) (out []Row) {
	lead, ok := Leader(views)
	for _, v := range views {
		e := Row{Name: v.Name, Version: Program(v), Role: "follower", Lag: -1, State: "healthy"}
		e.Standby = IsStandby(v, views)
		switch {
		case v.Err != "":
			e.Role = "?"
		case v.Learner:
			e.Role = "learner"
		case v.Leader == v.ID:
			e.Role = "leader"
		}
		if ok && v.Err == "" {
			e.Lag = max(0, int64(lead.Index)-int64(Level(v)))
		}
		if text := Trouble(v); text != "" {
			e.State = strings.TrimPrefix(text, v.Name+" ")
		}
		out = append(out, e)
	}
	return out
}

// Reached returns a revision that the cluster has certainly reached, or 0. It is the lowest that a voter reports,
// because a corrupt one may be ahead of the truth. Unhealthy voters count only if none is healthy.
func Reached(views []Member) (lowest int64) {
	serves := slices.ContainsFunc(views, Fine)
	for _, v := range views {
		if v.Revision > 0 && !v.Learner && Fine(v) == serves {
			lowest = min(cmp.Or(lowest, v.Revision), v.Revision)
		}
	}
	return lowest
}
