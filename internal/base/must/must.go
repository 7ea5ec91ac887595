// Package must provides assertions. A broken invariant is a bug, and continuing could write
// wrong data, so a failed assertion panics with a message that names the invariant.
//
// Cheap assertions ([True]) are always on. Expensive ones ([Hold]) run only in builds with the
// tag "invariants", which the release check sets.
package must

import "fmt"

// True panics with the formatted message unless ok. The arguments are evaluated
// on every call: keep them cheap.
func True(ok bool, format string, args ...any) {
	if !ok {
		panic("invariant broken: " + fmt.Sprintf(format, args...))
	}
}

// Hold runs check and panics with its error, but only in builds with the tag
// "invariants"; elsewhere it costs a branch on a constant.
func Hold(check func() error) {
	if !Invariants {
		return
	}
	if err := check(); err != nil {
		panic("invariant broken: " + err.Error())
	}
}
