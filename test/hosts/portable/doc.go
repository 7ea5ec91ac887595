// Package portable tests, on Linux, a binary with the fallbacks and refusals of the macOS build.
// Run it with `make long AREA=portable`.
package portable
