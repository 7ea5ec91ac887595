package setting

import (
	"maps"
	"slices"

	"theseus/internal/etcd/secret"
	"theseus/internal/etcd/version"
)

// Translation takes a member's settings to another release. Plans store it. A nil one changes nothing.
type Translation struct {
	Changes []Change `json:"changes"`
	Undo    []Change `json:"undo"`           // for each change, in the same order, what it replaces
	Diff    []string `json:"diff,omitempty"` // for people: lines that begin with - or +
	// Security names the security settings that are dropped without a successor.
	Security []string `json:"security,omitempty"`
	// Required means that the release does not start without the changes. Otherwise it would ignore the settings.
	Required bool `json:"required,omitempty"`
	// Reversed means that the changes undo earlier ones.
	Reversed bool `json:"reversed,omitempty"`
}

// Reverse returns the translation that undoes t.
func (t *Translation) Reverse() *Translation {
	if t == nil {
		return nil
	}
	return &Translation{Changes: t.Undo, Undo: t.Changes, Reversed: !t.Reversed}
}

// Masked returns t for output, without the secrets among its values.
func (t *Translation) Masked() *Translation {
	if t == nil {
		return nil
	}
	masked := *t
	masked.Changes, masked.Undo = slices.Clone(t.Changes), slices.Clone(t.Undo)
	for _, changes := range [][]Change{masked.Changes, masked.Undo} {
		for i, c := range changes {
			changes[i].Value = secret.Value(c.Flag, c.Value)
		}
	}
	return &masked
}

// IsMasked reports whether t has lost a value to [Translation.Masked].
func (t *Translation) IsMasked() bool {
	return t != nil && slices.ContainsFunc(slices.Concat(t.Changes, t.Undo), func(c Change) bool { return secret.IsMasked(c.Value) })
}

// Join returns one translation that does the same as all of them in turn.
func Join(all ...*Translation) *Translation {
	var joined *Translation
	for _, t := range all {
		if t == nil || len(t.Undo) != len(t.Changes) {
			continue
		}
		if joined == nil {
			joined = &Translation{}
		}
		for i, c := range t.Changes {
			joined.add(c, t.Undo[i])
		}
		joined.Diff = append(joined.Diff, t.Diff...)
		joined.Security = append(joined.Security, t.Security...)
		joined.Required = joined.Required || t.Required
		joined.Reversed = t.Reversed
	}
	return joined
}

// add keeps one change for each flag, and the earliest value that it replaces.
func (t *Translation) add(c, undo Change) {
	if i := slices.IndexFunc(t.Changes, func(old Change) bool { return old.Flag == c.Flag }); i >= 0 {
		t.Changes[i] = c
		return
	}
	t.Changes = append(t.Changes, c)
	t.Undo = append(t.Undo, undo)
}

// For returns the changes to make in m, which is about to run etcd to, or Theseus if to is zero. A reversal keeps
// what the operator has set since, under the name that this release knows.
func (t *Translation) For(m Member, to version.Version) []Change {
	if t == nil {
		return nil
	}
	if !t.Reversed || len(t.Undo) != len(t.Changes) {
		return t.Changes
	}
	return t.following(m, Member{}, to)
}

// With returns the settings after the changes. It does not tell where their words or lines would be.
func (m Member) With(changes []Change) Member {
	after := Member{written: map[string][]Setting{}, hasFile: m.hasFile}
	maps.Copy(after.written, m.written)
	for _, e := range m.Edits(changes) {
		delete(after.written, e.Flag)
		if !e.Unset {
			after.add(Setting{Name: e.Flag, Value: e.Value, Source: e.Source, Key: e.Key, Type: e.Type})
		} else if e.Once {
			after.add(Setting{Name: e.Flag, Value: e.Value, Source: FromVariable})
		}
	}
	return after
}
