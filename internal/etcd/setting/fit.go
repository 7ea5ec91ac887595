package setting

import (
	"maps"
	"slices"
	"strings"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/version"
)

// Fit is how the next start from a launcher compares with the member, after an upgrade or a rollback.
type Fit struct {
	// Changes give the launcher what the move has given the member. A value of the launcher's own stays, under the
	// name that the member's release knows. There are none if all are in effect. They must be made together,
	// because a change by itself also removes its flag's older name.
	Changes []Change
	// Refused are the flags on which that release would exit even then. Nothing can take their place.
	Refused []string
	// Differs are the other flags in which the two then differ. The move has not caused that.
	Differs []string
}

// Fit compares the settings of a launcher with those of its member, which t has taken to etcd to, or to Theseus if to
// is zero. It goes by what the member has, so the direction and the number of hops do not matter.
func (t *Translation) Fit(launcher, member Member, to version.Version) Fit {
	changes := t.Made(member).following(launcher, member, to)
	if len(launcher.Edits(changes)) == 0 {
		changes = nil
	}
	after := launcher.With(changes)
	fit := Fit{Changes: changes, Refused: after.refused(member, to)}
	fit.Differs = lists.Filter(after.Differences(member), func(flag string) bool {
		return !isBootstrap(flag) && !slices.Contains(fit.Refused, flag)
	})
	return fit
}

// Made returns the part of t that has changed a member, with the values that the member has now.
func (t *Translation) Made(member Member) *Translation {
	made := &Translation{}
	if t == nil || len(t.Undo) != len(t.Changes) {
		return made
	}
	made.Reversed = t.Reversed
	for i, c := range t.Changes {
		undo, now := t.Undo[i], Change{Flag: c.Flag, Unset: true}
		if written := member.spelled(c.Flag); len(written) > 0 {
			now = Change{Flag: c.Flag, Value: written[0].Value, Source: written[0].Source, Type: c.Type}
			now.Once = c.Once && !member.repeats(c.Flag)
		}
		if now.Once || !member.has(undo) {
			made.add(now, undo)
		}
	}
	return made
}

// following returns the changes that m needs to follow t. proven has settings that the release is known to accept.
//
// If m has a value that t neither writes nor replaces, that setting is translated instead, together with those that
// stand for it in other releases.
func (t *Translation) following(m, proven Member, to version.Version) []Change {
	own := map[string]bool{}
	for i, c := range t.Changes {
		now := m.spelled(c.Flag)
		next, _ := Successor(c.Flag)
		dropped := c.Unset && next == "" && !t.Reversed
		if len(now) > 0 && !now[0].has(t.Undo[i].Value) && !now[0].has(c.Value) && !dropped {
			own[newestName(c.Flag)] = true
		}
	}
	kept := &Translation{}
	for i, c := range t.Changes {
		if !own[newestName(c.Flag)] {
			kept.add(c, t.Undo[i])
		}
	}
	if to.IsZero() {
		return kept.Changes
	}
	after := m.With(kept.Changes)
	rest := &translator{Hop: Hop{To: to}, before: after, now: after, lossless: true}
	rest.each(func(s Setting) bool { // any other variable or key may be one that this release has always ignored
		moved := own[newestName(s.Name)] && slices.ContainsFunc(t.Changes, func(c Change) bool { return c.Flag == s.Name })
		return (s.Source == FromFlag || moved) && !proven.has(Change{Flag: s.Name, Value: s.Value})
	})
	all := Join(kept, &rest.out)
	for _, c := range m.Merges() {
		if value := rest.now.Value(c.Flag); value != "" && to.AtLeast(version.V3_4) && !proven.repeats(c.Flag) {
			all.add(Change{Flag: c.Flag, Value: value, Once: true}, c)
		}
	}
	return all.Changes
}

// has reports whether a change is in effect under its flag's very name.
func (m Member) has(c Change) bool {
	written := m.spelled(c.Flag)
	if c.Unset || len(written) == 0 {
		return c.Unset == (len(written) == 0)
	}
	retyped := m.hasFile && c.Type != "" && c.Type != written[0].Type
	return written[0].has(c.Value) && !retyped && (!c.Once || !m.repeats(c.Flag))
}

// newestName returns the flag that stands for this one in the latest release, or else the flag itself.
func newestName(flag string) string {
	if next, _ := Successor(flag); next != "" {
		return next
	}
	if next := Etcd2Successor(flag); next != "" {
		return next
	}
	return flag
}

// refused returns the flags of m that etcd to lacks, and feature-gates if it lacks one of those. A flag beside a
// configuration file counts too: it has no effect, but must exist.
func (m Member) refused(proven Member, to version.Version) []string {
	if to.IsZero() {
		return nil
	}
	return lists.Filter(slices.Sorted(maps.Keys(m.written)), func(flag string) bool {
		if flag == featureGates && m.Value(flag) != proven.Value(flag) {
			for gate, since := range gateSince {
				if since > minorOf(to) && strings.Contains(m.Value(flag), gate+"=") {
					return true
				}
			}
		}
		isFlag := func(s Setting) bool { return s.Source == FromFlag }
		lacks := !History()[flag].in(to) && !slices.Contains(Ignored, flag)
		return lacks && slices.ContainsFunc(m.written[flag], isFlag) && !slices.ContainsFunc(proven.written[flag], isFlag)
	})
}

// Differences returns the flags, by their newest names, to which two members give different values. Settings that
// are not known have none.
func (m Member) Differences(other Member) []string {
	if !m.Known() || !other.Known() {
		return nil
	}
	a, b := m.newest(), other.newest()
	flags := lists.AppendNew(slices.Collect(maps.Keys(a.Values())), slices.Collect(maps.Keys(b.Values()))...)
	slices.Sort(flags)
	return lists.Filter(flags, func(flag string) bool { return !a.Get(flag).has(b.Value(flag)) })
}

// newest returns m with each setting under its newest name.
func (m Member) newest() Member {
	t := &translator{Hop: Hop{To: version.Current}, before: m, now: m, lossless: true}
	t.each(func(s Setting) bool { return newestName(s.Name) != s.Name })
	return t.now
}

// isBootstrap reports whether only a member without data reads a flag.
func isBootstrap(flag string) bool {
	return strings.HasPrefix(flag, "initial-cluster") || strings.HasPrefix(flag, "discovery")
}
