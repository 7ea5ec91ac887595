//go:build !race

package backup_test

// siteProcs of 0 leaves GOMAXPROCS unchanged.
const siteProcs = 0
