package rehearsal

// Helpers for the tests that go through the command line.
var Production, PIDs, Scratches, Untouched, OpenDir = production, pids, scratches, untouched, openDir
