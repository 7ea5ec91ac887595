package profile

import (
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// Self returns the credentials of this process.
func Self() User {
	groups, _ := os.Getgroups() // it fails only for a bad buffer
	return newUser(os.Geteuid(), os.Getegid(), groups)
}

func newUser(uid, gid int, groups []int) User {
	slices.Sort(groups)
	return User{uid, gid, slices.Compact(groups)}
}

// AllGroups returns the primary and the supplementary groups, sorted.
func (u User) AllGroups() []int {
	return slices.Compact(slices.Sorted(slices.Values(append([]int{u.GID}, u.Groups...))))
}

// Account returns the credentials with which the owner of a file would log in. One without an account keeps the
// file's group, unless that is root's.
func Account(owner User) User {
	if owner.UID == os.Geteuid() {
		return Self()
	}
	account, err := user.LookupId(strconv.Itoa(owner.UID))
	if err != nil {
		if owner.GID == 0 {
			owner.GID = owner.UID
		}
		return owner
	}
	groups, _ := account.GroupIds() // without them, it has only its primary group
	return newUser(owner.UID, numbers(account.Gid)[0], numbers(strings.Join(groups, " ")))
}

// Name returns the user's name, or else its number.
func (u User) Name() string {
	if account, err := user.LookupId(strconv.Itoa(u.UID)); err == nil {
		return account.Username
	}
	return strconv.Itoa(u.UID)
}

const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Clean returns the profile for a process of u about which nothing else is known.
func Clean(u User) Profile {
	env := []string{"PATH=" + defaultPath}
	if account, err := user.LookupId(strconv.Itoa(u.UID)); err == nil {
		env = append(env, "HOME="+account.HomeDir, "LOGNAME="+account.Username, "USER="+account.Username)
	}
	return Profile{User: u, Env: env, Umask: 0o077}
}

// numbers returns the decimal numbers among the words of text.
func numbers(text string) (all []int) {
	for word := range strings.FieldsSeq(text) {
		if n, err := strconv.Atoi(word); err == nil {
			all = append(all, n)
		}
	}
	return all
}

// readLine returns the text of a small file of the kernel, or "".
func readLine(file string) string {
	raw, _ := os.ReadFile(file)
	return strings.TrimSpace(string(raw))
}
