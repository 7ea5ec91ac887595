// Package tidy holds the tests that enforce the structure of the code base: the order of its
// layers, exactly one comment for each package, size limits for files, functions and types, and
// what a pure package must not use.
//
// The rules are in policy.go, and docs/ARCHITECTURE.md gives the reasons for
// them. Change the two together, and never only to make a test pass.
package tidy
