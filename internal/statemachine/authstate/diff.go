package authstate

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// Kind is what a Change is about.
type Kind string

// The kinds.
const (
	User           Kind = "user"
	Role           Kind = "role"
	Authentication Kind = "authentication"
)

// Action is what happened.
type Action string

// The actions. Enabled and Disabled belong to Authentication.
const (
	Added    Action = "added"
	Changed  Action = "changed"
	Deleted  Action = "deleted"
	Enabled  Action = "enabled"
	Disabled Action = "disabled"
)

// Change is one difference between two states. It has no password hash.
type Change struct {
	Kind   Kind   `json:"kind"`
	Name   string `json:"name,omitempty"`
	Action Action `json:"action"`
}

// String is safe to print: the name is quoted.
func (c Change) String() string {
	if c.Name == "" {
		return fmt.Sprintf("%s %s", c.Kind, c.Action)
	}
	return fmt.Sprintf("%s %q %s", c.Kind, c.Name, c.Action)
}

// Diff lists the differences between two states: roles, then users, then the switch.
func Diff(before, after *State) ([]Change, error) {
	oldUsers, oldRoles, err := before.byName()
	if err != nil {
		return nil, err
	}
	users, roles, err := after.byName()
	if err != nil {
		return nil, err
	}
	all := append(diff(Role, oldRoles, roles), diff(User, oldUsers, users)...)
	switch {
	case after.Enabled && !before.Enabled:
		all = append(all, Change{Kind: Authentication, Action: Enabled})
	case before.Enabled && !after.Enabled:
		all = append(all, Change{Kind: Authentication, Action: Disabled})
	}
	return all, nil
}

func diff(kind Kind, before, after map[string][]byte) (all []Change) {
	both := maps.Clone(before)
	maps.Copy(both, after)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		switch {
		case before[name] == nil:
			all = append(all, Change{kind, name, Added})
		case after[name] == nil:
			all = append(all, Change{kind, name, Deleted})
		case !bytes.Equal(before[name], after[name]):
			all = append(all, Change{kind, name, Changed})
		}
	}
	return all
}
