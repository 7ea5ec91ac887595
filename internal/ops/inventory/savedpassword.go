package inventory

import (
	"path/filepath"
	"strings"
)

// The files in secrets-CLUSTER that hold a secret for as long as an upgrade is unfinished. The inventory goes on naming
// them afterwards.
const (
	UpgradePassword = "upgrade-password"
	UpgradeKey      = "upgrade-client.key" // copied from a host
)

func isUpgradeSecret(path, name string) bool {
	return filepath.Base(path) == name && strings.HasPrefix(filepath.Base(filepath.Dir(path)), "secrets-")
}

// IsUpgradePassword reports whether a password file is one that an upgrade has written, and not the user's own.
func IsUpgradePassword(path string) bool { return isUpgradeSecret(path, UpgradePassword) }

// IsUpgradeKey is [IsUpgradePassword] for a client key.
func IsUpgradeKey(path string) bool { return isUpgradeSecret(path, UpgradeKey) }

// PasswordRemoved reports whether path is an upgrade's password file, and is gone.
func PasswordRemoved(path string) bool { return IsUpgradePassword(path) && !exists(path) }

// KeyRemoved is [PasswordRemoved] for a client key.
func KeyRemoved(path string) bool { return IsUpgradeKey(path) && !exists(path) }
