package inventory

import (
	"path/filepath"
	"strings"
)

// UpgradePassword is the name of the file in secrets-CLUSTER that holds a password for as long as an upgrade is
// unfinished. The inventory goes on naming it afterwards.
const UpgradePassword = "upgrade-password"

// IsUpgradePassword reports whether a password file is one that an upgrade has written, and not the user's own.
func IsUpgradePassword(path string) bool {
	return filepath.Base(path) == UpgradePassword && strings.HasPrefix(filepath.Base(filepath.Dir(path)), "secrets-")
}

// PasswordRemoved reports whether path is such a file, and is gone.
func PasswordRemoved(path string) bool { return IsUpgradePassword(path) && !exists(path) }
