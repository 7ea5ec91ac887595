package oldinstaller

import (
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor/manual"
)

// outOfReach returns the trap of a start that takes settings which must change from a place that no edit reaches: a
// configuration file that it writes, or the output of a command. inScript says that its script has been judged.
func (s *site) outOfReach(start manual.Start, inScript bool) []Trap {
	l, theirs := start.Launch, start.Launch.Settings()
	changes := s.Settings.Made(s.settings()).Changes
	t := Trap{Kind: Script, Fatal: s.planning(), unseen: true, exact: true, // later, nothing shows whether it was fixed
		Why: start.File + " writes " + theirs.ConfigFile() + " at each start"}
	switch {
	case l.Config != "" && !theirs.Known():
	case l.Config != "" && !inScript:
		changes, t.Fatal = s.fit(theirs).Changes, true
	case start.HidesFlags() && inScript && s.planning():
		t.Why = start.File + " computes some of the member's flags"
		changes = lists.Filter(changes, func(c setting.Change) bool {
			return s.state.Settings().Get(c.Flag).Source == setting.FromFlag && theirs.Get(c.Flag).Source == setting.Unset
		})
	default:
		return nil
	}
	if len(changes) == 0 || (!s.moved() && !s.Finish) {
		return nil
	}
	t.Fix = "where it takes them from, " + describeChanges(changes)
	t.Why += ", and would bring back the settings of another version"
	return []Trap{t}
}
