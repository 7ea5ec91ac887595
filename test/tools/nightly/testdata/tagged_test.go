//go:build rare

package testdata
