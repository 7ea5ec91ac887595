// Package auth has the users, roles and permissions of etcd's v2 API. They are separate from
// those of v3, and are stored as JSON values below /2 of the v2 store.
//
// The package only reads the store. For a modification it returns a [Change], which the caller
// proposes after those of [Accounts.Setup].
package auth

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v2store "theseus/internal/statemachine/v2/store"
)

// The names with a meaning.
const (
	// Root is the user that must exist before authentication is enabled, and the built-in role
	// that may do everything.
	Root = "root"
	// Guest is the role of requests without credentials.
	Guest = "guest"
)

const (
	usersDir = v2store.AuthDir + "/users"
	rolesDir = v2store.AuthDir + "/roles"
)

// User is a stored user, or a request to change one.
type User struct {
	Name     string   `json:"user"`
	Password string   `json:"password,omitempty"` // a bcrypt hash once stored
	Roles    []string `json:"roles"`
	Grant    []string `json:"grant,omitempty"`
	Revoke   []string `json:"revoke,omitempty"`
}

// Role is a stored role, or a request to change one.
type Role struct {
	Name        string       `json:"role"`
	Permissions Permissions  `json:"permissions"`
	Grant       *Permissions `json:"grant,omitempty"`
	Revoke      *Permissions `json:"revoke,omitempty"`
}

// Permissions are what a role may do.
type Permissions struct {
	KV Patterns `json:"kv"`
}

// Patterns are keys, or key prefixes if they end in "*".
type Patterns struct {
	Read  []string `json:"read"`
	Write []string `json:"write"`
}

func (p *Permissions) empty() bool { return p == nil || len(p.KV.Read)+len(p.KV.Write) == 0 }

func allKeys(role string) Role {
	return Role{Name: role, Permissions: Permissions{Patterns{Read: []string{"/*"}, Write: []string{"/*"}}}}
}

// Kind classifies an [Error].
type Kind int

// The kinds, which correspond to HTTP statuses.
const (
	Invalid Kind = iota
	Forbidden
	NotFound
	Conflict
)

// Error is a refused request. Its text is etcd's.
type Error struct {
	Kind    Kind
	Message string
}

func (e *Error) Error() string { return e.Message }

func refuse(kind Kind, format, name string) *Error {
	return &Error{kind, "auth: " + fmt.Sprintf(format, name)}
}

// Accounts reads the users and roles of a store.
type Accounts struct{ Store *v2store.Store }

// Enabled reports whether authentication is on.
func (a Accounts) Enabled() bool {
	on, _ := a.Store.Value(v2store.AuthEnabledPath)
	return on == "true"
}

// UserNames returns the sorted names of the users.
func (a Accounts) UserNames() []string { return a.Store.List(usersDir) }

// RoleNames returns the sorted names of the roles, the built-in one included.
func (a Accounts) RoleNames() []string {
	names := append(a.Store.List(rolesDir), Root)
	slices.Sort(names)
	return slices.Compact(names)
}

// User returns a user, with the hash of its password.
func (a Accounts) User(name string) (User, error) {
	u, _, err := a.user(name)
	return u, err
}

func (a Accounts) user(name string) (u User, stored string, err error) {
	stored, ok := a.value(usersDir, name)
	if !ok {
		return u, "", refuse(NotFound, "User %s does not exist.", name)
	}
	if err := json.Unmarshal([]byte(stored), &u); err != nil {
		return u, "", fmt.Errorf("decode v2 user %q: %w", name, err)
	}
	return u.withRootRole(), stored, nil
}

func (u User) withRootRole() User {
	if u.Name == Root && !u.IsRoot() {
		u.Roles = append(u.Roles, Root)
	}
	return u
}

// IsRoot reports whether the user has the root role.
func (u User) IsRoot() bool { return slices.Contains(u.Roles, Root) }

// Role returns a role.
func (a Accounts) Role(name string) (Role, error) {
	r, _, err := a.role(name)
	return r, err
}

func (a Accounts) role(name string) (r Role, stored string, err error) {
	if name == Root {
		return allKeys(Root), "", nil
	}
	stored, ok := a.value(rolesDir, name)
	if !ok {
		return r, "", refuse(NotFound, "Role %s does not exist.", name)
	}
	if err := json.Unmarshal([]byte(stored), &r); err != nil {
		return r, "", fmt.Errorf("decode v2 role %q: %w", name, err)
	}
	return r, stored, nil
}

// value finds nothing for a name that is a path, which a login may bring.
func (a Accounts) value(dir, name string) (string, bool) {
	if strings.Contains(name, "/") {
		return "", false
	}
	return a.Store.Value(dir + "/" + name)
}

// Access is what a request does to a key.
type Access struct {
	Key              string // as in the URL, without /v2/keys
	Write, Recursive bool
}

// Allows reports whether a user has the access; nil is a guest. A recursive request needs a
// prefix pattern, except for a guest, as in etcd.
func (a Accounts) Allows(u *User, to Access) bool {
	if u == nil {
		u, to.Recursive = &User{Roles: []string{Guest}}, false
	}
	return u.IsRoot() || slices.ContainsFunc(u.Roles, func(name string) bool {
		role, err := a.Role(name)
		patterns := role.Permissions.KV.Read
		if to.Write {
			patterns = role.Permissions.KV.Write
		}
		return err == nil && slices.ContainsFunc(patterns, to.matches)
	})
}

// Open reports whether a client without credentials may read or write all keys.
func (a Accounts) Open() bool {
	return !a.Enabled() || a.Allows(nil, Access{Key: "/"}) || a.Allows(nil, Access{Key: "/", Write: true})
}

func (to Access) matches(pattern string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(to.Key, prefix)
	}
	return !to.Recursive && to.Key == pattern
}
