package auth

import (
	"slices"
	"testing"

	v2store "theseus/internal/statemachine/v2/store"
)

// The responses themselves are compared with real etcd by TestV2Differential in test/server/interop.

func commit(t *testing.T, a Accounts, c Change) (retry bool) {
	t.Helper()
	_, applied := a.Store.Apply(&c.Request, v2store.Rules{})
	retry, err := c.Result(applied)
	if err != nil && !retry {
		t.Fatal(err)
	}
	return retry
}

func putUser(t *testing.T, a Accounts, u User) Change {
	t.Helper()
	c, _, _, err := a.PutUser(u)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestConcurrentUpdates: a grant that was decided before a revocation does not bring the role back.
func TestConcurrentUpdates(t *testing.T) {
	a := Accounts{v2store.New()}
	commit(t, a, putUser(t, a, User{Name: "u", Password: "hash", Roles: []string{"old"}}))
	grant := User{Name: "u", Grant: []string{"new"}}
	stale := putUser(t, a, grant)
	commit(t, a, putUser(t, a, User{Name: "u", Revoke: []string{"old"}}))
	if !commit(t, a, stale) || commit(t, a, putUser(t, a, grant)) {
		t.Fatal("only the stale change must be retried")
	}
	if u, err := a.User("u"); err != nil || !slices.Equal(u.Roles, []string{"new"}) {
		t.Errorf("%+v, %v", u, err)
	}
	if _, err := a.User("../users/u"); err == nil {
		t.Error("a path was taken for a name")
	}
}

func TestAllows(t *testing.T) {
	a := Accounts{v2store.New()}
	c, _, _, err := a.PutRole(Role{Name: "r", Permissions: Permissions{Patterns{Read: []string{"", "/one", "/all/*"}, Write: []string{"/w*"}}}})
	if err != nil {
		t.Fatal(err)
	}
	commit(t, a, c)
	for to, want := range map[Access]bool{
		{Key: "/one"}: true, {Key: "/one", Recursive: true}: false, {Key: "/one/below"}: false, {Key: "/one", Write: true}: false,
		{Key: "/all/x", Recursive: true}: true, {Key: "/all"}: false, {Key: "/wide", Write: true}: true, {Key: "/wide"}: false,
	} {
		if a.Allows(&User{Roles: []string{"deleted", "r"}}, to) != want || a.Allows(nil, to) {
			t.Errorf("%+v: want %v, and nothing for a guest without a role", to, want)
		}
	}
}
