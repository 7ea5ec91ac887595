//go:build !linux

package profile

import "theseus/internal/shared/platform"

// Read fails.
func Read(int) (Profile, error) { return Profile{}, platform.ErrNotLinux }

// Confinement returns "".
func Confinement(int) string { return "" }
