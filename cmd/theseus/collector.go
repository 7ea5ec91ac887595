package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// delayFirstCollection moves the first garbage collection from a heap of 4 MB to one of 16 MB, unless GOGC is set.
// A command that sends one request would otherwise spend a quarter of its instructions on it, just before it exits.
// It comes too late in those starts where the initialization of packages has already reached 4 MB.
func delayFirstCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(400)
	garbage := new([32]byte) // too large to share an allocation with a live object
	runtime.AddCleanup(garbage, func(percent int) { debug.SetGCPercent(percent) }, usual)
}
